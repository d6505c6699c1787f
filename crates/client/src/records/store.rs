//! Stores records: sends them to their replicas in batches, and repeats those that fail for a transient reason.

use std::collections::BTreeMap;

use dynamo_ring::{Partition, Position, Ring};
use dynamo_wire::v1::{Dataset, Record, StoreRequest, store_response};
use futures_util::future::try_join_all;

use super::{Records, attempts::Attempts};
use crate::error::{Code, Error};

const BATCH_RECORDS: usize = 1000;
/// A larger record is a batch of its own.
const BATCH_BYTES: usize = 1 << 20;

/// What has happened to a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stored {
    /// The key has the record's values.
    Written,
    /// The key has another value, and was left as it is.
    Kept,
}

/// Records with the same first replica.
struct Batch {
    /// The partition of the first record.
    partition: Partition,
    records: Vec<Record>,
    /// The index of each record in the caller's list.
    indexes: Vec<usize>,
    bytes: usize,
}

/// Results with their indexes in the caller's list.
type Results = Vec<(usize, Result<Stored, Error>)>;

impl Records {
    /// Writes records as new versions, in no particular order. Give each key at most once. A record without values
    /// deletes its key. With `keep_existing`, a key stays as it is if it has a value that its record does not have.
    ///
    /// Each record has a result of its own, in the order of the records. An error there is final, for example that of
    /// a value that is too large.
    ///
    /// # Errors
    /// The dataset does not exist, or too few nodes take writes. Some records may be written. The call can be repeated.
    pub async fn store(
        &self,
        dataset: &Dataset,
        records: Vec<Record>,
        keep_existing: bool,
    ) -> Result<Vec<Result<Stored, Error>>, Error> {
        let batches = split_into_batches(&self.client.ring(), records).into_iter();
        let stored = try_join_all(batches.map(|batch| self.store_batch(dataset, batch, keep_existing)));
        let mut results: Results = stored.await?.into_iter().flatten().collect();
        results.sort_unstable_by_key(|(index, _)| *index);
        Ok(results.into_iter().map(|(_, result)| result).collect())
    }

    async fn store_batch(&self, dataset: &Dataset, batch: Batch, keep_existing: bool) -> Result<Results, Error> {
        let _permit = self.batch_permits.acquire().await;
        let Batch { partition, records, mut indexes, bytes } = batch;
        let mut request = StoreRequest { dataset: Some(dataset.clone()), records, keep_existing };
        let mut attempts = Attempts::new(self, Some(partition));
        let mut done = Results::new();
        loop {
            let response = attempts.call(&request, |mut node, request| async move { node.store(request).await }).await;
            let results = match response {
                Ok(response) if response.results.len() == indexes.len() => response.results,
                Ok(_) => return Err(Error::new(Code::Internal, "the node's answer does not fit the records")),
                // The one record is larger than any message that the node reads.
                Err(error) if bytes > BATCH_BYTES && error.code == Code::InvalidArgument => {
                    return Ok(vec![(indexes[0], Err(error))]);
                }
                Err(error) => return Err(error),
            };

            // Only the records with a transient error stay in the request for the next attempt.
            let sent = std::mem::take(&mut indexes).into_iter().zip(std::mem::take(&mut request.records));
            let mut transient_error = None;
            for ((index, record), result) in sent.zip(results) {
                match result_of(result) {
                    Err(error) if error.is_transient() => {
                        transient_error = Some(error);
                        indexes.push(index);
                        request.records.push(record);
                    }
                    result => {
                        attempts.progressed();
                        done.push((index, result));
                    }
                }
            }
            let Some(error) = transient_error else { return Ok(done) };
            attempts.failed(error).await?;
        }
    }
}

/// Groups the records by their first replica, in batches of limited size.
fn split_into_batches(ring: &Ring, records: Vec<Record>) -> Vec<Batch> {
    let mut full = Vec::new();
    let mut open = BTreeMap::new();
    for (index, record) in records.into_iter().enumerate() {
        let partition = ring.partitions().partition_of(Position::of(&record.key));
        let empty = || Batch { partition, records: Vec::new(), indexes: Vec::new(), bytes: 0 };
        let batch = open.entry(ring.walk_ids(partition)[0]).or_insert_with(empty);
        let bytes = record.bytes() + record.context.len();
        let would_overflow = !batch.records.is_empty() && batch.bytes + bytes > BATCH_BYTES;
        if batch.records.len() == BATCH_RECORDS || would_overflow {
            full.push(std::mem::replace(batch, empty()));
        }
        batch.bytes += bytes;
        batch.indexes.push(index);
        batch.records.push(record);
    }
    full.extend(open.into_values());
    full
}

fn result_of(result: store_response::Result) -> Result<Stored, Error> {
    match result.failure {
        Some(failure) => Err(Error::from_code(failure.code, failure.message)),
        None if result.kept => Ok(Stored::Kept),
        None => Ok(Stored::Written),
    }
}
