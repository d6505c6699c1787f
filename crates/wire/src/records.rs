//! What both sides of `records.proto` have to compute alike. Backups store these digests, so they never change.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::v1::{Bucket, Dataset, DynamoDbTable, Record, ScanResponse, dataset::Kind};

/// The most fingerprints in [`ScanRequest::known`](crate::v1::ScanRequest::known).
pub const KNOWN_MAX: usize = 1 << 16;

/// Names a record with its values among the records of several datasets.
pub fn fingerprint(dataset: &str, digest: u64) -> u64 {
    xxh3_64_with_seed(dataset.as_bytes(), digest)
}

impl Record {
    /// Computes [`Record::digest`]. The values have to be sorted.
    pub fn compute_digest(&self, seed: u64) -> u64 {
        let parts = [&self.key, &self.sort_key].into_iter().chain(&self.values);
        parts.fold(seed, |digest, part| xxh3_64_with_seed(part, digest))
    }

    /// The bytes of its keys and values.
    pub fn bytes(&self) -> usize {
        self.key.len() + self.sort_key.len() + self.values.iter().map(|value| value.len()).sum::<usize>()
    }
}

impl ScanResponse {
    /// Whether the record `known[index]` of the request is in this page.
    pub fn is_unchanged(&self, index: usize) -> bool {
        self.unchanged.get(index / 8).is_some_and(|bits| bits >> (index % 8) & 1 == 1)
    }
}

impl Dataset {
    /// Its name.
    pub fn name(&self) -> &str {
        match &self.kind {
            Some(Kind::Bucket(Bucket { name, .. }) | Kind::DynamodbTable(DynamoDbTable { name, .. })) => name,
            None => "",
        }
    }

    /// Its settings, if it is a bucket.
    pub fn bucket(&self) -> Option<&Bucket> {
        if let Some(Kind::Bucket(bucket)) = &self.kind { Some(bucket) } else { None }
    }

    /// Its definition, if it is a DynamoDB table.
    pub fn dynamodb_table(&self) -> Option<&DynamoDbTable> {
        if let Some(Kind::DynamodbTable(table)) = &self.kind { Some(table) } else { None }
    }

    /// Whether it is a table of either kind, and so needs a scan of its own.
    pub fn is_table(&self) -> bool {
        self.bucket().is_none_or(Bucket::is_table)
    }
}

impl From<Bucket> for Dataset {
    fn from(bucket: Bucket) -> Self {
        Self { kind: Some(Kind::Bucket(bucket)) }
    }
}

impl From<DynamoDbTable> for Dataset {
    fn from(table: DynamoDbTable) -> Self {
        Self { kind: Some(Kind::DynamodbTable(table)) }
    }
}
