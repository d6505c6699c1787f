//! The replicator: sends a region's own writes to the other regions. Each cluster runs one, outside its nodes.
//!
//! | module | subject |
//! | --- | --- |
//! | `followed` | what it remembers about one table under one generation, and what follows from that |
//! | `flow` | one link's part in that |
//! | `disk_age` | whether its partitions are recent enough to send |
//! | `reports` | what it tells others about that table |
//! | `schema_sync` | reports to its cluster, sends heartbeats to the other regions, and relays calls |
//! | `rounds` | writes to each partition now and then |
//! | `sending` | sends entries and copies |
//! | `checking` | compares the regions |
//!
//! It stores nothing of its own, and may be killed at any time. Two at once send everything twice, and do no harm.
//! So the rule by which all but one stand by only saves work, and no closed timestamp relies on it.

mod checking;
mod disk_age;
mod flow;
mod followed;
pub mod reasons;
mod reports;
mod rounds;
mod schema_sync;
mod sending;

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_item::{TableId, codec::Codec, region::Generation};
use futures_util::{
    FutureExt,
    future::{BoxFuture, join_all, select},
};
use parking_lot::Mutex;

use self::{flow::Flow, followed::Followed};
use super::{
    calls::{LinkCall, LocalCall},
    records::{Check, LinkReport, Peer, Relay},
};
use crate::delivery::waiting::Signal;

/// Each link has so many batches of entries in flight. A *lane* sends those of every `LANES`th partition.
const LANES: usize = 4;
/// Each link has so many pages of copies in flight.
const COPIERS: usize = 12;

/// Which node of the replicator's cluster should get a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// Any.
    Any,
    /// A replica of this partition, if one answers.
    Partition(u16),
    /// Only the node with this number, below [`ReplicatorHost::nodes`].
    Node(usize),
}

/// The clusters, and a clock. A call must end by itself after a deadline. Its error is a sentence for people.
pub trait ReplicatorHost: Send + Sync {
    /// Calls the replicator's own cluster.
    fn local(&self, route: Route, call: LocalCall) -> BoxFuture<'_, Result<Bytes, String>>;
    /// Calls another region.
    fn remote(&self, region: &str, call: LinkCall) -> BoxFuture<'_, Result<Bytes, String>>;
    /// How many nodes its own cluster has.
    fn nodes(&self) -> usize;
    /// When the certificate of the link to a region expires, in milliseconds since 1970.
    fn expires_ms(&self, region: &str) -> Option<u64>;
    /// See [`Heartbeat::certificates`](super::calls::Heartbeat::certificates).
    fn certificates(&self) -> Option<String> {
        None
    }
    /// Takes those of another region, for the next connections to it.
    fn on_certificates(&self, _region: &str, _pem: &str) {}
    /// Waits.
    fn sleep(&self, ms: u64) -> BoxFuture<'_, ()>;
    /// A monotonic clock.
    fn now_ms(&self) -> u64;
    /// Logs a sentence.
    fn log(&self, sentence: &str);
}

/// What a replicator is started with.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Its region's name.
    pub region: String,
    /// The other regions, each with the endpoint that reports show.
    pub links: BTreeMap<String, String>,
    /// The pause between two reports, and between two heartbeats.
    pub tick_ms: u64,
    /// The time between two rounds of a table. It is longer with many tables.
    pub round_ms: u64,
    /// The time between two comparisons that no administrator has asked for.
    pub check_ms: u64,
    /// A random number of this process. Of the replicators that have one, one works, and the others stand by.
    pub process: Option<u64>,
}

impl Settings {
    /// With the default times.
    pub fn new(region: String, links: BTreeMap<String, String>) -> Self {
        Self { region, links, tick_ms: 1000, round_ms: 10_000, check_ms: 24 * 3600 * 1000, process: None }
    }
}

/// A table under one generation. Results for an earlier one are dropped.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FollowedId {
    table: TableId,
    generation: Generation,
}

/// The times of the last survey.
#[derive(Default)]
struct SurveyedClock {
    cluster_us: u64,
    /// The closed timestamp that rounds could store.
    closed_timestamp_us: u64,
    /// By the replicator's own clock.
    at_ms: u64,
}

/// What the loops of one replicator share.
#[derive(Default)]
struct State {
    /// See [`Site::id`](super::records::Site::id). `None` until the cluster has answered.
    id: Option<u64>,
    /// The same id, while it stands by and tries its own links, because the working replicator has a dead one.
    probing_as: Option<u64>,
    clock: SurveyedClock,
    /// The time of each other region, as its last reply has shown it.
    clocks_us: BTreeMap<String, u64>,
    tables: BTreeMap<FollowedId, Followed>,
    /// What the other regions have reported to this one.
    peers: Vec<Peer>,
    /// By region, and without their tables.
    links: BTreeMap<String, LinkReport>,
    /// By region and [`Membership::id`](super::Membership::id).
    checks: BTreeMap<(String, u64), Check>,
    /// By number. `None` once it is begun.
    relays: BTreeMap<u64, Option<Relay>>,
}

struct Replicator<'a> {
    settings: &'a Settings,
    host: &'a dyn ReplicatorHost,
    state: Mutex<State>,
    /// For each region and lane: a log has grown.
    has_changes: BTreeMap<&'a str, [Signal; LANES]>,
}

/// Runs a replicator. It never ends, and may be dropped at any time.
pub async fn replicate(settings: &Settings, host: &dyn ReplicatorHost) {
    loop {
        work(settings, host).await;
    }
}

/// Stands by as long as another replicator works, and then works until another one has taken over.
async fn work(settings: &Settings, host: &dyn ReplicatorHost) {
    let mut links = BTreeMap::new();
    for (region, endpoint) in &settings.links {
        let report = LinkReport {
            region: region.clone(),
            endpoint: endpoint.clone(),
            problem: Some("the replicator has just started".to_owned()),
            ..LinkReport::default()
        };
        links.insert(region.clone(), report);
    }
    let state = Mutex::new(State { links, ..State::default() });
    let has_changes = settings.links.keys().map(|region| (region.as_str(), Default::default())).collect();
    let replicator = Replicator { settings, host, state, has_changes };

    let mut loops = vec![replicator.make_rounds().boxed(), replicator.watch().boxed()];
    for region in settings.links.keys() {
        loops.extend([
            replicator.send_heartbeat(region).boxed(),
            replicator.relay(region).boxed(),
            replicator.check(region).boxed(),
        ]);
        loops.extend((0..LANES).map(|lane| replicator.send(region, lane).boxed()));
        loops.extend((0..COPIERS).map(|_| replicator.copy(region).boxed()));
    }
    // Only the survey ends. The other loops are dropped with it, and so is all that this replicator remembers.
    select(replicator.survey().boxed(), join_all(loops)).await;
}

const UNREADABLE: &str = "an answer is unreadable: upgrade the regions and their replicators";

fn decoded<T: Codec>(response: Bytes) -> Result<T, String> {
    T::decode(response).ok_or_else(|| UNREADABLE.to_owned())
}

impl Replicator<'_> {
    async fn local<T: Codec>(&self, route: Route, call: LocalCall) -> Result<T, String> {
        decoded(self.host.local(route, call).await?)
    }

    async fn remote<T: Codec>(&self, region: &str, call: LinkCall) -> Result<T, String> {
        decoded(self.host.remote(region, call).await?)
    }

    /// Changes what it remembers about a table, unless the generation has ended.
    fn with_table<T>(&self, id: FollowedId, change: impl FnOnce(&mut Followed) -> T) -> Option<T> {
        self.state.lock().tables.get_mut(&id).map(change)
    }

    /// The same for the table's flow to one region.
    fn with_flow(&self, id: FollowedId, region: &str, change: impl FnOnce(&mut Flow)) {
        if let Some(flow) = self.state.lock().tables.get_mut(&id).and_then(|table| table.flows.get_mut(region)) {
            change(flow);
        }
    }

    /// The pause of a loop that has found nothing to do in memory.
    fn idle(&self) -> BoxFuture<'_, ()> {
        self.host.sleep(self.settings.tick_ms / 4)
    }
}

impl State {
    /// The cluster's time, estimated from the last survey.
    fn cluster_ms(&self, now_ms: u64) -> u64 {
        self.clock.cluster_us / 1000 + now_ms.saturating_sub(self.clock.at_ms)
    }
}
