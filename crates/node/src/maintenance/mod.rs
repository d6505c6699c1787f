//! Drives the node's maintenance, the state machine [`Maintenance`]. It votes on the ring, changes it step by step, and
//! fills, compares and surrenders partitions (§4.7, 4.9).
//!
//! One task owns it. Questions of peers, their answers over the background links, results of the engine and requests
//! of administrators come to this task. It sends, reads and writes what the keeper asks for, and switches requests to
//! a newer ring.

mod admin;
mod store;

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use admin::Looking;
pub use admin::{Asked, Looked, MaintenanceStatus};
use arc_swap::ArcSwap;
use bytes::Bytes;
use dynamo_maintenance::{
    Answer, ChangeError, Effect, Effects, Found, Maintenance, Question, Settings, Situation, Started, StoreDone,
    Superseded,
};
use dynamo_request::{Class, hinted_handoff};
use dynamo_ring::{NodeId, register::Value, ring_config::RingConfig};
use dynamo_transfer::{AnsweringSettings, ComparisonSettings, ScheduleSettings, SliceSettings};
use dynamo_wire::v1::{KeepAnswer, KeepQuestion, ReplicaReply, ReplicaRequest, replica_reply::Reply, replica_request};
pub use store::Pending;
use tokio::sync::{mpsc, mpsc::OwnedPermit, oneshot, watch};

use crate::{
    cluster::{View, membership::Membership},
    config::BackgroundConfig,
    local_node::LocalNode,
    maintenance::store::LocalTrees,
    net::peers::Network,
    telemetry::latency::Fared,
};

/// How often the keeper is told the time.
const TICK: Duration = Duration::from_millis(100);
/// The same while the keeper is busy.
const TICK_BUSY: Duration = Duration::from_millis(20);
/// A question without an answer for this long counts as lost, in microseconds.
const LOST_US: u64 = 5_000_000;
/// How often the latency of the foreground is checked, in microseconds.
const SAMPLE_US: u64 = 100_000;
/// This bit marks the numbers of the keeper's requests. The background links also carry those of handoff.
const MARK: u64 = 1 << 63;

/// An event for the task.
pub enum MaintenanceEvent {
    /// A peer has sent a question.
    Question {
        /// The peer.
        from: NodeId,
        /// The peer's number for it.
        id: u64,
        /// The question.
        question: Bytes,
        /// The reserved place for the answer in the stream.
        place: OwnedPermit<ReplicaReply>,
    },
    /// A peer has answered.
    Reply(ReplicaReply),
    /// This peer will not answer anything that was asked so far.
    Lost(NodeId),
    /// The engine has finished an operation.
    Stored(u64, StoreDone),
    /// An administrator has sent a request.
    Asked(Asked),
    /// This peer has a newer ring than this node.
    Newer(NodeId),
    /// This peer has an older ring.
    Behind(NodeId),
    /// Gossip reports which version of the ring configuration a node has.
    Version(NodeId, u64),
    /// A request has found a damaged record.
    Damaged(Bytes),
}

/// Sends events to the task. The queue needs no bound of its own. Questions of peers are bounded by the places in
/// their streams, results of the engine by the keeper's own requests, and news of gossip by the number of members.
#[derive(Clone)]
pub struct MaintenanceQueue(mpsc::UnboundedSender<MaintenanceEvent>);

impl MaintenanceQueue {
    /// Reports an event. It is dropped if the task has ended.
    pub fn send(&self, news: MaintenanceEvent) {
        let _ = self.0.send(news);
    }

    /// Whether a reply answers one of the keeper's questions.
    pub fn is_own(reply: &ReplicaReply) -> bool {
        reply.id & MARK != 0
    }
}

/// Both ends of the task's queue.
pub fn channel() -> (MaintenanceQueue, mpsc::UnboundedReceiver<MaintenanceEvent>) {
    let (sender, receiver) = mpsc::unbounded_channel();
    (MaintenanceQueue(sender), receiver)
}

/// The task.
pub struct MaintenanceTask {
    maintenance: Maintenance,
    node: Arc<LocalNode>,
    membership: Arc<Membership>,
    network: Arc<Network>,
    events: MaintenanceQueue,
    inbox: mpsc::UnboundedReceiver<MaintenanceEvent>,
    status: Arc<ArcSwap<MaintenanceStatus>>,
    line: watch::Sender<Line>,
    /// The incarnations under which this node creates versions: that of its disk, and the temporary one.
    names: (u64, u64),
    /// Questions of peers that are not answered yet.
    places: HashMap<u64, (u64, OwnedPermit<ReplicaReply>)>,
    next_place: u64,
    /// This node's own questions, by number: the peer, and the time.
    asked: HashMap<u64, (NodeId, u64)>,
    /// Questions that could not be sent because there is no link. They count as lost at the end of the step.
    unsent: Vec<u64>,
    changes: HashMap<u64, oneshot::Sender<Result<u64, ChangeError>>>,
    looks: HashMap<u64, Looking>,
    next_change: u64,
    next_sample_us: u64,
    /// When the keeper last got the time.
    told_us: u64,
}

/// The parameters of a keeper.
pub struct Start {
    /// The incarnation of this node's disk.
    pub incarnation: u64,
    /// The ring configuration that the node's configuration describes.
    pub first: RingConfig,
    /// The limits for background work.
    pub background: BackgroundConfig,
    /// The shortest time between two tombstone collections, in microseconds. 0: never.
    pub collect_every_us: u64,
    /// Identifies this start of the disk.
    pub started: Started,
    /// Whether the incarnation begins with this start.
    pub born: bool,
    /// Whether the disk is empty.
    pub empty: bool,
}

/// What rollback detection has found about this node's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Line {
    /// Nothing yet: it is still asking the other members.
    Asked,
    /// The disk is no old copy, as far as the members that answer remember.
    Known,
    /// The disk is an old copy of itself.
    Superseded(Superseded),
    /// The disk is older than the last barrier, and has to be emptied.
    Outlived,
}

/// Creates a keeper from the state on the disk.
///
/// # Errors
/// The state can't be used.
pub fn open(node: &LocalNode, start: &Start) -> anyhow::Result<Maintenance> {
    let (kept, [starts, clear, lots]) = store::kept(node, &start.first)?;
    let shape = node.store.with_tree(dynamo_ring::Partition(0), dynamo_merkle::Tree::shape);
    let comparison = ComparisonSettings::new(dynamo_storage::key::tree_hash, shape);
    let answering =
        AnsweringSettings { exchange: comparison.exchange, jobs_max: 256, jobs_per_peer_max: 64, bytes_max: 2 << 20 };
    let background = &start.background;
    let settings = Settings {
        comparison,
        answering,
        jobs_max: 8,
        jobs_per_peer_max: 4,
        schedule: ScheduleSettings {
            interval_us: background.compare_ms * 1000,
            parallel: 4,
            reply_timeout_us: LOST_US,
            backoff_min_us: 500_000,
            backoff_max_us: 60_000_000,
        },
        slices: SliceSettings {
            p99_target_us: background.p99_target_ms * 1000,
            bearable_percent: background.p99_bearable_percent as u32,
            window_us: 500_000,
            rate_min_bytes_per_s: background.rate_min_bytes_per_s,
            rate_max_bytes_per_s: background.rate_max_bytes_per_s.max(background.rate_min_bytes_per_s),
            increase_bytes_per_s: 1 << 20,
            decrease_to_percent: 50,
            busy_permille_max: 1000,
            burst_bytes: 2 << 20,
            weights: [4, 4, 2, 1, 1],
        },
        forget_max: 64,
        ask_us: 200_000,
        ask_sealed_us: 20_000,
        collect_every_us: start.collect_every_us,
    };
    let me = node.cluster.me;
    let now = node.clock.now_us();
    let mut maintenance = Maintenance::new(me, start.incarnation, &start.first, &kept, settings, (now, rand::random()))
        .map_err(|error| anyhow::anyhow!(error))?;
    let (starts, clear, lots) = (starts.as_ref(), clear.as_ref(), lots.as_ref());
    let found = Found { born: start.born, empty: start.empty, starts, clear, lots };
    let started = maintenance.started(start.started, found, now);
    started.map_err(|error| anyhow::anyhow!(error))?;
    Ok(maintenance)
}

impl MaintenanceTask {
    /// The task around a keeper.
    pub fn new(
        maintenance: Maintenance,
        node: Arc<LocalNode>,
        membership: Arc<Membership>,
        network: Arc<Network>,
        (events, inbox): (MaintenanceQueue, mpsc::UnboundedReceiver<MaintenanceEvent>),
        names: (u64, u64),
    ) -> Self {
        let status = Arc::new(ArcSwap::from_pointee(MaintenanceStatus::of(&maintenance)));
        node.cluster.set_whole(Arc::new(maintenance.whole().to_vec()));
        node.cluster.set_in_doubt(maintenance.in_doubt());
        // Published at once: a caller that waits for the end of a refill must not mistake one that has not begun for
        // one that is done.
        membership.set_upkeep(maintenance.leftovers() as u32, maintenance.refilling() as u32);
        Self {
            maintenance,
            node,
            membership,
            network,
            events,
            inbox,
            status,
            line: watch::Sender::new(Line::Asked),
            names,
            places: HashMap::new(),
            next_place: 0,
            asked: HashMap::new(),
            unsent: Vec::new(),
            changes: HashMap::new(),
            looks: HashMap::new(),
            next_change: 0,
            next_sample_us: 0,
            told_us: 0,
        }
    }

    /// The status for administrators, as of the last step.
    pub fn status(&self) -> Arc<ArcSwap<MaintenanceStatus>> {
        self.status.clone()
    }

    /// What rollback detection has found about this node's disk.
    pub fn line(&self) -> watch::Receiver<Line> {
        self.line.subscribe()
    }

    /// Runs until `stop` turns true.
    pub async fn run(mut self, mut stop: watch::Receiver<bool>) {
        loop {
            let pause = if self.maintenance.is_busy() { TICK_BUSY } else { TICK };
            // The pause counts from the last time that the keeper got the time, not from the last event. Under a
            // steady stream of events, time has to pass as well.
            let passed = self.node.clock.now_us().saturating_sub(self.told_us);
            let left = pause.saturating_sub(Duration::from_micros(passed));
            if left.is_zero() {
                self.on_time();
                self.told_us = self.node.clock.now_us();
                continue;
            }
            tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => return,
                Some(news) = self.inbox.recv() => self.take(news),
                () = tokio::time::sleep(left) => {}
            }
        }
    }

    fn on_time(&mut self) {
        let now = self.node.clock.now_us();
        let late: Vec<u64> =
            self.asked.iter().filter(|(_, (_, since))| since + LOST_US < now).map(|(id, _)| *id).collect();
        for id in late {
            self.answered(id, None);
        }
        let reachable = self.reachable();
        let needed = self.node.buckets.homes_needed(self.node.cluster.view().ring().n());
        let durable = self.node.store.counters().synced();
        self.drive(|maintenance, at, effects| {
            maintenance.on_durable(durable);
            maintenance.on_reachable(reachable, needed, at, effects);
            maintenance.on_time(at, effects);
        });
        self.node.handoff.pace.set(|moved| self.maintenance.hints_moved(moved, now));
        if now >= self.next_sample_us {
            self.next_sample_us = now + SAMPLE_US;
            match self.node.metrics.foreground(self.maintenance.foreground_watch(), now) {
                Fared::NotKnown => {}
                Fared::Silent => self.maintenance.on_foreground(None, now),
                Fared::P99(us) => self.maintenance.on_foreground(Some(us), now),
            }
            let (slices, stalest) = (self.maintenance.slices(now), self.maintenance.stalest_us(now));
            self.node.metrics.background(&slices, stalest, self.maintenance.scrubbing());
        }
        let status = self.publish();
        self.membership.set_upkeep(status.leftovers as u32, status.refilling as u32);
        self.node.metrics.keeping(&status);
    }

    /// The peers whose background stream is open.
    fn reachable(&self) -> BTreeSet<NodeId> {
        let view = self.node.cluster.view();
        let open =
            |peer: &&Arc<crate::cluster::Peer>| peer.links.as_ref().is_some_and(|links| links.background.is_open());
        view.peers().iter().filter(open).map(|peer| peer.id).collect()
    }

    fn take(&mut self, news: MaintenanceEvent) {
        match news {
            MaintenanceEvent::Question { from, id, question, place } => self.questioned(from, id, &question, place),
            MaintenanceEvent::Reply(ReplicaReply { id, reply }) => {
                let answer = match reply {
                    Some(Reply::Keep(KeepAnswer { answer })) => Answer::decode(&answer).ok(),
                    _ => None,
                };
                self.answered(id & !MARK, answer);
            }
            MaintenanceEvent::Lost(peer) => {
                let lost: Vec<u64> = self.asked.iter().filter(|(_, (to, _))| *to == peer).map(|(id, _)| *id).collect();
                for id in lost {
                    self.answered(id, None);
                }
            }
            MaintenanceEvent::Stored(ticket, done) => {
                self.drive(|maintenance, at, effects| maintenance.on_stored(ticket, done, at, effects));
            }
            MaintenanceEvent::Asked(asked) => self.administer(asked),
            MaintenanceEvent::Newer(from) => self.drive(|maintenance, _, effects| maintenance.pull_from(from, effects)),
            MaintenanceEvent::Behind(peer) => self.drive(|maintenance, _, effects| maintenance.tell_to(peer, effects)),
            MaintenanceEvent::Damaged(key) => {
                tracing::warn!(
                    target: "dynamo_node::keeping",
                    partition = key.first_chunk().map(|two| u16::from_be_bytes(*two)),
                    "a record is damaged: it is had again from the other homes"
                );
                self.drive(|maintenance, _, effects| maintenance.damaged(key, effects));
            }
            MaintenanceEvent::Version(of, version) => self.maintenance.on_version(of, version),
        }
    }

    fn questioned(&mut self, from: NodeId, id: u64, question: &Bytes, place: OwnedPermit<ReplicaReply>) {
        let question = match Question::decode(question) {
            Ok(question) => question,
            Err(error) => {
                tracing::warn!(target: "dynamo_node::keeping", %from, %error, "a peer's question can't be read");
                return answer(id, place, &Answer::Unable);
            }
        };
        self.next_place += 1;
        let call = self.next_place;
        self.places.insert(call, (id, place));
        self.drive(|maintenance, at, effects| maintenance.on_question(from, call, question, at, effects));
    }

    fn answered(&mut self, call: u64, answer: Option<Answer>) {
        if self.asked.remove(&call).is_some() {
            self.drive(|maintenance, at, effects| maintenance.on_answer(call, answer, at, effects));
        }
    }

    fn drive(&mut self, step: impl FnOnce(&mut Maintenance, &Situation<'_>, &mut Effects)) {
        let node = self.node.clone();
        let trees = LocalTrees(&node.store);
        let now = node.clock.now_us();
        let mut effects = Effects::new();
        step(&mut self.maintenance, &Situation { now, random: rand::random(), trees: &trees }, &mut effects);
        self.carry_out(effects);
        // Questions that could not be sent count as unanswered. The keeper may react to each with another question.
        while let Some(call) = self.unsent.pop() {
            if self.asked.remove(&call).is_some() {
                let mut effects = Effects::new();
                let at = Situation { now, random: rand::random(), trees: &trees };
                self.maintenance.on_answer(call, None, &at, &mut effects);
                self.carry_out(effects);
            }
        }
        self.look_at_line();
    }

    /// Chooses the incarnation for new versions. The disk's own is used only while it is known that no other disk uses
    /// it.
    fn look_at_line(&self) {
        self.node.cluster.set_in_doubt(self.maintenance.in_doubt());
        let (life, stand_in) = self.names;
        self.node.store.set_incarnation(if self.maintenance.mints() { life } else { stand_in });
        let now = match self.maintenance.superseded() {
            Some(superseded) => Line::Superseded(*superseded),
            None if self.maintenance.is_to_be_emptied() => Line::Outlived,
            None if self.maintenance.is_known() => Line::Known,
            None => Line::Asked,
        };
        let changed = *self.line.borrow() != now;
        if changed {
            self.line.send_replace(now);
        }
    }

    fn carry_out(&mut self, effects: Effects) {
        for effect in effects {
            match effect {
                Effect::Ask { to, call, question } => self.ask(to, call, question),
                Effect::Answer { call, answer: said } => {
                    if let Some((id, place)) = self.places.remove(&call) {
                        answer(id, place, &said);
                    }
                }
                Effect::Store { ticket, what } => Pending::begin(&self.node, &self.events, ticket, what),
                Effect::Adopt { version, ring_config } => self.adopt(version, &ring_config),
                Effect::Whole(whole) => self.node.cluster.set_whole(whole),
                Effect::Looked { request, result } => {
                    if let Some(waiting) = self.looks.remove(&request) {
                        let status = self.publish();
                        let _ = waiting.send((result, status));
                    }
                }
                Effect::Done { request, result } => {
                    if let Some(waiting) = self.changes.remove(&request) {
                        let _ = waiting.send(result);
                    }
                }
            }
        }
    }

    fn ask(&mut self, to: NodeId, call: u64, question: Question) {
        self.asked.insert(call, (to, self.node.clock.now_us()));
        let view = self.node.cluster.view();
        let keep = KeepQuestion { question: question.encode().into() };
        let request = Some(replica_request::Request::Keep(keep));
        let request = ReplicaRequest { id: call | MARK, epoch: view.ring().epoch(), request };
        let links = view.peer(to).and_then(|peer| peer.links.as_ref());
        if links.is_none_or(|links| links.of(Class::Background).send(request).is_err()) {
            self.unsent.push(call);
        }
    }

    /// Switches requests to another ring configuration.
    fn adopt(&mut self, version: u64, ring_config: &RingConfig) {
        let ring = ring_config.ring().clone();
        let settled = ring_config.change().is_none();
        tracing::info!(target: "dynamo_node::keeping", version, epoch = ring.epoch(), members = ring.members().len(), settled, "the ring has changed");
        self.node.cluster.adopt(view(&self.network, &self.membership, ring_config));
        self.membership.ring_changed(ring.epoch(), version);
        self.node.handoff.send(hinted_handoff::Event::RingChanged);
        self.publish();
    }

    /// Updates the status for administrators.
    fn publish(&mut self) -> Arc<MaintenanceStatus> {
        let status = Arc::new(MaintenanceStatus::of(&self.maintenance));
        self.status.store(status.clone());
        status
    }
}

/// The view for requests under a ring configuration.
pub fn view(network: &Network, membership: &Membership, ring_config: &RingConfig) -> View {
    let ring = ring_config.ring().clone();
    let joining = ring_config.change().map(|change| change.members.clone()).unwrap_or_default();
    let ids: Vec<NodeId> = ring.members().iter().chain(&joining).map(|member| member.id).collect();
    let peers = network.set(ids, |id| membership.address(id));
    View::new(ring_config.clone(), peers, network.me())
}

fn answer(id: u64, place: OwnedPermit<ReplicaReply>, answer: &Answer) {
    place.send(ReplicaReply { id, reply: Some(Reply::Keep(KeepAnswer { answer: answer.encode().into() })) });
}

/// The newest ring configuration that this node's disk knows to be chosen.
pub fn known(maintenance: &Maintenance) -> (u64, Arc<RingConfig>, Value) {
    (maintenance.version(), maintenance.ring_config().clone(), maintenance.known().clone())
}
