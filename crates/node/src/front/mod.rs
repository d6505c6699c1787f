//! The front end. Every call of a client passes it, through one of four listeners:
//!
//! | module | listener |
//! | --- | --- |
//! | `grpc` | unary calls and listings, for data and for administration |
//! | `frames` | the sessions of the client library |
//! | `http` | buckets over HTTP with JSON |
//! | `dynamodb` | the DynamoDB API, on a port of its own. The other three share the clients' `port` |
//!
//! A listener finds out who calls (a [`Principal`]) and what the call wants (an [`Intent`]), and asks [`admit`] for a
//! [`Permit`]. The functions that begin requests, move records or change the cluster take a permit, so no listener can
//! go around this. [`dynamo_admission`] makes the decisions.
//!
//! | module | what it is for |
//! | --- | --- |
//! | `queue` | holds the calls that wait for their turn, and measures the node's delay |
//! | `reports` | exchanges delays and used units with the other nodes |
//! | `permit` | tells `queue`, `usage`, `slow_log` and `audit` when a call has ended |
//!
//! Only calls are admitted. The requests that a call makes are not, so nothing here holds up the release of a lock.

mod audit;
mod cluster_check;
pub mod dynamodb;
mod frames;
pub mod grpc;
mod http;
mod permit;
pub mod port;
mod principal;
mod queue;
pub mod reports;
mod slow_log;
mod usage;

use std::sync::Arc;

use arc_swap::ArcSwap;
use dynamo_admission::{Caller, Denial, Intent, Kind, Limits, Right, Rights};
use dynamo_bucket_requests::{ClientRequest, ClientResult, Refused};
use dynamo_credentials::Directory;
use dynamo_dynamodb_server::TableLimits;
use dynamo_wire::{
    DEFAULT_BUCKET,
    v1::{ErrorCode, WriteRequest, write_request::Change},
};
use metrics::{counter, describe_counter};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use self::{
    audit::Audit,
    queue::{Next, Queue},
    slow_log::SlowLog,
    usage::UsageMetrics,
};
pub use self::{
    permit::Permit,
    principal::{ListenerKind, Principal},
    queue::run_queue,
    slow_log::{RequestIds, SlowPart},
};
use crate::{
    config::Config,
    local_node::LocalNode,
    memory::NodeMemory,
    requests,
    tls::{Acceptor, NodeTls},
};

/// What the listeners share.
pub struct Front {
    /// Identifies the callers of the clients' port. Without it, each of them may do everything.
    tls: Option<Arc<NodeTls>>,
    /// The roles, for callers that show the token of a web identity there.
    directory: Arc<ArcSwap<Directory>>,
    anonymous: Caller,
    /// Whether access keys guard the DynamoDB tables, and the callers of the clients' port can show no credentials.
    withholds_tables: bool,
    /// Empty if the node does not serve that API.
    dynamodb_url: String,
    queue: Queue,
    limits: Mutex<Limits>,
    table_limits: TableLimits,
    /// Wakes the task that reports to the peers.
    report_due: Notify,
    usage: UsageMetrics,
    slow_log: SlowLog,
    audit: Audit,
}

impl Front {
    /// Registers the metrics.
    pub fn new(
        config: &Config,
        tls: Option<Arc<NodeTls>>,
        directory: Arc<ArcSwap<Directory>>,
        memory: &NodeMemory,
    ) -> Self {
        describe_counter!("dynamo_calls_not_allowed_total", "Calls refused as unauthenticated or unauthorized");
        let has_keys = config.dynamodb.keys_dir.is_some();
        Self {
            withholds_tables: has_keys && tls.is_none() && !config.dynamodb.open_client_port,
            tls,
            directory,
            anonymous: Caller::new(Caller::ANONYMOUS, Arc::new(Rights::all())),
            dynamodb_url: config.dynamodb_url().unwrap_or_default(),
            queue: Queue::new(config, memory),
            limits: Mutex::new(Limits::new(config.dynamodb.burst_ms * 1000)),
            table_limits: config.dynamodb.table_limits,
            report_due: Notify::new(),
            usage: UsageMetrics::new(),
            slow_log: SlowLog::new(),
            audit: Audit::new(config),
        }
    }

    /// Says whether clients' writes have to wait, because the disks can't take more.
    pub fn hold_writes(&self, holds_writes: bool) {
        self.queue.fair_queue.lock().hold_writes(holds_writes);
    }

    /// Whether a call on the clients' port may read or change DynamoDB tables. The caller needs its right as well.
    ///
    /// # Errors
    /// The tables need an access key.
    pub fn check_tables(&self) -> Result<(), Refused> {
        if !self.withholds_tables {
            return Ok(());
        }
        Err(Refused::new(
            ErrorCode::NotAllowed,
            "the DynamoDB tables need an access key, and this port takes no credentials without TLS: nothing was read \
             or written; use the DynamoDB API's endpoint, switch TLS on, or set dynamodb.open_client_port, see \
             docs/operating/SECURITY.md#the-dynamodb-api",
        ))
    }

    /// Drops the metrics of tables and buckets that are gone.
    pub fn free_labels(&self, exists: impl Fn(&str) -> bool) {
        self.usage.free_labels(exists);
    }

    /// The number of calls that wait for their turn.
    pub fn waiting(&self) -> usize {
        self.queue.fair_queue.lock().waiting()
    }
}

/// Why a call was not begun. Each listener has its own form for this.
#[derive(Debug)]
pub enum Refusal {
    /// The caller lacks a right.
    Denied(Denial),
    /// The call has not got its turn in time.
    Overloaded,
    /// The node stops.
    Stopping,
}

impl Refusal {
    fn lacks_credentials(&self) -> bool {
        matches!(self, Self::Denied(Denial { is_known: false, .. }))
    }
}

impl From<Refusal> for Refused {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Denied(denial) => Refused::new(ErrorCode::NotAllowed, denial.message),
            Refusal::Overloaded => Refused::new(
                ErrorCode::Overloaded,
                "the cluster is overloaded, and this caller has used its share: nothing was read or written; try again \
                 after a pause, with fewer calls at once",
            ),
            Refusal::Stopping => {
                Refused::new(ErrorCode::NotReady, "the node is stopping: nothing was read or written; ask another node")
            }
        }
    }
}

/// Puts the handshakes that fail on a port into the audit log.
pub fn audited(node: &Arc<LocalNode>, acceptor: Acceptor) -> Acceptor {
    let node = node.clone();
    acceptor.on_refusal(move |from| {
        let principal = Principal::unauthenticated(Caller::UNKNOWN, from, ListenerKind::Tls);
        let intent = Intent::new("handshake", Kind::Describe, "");
        node.front.audit.denied(node.clock.now_us(), &principal, &intent, "Unauthenticated");
    })
}

/// Checks the caller's right alone. A listener does this before it reads a message or a body.
///
/// # Errors
/// The caller may not make this call.
pub fn check(node: &LocalNode, principal: &Principal, intent: &Intent<'_>) -> Result<(), Refusal> {
    let Some(needed_right) = intent.needs else { return Ok(()) };
    let Err(denial) = principal.caller.check(needed_right, intent.scope, intent.dataset) else { return Ok(()) };

    counter!("dynamo_calls_not_allowed_total").increment(1);
    let result = if denial.is_known { "PermissionDenied" } else { "Unauthenticated" };
    node.front.audit.denied(node.clock.now_us(), principal, intent, result);
    Err(Refusal::Denied(denial))
}

/// Decides whether a call may begin, and waits for its turn.
///
/// # Errors
/// The call may not begin.
pub async fn admit(node: &Arc<LocalNode>, principal: &Arc<Principal>, intent: Intent<'_>) -> Result<Permit, Refusal> {
    check(node, principal, &intent)?;
    // The block ends before the await, because `entrance` holds the queue's lock.
    let decision = {
        let permit = Permit::new(node, principal, &intent);
        let Some(entrance) = node.front.queue.arrive(&permit, &intent) else { return Ok(permit) };
        let (sender, decision) = oneshot::channel();
        entrance.wait(permit, Next::Wake(sender));
        decision
    };
    decision.await.unwrap_or(Err(Refusal::Stopping))
}

/// As [`admit`], for a listener that does not wait. `then` gets the call back with the decision, and must not block.
fn admit_then<T: Send + 'static>(
    node: &Arc<LocalNode>,
    principal: &Arc<Principal>,
    call: T,
    intent_of: impl FnOnce(&T) -> Intent<'_>,
    then: impl FnOnce(&Arc<LocalNode>, T, Result<Permit, Refusal>) + Send + 'static,
) {
    let intent = intent_of(&call);
    if let Err(refusal) = check(node, principal, &intent) {
        return then(node, call, Err(refusal));
    }
    let permit = Permit::new(node, principal, &intent);
    match node.front.queue.arrive(&permit, &intent) {
        None => then(node, call, Ok(permit)),
        Some(entrance) => entrance.wait(permit, Next::Run(Box::new(move |node, decision| then(node, call, decision)))),
    }
}

/// As [`admit`], for a request to a bucket.
///
/// # Errors
/// The request may not begin.
pub async fn admit_request(
    node: &Arc<LocalNode>,
    principal: &Arc<Principal>,
    request: &ClientRequest,
) -> Result<Permit, Refused> {
    admit(node, principal, intent_of(request)).await.map_err(|refusal| requests::count_refusal(node, refusal.into()))
}

/// Admits a request to a bucket, and waits for its response.
async fn call(node: &Arc<LocalNode>, principal: &Arc<Principal>, request: ClientRequest) -> ClientResult {
    let permit = admit_request(node, principal, &request).await?;
    requests::call(node, permit, request).await
}

fn intent_of(request: &ClientRequest) -> Intent<'_> {
    match request.written_bytes() {
        None => Intent::new("get", Kind::Read, bucket_or_default(request.bucket()))
            .needing_for_bucket(Right::Read)
            .queued(0),
        Some(bytes) => intent_to_put(request.bucket(), bytes),
    }
}

fn intent_of_write(write: &WriteRequest) -> Intent<'_> {
    let bytes = match &write.change {
        Some(Change::Put(value)) => value.len(),
        _ => 0,
    };
    intent_to_put(&write.bucket, bytes)
}

fn intent_to_put(bucket: &str, bytes: usize) -> Intent<'_> {
    Intent::new("put", Kind::Write, bucket_or_default(bucket)).needing_for_bucket(Right::Write).queued(bytes)
}

pub fn bucket_or_default(bucket: &str) -> &str {
    if bucket.is_empty() { DEFAULT_BUCKET } else { bucket }
}
