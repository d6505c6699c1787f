//! Runs the [driver of tables](dynamo_table_replication::driver) on this node's threads. Nothing is decided here.
//!
//! The thread that has an event runs the step. It queues the step's messages and store operations before the driver
//! unlocks the shard, which keeps their order. The results of those operations come back through a [`mailbox`].

mod activation;
mod host;
mod mailbox;
mod observe;
mod replies;
mod trace;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, Ordering},
    },
    time::Duration,
};

use dynamo_dynamodb_server::Database;
use dynamo_health::Advice;
use dynamo_item::{Ballot, Error, Request, Response, codec::Codec};
use dynamo_maintenance::Maintenance;
use dynamo_peer_link::{Class, Lost};
use dynamo_ring::NodeId;
use dynamo_store::{OpOutcome, SHARDS_MAX, StoreError, tables::ReplicaState};
use dynamo_table_replication::{
    Fitness, Settings, Summary,
    message::{ReplicationRequest, ReplicationResponse},
};
use dynamo_wire::v1::TableMessage;
use tokio::{
    sync::{Notify, oneshot, watch},
    time::sleep,
};

pub use self::{
    activation::{activate, are_active},
    mailbox::{StoreEvent, post},
    replies::counted_item,
    trace::RequestTrace,
};
use self::{
    host::{Caller, Reply, ReplyPermit, TablesDriver, drive},
    mailbox::Mailbox,
    observe::TableMetrics,
};
use crate::{local_node::LocalNode, system::clock::Clock};

/// This node's tables.
pub struct NodeTables {
    /// Other modules only query it.
    pub driver: TablesDriver,
    /// One for each shard of the store.
    mailboxes: [Mailbox; SHARDS_MAX],
    /// Whether the node has started, and is not about to stop.
    serving: AtomicBool,
    clock_skew_s: AtomicI64,
    /// Wakes the ticker when a request begins to wait.
    tick_now: Notify,
    metrics: TableMetrics,
    /// The layer above the machine. It is here because the machine wakes its sender.
    pub database: Arc<Database>,
}

impl NodeTables {
    /// The machine does nothing until the ring configuration has tables.
    pub fn new(settings: Settings, on_disk: &[(u16, ReplicaState)], clock: Clock) -> Self {
        let driver = TablesDriver::new(settings, on_disk, clock.now_us());
        let (reading, read_at_us) = clock.read();
        driver.set_wall_clock(reading, read_at_us);
        Self {
            driver,
            mailboxes: Default::default(),
            serving: AtomicBool::new(false),
            clock_skew_s: AtomicI64::new(0),
            tick_now: Notify::new(),
            metrics: TableMetrics::new(),
            database: Arc::default(),
        }
    }

    /// The node is ready to lead from now on.
    pub fn open(&self) {
        self.serving.store(true, Ordering::Relaxed);
    }

    /// Whether the node has started, and is not about to stop.
    pub fn is_serving(&self) -> bool {
        self.serving.load(Ordering::Relaxed)
    }

    /// The node passes its partitions to other leaders from now on, as far as there are any.
    pub fn stop_leading(&self) {
        self.serving.store(false, Ordering::Relaxed);
    }

    /// Tells the machine which nodes to avoid.
    pub fn set_advice(&self, advice: &Advice) {
        self.driver.set_advice(advice);
    }

    /// The number of unfinished requests of clients.
    pub fn in_flight(&self) -> usize {
        self.driver.in_flight()
    }

    /// This node's part in the tables.
    pub fn summary(&self) -> Summary {
        self.driver.summary()
    }

    /// See [`Summary::clock_skew_ms`]. It takes no lock.
    pub fn clock_skew_s(&self) -> i64 {
        self.clock_skew_s.load(Ordering::Relaxed)
    }
}

/// Begins a client's request. `reply` gets the result on any thread, and must not block.
pub fn begin(
    node: &Arc<LocalNode>,
    request: Request,
    reply: impl FnOnce(Result<Response, Error>, RequestTrace) + Send + 'static,
) {
    start(node, request, Requester::Client, Box::new(reply));
}

/// Makes a client's request, and waits for its result.
pub async fn request(node: &Arc<LocalNode>, request: Request) -> Result<Response, Error> {
    result_of(node, request, Requester::Client).await
}

/// The same for background work. It does not count in the latencies, which that work would yield to. With a ballot,
/// this node serves it as that leader, or not at all.
pub async fn request_for_task(
    node: &Arc<LocalNode>,
    request: Request,
    leader: Option<Ballot>,
) -> Result<Response, Error> {
    result_of(node, request, Requester::Task(leader)).await
}

/// The origin of a request.
#[derive(Clone, Copy)]
enum Requester {
    Client,
    /// A background task. With a ballot, only that leader may serve it.
    Task(Option<Ballot>),
}

async fn result_of(node: &Arc<LocalNode>, request: Request, requester: Requester) -> Result<Response, Error> {
    // If no result ever comes, a write may have happened all the same.
    let error_if_dropped = if request.is_write() { Error::MayBeWritten } else { Error::NotReady };
    let (reply, result) = oneshot::channel();
    start(node, request, requester, Box::new(|result, trace| drop(reply.send((result, trace)))));
    let (result, trace) = result.await.map_err(|_| error_if_dropped)?;
    trace.report();
    result
}

fn start(node: &Arc<LocalNode>, request: Request, requester: Requester, reply: Reply) {
    let is_write = request.is_write();
    let partition = request.partition;
    let is_measured = matches!(requester, Requester::Client);
    let leader = match requester {
        Requester::Client => None,
        Requester::Task(leader) => leader,
    };
    let sampled = if is_measured && node.sampler.is_on() { node.sampler.count_request(&request) } else { None };
    drive(node, |driver, host| {
        let caller = Caller { reply, is_write, partition, began_us: node.clock.now_us(), is_measured, sampled };
        driver.begin(caller, request, leader, host);
    });
}

/// A peer has sent a request.
pub fn on_request(node: &Arc<LocalNode>, from: NodeId, message: TableMessage, permit: ReplyPermit) {
    let call = message.call;
    let request = ReplicationRequest::from_wire(message);
    drive(node, |driver, host| driver.on_request(from, call, request, permit, host));
}

/// A peer has answered.
pub fn on_response(node: &Arc<LocalNode>, message: TableMessage) {
    let response = ReplicationResponse::decode(message.body);
    drive(node, |driver, host| driver.on_response(message.call, response, host));
}

/// A stream to a peer has ended.
pub fn on_stream_end(node: &Arc<LocalNode>, peer: NodeId, class: Class, lost: Lost) {
    drive(node, |driver, host| driver.on_stream_end(peer, class, lost, host));
}

/// The store has finished a read.
pub fn on_stored(node: &Arc<LocalNode>, io_id: u64, result: Result<OpOutcome, StoreError>) {
    drive(node, |driver, host| driver.on_stored(io_id, result, host));
}

/// Lets the tables and maintenance tell each other their state. Returns this node's part in the tables.
pub fn exchange(node: &Arc<LocalNode>, maintenance: &mut Maintenance) -> Summary {
    let counters = node.store.counters();
    let fitness = Fitness::new(node.tables.is_serving(), counters.disk(), counters.is_exhausted());
    let (reading, read_at_us) = node.clock.read();
    drive(node, |driver, host| {
        driver.set_wall_clock(reading, read_at_us);
        driver.exchange(maintenance, fitness, host);
    });

    let summary = node.tables.summary();
    node.store.keep_history(summary.needs_history);
    node.tables.metrics.sample(&summary, node.store.history_bytes());
    let skew_s = summary.clock_skew_ms / 1000;
    if node.tables.clock_skew_s.swap(skew_s, Ordering::Relaxed).abs_diff(skew_s) > 1 {
        tracing::warn!(skew_s, "this machine's clock has changed against the cluster's time, which dates the data");
    }
    summary
}

/// Tells the machine the time, until `stop` turns true.
pub async fn run_ticker(node: Arc<LocalNode>, mut stop: watch::Receiver<bool>) {
    loop {
        drive(&node, |driver, host| driver.on_time(host));
        let pause = Duration::from_micros(node.tables.driver.tick_us());
        tokio::select! {
            () = sleep(pause) => {}
            () = node.tables.tick_now.notified() => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}
