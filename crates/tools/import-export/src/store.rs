//! What exports and imports need of a cluster. The clients' port offers it, and for tables the DynamoDB API does too.

use std::sync::Arc;

use async_trait::async_trait;
use dynamo_client::{Records, Stored};
use dynamo_terminal::failure::Failure;
use dynamo_wire::v1::{
    Coverage, CreateDatasetResponse, Dataset, DescribeDatasetsResponse, Record, ScanRequest, ScanResponse,
};

use crate::Name;

/// One result for each record, unless no record can be stored.
pub type StoreResults = Result<Vec<Result<Stored, Failure>>, Failure>;

/// The calls of `records.proto`. Each waits through transient failures.
#[async_trait]
pub trait Store: Send + Sync {
    /// The cluster. Of its datasets, the response may have only the one with this name.
    async fn describe(&self, name: &Name, coverage: Coverage) -> Result<DescribeDatasetsResponse, Failure>;
    /// Creates a dataset.
    async fn create(&self, dataset: Dataset) -> Result<CreateDatasetResponse, Failure>;
    /// One page of one partition.
    async fn scan(&self, request: ScanRequest) -> Result<ScanResponse, Failure>;
    /// Writes records with distinct keys.
    async fn store(&self, dataset: &Dataset, records: Vec<Record>, keep_existing: bool) -> StoreResults;
    /// Fails if another dataset has taken the name since it was described, and the other calls would not notice.
    async fn confirm(&self, _dataset: &Dataset) -> Result<(), Failure> {
        Ok(())
    }
}

#[async_trait]
impl Store for Records {
    async fn describe(&self, _: &Name, coverage: Coverage) -> Result<DescribeDatasetsResponse, Failure> {
        Ok(Records::describe(self, coverage).await?)
    }

    async fn create(&self, dataset: Dataset) -> Result<CreateDatasetResponse, Failure> {
        Ok(Records::create(self, dataset).await?)
    }

    async fn scan(&self, request: ScanRequest) -> Result<ScanResponse, Failure> {
        Ok(Records::scan(self, request).await?)
    }

    async fn store(&self, dataset: &Dataset, records: Vec<Record>, keep_existing: bool) -> StoreResults {
        let results = Records::store(self, dataset, records, keep_existing).await?;
        Ok(results.into_iter().map(|result| result.map_err(Failure::from)).collect())
    }
}

/// Chooses the store. An import may learn only from its input whether it writes a bucket or a table.
#[async_trait(?Send)]
pub trait Stores {
    /// The one that has this bucket or table.
    async fn open(&self, name: &Name) -> Result<Arc<dyn Store>, Failure>;
}

#[async_trait(?Send)]
impl<T: Store + Clone + 'static> Stores for T {
    async fn open(&self, _: &Name) -> Result<Arc<dyn Store>, Failure> {
        Ok(Arc::new(self.clone()))
    }
}
