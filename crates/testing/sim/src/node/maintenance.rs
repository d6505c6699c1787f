//! Drives maintenance (`Maintenance`, §4.7, 4.9), as `node/src/keeping/` does in a real node. `maintenance_store` does what it
//! asks of the store.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_keeping::{KEYS, Task, meta_key};
use dynamo_maintenance::{
    Answer, Effect, Effects, Found, Kept, Maintenance, Question, Settings, Situation, Started, Trees, registry,
};
use dynamo_merkle::Tree;
use dynamo_request::Class;
use dynamo_ring::{
    NodeId, Partition,
    register::{
        Ask, Request, {self},
    },
    ring_config::RingConfig,
};
use dynamo_storage::{Outcome, Read};
use dynamo_transfer::{AnsweringSettings, ComparisonSettings, ScheduleSettings, SliceSettings};
use dynamo_wire::v1::{KeepAnswer, KeepQuestion, ReplicaReply, ReplicaRequest, replica_reply::Reply, replica_request};

use super::{Node, Outlived, store::Store};
use crate::{
    coverage::cover,
    known_bad::KnownBad,
    message::{About, PeerRequest, Place},
    operator::{MARK as MARK_OF_OPERATORS, News},
    world::{Kernel, NodeEvent, Shape, id_of, index_of, say},
};

/// How often maintenance is told the time, microseconds.
const TICK_US: u64 = 100_000;
/// The same while it has work to do.
const TICK_BUSY_US: u64 = 20_000;
/// A question without an answer counts as lost after this time, microseconds.
const LOST_US: u64 = 5_000_000;
/// How often it is told how client requests are doing, microseconds.
const SAMPLE_US: u64 = 1_000_000;
/// This bit marks the numbers of its requests, because handoff uses the same background links.
pub const MARK: u64 = 1 << 63;

/// The maintenance machine, and everything that is under way for it.
pub struct MaintenanceTask {
    pub(super) maintenance: Maintenance,
    /// Peers' questions that are not answered yet: the stream, its generation, and the request's number.
    places: BTreeMap<u64, (Place, u64)>,
    next_place: u64,
    /// This node's own questions, by number.
    asked: BTreeMap<u64, Asked>,
    /// Questions that could not be sent, because there is no link. They are answered when the present step has ended.
    unsent: Vec<u64>,
    pub(super) tasks: BTreeMap<u64, Task>,
    /// The newest epoch for which a fence was requested.
    pub(super) fenced: u64,
    next_sample_us: u64,
    /// The disk's incarnation, and the temporary one under which the node mints versions until it knows its disk.
    names: (u64, u64),
    /// The incarnation began with an empty disk.
    empty: bool,
    /// Set if the disk turned out to be old.
    pub(super) outlived: Option<Outlived>,
}

/// A start of a disk.
pub struct Start {
    pub incarnation: u64,
    pub generation: u64,
    /// The temporary incarnation, which is a random number.
    pub stand_in: u64,
    /// How many commits were found on the disk.
    pub found: u64,
    /// The incarnation begins with this start.
    pub born: bool,
    /// The disk was empty.
    pub empty: bool,
}

/// A question that is not answered yet.
struct Asked {
    to: u8,
    since: u64,
    /// What counts as the answer if none comes.
    silence: Option<Answer>,
}

/// The store's hash trees.
struct LocalTrees<'a> {
    store: &'a Store,
    known_bad: Option<KnownBad>,
}

impl Trees for LocalTrees<'_> {
    fn with(&self, partition: u16, read: &mut dyn FnMut(&Tree)) {
        if self.known_bad == Some(KnownBad::TreesMissKeys) {
            return read(&self.store.tree_without_some(Partition(partition)));
        }
        self.store.with_tree(Partition(partition), read);
    }
}

impl MaintenanceTask {
    /// Creates the machine from what the disk has.
    pub fn open(
        me: u8,
        start: Start,
        shape: &Shape,
        store: &Store,
        time: (u64, u64),
        known_bad: Option<KnownBad>,
    ) -> Result<Self, dynamo_storage::StoreError> {
        let get = |key: &str| match store.read(&Read::Meta { key: meta_key(key) })? {
            Outcome::Meta(value) => Ok(value),
            _ => unreachable!("meta is answered with meta"),
        };
        let Start { incarnation, generation, stand_in, found, born, empty } = start;
        let [state, known, lives, whole, starts, clear, lots] = KEYS.map(get);
        let (starts, clear, lots, first) = (starts?, clear?, lots?, RingConfig::first(shape.ring.clone()));
        let fences = shape.ring.partitions().iter().map(|partition| store.fence(partition)).collect();
        let kept =
            Kept { register: registry::Kept { state: state?, known: known?, lives: lives? }, whole: whole?, fences };
        let strange = |error: String| -> ! { panic!("a simulated disk holds what no node wrote: {error}") };
        let mut maintenance = Maintenance::new(id_of(me), incarnation, &first, &kept, settings(store, shape), time)
            .unwrap_or_else(|error| strange(error));
        // In this variant a node does not notice that its disk was emptied, so it tells no other node.
        if known_bad != Some(KnownBad::IdentityReused) {
            let started = Started { life: incarnation, generation, lot: stand_in, found, durable: found };
            let (starts, clear, lots) = (starts.as_ref(), clear.as_ref(), lots.as_ref());
            let found = Found { born, empty, starts, clear, lots };
            maintenance.started(started, found, time.0).unwrap_or_else(|error| strange(error));
        }
        Ok(Self {
            maintenance,
            places: BTreeMap::new(),
            next_place: 0,
            asked: BTreeMap::new(),
            unsent: Vec::new(),
            tasks: BTreeMap::new(),
            fenced: 0,
            next_sample_us: 0,
            names: (incarnation, stand_in),
            empty,
            outlived: None,
        })
    }
}

/// The settings of a real node, with its defaults.
fn settings(store: &Store, shape: &Shape) -> Settings {
    let cluster = &shape.plan.cluster;
    let shape = store.with_tree(Partition(0), Tree::shape);
    let comparison = ComparisonSettings::new(dynamo_storage::tree_hash, shape);
    let answering =
        AnsweringSettings { exchange: comparison.exchange, jobs_max: 256, jobs_per_peer_max: 64, bytes_max: 2 << 20 };
    Settings {
        comparison,
        answering,
        jobs_max: 8,
        jobs_per_peer_max: 4,
        schedule: ScheduleSettings {
            interval_us: 1_000_000,
            parallel: 4,
            reply_timeout_us: LOST_US,
            backoff_min_us: 500_000,
            backoff_max_us: 60_000_000,
        },
        slices: SliceSettings {
            p99_target_us: 50_000,
            bearable_percent: 125,
            window_us: 1_000_000,
            rate_min_bytes_per_s: 1 << 20,
            rate_max_bytes_per_s: 128 << 20,
            increase_bytes_per_s: 4 << 20,
            decrease_to_percent: 50,
            busy_permille_max: 1000,
            burst_bytes: 2 << 20,
            weights: [4, 4, 2, 1, 1],
        },
        forget_max: 64,
        ask_us: 200_000,
        ask_sealed_us: 20_000,
        collect_every_us: u64::from(cluster.collect_every_ms) * 1000,
    }
}

/// Only for a known-bad variant: a missing vote counts as agreement.
fn consent(question: &Question) -> Option<Answer> {
    let Question::Vote(Request { to, ballot, ask }) = question else { return None };
    let answer = match ask {
        Ask::Prepare => register::Answer::Promised { accepted: None },
        Ask::Accept(_) => register::Answer::Accepted,
        Ask::Look { .. } => return None,
    };
    Some(Answer::Vote(register::Reply { from: *to, ballot: *ballot, answer }))
}

impl Node {
    /// Lets maintenance know the time.
    pub(super) fn maintenance_time(&mut self, kernel: &mut Kernel) {
        let now = kernel.clock_us();
        let late = self.keeping.asked.iter().filter(|(_, asked)| asked.since + LOST_US < now);
        let late: Vec<u64> = late.map(|(call, _)| *call).collect();
        for call in late {
            cover!("keeper.answer_late");
            self.maintenance_answered(call, None, kernel);
        }
        let (reachable, needed, durable) = (self.background_open(), self.needed(), self.store.durable());
        self.drive_maintenance(kernel, |maintenance, at, effects| {
            maintenance.on_durable(durable);
            maintenance.on_reachable(reachable, needed, at, effects);
            maintenance.on_time(at, effects);
        });
        if now >= self.keeping.next_sample_us {
            self.keeping.next_sample_us = now + SAMPLE_US;
            self.keeping.maintenance.on_foreground(None, now);
        }
        let (leftovers, refilling) =
            (self.keeping.maintenance.leftovers() as u32, self.keeping.maintenance.refilling() as u32);
        self.gossip.set_self(|info| (info.leftovers, info.refilling) = (leftovers, refilling));
        let after = if self.keeping.maintenance.is_busy() { TICK_BUSY_US } else { TICK_US };
        kernel.node_after(after, self.me, self.life, NodeEvent::MaintenanceTick);
    }

    /// max(R, N - R + 1) for the bucket that needs most.
    pub(super) fn needed(&self) -> usize {
        self.buckets.homes_needed(self.view.ring().n(), self.gossip.knows_buckets())
    }

    /// Takes a question from a peer.
    pub(super) fn maintenance_asked(&mut self, from: u8, place: (Place, u64), question: &Bytes, kernel: &mut Kernel) {
        let question = Question::decode(question).expect("a node has encoded it");
        self.keeping.next_place += 1;
        let call = self.keeping.next_place;
        self.keeping.places.insert(call, place);
        self.drive_maintenance(kernel, |maintenance, at, effects| {
            maintenance.on_question(id_of(from), call, question, at, effects)
        });
    }

    /// Takes a peer's answer.
    pub(super) fn maintenance_replied(&mut self, reply: ReplicaReply, kernel: &mut Kernel) {
        let answer = match reply.reply {
            Some(Reply::Keep(keep)) => Some(Answer::decode(&keep.answer).expect("a node has encoded it")),
            _ => None,
        };
        self.maintenance_answered(reply.id & !MARK, answer, kernel);
    }

    /// This peer will not answer anything that was asked so far.
    pub(super) fn maintenance_lost(&mut self, peer: u8, kernel: &mut Kernel) {
        let lost = self.keeping.asked.iter().filter(|(_, asked)| asked.to == peer);
        let lost: Vec<u64> = lost.map(|(call, _)| *call).collect();
        for call in lost {
            self.maintenance_answered(call, None, kernel);
        }
    }

    fn maintenance_answered(&mut self, call: u64, answer: Option<Answer>, kernel: &mut Kernel) {
        if let Some(Asked { silence, .. }) = self.keeping.asked.remove(&call) {
            let answer = answer.or(silence);
            self.drive_maintenance(kernel, |maintenance, at, effects| maintenance.on_answer(call, answer, at, effects));
        }
    }

    /// This peer has a newer ring than this node.
    pub(super) fn pull_ring_from(&mut self, from: u8, kernel: &mut Kernel) {
        cover!("ring.heard_of_newer");
        self.drive_maintenance(kernel, |maintenance, _, effects| maintenance.pull_from(id_of(from), effects));
    }

    /// This peer has an older ring than this node.
    pub(super) fn tell_ring_to(&mut self, peer: u8, kernel: &mut Kernel) {
        cover!("ring.told_who_is_behind");
        self.drive_maintenance(kernel, |maintenance, _, effects| maintenance.tell_to(id_of(peer), effects));
    }

    pub(super) fn drive_maintenance(
        &mut self,
        kernel: &mut Kernel,
        step: impl FnOnce(&mut Maintenance, &Situation<'_>, &mut Effects),
    ) {
        let mut effects = Effects::new();
        self.step_maintenance(kernel, &mut effects, step);
        self.carry_out_maintenance(effects, kernel);
        // Answers the questions for which there was no link. Each answer may lead to another question.
        while let Some(call) = self.keeping.unsent.pop() {
            if let Some(Asked { silence, .. }) = self.keeping.asked.remove(&call) {
                let mut effects = Effects::new();
                self.step_maintenance(kernel, &mut effects, |maintenance, at, effects| {
                    maintenance.on_answer(call, silence, at, effects);
                });
                self.carry_out_maintenance(effects, kernel);
            }
        }
        self.look_at_line(kernel);
    }

    /// Selects the incarnation for new versions. The node uses its own only while it knows that no other disk has it.
    pub(super) fn look_at_line(&mut self, kernel: &mut Kernel) {
        let maintenance = &self.keeping.maintenance;
        let (life, stand_in) = self.keeping.names;
        self.store.set_incarnation(if maintenance.mints() { life } else { stand_in });
        let outlived = match maintenance.superseded() {
            Some(superseded) => Outlived::Copy(*superseded),
            None if maintenance.is_to_be_emptied() => Outlived::Collected,
            None => return,
        };
        if self.keeping.outlived.replace(outlived).is_none() {
            kernel.node_after(0, self.me, self.life, NodeEvent::Outlived);
        }
    }

    /// Notes that the disk is free of suspicion.
    pub(super) fn note_clear(&self, kernel: &mut Kernel) {
        if !self.keeping.empty {
            cover!("doubt.over");
            say!(kernel, "node-{}'s disk is beyond doubt", self.me);
        }
    }

    fn step_maintenance(
        &mut self,
        kernel: &Kernel,
        effects: &mut Effects,
        step: impl FnOnce(&mut Maintenance, &Situation<'_>, &mut Effects),
    ) {
        let trees = LocalTrees { store: &self.store, known_bad: kernel.known_bad };
        let at = Situation { now: kernel.clock_us(), random: self.chance.next(), trees: &trees };
        step(&mut self.keeping.maintenance, &at, effects);
    }

    fn carry_out_maintenance(&mut self, effects: Effects, kernel: &mut Kernel) {
        for effect in effects {
            match effect {
                Effect::Ask { to, call, question } => self.ask_maintenance(to, call, question, kernel),
                Effect::Answer { call, answer } => {
                    if matches!(&answer, Answer::Report(report) if !report.lacking.is_empty()) {
                        cover!("ring.waits_for_whole");
                    }
                    if let Some((place, id)) = self.keeping.places.remove(&call) {
                        let reply = ReplicaReply {
                            id,
                            reply: Some(Reply::Keep(KeepAnswer { answer: answer.encode().into() })),
                        };
                        kernel.send_reply(place, reply);
                    }
                }
                Effect::Store { ticket, what } => self.maintenance_stores(ticket, what, kernel),
                Effect::Adopt { version, ring_config } => self.adopt(version, ring_config, kernel),
                Effect::Whole(whole) => {
                    if whole.iter().zip(&*self.whole).any(|(now, before)| *now && !*before) {
                        cover!("keeper.whole");
                        if self.emptied {
                            cover!("keeper.refilled");
                        }
                    }
                    self.whole = whole;
                }
                Effect::Looked { request, result } if request & MARK_OF_OPERATORS != 0 => {
                    self.tell_operator(request, result.is_ok(), kernel);
                }
                Effect::Looked { request, result } => kernel.looked(request, self.me, result),
                Effect::Done { request, result } if request & MARK_OF_OPERATORS != 0 => {
                    say!(kernel, "node-{} tells an operator what came of a change: {result:?}", self.me);
                    kernel.news.push(News::Changed { request, made: result.is_ok() });
                }
                Effect::Done { request, result } => kernel.edit_done(request, self.me, result),
            }
        }
    }

    fn ask_maintenance(&mut self, to: NodeId, call: u64, question: Question, kernel: &mut Kernel) {
        let peer = index_of(to);
        self.note_question(peer, &question, kernel);
        let forked = kernel.known_bad == Some(KnownBad::TwoRegisters);
        let silence = if forked { consent(&question) } else { None };
        self.keeping.asked.insert(call, Asked { to: peer, since: kernel.clock_us(), silence });
        let request = ReplicaRequest {
            id: call | MARK,
            epoch: self.view.epoch(),
            request: Some(replica_request::Request::Keep(KeepQuestion { question: question.encode().into() })),
        };
        if self.send(peer, Class::Background, PeerRequest { about: About::default(), request }, kernel).is_err() {
            self.keeping.unsent.push(call);
        }
    }

    fn note_question(&self, peer: u8, question: &Question, kernel: &mut Kernel) {
        match question {
            Question::Seal { .. } => {
                cover!("ring.seal_asked");
                say!(kernel, "node-{} asks node-{peer} to seal", self.me);
            }
            Question::Compare(question) => {
                cover!("keeper.compared");
                say!(kernel, "node-{} compares partition {} with node-{peer}", self.me, question.call.partition);
            }
            Question::Vote(_) => say!(kernel, "node-{} asks node-{peer} for its vote", self.me),
            _ => {}
        }
    }

    /// From now on, requests use another ring configuration.
    fn adopt(&mut self, version: u64, ring_config: Arc<RingConfig>, kernel: &mut Kernel) {
        let before = self.view.clone();
        self.view = kernel.view_of(version, &ring_config);
        let epoch = self.view.epoch();
        say!(kernel, "node-{} goes by version {version} of the ring's register, epoch {epoch}", self.me);
        if !before.is_member(self.me) && self.view.is_member(self.me) {
            cover!("ring.joined");
        }
        if before.is_member(self.me) && !self.view.is_member(self.me) {
            cover!("ring.left");
        }
        self.ring_changed(epoch, version, kernel);
    }

    /// Whether this node is complete for a partition, and so can answer strict reads.
    pub(super) fn is_whole(&self, partition: Partition) -> bool {
        self.whole.get(usize::from(partition.0)).copied().unwrap_or(false)
    }
}
