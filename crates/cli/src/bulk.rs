//! Counts and deletes all keys of a bucket that have a prefix, in bounded memory.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
};

use bytes::Bytes;
use dynamo_client::{Client, Error, Records};
use dynamo_wire::v1::{Bucket, Coverage, Dataset, Record, ScanRequest};
use futures_util::{StreamExt, stream};

use crate::{output, progress::Progress, timeout::Timeout};

const PARTITIONS_AT_ONCE: usize = 8;
const EXAMPLES: usize = 5;

/// The keys of a bucket that have a prefix.
pub struct Keys {
    records: Records,
    progress: Progress,
    partitions: u32,
    dataset: Dataset,
    /// Empty: all keys.
    pub prefix: Bytes,
    /// Which nodes have to answer.
    pub coverage: Coverage,
    deleted: Cell<u64>,
}

/// The result of counting.
#[derive(Default)]
pub struct Count {
    /// The number of keys.
    pub keys: u64,
    /// The first few in byte order.
    pub examples: BTreeSet<Bytes>,
}

impl Keys {
    /// All keys of the bucket.
    pub async fn of(bucket: Bucket, client: &Client, timeout: Timeout, progress: &Progress) -> Result<Self, Error> {
        Ok(Self {
            records: timeout.records(client, progress),
            progress: progress.clone(),
            partitions: timeout.repeat(progress, || client.describe_ring()).await?.partitions,
            dataset: bucket.into(),
            prefix: Bytes::new(),
            coverage: Coverage::Unspecified,
            deleted: Cell::new(0),
        })
    }

    /// Counts the keys.
    pub async fn count(&self) -> Result<Count, Error> {
        let count = RefCell::new(Count::default());
        let add = async |page: Vec<Record>| {
            for record in &page {
                count.borrow_mut().add(&record.key);
            }
            Ok(())
        };
        self.scan("counting", add).await?;
        Ok(count.into_inner())
    }

    /// Deletes the versions that one scan finds. Returns whether it found any.
    pub async fn delete(&self, stage: &str) -> Result<bool, Error> {
        let before = self.deleted();
        // The scan leaves out the values, and a record without values deletes what its context covers.
        let delete = async |page| {
            let results = self.records.store(&self.dataset, page, false).await?;
            self.deleted.set(self.deleted() + results.iter().flatten().count() as u64);
            for result in results {
                result?;
            }
            Ok(())
        };
        self.scan(stage, delete).await?;
        Ok(self.deleted() > before)
    }

    /// The number of keys whose deletion was acknowledged so far.
    pub fn deleted(&self) -> u64 {
        self.deleted.get()
    }

    /// Passes each page of keys to `on_page`, from several partitions at once.
    async fn scan(&self, stage: &str, on_page: impl AsyncFn(Vec<Record>) -> Result<(), Error>) -> Result<(), Error> {
        self.progress.stage(stage);
        let scan = rand::random::<u64>().max(1);
        let scans = stream::iter(0..self.partitions).map(|partition| self.scan_partition(scan, partition, &on_page));
        let mut scans = scans.buffer_unordered(PARTITIONS_AT_ONCE);
        let mut done = 0;
        let result = loop {
            match scans.next().await {
                Some(Ok(())) => done += 1,
                Some(Err(error)) => break Err(error),
                None => break Ok(()),
            }
            self.progress.position(done, self.partitions.into());
        };
        self.progress.finish();
        result
    }

    async fn scan_partition(
        &self,
        scan: u64,
        partition: u32,
        on_page: &impl AsyncFn(Vec<Record>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut request = ScanRequest {
            scan,
            partition,
            datasets: vec![self.dataset.clone()],
            prefix: self.prefix.clone(),
            without_values: true,
            coverage: self.coverage.into(),
            ..ScanRequest::default()
        };
        loop {
            let page = self.records.scan(request.clone()).await?;
            let keys = page.records.len() as u64;
            on_page(page.records).await?;
            self.progress.add(keys, 0);
            if page.next.is_empty() {
                return Ok(());
            }
            request.after = page.next;
        }
    }
}

impl Count {
    fn add(&mut self, key: &Bytes) {
        self.keys += 1;
        self.examples.insert(key.clone());
        if self.examples.len() > EXAMPLES {
            self.examples.pop_last();
        }
    }

    /// Prints a heading and the examples to standard error.
    pub fn show(&self, heading: &str) {
        dynamo_output::errln!("{heading}{}", if self.keys == 0 { "." } else { ":" });
        for key in &self.examples {
            dynamo_output::errln!("  {}", output::key_line(key));
        }
        if self.keys > EXAMPLES as u64 {
            dynamo_output::errln!("  ...");
        }
    }
}
