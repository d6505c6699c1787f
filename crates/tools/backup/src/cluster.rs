//! What backups and restores need of a cluster.

use async_trait::async_trait;
use dynamo_archiver::ClusterIdentity;
use dynamo_client::{Error, Records, Stored};
use dynamo_ring::PartitionCount;
use dynamo_wire::v1::{
    Coverage, CreateDatasetResponse, Dataset, DescribeDatasetsResponse, Record, ScanRequest, ScanResponse,
};

/// The calls of `records.proto`. Each one waits through transient failures, so its errors end the command.
#[async_trait]
pub trait Cluster: Send + Sync {
    /// All datasets, and the cluster's shape and limits.
    async fn describe(&self, coverage: Coverage) -> Result<DescribeDatasetsResponse, Error>;

    /// Creates a dataset, unless it exists.
    async fn create(&self, dataset: Dataset) -> Result<CreateDatasetResponse, Error>;

    /// One page of one partition.
    async fn scan(&self, request: ScanRequest) -> Result<ScanResponse, Error>;

    /// Writes records. The results are in their order.
    async fn store(
        &self,
        dataset: &Dataset,
        records: Vec<Record>,
        keep_existing: bool,
    ) -> Result<Vec<Result<Stored, Error>>, Error>;
}

#[async_trait]
impl Cluster for Records {
    async fn describe(&self, coverage: Coverage) -> Result<DescribeDatasetsResponse, Error> {
        Records::describe(self, coverage).await
    }

    async fn create(&self, dataset: Dataset) -> Result<CreateDatasetResponse, Error> {
        Records::create(self, dataset).await
    }

    async fn scan(&self, request: ScanRequest) -> Result<ScanResponse, Error> {
        Records::scan(self, request).await
    }

    async fn store(
        &self,
        dataset: &Dataset,
        records: Vec<Record>,
        keep_existing: bool,
    ) -> Result<Vec<Result<Stored, Error>>, Error> {
        Records::store(self, dataset, records, keep_existing).await
    }
}

/// Which cluster has given a description.
pub(crate) fn identity_of(description: &DescribeDatasetsResponse) -> ClusterIdentity {
    let id = Some(description.cluster_id.clone()).filter(|id| !id.is_empty());
    ClusterIdentity { name: description.cluster.clone(), id }
}

/// Whether the described cluster may go on in an earlier one's location. A cluster of the same name may, once an
/// administrator has accepted its loss: its nodes have reported that they replace lost disks.
pub(crate) fn may_continue(earlier: &ClusterIdentity, description: &DescribeDatasetsResponse) -> bool {
    *earlier == identity_of(description) || (earlier.name == description.cluster && description.has_accepted_loss)
}

/// Describes a cluster, and checks its number of partitions.
pub(crate) async fn describe(
    cluster: &dyn Cluster,
    coverage: Coverage,
) -> Result<DescribeDatasetsResponse, crate::Error> {
    let description = cluster.describe(coverage).await?;
    PartitionCount::try_from(description.partitions).map_err(|_| bad_response("an invalid number of partitions"))?;
    Ok(description)
}

/// A number for [`ScanRequest::scan`].
pub(crate) fn new_scan() -> u64 {
    rand::random_range(1..=u64::MAX)
}

/// Checks what the callers of a scan rely on, so that a wrong response causes no panic and no endless loop.
pub(crate) fn check_page(page: &ScanResponse, after: &[u8], datasets: usize) -> Result<(), crate::Error> {
    if !page.next.is_empty() && page.next[..] <= *after {
        return Err(bad_response("a cursor that does not advance"));
    }
    if page.records.iter().any(|record| record.dataset as usize >= datasets) {
        return Err(bad_response("a record of an unknown bucket"));
    }
    Ok(())
}

/// The error for a response that no correct node sends.
pub(crate) fn bad_response(what: &str) -> crate::Error {
    crate::Error::Failed(format!("a node sent {what}: the command stopped; check the nodes' logs, and run it again"))
}
