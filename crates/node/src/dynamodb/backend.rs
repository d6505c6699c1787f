//! Runs the API's calls and its janitor on this node's tables.

use std::{sync::Arc, time::Duration};

use dynamo_dynamodb::{Api, ApiError, Backend, Call, Janitor, Outcome};
use dynamo_item::{Error, Request, Response};
use dynamo_request::Refused;
use dynamo_ring::PartitionCount;
use dynamo_wire::v1::ErrorCode;
use futures_util::future::BoxFuture;
use tokio::{sync::watch, time::sleep};

use super::observe::ApiMetrics;
use crate::{cluster::membership::Membership, local_node::LocalNode, system::clock::Clock, tables};

/// How often the janitor checks whether the node serves tables.
const IDLE: Duration = Duration::from_secs(1);

/// The API of this node, without HTTP.
pub struct NodeApi {
    api: Api,
    node: Arc<LocalNode>,
    membership: Arc<Membership>,
    pub(super) metrics: ApiMetrics,
}

/// The janitor's backend. Its requests do not count as those of clients.
struct Background<'a>(&'a NodeApi);

impl NodeApi {
    /// Registers the API's metrics.
    pub fn new(node: Arc<LocalNode>, membership: Arc<Membership>) -> Arc<Self> {
        Arc::new(Self { api: Api::default(), node, membership, metrics: ApiMetrics::new() })
    }

    /// The API, for calls that don't come over HTTP.
    pub fn api(&self) -> &Api {
        &self.api
    }

    pub(super) async fn call(&self, call: Call<'_>) -> Outcome {
        self.api.call(self, call).await
    }

    /// Whether the node has started, and is not about to stop.
    pub(super) fn is_serving(&self) -> bool {
        self.node.tables.is_serving()
    }

    /// Removes expired items and deleted tables until `stop` turns true. A node without the port does this too,
    /// because it leads partitions like any other.
    pub async fn run_janitor(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let mut janitor = Janitor::default();
        loop {
            tokio::select! {
                () = self.sweep(&mut janitor) => {}
                _ = stop.wait_for(|stop| *stop) => return,
            }
        }
    }

    async fn sweep(&self, janitor: &mut Janitor) {
        if !self.is_serving() || !self.node.cluster.view().config.has_tables() {
            return sleep(IDLE).await;
        }
        let led = self.node.tables.summary().led;
        let swept = janitor.step(&self.api, &Background(self), &led).await;
        self.metrics.swept(&swept);
        self.node.scans.charge(swept.bytes);
        sleep(Duration::from_millis(swept.pause_ms)).await;
        if swept.bytes > 0 {
            // The janitor shares the background rate of scans.
            self.node.scans.turn(|| Ok(())).await.ok();
        }
    }
}

impl Backend for NodeApi {
    fn request(&self, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(tables::request(&self.node, request))
    }

    fn activate(&self) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async { tables::activate(&self.node, &self.membership).await.map_err(api_error) })
    }

    fn are_tables_active(&self) -> BoxFuture<'_, Result<bool, ApiError>> {
        Box::pin(async { tables::are_active(&self.node).await.map_err(api_error) })
    }

    fn partitions(&self) -> PartitionCount {
        self.node.cluster.view().ring().partitions()
    }

    fn now_ms(&self) -> u64 {
        self.node.clock.now_us() / 1000
    }

    fn wall_ms(&self) -> u64 {
        Clock::wall_ms()
    }

    fn random(&self) -> u64 {
        rand::random()
    }
}

impl Backend for Background<'_> {
    fn request(&self, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(tables::request_unmeasured(&self.0.node, request))
    }

    fn activate(&self) -> BoxFuture<'_, Result<(), ApiError>> {
        self.0.activate()
    }

    fn are_tables_active(&self) -> BoxFuture<'_, Result<bool, ApiError>> {
        self.0.are_tables_active()
    }

    fn partitions(&self) -> PartitionCount {
        self.0.partitions()
    }

    fn now_ms(&self) -> u64 {
        self.0.now_ms()
    }

    fn wall_ms(&self) -> u64 {
        self.0.wall_ms()
    }

    fn random(&self) -> u64 {
        self.0.random()
    }
}

fn api_error(refused: Refused) -> ApiError {
    match refused.code {
        ErrorCode::InvalidArgument => ApiError::validation(refused.message),
        _ => ApiError::unavailable(refused.message),
    }
}
