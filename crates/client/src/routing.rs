//! Sends a request to one node after the other, until one answers, an answer is final, or the time is over (§6.4).

use std::{
    hash::{BuildHasher, RandomState},
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use arc_swap::{ArcSwap, Guard};
use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use dynamo_ring::Partition;
use dynamo_wire::v1::{session_request::Request, session_response::Response};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout_at};

use crate::{
    attempt::{FailedAttempt, Kind, Retry, Timeouts},
    config::{Config, Routing},
    connect::unreachable,
    error::{Error, no_known_node},
    nodes::Nodes,
    ring_map::{RingMap, describe},
};

/// The pause after all nodes were tried.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// How long one node may take, even if it answers other requests. Then the client asks another one.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(6);
/// If a node sends nothing at all for this long while requests wait, the client asks another one. The node may be
/// paused, or its machine gone. The time doubles with each node that was tried: if all nodes are slow, more requests
/// do not help.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(1);
/// A write is not tried again if less time than this is left.
const WRITE_TIME_MIN: Duration = Duration::from_millis(250);
/// The shortest pause between two reads of the ring.
const REFRESH_PAUSE: Duration = Duration::from_millis(500);

/// The state that all clones of a client share.
pub(crate) struct Shared {
    pub(crate) config: Config,
    /// The configured endpoints.
    endpoints: Vec<Arc<str>>,
    pub(crate) nodes: Nodes,
    map: ArcSwap<RingMap>,
    /// The zone whose replicas come first.
    pub(crate) zone: OnceLock<String>,
    refresh: Mutex<Refresh>,
}

struct Refresh {
    running: bool,
    not_before: Instant,
}

impl Shared {
    pub(crate) fn new(config: Config, nodes: Nodes, map: RingMap) -> Self {
        let endpoints = config.endpoints.iter().map(|endpoint| endpoint.as_str().into()).collect();
        let refresh = Mutex::new(Refresh { running: false, not_before: Instant::now() });
        Self { config, endpoints, nodes, map: ArcSwap::from_pointee(map), zone: OnceLock::new(), refresh }
    }

    pub(crate) fn map(&self) -> Guard<Arc<RingMap>> {
        self.map.load()
    }

    /// The deadline of a request that begins now.
    pub(crate) fn deadline(&self) -> Instant {
        self.config.deadline()
    }

    /// How long one node may take. It leaves some time for another node.
    pub(crate) fn attempt_timeout(&self) -> Duration {
        ATTEMPT_TIMEOUT.min(self.config.timeout.saturating_mul(3) / 5)
    }

    /// The deadline of an attempt that begins now, for a request that ends at `deadline`.
    pub(crate) fn attempt_deadline(&self, deadline: Instant) -> Instant {
        deadline.min(Instant::now() + self.attempt_timeout())
    }

    /// Sends a request to one node after the other. Once a node may have begun it, only a read goes to another one.
    pub(crate) fn send(
        self: &Arc<Self>,
        key: &[u8],
        request: Request,
        deadline: Instant,
    ) -> impl Future<Output = Result<Response, Error>> {
        self.send_from(0, key, request, deadline)
    }

    /// The same, but the replica with this index in the key's preference list comes first.
    pub(crate) async fn send_from(
        self: &Arc<Self>,
        first_replica: usize,
        key: &[u8],
        request: Request,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let kind = Kind::of(&request);
        let mut tries = Tries::default();
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        if self.map().is_old() {
            self.refresh_soon();
        }

        // Each round tries every node once.
        loop {
            let mut tried = Vec::new();
            while let Some(address) = self.next_node(first_replica, key, &tried) {
                let failed = match self.send_to_node(&address, request.clone(), deadline, tries.count).await {
                    Ok(response) => {
                        self.nodes.answered(&address);
                        return Ok(response);
                    }
                    Err(failed) if Instant::now() >= deadline => tries.keep_earlier_cause(failed),
                    Err(failed) => failed,
                };

                if failed.avoid {
                    self.nodes.failed(&address);
                    self.refresh_soon();
                } else {
                    self.nodes.answered(&address);
                }

                let is_final = tries.record(failed, kind);
                if is_final || !self.has_time_for_attempt(kind, Instant::now(), deadline) {
                    return Err(tries.error());
                }
                tried.push(address);
            }

            let pause = backoff.next_pause();
            if !self.has_time_for_attempt(kind, Instant::now() + pause, deadline) {
                return Err(tries.error());
            }
            sleep(pause).await;
        }
    }

    /// Whether there is time for an attempt at `start`. A write at the last moment would be given up before its answer
    /// can arrive. The client would then not know whether it happened, while now it knows that it did not.
    pub(crate) fn has_time_for_attempt(&self, kind: Kind, start: Instant, deadline: Instant) -> bool {
        let needed = if kind.is_read() { Duration::ZERO } else { WRITE_TIME_MIN.min(self.config.timeout / 10) };
        deadline.saturating_duration_since(start) > needed
    }

    /// Sends a request to one node. `tries` counts the earlier attempts.
    async fn send_to_node(
        &self,
        address: &str,
        request: Request,
        deadline: Instant,
        tries: u32,
    ) -> Result<Response, FailedAttempt> {
        let silence = SILENCE_TIMEOUT.saturating_mul(1 << tries.min(8)).min(self.attempt_timeout());
        let send_deadline = self.attempt_deadline(deadline);
        // A write that was sent can't go to another node, so waiting for it is the best that the client can do.
        let response_deadline = if Kind::of(&request).is_read() { send_deadline } else { deadline };
        // Connecting continues after this time. When the node is tried again, the connection is open, or still in
        // progress.
        let connect_deadline = send_deadline.min(Instant::now() + self.config.connect_timeout);

        let session = match self.nodes.open_session(address) {
            Some(session) => session,
            None => match timeout_at(connect_deadline, self.nodes.session(address)).await {
                Ok(session) => session.map_err(FailedAttempt::unsent)?,
                Err(_) => return Err(FailedAttempt::unsent(unreachable(address, "not connected in time"))),
            },
        };
        session.send(request, Timeouts { silence, send_deadline, response_deadline }).await
    }

    /// The node to ask next: the key's replica in the client's zone, its replicas in the order of preference, then the
    /// fallbacks, then the endpoints. Nodes that are demoted or have just failed come last.
    fn next_node(&self, first_replica: usize, key: &[u8], tried: &[Arc<str>]) -> Option<Arc<str>> {
        let map = self.map();
        let ring_nodes = match self.config.routing {
            Routing::Coordinator => {
                Some(self.preferred_node(&map, first_replica, key).into_iter().chain(map.walk(key)))
            }
            Routing::Server => None,
        };

        let mut first_avoided = None;
        for address in ring_nodes.into_iter().flatten().chain(&self.endpoints) {
            if tried.contains(address) {
                continue;
            }
            if !map.is_demoted(address) && self.nodes.claim(address) {
                return Some(address.clone());
            }
            first_avoided.get_or_insert(address);
        }
        first_avoided.cloned()
    }

    /// The replica to try before the preference list: the one in the client's zone, or else the one with this index.
    fn preferred_node<'a>(&self, map: &'a RingMap, first_replica: usize, key: &[u8]) -> Option<&'a Arc<str>> {
        if let Some(zone) = self.zone.get()
            && let Some(address) = map.replica_in(zone, key)
        {
            return Some(address);
        }
        // Index 0 is the head of the preference list anyway.
        if first_replica == 0 { None } else { map.walk(key).nth(first_replica) }
    }

    /// The addresses of all nodes. Nodes that are demoted or have just failed come last.
    pub(crate) fn all_addresses(&self) -> Vec<Arc<str>> {
        let map = self.map();
        let mut addresses = self.endpoints.clone();
        if self.config.routing == Routing::Coordinator {
            for address in map.addresses() {
                if !addresses.contains(address) {
                    addresses.push(address.clone());
                }
            }
        }
        addresses.sort_by_cached_key(|address| (self.nodes.is_avoided(address), map.is_demoted(address)));
        addresses
    }

    /// The same for a call about a partition, whose replicas come first among equals.
    pub(crate) fn nodes_for(self: &Arc<Self>, partition: Option<Partition>) -> Vec<Arc<str>> {
        let map = self.map();
        if map.is_old() {
            self.refresh_soon();
        }
        if self.config.routing == Routing::Server {
            return self.all_addresses();
        }
        let Some(partition) = partition.filter(|partition| map.ring.partitions().contains(*partition)) else {
            return self.all_addresses();
        };

        let others = self.endpoints.iter().filter(|endpoint| map.addresses().all(|address| address != *endpoint));
        let mut nodes: Vec<_> = map.walk_partition(partition).chain(others).cloned().collect();
        nodes.sort_by_cached_key(|address| (self.nodes.is_avoided(address), map.is_demoted(address)));
        nodes
    }

    /// Reads the ring again in a task. Many requests may ask for this, but it happens once at a time, and not too
    /// often.
    pub(crate) fn refresh_soon(self: &Arc<Self>) {
        {
            let mut refresh = self.refresh.lock();
            if refresh.running || Instant::now() < refresh.not_before {
                return;
            }
            refresh.running = true;
        }
        let running = RefreshGuard(Arc::downgrade(self));
        let shared = self.clone();
        tokio::spawn(async move {
            let _running = running;
            shared.refresh().await;
        });
    }

    /// [`Shared::all_addresses`], each with the time to wait for its ring. A single address gets longer, because
    /// there is no other one to try.
    pub(crate) fn all_addresses_with_timeout(&self) -> impl Iterator<Item = (Arc<str>, Duration)> {
        let addresses = self.all_addresses();
        let time_limit =
            if addresses.len() == 1 { self.config.connection_timeout() } else { self.config.connect_timeout };
        addresses.into_iter().map(move |address| (address, time_limit))
    }

    /// Takes the ring from the first node whose ring is not older than the present one.
    async fn refresh(&self) {
        for (address, time_limit) in self.all_addresses_with_timeout() {
            let described = describe(&self.nodes.connector, &address, time_limit).await;
            let fetched_map = described.and_then(|description| RingMap::of(&description));
            match fetched_map.and_then(|newer| self.map().followed_by(newer)) {
                Ok(map) => {
                    let is_in_use = |address: &str| {
                        self.endpoints.iter().chain(map.addresses()).any(|used| used.as_ref() == address)
                    };
                    self.nodes.retain(is_in_use);
                    self.map.store(Arc::new(map));
                    return;
                }
                Err(error) => tracing::debug!(%address, %error, "the ring could not be refreshed"),
            }
        }
    }
}

/// Exists while a task reads the ring. However the task ends, another one can start.
struct RefreshGuard(Weak<Shared>);

impl Drop for RefreshGuard {
    fn drop(&mut self) {
        if let Some(shared) = self.0.upgrade() {
            *shared.refresh.lock() = Refresh { running: false, not_before: Instant::now() + REFRESH_PAUSE };
        }
    }
}

/// The failed attempts of a request.
#[derive(Default)]
struct Tries {
    count: u32,
    last: Option<Error>,
    /// The first answer of a node that was reachable and reported a problem.
    refusal: Option<Error>,
}

impl Tries {
    /// Notes a failed attempt. Returns whether it is the last one.
    fn record(&mut self, failed: FailedAttempt, kind: Kind) -> bool {
        self.count += 1;
        let may_retry = match failed.retry {
            Retry::AnyNode => true,
            Retry::AnyNodeIfRead => kind.is_read(),
            Retry::OneNode => self.refusal.is_none(),
            Retry::OneNodeIfRead => kind.is_read() && self.refusal.is_none(),
            Retry::Never => false,
        };
        let is_final = !may_retry;
        if is_final {
            // This error is final, and is reported without the earlier ones.
            self.count = 1;
            self.refusal = None;
            self.last = Some(failed.error);
        } else if matches!(failed.retry, Retry::OneNode | Retry::OneNodeIfRead) {
            self.refusal = Some(failed.error);
        } else {
            self.last = Some(failed.error);
        }
        is_final
    }

    /// For an attempt that ran into the deadline. Its "unreachable" must not hide that the attempt before it has met
    /// a node of another cluster.
    fn keep_earlier_cause(&self, failed: FailedAttempt) -> FailedAttempt {
        match self.last.clone() {
            Some(last) => FailedAttempt { error: last.followed_by(failed.error), ..failed },
            None => failed,
        }
    }

    fn error(self) -> Error {
        let error = self.refusal.or(self.last).unwrap_or_else(no_known_node);
        if self.count <= 1 {
            return error;
        }
        Error::new(error.code, format!("gave up after {} tries: {}", self.count, error.message))
    }
}

/// Pauses that double up to a limit. Each is shortened at random by up to half, so that clients do not retry together.
pub(crate) struct Backoff(ExponentialBackoff);

impl Backoff {
    pub(crate) fn new(first: Duration, longest: Duration) -> Self {
        // The library's jitter adds up to the whole delay.
        let delays = ExponentialBuilder::new().with_min_delay(first / 2).with_max_delay(longest / 2);
        Self(delays.with_jitter().without_max_times().build())
    }

    pub(crate) fn next_pause(&mut self) -> Duration {
        self.0.next().expect("the pauses have no end")
    }
}

/// Each `RandomState` has new keys. That is random enough here, without a dependency.
pub(crate) fn random_u64() -> u64 {
    RandomState::new().hash_one(0u8)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Code;

    fn failed(retry: Retry, words: &str) -> FailedAttempt {
        FailedAttempt { error: Error::new(Code::Internal, words), retry, avoid: false }
    }

    #[test]
    fn a_pause_is_never_longer_than_asked_and_not_always_the_same() {
        let mut backoff = Backoff::new(PAUSE_MAX, PAUSE_MAX);
        let pauses: Vec<Duration> = (0..64).map(|_| backoff.next_pause()).collect();
        assert!(pauses.iter().all(|pause| (PAUSE_MAX / 2..=PAUSE_MAX).contains(pause)));
        assert!(pauses.windows(2).any(|pair| pair[0] != pair[1]));
    }

    #[test]
    fn a_read_asks_for_a_second_opinion_and_not_for_a_third() {
        let mut tries = Tries::default();
        assert!(!tries.record(failed(Retry::OneNodeIfRead, "one"), Kind::Get));
        assert!(tries.record(failed(Retry::OneNodeIfRead, "two"), Kind::Get));
        assert!(Tries::default().record(failed(Retry::OneNodeIfRead, "one"), Kind::Put));
    }

    /// A node that has just come back believes that the others are down. The next node does not.
    #[test]
    fn a_write_that_a_node_did_not_begin_goes_to_one_other_and_to_no_third() {
        let mut tries = Tries::default();
        assert!(!tries.record(failed(Retry::OneNode, "one"), Kind::Put));
        assert!(tries.record(failed(Retry::OneNode, "two"), Kind::Put));
        assert_eq!(tries.error().message, "two");
        let mut tries = Tries::default();
        assert!(!tries.record(failed(Retry::OneNode, "one"), Kind::Put));
        assert!(tries.record(failed(Retry::OneNodeIfRead, "it may be written"), Kind::Put));
        assert_eq!(tries.error().message, "it may be written");
    }

    #[test]
    fn the_deadline_hides_neither_another_cluster_nor_a_write_that_may_have_happened() {
        let with = |code| FailedAttempt { error: Error::new(code, "words"), retry: Retry::AnyNode, avoid: true };
        let mut tries = Tries::default();
        assert!(!tries.record(with(Code::BadEndpoint), Kind::Put));
        assert_eq!(tries.keep_earlier_cause(with(Code::Unreachable)).error.code, Code::BadEndpoint);
        assert_eq!(tries.keep_earlier_cause(with(Code::Timeout)).error.code, Code::Timeout);
    }

    #[test]
    fn an_opinion_tells_more_than_the_nodes_that_could_not_be_asked_for_another() {
        let mut tries = Tries::default();
        assert!(!tries.record(failed(Retry::OneNodeIfRead, "two of three are down"), Kind::Get));
        assert!(!tries.record(failed(Retry::AnyNodeIfRead, "lost"), Kind::Get));
        assert_eq!(tries.error().message, "gave up after 2 tries: two of three are down");
    }
}
