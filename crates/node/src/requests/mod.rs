//! Runs the request path, [`dynamo_bucket_requests`], on this node's threads. Nothing is decided here.
//!
//! There is no task per request and none per replica call. A request is an entry in a [`Table`]. When there is an event
//! for it, the link's reader, an engine thread or the ticker runs one step under the entry's lock. [`NodeHost`] gives
//! the step its links, store and clock.

mod host;
mod items;
mod observe;
pub mod reply;
mod table;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use dynamo_bucket_requests::{
    ClientRequest, ClientResult, Host as _, Progress, Refused, Request, RequestEvent, Settings, coordinator,
    types::wrong_mode,
};
use dynamo_peer_link::Lost;
use dynamo_ring::NodeId;
use dynamo_wire::v1::{WriteRequest, WriteResponse};
use tokio::sync::{Notify, oneshot, watch};

pub use self::{
    host::NodeHost,
    items::{begin_write, refusal as table_refusal},
};
use self::{
    reply::{Destination, ReplyTo},
    table::Table,
};
use crate::{front::Permit, insight::Usage, local_node::LocalNode};

/// How often the ticker visits the requests.
const TICK: Duration = Duration::from_millis(1);

/// The requests in flight, and what they share.
pub struct Requests {
    /// Their limits and timeouts.
    pub settings: Settings,
    table: Table<Request<ReplyTo>>,
    /// Wakes the ticker when the first request arrives.
    arrived: Notify,
    /// When a stream to a peer last broke. 0: never.
    last_break_us: AtomicU64,
    /// The 95th percentile of recent gets. 0: not known yet.
    get_p95_us: AtomicU64,
    /// See [`Advice::grace_us`](dynamo_health::Advice::grace_us).
    pub grace_us: AtomicU64,
    starting: AtomicBool,
    stopping: AtomicBool,
}

impl Requests {
    /// Refuses requests until [`Requests::open`].
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            table: Table::new(),
            arrived: Notify::new(),
            last_break_us: AtomicU64::new(0),
            get_p95_us: AtomicU64::new(0),
            grace_us: AtomicU64::new(0),
            starting: AtomicBool::new(true),
            stopping: AtomicBool::new(false),
        }
    }

    /// Accepts requests from now on.
    pub fn open(&self) {
        self.starting.store(false, Ordering::Relaxed);
    }

    /// Refuses new requests from now on. Those in flight continue.
    pub fn stop(&self) {
        self.stopping.store(true, Ordering::Relaxed);
    }

    /// The number of unfinished requests.
    pub fn in_flight(&self) -> usize {
        self.table.len()
    }
}

/// Begins a client's request. The response goes to `reply`, at once or later.
pub fn begin(node: &Arc<LocalNode>, request: ClientRequest, reply: ReplyTo) {
    match node.buckets.get(request.bucket()) {
        Ok(bucket) if bucket.table => items::begin_plain(node, &bucket, request, reply),
        // This is how `dynamo get` and `dynamo delete` learn the mode, so it is not counted and raises no alert.
        Ok(bucket)
            if bucket.data_type.is_some() && matches!(request, ClientRequest::Get(_) | ClientRequest::Delete(_)) =>
        {
            reply.give(Err(wrong_mode(&bucket)), Vec::new);
        }
        Ok(bucket) => {
            if node.sampler.is_on() && node.requests.settings.check_key(request.key()).is_ok() {
                let usage = request.written_bytes().map_or(Usage::Read, Usage::Write);
                node.sampler.count_in_bucket(&bucket, request.key(), usage);
            }
            coordinator::begin(request, reply, &mut NodeHost::with_bucket(node, Some(bucket)));
        }
        Err(unknown_bucket) => {
            // A node that takes no requests says that instead, so that the client asks another one.
            let refused = coordinator::admit(&NodeHost::new(node)).err().unwrap_or(unknown_bucket);
            refuse(node, refused, reply);
        }
    }
}

/// Begins a client's request, and waits for its response.
pub async fn call(node: &Arc<LocalNode>, permit: Permit, request: ClientRequest) -> ClientResult {
    let (caller, response) = oneshot::channel();
    begin(node, request, ReplyTo::Client(permit, Destination::Call(caller)));
    response.await.unwrap_or_else(|_| Err(Refused::lost()))
}

/// As [`call`], for a get whose caller holds the responses of other gets.
pub async fn call_in_batch(node: &Arc<LocalNode>, permit: Permit, get: ClientRequest) -> ClientResult {
    let (caller, response) = oneshot::channel();
    begin(node, get, ReplyTo::Client(permit, Destination::InBatch(caller)));
    response.await.unwrap_or_else(|_| Err(Refused::lost()))
}

/// As [`call`], for a conditional write or an add.
pub async fn write(node: &Arc<LocalNode>, permit: Permit, write: WriteRequest) -> Result<WriteResponse, Refused> {
    let (caller, response) = oneshot::channel();
    begin_write(node, permit, write, |response| drop(caller.send(response)));
    response.await.unwrap_or_else(|_| Err(Refused::lost()))
}

/// Counts the error of a request that was not begun.
pub fn count_refusal(node: &LocalNode, refused: Refused) -> Refused {
    node.metrics.record_refusal(refused.code);
    refused
}

/// Answers a request with an error, and counts it.
fn refuse(node: &Arc<LocalNode>, refused: Refused, reply: ReplyTo) {
    NodeHost::new(node).respond(reply, Err(refused));
}

/// Tells all requests that the foreground stream to `peer` has ended.
pub fn peer_lost(node: &Arc<LocalNode>, peer: NodeId, lost: Lost) {
    if lost == Lost::Broke {
        node.requests.last_break_us.store(node.clock.now_us(), Ordering::Relaxed);
    }
    node.requests.table.sweep(|request| request.step(RequestEvent::peer_lost(peer, lost), &mut NodeHost::new(node)));
}

/// Updates the latency from which on reads are hedged.
pub fn adapt_hedging(node: &LocalNode) {
    if let Some(p95) = node.metrics.p95_get_us() {
        node.requests.get_p95_us.store(p95.max(1), Ordering::Relaxed);
    }
}

/// Visits all requests every millisecond, and sleeps while there are none. Ends when `stop` is true and none is left.
///
/// A visit costs some nanoseconds per request. A timer per request would cost more, and would need a task.
pub async fn run_ticker(node: Arc<LocalNode>, mut stop: watch::Receiver<bool>) {
    let requests = &node.requests;
    loop {
        if requests.in_flight() == 0 {
            tokio::select! {
                () = requests.arrived.notified() => {}
                _ = stop.wait_for(|stop| *stop) => return,
            }
        }
        tokio::time::sleep(TICK).await;
        let now = node.clock.now_us();
        requests.table.sweep(|request| {
            if request.next_time() > now {
                return Progress::Pending;
            }
            request.step(RequestEvent::time(), &mut NodeHost::new(&node))
        });
        if *stop.borrow() && requests.in_flight() == 0 {
            return;
        }
    }
}
