//! Carries calls to the nodes of all regions, and ends pauses. Between regions a message may be lost, slow or repeated.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    future::poll_fn,
    sync::Arc,
    task::{Poll, Waker},
};

use bytes::Bytes;
use dynamo_dynamodb_server::{ApiError, BoxFuture};
use dynamo_table_layer::regions::{
    calls::{LinkCall, LocalCall},
    replicator::{ReplicatorHost, Route},
};
use futures_util::TryFutureExt;
use parking_lot::Mutex;

use super::{Work, name};
use crate::rng::{Purpose, Rng};

/// A caller gives up after this time. The node may have crashed. A relayed call of the API takes longer.
const TIMEOUT_US: u64 = 3_000_000;
const API_TIMEOUT_US: u64 = 15_000_000;
/// A repeated message may be this late. That is longer than a tombstone stays.
const LATE_US: u64 = 12_000_000;

/// A call that reaches a cluster.
pub struct Arrival {
    pub number: u64,
    pub region: usize,
    pub via: Via,
    pub work: Work,
}

/// The node that gets a call.
#[derive(Clone, Copy)]
pub enum Via {
    /// The call fails if this node does not serve.
    Exactly(u8),
    /// The first node from this one on that serves.
    AnyFrom(u8),
}

/// Why a call has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallError {
    /// No node has taken the call, so it has had no effect.
    NoNode,
    /// The caller has stopped waiting. The call may still take effect.
    TimedOut,
    /// A node has answered with this error.
    Api(ApiError),
}

impl CallError {
    /// Whether the API knows no such table.
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Api(error) if error.name() == "ResourceNotFoundException")
    }

    /// Whether the API has refused the call's parameters.
    pub fn is_invalid(&self) -> bool {
        matches!(self, Self::Api(error) if error.name() == "ValidationException")
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoNode => formatter.write_str("no node serves"),
            Self::TimedOut => formatter.write_str("no answer in time"),
            Self::Api(error) => error.fmt(formatter),
        }
    }
}

/// Replicators and violations only show an error, and take it as text.
impl From<CallError> for String {
    fn from(error: CallError) -> Self {
        error.to_string()
    }
}

/// What happens at a later time: a call arrives, or the call with a number ends.
enum Due {
    Arrives(Arrival),
    Ends(u64, Result<Bytes, CallError>),
}

/// A call or a pause whose caller waits.
struct Open {
    /// For a call between regions: the way of its response.
    back: Option<(usize, usize)>,
    waker: Option<Waker>,
    response: Option<Result<Bytes, CallError>>,
}

/// The calls under way, in and between all regions.
pub struct Wire {
    pub now_us: u64,
    /// From where to where nothing gets through.
    pub cuts: BTreeSet<(usize, usize)>,
    /// Lines for the trace.
    pub messages: Vec<String>,
    delay_us: u64,
    rng: Rng,
    last_number: u64,
    /// By time, and then in the order of scheduling.
    due: BTreeMap<(u64, u64), Due>,
    open: BTreeMap<u64, Open>,
}

impl Wire {
    pub fn new(seed: u64, delay_ms: u32) -> Self {
        Self {
            now_us: 0,
            cuts: BTreeSet::new(),
            messages: Vec::new(),
            delay_us: u64::from(delay_ms) * 1000,
            rng: Rng::new(seed, Purpose::Link, 1 << 31),
            last_number: 0,
            due: BTreeMap::new(),
            open: BTreeMap::new(),
        }
    }

    fn after(&mut self, us: u64, due: Due) {
        self.last_number += 1;
        self.due.insert((self.now_us + us, self.last_number), due);
    }

    /// How long a message takes. `None` if it is lost.
    fn travel_us(&mut self, path: Option<(usize, usize)>) -> Option<u64> {
        let Some(path) = path else { return Some(0) };
        if self.cuts.contains(&path) || self.rng.permille(2) {
            return None;
        }
        Some(self.delay_us + self.rng.below(self.delay_us / 2))
    }

    /// Opens a call that fails after the timeout, and returns its number.
    fn begin(&mut self, back: Option<(usize, usize)>, timeout_us: u64) -> u64 {
        self.last_number += 1;
        let number = self.last_number;
        self.open.insert(number, Open { back, waker: None, response: None });
        self.after(timeout_us, Due::Ends(number, Err(CallError::TimedOut)));
        number
    }

    /// Sends a node's response back, unless the caller has stopped waiting.
    pub fn on_served(&mut self, number: u64, response: Result<Bytes, CallError>) {
        let Some(open) = self.open.get(&number) else { return };
        if let Some(us) = self.travel_us(open.back) {
            self.after(us, Due::Ends(number, response));
        }
    }

    /// The next call that has arrived. It ends the calls and pauses that are due before.
    pub fn next(&mut self) -> Option<Arrival> {
        loop {
            match self.due.first_entry().filter(|first| first.key().0 <= self.now_us)?.remove() {
                Due::Arrives(arrival) => return Some(arrival),
                Due::Ends(number, response) => {
                    let Some(open) = self.open.get_mut(&number) else { continue };
                    open.response.get_or_insert(response);
                    if let Some(waker) = open.waker.take() {
                        waker.wake();
                    }
                }
            }
        }
    }
}

/// The host of a replicator, or the connection of a client, in one region.
#[derive(Clone)]
pub struct RegionClient {
    pub wire: Arc<Mutex<Wire>>,
    pub region: usize,
    pub nodes: usize,
}

impl RegionClient {
    /// Makes a call to a node of a region, or to any of its nodes, and waits for the response.
    pub async fn call(&self, region: usize, node: Option<usize>, work: Work) -> Result<Bytes, CallError> {
        let number = {
            let wire = &mut *self.wire.lock();
            let path = (self.region != region).then_some((self.region, region));
            let timeout_us = if matches!(work, Work::Api(..) | Work::Rejoin(_)) { API_TIMEOUT_US } else { TIMEOUT_US };
            let number = wire.begin(path.map(|(from, to)| (to, from)), timeout_us);
            // This number is drawn also for a call that names its node. Kept seeds depend on the order of the draws.
            let any = Via::AnyFrom(wire.rng.below(64) as u8);
            let via = node.map_or(any, |node| Via::Exactly(node as u8));
            if let Some(us) = wire.travel_us(path) {
                // Some messages between regions arrive a second time. No open call has the number 0 of that copy.
                if path.is_some() && wire.rng.permille(50) {
                    let late_us = us + wire.rng.below(LATE_US);
                    wire.after(late_us, Due::Arrives(Arrival { number: 0, region, via, work: work.clone() }));
                }
                wire.after(us, Due::Arrives(Arrival { number, region, via, work }));
            }
            number
        };
        self.wait(number).await
    }

    async fn wait(&self, number: u64) -> Result<Bytes, CallError> {
        poll_fn(|context| {
            let mut wire = self.wire.lock();
            let open = wire.open.get_mut(&number).expect("it is open until it is answered");
            open.waker = Some(context.waker().clone());
            let Some(response) = open.response.take() else { return Poll::Pending };
            wire.open.remove(&number);
            Poll::Ready(response)
        })
        .await
    }

    pub fn now_us(&self) -> u64 {
        self.wire.lock().now_us
    }
}

impl ReplicatorHost for RegionClient {
    fn local(&self, route: Route, call: LocalCall) -> BoxFuture<'_, Result<Bytes, String>> {
        let node = if let Route::Node(node) = route { Some(node) } else { None };
        Box::pin(self.call(self.region, node, Work::Local(call)).map_err(String::from))
    }

    fn remote(&self, region: &str, call: LinkCall) -> BoxFuture<'_, Result<Bytes, String>> {
        let index = (0..).find(|other| name(*other) == region).expect("it has a link");
        Box::pin(self.call(index, None, Work::Link(call)).map_err(String::from))
    }

    fn nodes(&self) -> usize {
        self.nodes
    }

    fn expires_ms(&self, _: &str) -> Option<u64> {
        None
    }

    fn sleep(&self, ms: u64) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let number = self.wire.lock().begin(None, ms * 1000);
            self.wait(number).await.ok();
        })
    }

    fn now_ms(&self) -> u64 {
        self.now_us() / 1000
    }

    fn log(&self, message: &str) {
        self.wire.lock().messages.push(format!("the replicator of {}: {message}", name(self.region)));
    }
}
