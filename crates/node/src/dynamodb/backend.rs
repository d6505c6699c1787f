//! Runs the API's calls and the background tasks on this node's tables.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use dynamo_admission::Kind;
use dynamo_bucket_requests::Refused;
use dynamo_dynamodb_server::{
    Api, Call, CallEnvironment, CallOutcome, Database, Operation,
    regions::{self, RegionStatus},
};
use dynamo_item::{Ballot, Error, Leadership, Request, Response, WallClock};
use dynamo_ring::PartitionCount;
use dynamo_table_layer::{
    Backend, DatabaseError,
    backend::Feature,
    catalog,
    streams::StreamLimits,
    tasks::{TaskBackend, TaskReport},
    transactions::request_past_locks,
};
use dynamo_wire::v1::ErrorCode;
use futures_util::future::BoxFuture;
use tokio::{sync::watch, task::yield_now, time::sleep};

use super::{observe::ApiMetrics, regions::RegionMetrics};
use crate::{
    cluster::{features, membership::Membership},
    config::Config,
    front::Permit,
    local_node::LocalNode,
    tables::{self, RequestTrace},
};

/// How often the tasks check whether the node serves tables.
const IDLE_PAUSE: Duration = Duration::from_secs(1);
/// How often the tasks' reports go into the metrics.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);

/// The API of this node, without HTTP.
pub struct NodeApi {
    pub node: Arc<LocalNode>,
    api: Api,
    membership: Arc<Membership>,
    stream_limits: StreamLimits,
    processors: usize,
    pub metrics: ApiMetrics,
}

/// The backend of the tasks. Its requests do not count as those of clients.
struct Background<'a>(&'a NodeApi);

impl NodeApi {
    /// Registers the API's metrics.
    pub fn new(node: Arc<LocalNode>, membership: Arc<Membership>, config: &Config) -> Arc<Self> {
        let stream_limits = config.dynamodb.stream_limits();
        let mut api = Api::new(node.tables.database.clone(), config.dynamodb.deliver_before_reads);
        api.declared = config.dynamodb.declarations();
        Arc::new(Self {
            node,
            api,
            membership,
            stream_limits,
            processors: config.runtime.threads,
            metrics: ApiMetrics::new(),
        })
    }

    /// What runs the calls.
    pub fn api(&self) -> &Api {
        &self.api
    }

    /// The catalog, and the work that no client waits for.
    pub fn database(&self) -> &Database {
        &self.node.tables.database
    }

    /// Makes a request of a backup or an export, which waits for transactions like a client's.
    pub async fn request_in_background(&self, request: Request) -> Result<Response, Error> {
        request_past_locks(&Background(self), request).await
    }

    /// A backend whose requests do not count as those of clients.
    pub fn background(&self) -> impl TaskBackend {
        Background(self)
    }

    /// The node's background tasks.
    pub fn tasks(&self) -> Vec<TaskReport> {
        self.database().reports(self.now_ms())
    }

    /// Runs a call with the rights of the permit's caller.
    pub async fn call(
        &self,
        permit: &Permit,
        operation: Operation,
        body: Bytes,
        setting: &CallEnvironment<'_>,
    ) -> CallOutcome {
        // The kind of an operation does not depend on its body.
        if operation.preview(&[]).0 == Kind::Change {
            permit.note_change(Operation::summary(&body));
        }
        let call = Call { operation, body, rights: &permit.principal().caller.rights, meter: permit.meter(), setting };
        let (outcome, requests) = RequestTrace::collect(self.api.call(self, call)).await;
        permit.note_outcome(&outcome, requests.count);
        if let Some(slowest) = &requests.slowest {
            slowest.note_if_slow(permit);
        }
        outcome
    }

    /// Whether the node has started, and is not about to stop.
    pub fn is_serving(&self) -> bool {
        self.node.tables.is_serving()
    }

    /// Runs the background tasks until `stop` turns true. A node without the port does this too, because it leads
    /// partitions like any other.
    pub async fn run_tasks(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let background = Background(&self);
        let work = async {
            loop {
                self.work().await;
            }
        };
        tokio::select! {
            () = work => {}
            () = self.database().run_delivery(&background) => {}
            () = self.sample() => {}
            () = self.sample_regions() => {}
            _ = stop.wait_for(|stop| *stop) => {}
        }
    }

    /// Keeps the metrics of tasks up to date, and drops those of deleted tables.
    async fn sample(&self) {
        loop {
            self.metrics.sample(&self.tasks(), self.database().take_repairs());
            let is_table = |name: &str| self.database().catalog.cached(name, self.now_ms()).is_some();
            self.metrics.free_labels(is_table);
            self.node.front.free_labels(|name| is_table(name) || self.node.buckets.get(name).is_ok());
            sleep(SAMPLE_INTERVAL).await;
        }
    }

    async fn sample_regions(&self) {
        let mut metrics = RegionMetrics::new();
        let backend = &Background(self);
        loop {
            // One node reports for the whole region: the leader of the catalog's partition.
            let is_reporter = self.node.cluster.view().config.has_regions()
                && backend.leadership(catalog::partition(backend)).is_some();
            if !is_reporter {
                metrics.show(&RegionStatus::default());
            } else if let Ok(status) = regions::status(self.database(), backend).await {
                metrics.show(&status);
            }
            sleep(SAMPLE_INTERVAL).await;
        }
    }

    /// Runs one step of the background tasks, and the pause after it.
    async fn work(&self) {
        if !self.is_serving() || !self.node.cluster.view().config.has_tables() {
            return sleep(IDLE_PAUSE).await;
        }
        let worked = self.database().work(&Background(self)).await;
        if let Some((table, items)) = &worked.expired {
            self.metrics.expired(table, *items);
        }
        if let Some((table, records)) = &worked.dropped {
            tracing::warn!(%table, records, "a stream's oldest records were deleted to free full disks");
            self.metrics.dropped(table, *records);
        }

        self.node.scans.charge(worked.bytes);
        match worked.pause_ms {
            0 => yield_now().await,
            pause_ms => sleep(Duration::from_millis(pause_ms)).await,
        }
        if worked.bytes > 0 {
            // The tasks share the background rate of scans.
            self.node.scans.wait().await;
        }
    }

    /// The name of a node for which bulk tasks slow down.
    pub fn strained_node(&self) -> Option<String> {
        self.membership.strained()
    }
}

impl Backend for NodeApi {
    fn request(&self, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(tables::request(&self.node, request))
    }

    fn activate(&self, feature: Feature) -> BoxFuture<'_, Result<(), DatabaseError>> {
        let feature = match feature {
            Feature::Tables => features::Feature::Tables,
            Feature::Logs => features::Feature::Logs,
            Feature::Regions => features::Feature::Regions,
        };
        Box::pin(async move { tables::activate(&self.node, &self.membership, feature).await.map_err(inactive) })
    }

    fn are_tables_active(&self) -> BoxFuture<'_, Result<bool, DatabaseError>> {
        Box::pin(async { tables::are_active(&self.node).await.map_err(inactive) })
    }

    fn partitions(&self) -> PartitionCount {
        self.node.cluster.view().ring().partitions()
    }

    fn losses(&self) -> u64 {
        self.node.losses.extent()
    }

    fn awaits_acceptance(&self) -> bool {
        self.node.losses.possible().is_some()
    }

    fn sleep(&self, ms: u64) -> BoxFuture<'_, ()> {
        Box::pin(sleep(Duration::from_millis(ms)))
    }

    fn now_ms(&self) -> u64 {
        self.node.clock.now_us() / 1000
    }

    fn wall_clock(&self) -> WallClock {
        self.node.tables.driver.wall_clock(self.node.clock.now_us())
    }

    fn is_full(&self, partition: u16) -> bool {
        self.node.tables.driver.is_full(partition)
    }

    fn stream_limits(&self) -> StreamLimits {
        self.stream_limits
    }

    fn random(&self) -> u64 {
        rand::random()
    }
}

impl Backend for Background<'_> {
    fn request(&self, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(tables::request_for_task(&self.0.node, request, None))
    }

    fn activate(&self, feature: Feature) -> BoxFuture<'_, Result<(), DatabaseError>> {
        self.0.activate(feature)
    }

    fn are_tables_active(&self) -> BoxFuture<'_, Result<bool, DatabaseError>> {
        self.0.are_tables_active()
    }

    fn partitions(&self) -> PartitionCount {
        self.0.partitions()
    }

    fn losses(&self) -> u64 {
        self.0.losses()
    }

    fn awaits_acceptance(&self) -> bool {
        self.0.awaits_acceptance()
    }

    fn sleep(&self, ms: u64) -> BoxFuture<'_, ()> {
        self.0.sleep(ms)
    }

    fn now_ms(&self) -> u64 {
        self.0.now_ms()
    }

    fn wall_clock(&self) -> WallClock {
        self.0.wall_clock()
    }

    fn is_full(&self, partition: u16) -> bool {
        self.0.is_full(partition)
    }

    fn stream_limits(&self) -> StreamLimits {
        self.0.stream_limits
    }

    fn random(&self) -> u64 {
        self.0.random()
    }
}

impl TaskBackend for Background<'_> {
    fn leaderships(&self) -> Vec<Leadership> {
        self.0.node.tables.driver.leaderships()
    }

    fn leadership(&self, partition: u16) -> Option<Leadership> {
        self.0.node.tables.driver.leadership(partition)
    }

    /// A tenth of the disk, and no more than is still free. The node leads only one in N of the logs that it stores.
    fn log_bytes_max(&self) -> u64 {
        let counters = self.0.node.store.counters();
        let replicas = self.0.node.cluster.view().ring().n();
        let room = counters.disk_free().saturating_sub(counters.disk_reserved());
        ((counters.disk_free() + counters.bytes()) / 10).min(room) / u64::from(replicas)
    }

    fn bytes_per_s(&self) -> u64 {
        self.0.node.scans.bytes_per_s()
    }

    fn is_any_node_strained(&self) -> bool {
        self.0.strained_node().is_some()
    }

    fn processors(&self) -> usize {
        self.0.processors
    }

    fn full_partitions(&self) -> Vec<u16> {
        self.0.node.tables.driver.full_partitions()
    }

    fn request_as_leader(&self, ballot: Ballot, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(tables::request_for_task(&self.0.node, request, Some(ballot)))
    }
}

fn inactive(refused: Refused) -> DatabaseError {
    DatabaseError::Inactive { is_final: refused.code == ErrorCode::InvalidArgument, why: refused.message }
}
