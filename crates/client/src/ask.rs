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
    attempt::{Failed, Kind, Next, Timeouts},
    config::{Config, Routing},
    connect::unreachable,
    error::{Code, Error},
    map::{Map, describe},
    nodes::Nodes,
};

/// The pause after all nodes were tried.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// How long one node may take, even if it answers other requests. Then the client asks another one.
const ATTEMPT: Duration = Duration::from_secs(6);
/// If a node sends nothing at all for this long while requests wait, the client asks another one. The node may be
/// paused, or its machine gone. The time doubles with each node that was tried: if all nodes are slow, more requests
/// do not help.
const SILENCE: Duration = Duration::from_secs(1);
/// A write is not tried again if less time than this is left.
const LAST_WRITE: Duration = Duration::from_millis(250);
/// The shortest pause between two reads of the ring.
const REFRESH_PAUSE: Duration = Duration::from_millis(500);

/// The state that all clones of a client share.
pub(crate) struct Shared {
    pub(crate) config: Config,
    /// The configured endpoints.
    endpoints: Vec<Arc<str>>,
    pub(crate) nodes: Nodes,
    map: ArcSwap<Map>,
    /// The zone whose homes come first.
    pub(crate) zone: OnceLock<String>,
    refresh: Mutex<Refresh>,
}

struct Refresh {
    running: bool,
    not_before: Instant,
}

impl Shared {
    pub(crate) fn new(config: Config, nodes: Nodes, map: Map) -> Self {
        let endpoints = config.endpoints.iter().map(|endpoint| endpoint.as_str().into()).collect();
        let refresh = Mutex::new(Refresh { running: false, not_before: Instant::now() });
        Self { config, endpoints, nodes, map: ArcSwap::from_pointee(map), zone: OnceLock::new(), refresh }
    }

    pub(crate) fn map(&self) -> Guard<Arc<Map>> {
        self.map.load()
    }

    /// The deadline of a request that begins now.
    pub(crate) fn deadline(&self) -> Instant {
        self.config.deadline()
    }

    /// How long one node may take. It leaves some time for another node.
    pub(crate) fn attempt(&self) -> Duration {
        ATTEMPT.min(self.config.timeout.saturating_mul(3) / 5)
    }

    /// Sends a request to one node after the other. Once a node may have begun it, only a read goes to another one.
    pub(crate) fn ask(
        self: &Arc<Self>,
        key: &[u8],
        request: Request,
        until: Instant,
    ) -> impl Future<Output = Result<Response, Error>> {
        self.ask_from(0, key, request, until)
    }

    /// The same, but the home with this place in the key's preference list comes first.
    pub(crate) async fn ask_from(
        self: &Arc<Self>,
        replica: usize,
        key: &[u8],
        request: Request,
        until: Instant,
    ) -> Result<Response, Error> {
        let kind = Kind::of(&request);
        let mut tries = Tries::default();
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        if self.map().is_old() {
            self.refresh_soon();
        }
        loop {
            let mut asked = Vec::new();
            while let Some(address) = self.next(replica, key, &asked) {
                let failed = match self.ask_one(&address, request.clone(), until, tries.count).await {
                    Ok(response) => {
                        self.nodes.answered(&address);
                        return Ok(response);
                    }
                    Err(failed) if Instant::now() >= until => tries.cut_short(failed),
                    Err(failed) => failed,
                };
                if failed.avoid {
                    self.nodes.failed(&address);
                    self.refresh_soon();
                } else {
                    self.nodes.answered(&address);
                }
                if tries.end_with(failed, kind) || !self.is_time_for_another(kind, Instant::now(), until) {
                    return Err(tries.error());
                }
                asked.push(address);
            }
            let pause = backoff.next_pause();
            if !self.is_time_for_another(kind, Instant::now() + pause, until) {
                return Err(tries.error());
            }
            sleep(pause).await;
        }
    }

    /// Whether there is time for an attempt at `then`. A write at the last moment would be given up before its answer
    /// can arrive. The client would then not know whether it happened, while now it knows that it did not.
    pub(crate) fn is_time_for_another(&self, kind: Kind, then: Instant, until: Instant) -> bool {
        let needed = if kind.reads() { Duration::ZERO } else { LAST_WRITE.min(self.config.timeout / 10) };
        until.saturating_duration_since(then) > needed
    }

    /// Sends a request to one node. `tries` counts the earlier attempts.
    async fn ask_one(&self, address: &str, request: Request, until: Instant, tries: u32) -> Result<Response, Failed> {
        let silence = SILENCE.saturating_mul(1 << tries.min(8)).min(self.attempt());
        let to_send = until.min(Instant::now() + self.attempt());
        // A write that was sent can't go to another node, so waiting for it is the best that the client can do.
        let to_answer = if Kind::of(&request).reads() { to_send } else { until };
        // Connecting continues after this time. When the node is tried again, the connection is open, or still in
        // progress.
        let to_connect = to_send.min(Instant::now() + self.config.connect_timeout);
        let session = match self.nodes.open_session(address) {
            Some(session) => session,
            None => match timeout_at(to_connect, self.nodes.session(address)).await {
                Ok(session) => session.map_err(Failed::unsent)?,
                Err(_) => return Err(Failed::unsent(unreachable(address, "not connected in time"))),
            },
        };
        session.ask(request, Timeouts { silence, to_send, to_answer }).await
    }

    /// The node to ask next: the key's home in the client's zone, its homes in the order of preference, then the
    /// fallbacks, then the endpoints. Nodes that have just failed come last.
    fn next(&self, replica: usize, key: &[u8], asked: &[Arc<str>]) -> Option<Arc<str>> {
        let map = self.map();
        let near = || map.replica_in(self.zone.get()?, key);
        let first = || near().or_else(|| (replica > 0).then(|| map.walk(key).nth(replica)).flatten());
        let walk = (self.config.routing == Routing::Coordinator).then(|| first().into_iter().chain(map.walk(key)));
        let mut avoided = None;
        for address in walk.into_iter().flatten().chain(&self.endpoints) {
            if asked.contains(address) {
                continue;
            }
            if self.nodes.claim(address) {
                return Some(address.clone());
            }
            avoided.get_or_insert(address);
        }
        avoided.cloned()
    }

    /// The addresses of all nodes. Nodes that have just failed come last.
    pub(crate) fn everyone(&self) -> Vec<Arc<str>> {
        let mut everyone = self.endpoints.clone();
        if self.config.routing == Routing::Coordinator {
            for address in self.map().addresses() {
                if !everyone.contains(address) {
                    everyone.push(address.clone());
                }
            }
        }
        let (avoided, mut usable): (Vec<_>, Vec<_>) =
            everyone.into_iter().partition(|address| self.nodes.is_avoided(address));
        usable.extend(avoided);
        usable
    }

    /// The same for a call about a partition, whose homes come first.
    pub(crate) fn nodes_for(self: &Arc<Self>, partition: Option<Partition>) -> Vec<Arc<str>> {
        let map = self.map();
        if map.is_old() {
            self.refresh_soon();
        }
        let is_routed = self.config.routing == Routing::Coordinator;
        let Some(partition) = partition.filter(|partition| is_routed && map.ring.partitions().contains(*partition))
        else {
            return self.everyone();
        };
        let others = self.endpoints.iter().filter(|endpoint| map.addresses().all(|address| address != *endpoint));
        let mut nodes: Vec<_> = map.walk_partition(partition).chain(others).cloned().collect();
        nodes.sort_by_cached_key(|address| self.nodes.is_avoided(address));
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
        let running = Running(Arc::downgrade(self));
        let shared = self.clone();
        tokio::spawn(async move {
            let _running = running;
            shared.refresh().await;
        });
    }

    /// [`Shared::everyone`], each with the time to wait for its ring. The only way to a cluster may be slow.
    pub(crate) fn everyone_with_timeout(&self) -> impl Iterator<Item = (Arc<str>, Duration)> {
        let everyone = self.everyone();
        let within = if everyone.len() == 1 { self.config.connection_timeout() } else { self.config.connect_timeout };
        everyone.into_iter().map(move |address| (address, within))
    }

    async fn refresh(&self) {
        for (address, within) in self.everyone_with_timeout() {
            let described = describe(&self.nodes.connector, &address, within).await;
            let learnt = described.and_then(|description| Map::of(&description));
            match learnt.and_then(|newer| self.map().followed_by(newer)) {
                Ok(map) => {
                    let of_use = |address: &str| {
                        self.endpoints.iter().chain(map.addresses()).any(|used| used.as_ref() == address)
                    };
                    self.nodes.keep_only(of_use);
                    return self.map.store(Arc::new(map));
                }
                Err(error) => tracing::debug!(%address, %error, "the ring could not be refreshed"),
            }
        }
    }
}

/// Exists while a task reads the ring. However the task ends, another one can start.
struct Running(Weak<Shared>);

impl Drop for Running {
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
    opinion: Option<Error>,
}

impl Tries {
    /// Notes a failed attempt. Returns whether it is the last one.
    fn end_with(&mut self, failed: Failed, kind: Kind) -> bool {
        self.count += 1;
        let goes_on = match failed.next {
            Next::Elsewhere => true,
            Next::IfRead => kind.reads(),
            Next::OneOther => self.opinion.is_none(),
            Next::SecondOpinion => kind.reads() && self.opinion.is_none(),
            Next::Nobody => false,
        };
        if !goes_on {
            // This error is final, and is reported without the earlier ones.
            self.count = 1;
            self.opinion = None;
            self.last = Some(failed.error);
        } else if matches!(failed.next, Next::OneOther | Next::SecondOpinion) {
            self.opinion = Some(failed.error);
        } else {
            self.last = Some(failed.error);
        }
        !goes_on
    }

    /// An attempt that had no time left to connect must not hide that the one before it met another cluster.
    fn cut_short(&self, failed: Failed) -> Failed {
        match self.last.clone() {
            Some(last) => Failed { error: last.followed_by(failed.error), ..failed },
            None => failed,
        }
    }

    fn error(self) -> Error {
        let nobody = || Error::new(Code::Unreachable, "no node of the cluster is known: nothing was read or written");
        let error = self.opinion.or(self.last).unwrap_or_else(nobody);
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
pub(crate) fn chance() -> u64 {
    RandomState::new().hash_one(0u8)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failed(next: Next, words: &str) -> Failed {
        Failed { error: Error::new(Code::Internal, words), next, avoid: false }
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
        assert!(!tries.end_with(failed(Next::SecondOpinion, "one"), Kind::Get));
        assert!(tries.end_with(failed(Next::SecondOpinion, "two"), Kind::Get));
        assert!(Tries::default().end_with(failed(Next::SecondOpinion, "one"), Kind::Put));
    }

    /// A node that has just come back believes that the others are down. The next node does not.
    #[test]
    fn a_write_that_a_node_did_not_begin_goes_to_one_other_and_to_no_third() {
        let mut tries = Tries::default();
        assert!(!tries.end_with(failed(Next::OneOther, "one"), Kind::Put));
        assert!(tries.end_with(failed(Next::OneOther, "two"), Kind::Put));
        assert_eq!(tries.error().message, "two");
        let mut tries = Tries::default();
        assert!(!tries.end_with(failed(Next::OneOther, "one"), Kind::Put));
        assert!(tries.end_with(failed(Next::SecondOpinion, "it may be written"), Kind::Put));
        assert_eq!(tries.error().message, "it may be written");
    }

    #[test]
    fn the_deadline_hides_neither_another_cluster_nor_a_write_that_may_have_happened() {
        let with = |code| Failed { error: Error::new(code, "words"), next: Next::Elsewhere, avoid: true };
        let mut tries = Tries::default();
        assert!(!tries.end_with(with(Code::BadEndpoint), Kind::Put));
        assert_eq!(tries.cut_short(with(Code::Unreachable)).error.code, Code::BadEndpoint);
        assert_eq!(tries.cut_short(with(Code::Timeout)).error.code, Code::Timeout);
    }

    #[test]
    fn an_opinion_tells_more_than_the_nodes_that_could_not_be_asked_for_another() {
        let mut tries = Tries::default();
        assert!(!tries.end_with(failed(Next::SecondOpinion, "two of three are down"), Kind::Get));
        assert!(!tries.end_with(failed(Next::IfRead, "lost"), Kind::Get));
        assert_eq!(tries.error().message, "gave up after 2 tries: two of three are down");
    }
}
