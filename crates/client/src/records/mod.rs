//! Reads and writes many keys at once: for listing, export, import, backup and restore (`records.proto`).
//!
//! Such work takes minutes or hours, and each of its calls can be repeated. So [`Records`] waits through restarts and
//! ring changes, where a single get or put would fail.

pub(crate) mod attempts;
mod listing;
mod store;

use std::{collections::HashMap, sync::Arc, time::Duration};

use dynamo_ring::Partition;
use dynamo_wire::v1::{
    ArchiveRequest, ArchiveResponse, Coverage, CreateDatasetRequest, CreateDatasetResponse, Dataset,
    DescribeDatasetsRequest, DescribeDatasetsResponse, ReadStreamRequest, ReadStreamResponse, ScanRequest,
    ScanResponse,
};
use parking_lot::Mutex;
use tokio::{
    sync::{OnceCell, Semaphore},
    time::Instant,
};

use self::attempts::Attempts;
pub use self::{listing::Listing, store::Stored};
use crate::{channel::NodeChannel, client::Client, config::Routing, error::Error};

const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
/// How many batches of records are under way at once. Further ones wait. A node takes twice as many.
const CONCURRENT_BATCHES: usize = 16;

type OnWait = dyn Fn(&Error) + Send + Sync;

/// Scans and stores records. Cheap to clone; all clones share connections.
///
/// After a transient failure a call goes to other nodes, with growing pauses. [`Records::with_patience`] sets for how
/// long.
#[derive(Clone)]
pub struct Records {
    client: Client,
    channels: Arc<Channels>,
    /// When each node last failed.
    failures: Arc<Mutex<HashMap<Arc<str>, Instant>>>,
    batch_permits: Arc<Semaphore>,
    timeout: Duration,
    on_wait: Arc<OnWait>,
}

/// One connection for each address. Concurrent calls share the attempt to open it.
type Channels = Mutex<HashMap<Arc<str>, Arc<OnceCell<Result<NodeChannel, Error>>>>>;

impl Client {
    /// The calls for many keys at once. They use connections of their own, so they do not delay gets and puts.
    pub fn records(&self) -> Records {
        Records {
            client: self.clone(),
            channels: Arc::default(),
            failures: Arc::default(),
            batch_permits: Arc::new(Semaphore::new(CONCURRENT_BATCHES)),
            timeout: RETRY_TIMEOUT,
            on_wait: Arc::new(|_| {}),
        }
    }
}

impl Records {
    /// Sets how long a call is repeated without progress. The default is two minutes. With zero, a call still skips
    /// the nodes that fail.
    #[must_use]
    pub fn with_patience(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sets a function that gets the reason before each pause of a call that has failed for a second.
    #[must_use]
    pub fn on_wait(self, report: impl Fn(&Error) + Send + Sync + 'static) -> Self {
        Self { on_wait: Arc::new(report), ..self }
    }

    /// The address of each node, in a fixed order.
    pub(crate) fn addresses(&self) -> Vec<Arc<str>> {
        let shared = &self.client.shared;
        match shared.config.routing {
            Routing::Coordinator => shared.map().addresses().cloned().collect(),
            Routing::Server => shared.config.endpoints.iter().map(|endpoint| endpoint.as_str().into()).collect(),
        }
    }

    /// All buckets and DynamoDB tables, with their settings.
    ///
    /// # Errors
    /// Too few nodes answer for this coverage, or some have to be upgraded.
    pub async fn describe(&self, coverage: Coverage) -> Result<DescribeDatasetsResponse, Error> {
        let request = DescribeDatasetsRequest { coverage: coverage.into() };
        let mut attempts = Attempts::new(self, None);
        attempts.call(&request, |mut node, request| async move { node.describe_datasets(request).await }).await
    }

    /// Creates a bucket or a DynamoDB table, unless it exists.
    ///
    /// # Errors
    /// It exists with another mode or other keys, or its settings are invalid.
    pub async fn create(&self, dataset: Dataset) -> Result<CreateDatasetResponse, Error> {
        let request = CreateDatasetRequest { dataset: Some(dataset) };
        let mut attempts = Attempts::new(self, None);
        attempts.call(&request, |mut node, request| async move { node.create_dataset(request).await }).await
    }

    /// Makes a call of the archiver. One about a partition goes to one of its replicas if it can.
    ///
    /// # Errors
    /// Too few nodes answer.
    pub async fn archive(&self, request: ArchiveRequest, partition: Option<u16>) -> Result<ArchiveResponse, Error> {
        let mut attempts = Attempts::new(self, partition.map(Partition));
        attempts.call(&request, |mut node, request| async move { node.archive(request).await }).await
    }

    /// Makes a call of DynamoDB Streams.
    ///
    /// # Errors
    /// Too few nodes answer. An error of that API is a part of the response.
    pub async fn read_stream(&self, request: ReadStreamRequest) -> Result<ReadStreamResponse, Error> {
        let mut attempts = Attempts::new(self, None);
        attempts.call(&request, |mut node, request| async move { node.read_stream(request).await }).await
    }

    /// Reads one page of a partition, at one of its replicas if it can.
    ///
    /// # Errors
    /// Too few nodes answer for the request's coverage, a dataset does not exist, or the request is invalid.
    pub async fn scan(&self, request: ScanRequest) -> Result<ScanResponse, Error> {
        let mut attempts = Attempts::new(self, u16::try_from(request.partition).ok().map(Partition));
        attempts.call(&request, |mut node, request| async move { node.scan(request).await }).await
    }
}
