//! The nodes of a client: their sessions, and which nodes to avoid for a while.

use std::{collections::HashMap, sync::Arc, time::Duration};

use dynamo_tls::Caller;
use futures_util::{
    FutureExt,
    future::{BoxFuture, Shared},
};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::{
    channel::NodeChannel,
    connect::{Connector, unreachable},
    error::{Code, Error},
    session::Session,
};

/// After a failure, a node is avoided for this long. The time doubles with each further failure, up to the maximum.
const AVOID_MIN: Duration = Duration::from_millis(100);
const AVOID_MAX: Duration = Duration::from_secs(2);
/// After that time, the node gets one request as a probe. For this long it gets no other, unless it answers.
const PROBE_TIMEOUT: Duration = AVOID_MAX;

/// The state of a node, according to its answers.
#[derive(Debug, Clone, Copy, Default)]
enum Health {
    #[default]
    Healthy,
    /// Failed this many times in a row, and is avoided until then.
    Failed { failures: u32, until: Instant },
    /// Failed this many times in a row, and has got a probe. It is avoided until then, or until it answers.
    Probed { failures: u32, until: Instant },
}

impl Health {
    fn is_avoided(self, now: Instant) -> bool {
        match self {
            Self::Healthy => false,
            Self::Failed { until, .. } | Self::Probed { until, .. } => now < until,
        }
    }

    /// Notes a failure. If a thousand requests fail together, that counts as one failure.
    fn failed(self, now: Instant) -> Self {
        let failures = match self {
            Self::Healthy => 1,
            Self::Failed { until, .. } if now < until => return self,
            Self::Failed { failures, .. } | Self::Probed { failures, .. } => failures.saturating_add(1),
        };
        let avoid = AVOID_MIN.saturating_mul(1 << (failures - 1).min(16)).min(AVOID_MAX);
        Self::Failed { failures, until: now + avoid }
    }

    /// Whether to use the node now. After the node was avoided, only the first caller gets a yes, and the others wait
    /// for that answer. So a node that hangs delays only one request.
    fn claim(&mut self, now: Instant) -> bool {
        match *self {
            Self::Healthy => true,
            _ if self.is_avoided(now) => false,
            Self::Failed { failures, .. } | Self::Probed { failures, .. } => {
                *self = Self::Probed { failures, until: now + PROBE_TIMEOUT };
                true
            }
        }
    }
}

type Connecting = Shared<BoxFuture<'static, Result<Arc<Session>, Error>>>;

#[derive(Default)]
struct Node {
    session: Option<Arc<Session>>,
    /// The generation of the credentials with which the session was opened.
    credentials_generation: u64,
    /// Set while a connection is being opened. A thousand waiting requests share it, and share its failure.
    connecting: Option<Connecting>,
    health: Health,
}

impl Node {
    /// The session, if it is open and was opened with these credentials.
    fn usable_session(&self, credentials_generation: u64) -> Option<Arc<Session>> {
        if self.credentials_generation != credentials_generation {
            return None;
        }
        self.session.clone().filter(|session| session.is_open())
    }

    /// Whether the session has found the node silent. No request is needed to find out when that ends, because the
    /// session notices it.
    fn is_silent(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.is_open() && session.is_silent())
    }
}

/// The nodes by address.
#[derive(Clone)]
pub(crate) struct Nodes {
    nodes: Arc<Mutex<HashMap<String, Node>>>,
    /// Opens connections to them.
    pub(crate) connector: Connector,
}

impl Nodes {
    /// `timeout` is that of one connection.
    pub(crate) fn new(timeout: Duration, caller: Option<Arc<Caller>>) -> Self {
        Self { nodes: Arc::default(), connector: Connector::new(timeout, caller) }
    }

    /// The generation of the present credentials. A session with older ones finishes its requests. New requests get a
    /// new session, before the nodes stop accepting the old credentials.
    fn credentials_generation(&self) -> u64 {
        self.connector.credentials_generation()
    }

    /// Whether the node has just failed, or is silent.
    pub(crate) fn is_avoided(&self, address: &str) -> bool {
        self.nodes.lock().get(address).is_some_and(|node| node.is_silent() || node.health.is_avoided(Instant::now()))
    }

    /// Whether to use the node now. No if it has just failed, or is silent. After a yes, the caller has to use it.
    pub(crate) fn claim(&self, address: &str) -> bool {
        self.nodes.lock().get_mut(address).is_none_or(|node| !node.is_silent() && node.health.claim(Instant::now()))
    }

    /// The node failed.
    pub(crate) fn failed(&self, address: &str) {
        let mut nodes = self.nodes.lock();
        let node = nodes.entry(address.to_owned()).or_default();
        node.health = node.health.failed(Instant::now());
        node.session.take_if(|session| !session.is_open());
    }

    /// The node answered.
    pub(crate) fn answered(&self, address: &str) {
        if let Some(node) = self.nodes.lock().get_mut(address) {
            node.health = Health::Healthy;
        }
    }

    /// Removes nodes that are no longer needed. Their requests are finished.
    pub(crate) fn retain(&self, is_in_use: impl Fn(&str) -> bool) {
        let mut removed = Vec::new();
        self.nodes.lock().retain(|address, node| {
            let keep = is_in_use(address);
            if !keep {
                removed.push(std::mem::take(node));
            }
            keep
        });
        // Sessions are closed here, and not under the lock.
        drop(removed);
    }

    /// The number of requests in sessions that have no answer yet.
    pub(crate) fn in_flight(&self) -> usize {
        self.nodes.lock().values().filter_map(|node| node.session.as_ref()).map(|session| session.in_flight()).sum()
    }

    /// The open session with a node, if there is one.
    pub(crate) fn open_session(&self, address: &str) -> Option<Arc<Session>> {
        let credentials_generation = self.credentials_generation();
        self.nodes.lock().get(address)?.usable_session(credentials_generation)
    }

    /// The session with a node. Opens one if there is none.
    pub(crate) async fn session(&self, address: &str) -> Result<Arc<Session>, Error> {
        let connecting = {
            let credentials_generation = self.credentials_generation();
            let mut nodes = self.nodes.lock();
            let node = nodes.entry(address.to_owned()).or_default();
            if let Some(session) = node.usable_session(credentials_generation) {
                return Ok(session);
            }
            // A finished entry is still here only if its task was aborted.
            node.connecting.take_if(|connecting| connecting.peek().is_some());
            node.connecting.get_or_insert_with(|| self.start_connecting(address)).clone()
        };
        connecting.await
    }

    /// Connects in a task of its own. Otherwise callers with a short timeout would start again each time.
    fn start_connecting(&self, address: &str) -> Connecting {
        let nodes = self.clone();
        let address = address.to_owned();
        let task = tokio::spawn(async move {
            // Read before the session is opened: if the credentials change meanwhile, the session counts as old.
            let credentials_generation = nodes.credentials_generation();
            let opened = nodes.open(&address).await;
            let old = {
                let mut nodes = nodes.nodes.lock();
                let node = nodes.entry(address).or_default();
                node.connecting = None;
                node.credentials_generation = credentials_generation;
                std::mem::replace(&mut node.session, opened.clone().ok())
            };
            // The old session is closed here, and not under the lock. It stays open while callers wait for answers.
            drop(old);
            opened
        });
        let joined = task.map(|opened| {
            opened
                .unwrap_or_else(|_| Err(Error::new(Code::Unreachable, "the client stops: nothing was read or written")))
        });
        joined.boxed().shared()
    }

    async fn open(&self, address: &str) -> Result<Arc<Session>, Error> {
        let opened = timeout(self.connector.timeout, self.connector.session(address)).await;
        opened.unwrap_or_else(|_| Err(unreachable(address, "no answer in time"))).map(Arc::new)
    }

    /// Opens a new connection for gRPC calls to a node.
    pub(crate) async fn channel(&self, address: &str) -> Result<NodeChannel, Error> {
        self.connector.channel(address).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: &str = "127.0.0.1:1";

    async fn pass(time: Duration) {
        tokio::time::advance(time).await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_failed_is_left_alone_for_longer_and_longer_but_not_forever() {
        let nodes = Nodes::new(Duration::from_secs(2), None);
        assert!(nodes.claim(NODE));
        for avoided in [100, 200, 400, 800, 1600, 2000, 2000] {
            nodes.failed(NODE);
            pass(Duration::from_millis(avoided - 1)).await;
            assert!(nodes.is_avoided(NODE) && !nodes.claim(NODE));
            pass(Duration::from_millis(1)).await;
            assert!(!nodes.is_avoided(NODE) && nodes.claim(NODE));
        }
        nodes.answered(NODE);
        nodes.failed(NODE);
        pass(AVOID_MIN).await;
        assert!(nodes.claim(NODE));
    }

    #[tokio::test(start_paused = true)]
    async fn requests_that_fail_together_are_one_failure() {
        let nodes = Nodes::new(Duration::from_secs(2), None);
        for _ in 0..1000 {
            nodes.failed(NODE);
        }
        pass(AVOID_MIN).await;
        assert!(nodes.claim(NODE));
    }

    #[tokio::test(start_paused = true)]
    async fn one_request_proves_a_node_for_all_others() {
        let nodes = Nodes::new(Duration::from_secs(2), None);
        nodes.failed(NODE);
        pass(AVOID_MIN).await;
        assert!(nodes.claim(NODE));
        assert!(!nodes.claim(NODE), "the first has no answer yet");
        nodes.answered(NODE);
        assert!(nodes.claim(NODE) && nodes.claim(NODE));

        nodes.failed(NODE);
        pass(AVOID_MIN).await;
        assert!(nodes.claim(NODE));
        pass(PROBE_TIMEOUT).await;
        assert!(nodes.claim(NODE), "the first was given up");
    }
}
