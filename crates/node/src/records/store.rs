//! Writes the records of a `Store` call with ordinary requests, many at a time.

use std::{collections::HashSet, sync::Arc, time::Duration};

use dynamo_database::transactions::request_past_locks;
use dynamo_dynamodb::portable::ItemFormat;
use dynamo_item::{Action, Condition, Key, Mutation, Request, Response, TableId, partition_of};
use dynamo_request::{Answer, ClientRequest, ClientResponse, Refused};
use dynamo_scan::{Restore, RestoreStep, Stored};
use dynamo_wire::v1::{
    DeleteRequest, ErrorCode, GetRequest, Record, StoreRequest, StoreResponse, WriteRequest,
    dataset::Kind,
    store_response,
    write_request::{self, Change},
};
use futures_util::future::join_all;
use tokio::{
    sync::{Semaphore, oneshot},
    time::Instant,
};

use super::{
    NodeRecords,
    datasets::{api_refusal, unknown_kind},
    invalid, overloaded,
};
use crate::{
    config::LimitsConfig,
    requests::{
        self, NodeHost,
        reply::{ReplyTo, failure},
        table_refusal,
    },
};

/// The most records in a call.
const RECORDS_MAX: usize = 1000;
/// Records that have not begun after this time are refused, so that the caller gets an answer before it gives up.
const CALL_TIME: Duration = Duration::from_secs(30);

/// Limits the records that all calls together have in flight. Further ones wait.
pub(super) struct Window {
    places: Semaphore,
    size: usize,
}

impl Window {
    const PLACES: usize = 256;
    /// A larger record takes several places.
    const PLACE_BYTES: usize = 16 << 10;

    /// Leaves most of the node's requests to its other clients.
    pub fn new(limits: &LimitsConfig) -> Self {
        let size = (limits.inflight / 4).clamp(1, Self::PLACES);
        Self { places: Semaphore::new(size), size }
    }

    fn places_for(&self, record: &Record) -> u32 {
        record.bytes().div_ceil(Self::PLACE_BYTES).clamp(1, self.size) as u32
    }
}

/// Where the records of a call go.
enum Target {
    Bucket(Arc<str>),
    Table(Arc<str>),
    DynamoDb(TableId, ItemFormat),
}

impl NodeRecords {
    /// Writes records. Each has a result of its own.
    pub async fn store(&self, request: StoreRequest) -> Result<StoreResponse, Refused> {
        let StoreRequest { dataset, records, keep_existing } = request;
        self.admit()?;
        check_batch(&records)?;
        let target = match dataset.and_then(|dataset| dataset.kind).ok_or_else(unknown_kind)? {
            Kind::Bucket(bucket) => match self.find_bucket(&bucket.name).await?.table {
                true => Target::Table(bucket.name.into()),
                false => Target::Bucket(bucket.name.into()),
            },
            Kind::DynamodbTable(table) => Target::DynamoDb(TableId(table.id), self.open_table(&table).await?),
        };
        let until = Instant::now() + CALL_TIME;
        let results = records.into_iter().map(|record| self.store_record(&target, record, keep_existing, until));
        let results = join_all(results).await;
        self.metrics.stored.increment(results.iter().filter(|result| **result == Ok(Stored::Written)).count() as u64);
        Ok(StoreResponse { results: results.into_iter().map(result_to_wire).collect() })
    }

    async fn store_record(&self, to: &Target, record: Record, keep: bool, until: Instant) -> Result<Stored, Refused> {
        let _places = self.window.places.acquire_many(self.window.places_for(&record)).await;
        self.check_serving()?;
        if Instant::now() > until {
            return Err(overloaded());
        }
        let stored = match to {
            Target::Bucket(bucket) => self.store_in_bucket(bucket, record, keep).await,
            _ if record.values.len() > 1 => {
                let what = format!("the record has {} values, and a table keeps only one", record.values.len());
                Err(invalid(&what, "store it in a bucket that keeps siblings"))
            }
            Target::Table(bucket) => self.store_in_table(bucket, record, keep).await,
            Target::DynamoDb(table, format) => self.store_item(*table, format, record, keep).await,
        };
        self.node.scans.note_store();
        stored
    }

    async fn store_in_bucket(&self, bucket: &str, record: Record, keep: bool) -> Result<Stored, Refused> {
        let mut restore = Restore::new(bucket, record, keep, &NodeHost::new(&self.node))?;
        let mut answer = None;
        loop {
            answer = match restore.step(answer) {
                RestoreStep::Request(request) => Some(self.request(request).await),
                RestoreStep::Done(stored) => return stored,
            };
        }
    }

    async fn store_in_table(&self, bucket: &str, record: Record, keep: bool) -> Result<Stored, Refused> {
        let Record { key, sort_key, values, .. } = record;
        if !sort_key.is_empty() {
            return Err(invalid("the record has a sort key, and a bucket has none", "store it in a DynamoDB table"));
        }
        if values.is_empty() && !keep {
            // A bucket that is being deleted takes only plain deletes.
            let delete = DeleteRequest { bucket: bucket.to_owned(), key, ..DeleteRequest::default() };
            return self.request(ClientRequest::Delete(delete)).await.map(|_| Stored::Written);
        }
        let change = Some(values.first().cloned().map_or(Change::Delete(true), Change::Put));
        let condition = keep.then_some(write_request::Condition::IfAbsent(true));
        let write = WriteRequest { bucket: bucket.to_owned(), key: key.clone(), change, condition };
        let (caller, answer) = oneshot::channel();
        requests::begin_write(&self.node, write, |answer| drop(caller.send(answer)));
        if answer.await.unwrap_or_else(|_| Err(Refused::lost()))?.applied {
            return Ok(Stored::Written);
        }
        Ok(match self.request(ClientRequest::Get(GetRequest { bucket: bucket.to_owned(), key, r: 0 })).await? {
            ClientResponse::Get(found) if found.values == values => Stored::Equal,
            _ => Stored::Kept,
        })
    }

    async fn store_item(
        &self,
        table: TableId,
        format: &ItemFormat,
        mut record: Record,
        keep: bool,
    ) -> Result<Stored, Refused> {
        let (value, key) = (record.values.pop(), Key { partition_key: record.key, sort_key: record.sort_key });
        let mutation = match &value {
            Some(value) => format.put(&key, value.clone(), keep).map_err(api_refusal)?,
            None => Mutation::Delete(if keep { Condition::Absent } else { Condition::Always }),
        };
        let partition = partition_of(self.node.cluster.view().ring().partitions(), &key.partition_key);
        let request = Request { partition, table, consistent: true, action: Action::Write { key, mutation } };
        let response = request_past_locks(&*self.dynamodb, request).await.map_err(table_refusal)?;
        let kept = match &value {
            Some(value) => ItemFormat::is_kept(response, value).map_err(api_refusal)?,
            None => matches!(response, Response::Written { version: Some(_), .. }),
        };
        Ok(if kept { Stored::Kept } else { Stored::Written })
    }

    async fn request(&self, request: ClientRequest) -> Answer {
        let (caller, answer) = oneshot::channel();
        requests::begin(&self.node, request, ReplyTo::Call(caller));
        answer.await.unwrap_or_else(|_| Err(Refused::lost()))
    }
}

fn check_batch(records: &[Record]) -> Result<(), Refused> {
    if records.len() > RECORDS_MAX {
        return Err(invalid(&format!("the call has more than {RECORDS_MAX} records"), "make several calls"));
    }
    let keys: HashSet<_> = records.iter().map(|record| (&record.key[..], &record.sort_key[..])).collect();
    if keys.len() < records.len() {
        return Err(invalid("two records of the call have the same key", "store one after the other"));
    }
    Ok(())
}

fn result_to_wire(result: Result<Stored, Refused>) -> store_response::Result {
    // The dataset existed when the call began. A home may not have heard of it yet, so the caller should try again. If
    // it was deleted, that call fails as a whole.
    let passing = |refused: Refused| match refused.code {
        ErrorCode::UnknownBucket => Refused::new(ErrorCode::NotReady, refused.message),
        _ => refused,
    };
    store_response::Result { kept: result == Ok(Stored::Kept), failure: result.err().map(passing).map(failure) }
}
