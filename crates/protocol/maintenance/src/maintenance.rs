//! The keeper itself: it passes on what comes in, and decides what to do next.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use dynamo_merkle::Tree;
use dynamo_ring::{NodeId, register::Value, ring_config::RingConfig};
use dynamo_transfer::{
    AnsweringSettings, Class, ComparisonSettings, Schedule, ScheduleSettings, SliceSettings, Slices,
};

use crate::{
    adopt::{Learning, Refused},
    collect::{self, Collecting},
    doubt::{DOUBT_REQUEST, Doubt},
    effect::{ChangeError, Effect, Effects, StoreAsk},
    fill::Fill,
    jobs::{JobEffect, Jobs, Owner},
    leftovers::Leftover,
    message::{Answer, Question},
    recall::Recall,
    registry::{self, Registry, RegistryEffect, Write},
    report::{FillReport, Report},
    scrub::Scrub,
    step::Step,
    steward::{StepProgress, Steward},
    trouble,
    yielding::Waiting,
};

/// The key under which the store keeps which partitions are complete at this node.
pub const WHOLE_KEY: &str = "whole";

/// Settings of a keeper.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// For comparisons that this node begins.
    pub comparison: ComparisonSettings,
    /// For comparisons that this node answers.
    pub answering: AnsweringSettings,
    /// The most comparisons at once.
    pub jobs_max: usize,
    /// The most comparisons at once with one peer.
    pub jobs_per_peer_max: usize,
    /// How often homes compare.
    pub schedule: ScheduleSettings,
    /// How much may be moved in the background.
    pub slices: SliceSettings,
    /// How many records of a surrendered partition are deleted at once.
    pub forget_max: usize,
    /// How often the nodes that take part in a step are asked, in microseconds.
    pub ask_us: u64,
    /// The same while old homes are sealed.
    pub ask_sealed_us: u64,
    /// The shortest time between two collections of tombstones, in microseconds. 0 means never to collect.
    pub collect_every_us: u64,
}

/// Read access to this node's hash trees.
pub trait Trees {
    /// Passes the tree of a partition to `read`, once.
    fn with(&self, partition: u16, read: &mut dyn FnMut(&Tree));
}

/// Reads a tree.
pub fn with_tree<T>(trees: &dyn Trees, partition: u16, read: impl FnOnce(&Tree) -> T) -> T {
    let (mut read, mut result) = (Some(read), None);
    trees.with(partition, &mut |tree| {
        if let Some(read) = read.take() {
            result = Some(read(tree));
        }
    });
    result.expect("a tree is given once")
}

/// What the disk holds for the keeper.
#[derive(Debug, Clone, Default)]
pub struct Kept {
    /// For the register.
    pub register: registry::Kept,
    /// The value under [`WHOLE_KEY`].
    pub whole: Option<Bytes>,
    /// By partition: the oldest epoch that the store accepts.
    pub fences: Vec<u64>,
}

/// What the driver knows and the keeper does not.
pub struct Situation<'a> {
    /// Microseconds since any moment. Never goes back.
    pub now: u64,
    /// Any number, a new one each time.
    pub random: u64,
    /// This node's trees.
    pub trees: &'a dyn Trees,
}

/// The purpose of a disk operation.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Ticket {
    Registry(Write),
    LearntFence,
    LearntValue,
    Sealed(u64, Vec<u16>),
    Whole,
    Fenced,
    Scrubbed,
    Marks,
    Clear,
    Lots,
    Job(Owner),
    Forgot(u16),
    Round(collect::Step),
}

/// The purpose of a question to another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Asked {
    Vote,
    Attest,
    Newer,
    Report,
    Compare(u32),
    Roots,
    Recall,
    Round,
    Held(u64),
    Collect,
}

/// The number of the keeper's own requests. Administrators' requests have others.
pub(crate) const OWN_REQUEST: u64 = u64::MAX;

/// The number under which this node asks itself for its vote, because a node has no link to itself.
const OWN_CALL: u64 = u64::MAX;

/// The maintenance of one node.
pub struct Maintenance {
    pub(crate) me: NodeId,
    pub(crate) incarnation: u64,
    pub(crate) settings: Settings,
    pub(crate) registry: Registry,
    pub(crate) recall: Recall,
    pub(crate) doubt: Doubt,
    pub(crate) learning: Option<Learning>,
    pub(crate) refused: Refused,
    pub(crate) step: Option<Step>,
    pub(crate) sealing: bool,
    /// Partitions that this node has durably sealed for the settled epoch.
    pub(crate) sealed: BTreeSet<u16>,
    pub(crate) fills: BTreeMap<u16, Fill>,
    pub(crate) refills: BTreeMap<u16, Fill>,
    pub(crate) whole: Vec<bool>,
    /// What the node says instead while it is not known whether its disk is an old copy.
    not_whole: Vec<bool>,
    pub(crate) leftovers: BTreeMap<u16, Leftover>,
    pub(crate) jobs: Jobs,
    pub(crate) steward: Steward,
    pub(crate) reachable: BTreeSet<NodeId>,
    /// The register's version at each other node, as gossip says.
    pub(crate) versions: BTreeMap<NodeId, u64>,
    /// max(R, N - R + 1), the largest over the buckets.
    pub(crate) needed: usize,
    pub(crate) next_ask: u64,
    /// The highest epoch for which this node has raised a fence, and since when that has been ahead of its ring.
    pub(crate) fenced_to: u64,
    pub(crate) ahead_since: Option<u64>,
    pub(crate) next_pull: u64,
    pub(crate) fetched: u64,
    /// Whether this node made the newest value. Then it tells the others.
    pub(crate) made: bool,
    next_admit: u64,
    pub(crate) next_look: u64,
    pub(crate) watched_until: u64,
    pub(crate) schedule: Schedule,
    pub(crate) slices: Slices,
    pub(crate) waiting: Waiting,
    pub(crate) scrub: Scrub,
    pub(crate) collecting: Collecting,
    pub(crate) tickets: BTreeMap<u64, Ticket>,
    pub(crate) asked: BTreeMap<u64, (NodeId, Asked)>,
    next_number: u64,
}

impl Maintenance {
    /// A keeper with what the disk holds. `first` is the ring configuration that the configuration file makes.
    ///
    /// # Errors
    /// The disk holds something that can't be used. The text says what.
    pub fn new(
        me: NodeId,
        incarnation: u64,
        first: &RingConfig,
        kept: &Kept,
        settings: Settings,
        (now, random): (u64, u64),
    ) -> Result<Maintenance, String> {
        let registry = Registry::new(me, incarnation, first, &kept.register)?;
        let ring_config = registry.ring_config().clone();
        let partitions = ring_config.ring().partitions().get() as usize;
        let epoch = ring_config.ring().epoch();
        let whole = kept.whole.as_deref().and_then(|bytes| decode_whole(bytes, incarnation, partitions));
        let sealed = (0..).zip(&kept.fences).filter(|(_, fence)| **fence > epoch).map(|(partition, _)| partition);
        let mut maintenance = Maintenance {
            me,
            incarnation,
            settings,
            learning: None,
            refused: Refused::default(),
            step: None,
            sealing: false,
            sealed: sealed.collect(),
            fills: BTreeMap::new(),
            refills: BTreeMap::new(),
            whole: whole.unwrap_or_else(|| vec![false; partitions]),
            not_whole: vec![false; partitions],
            recall: Recall::default(),
            doubt: Doubt::default(),
            leftovers: BTreeMap::new(),
            jobs: Jobs::new(settings.comparison, settings.answering, random as u32),
            steward: Steward::default(),
            reachable: BTreeSet::new(),
            versions: BTreeMap::new(),
            needed: usize::from(ring_config.ring().n()) / 2 + 1,
            next_ask: 0,
            fenced_to: kept.fences.iter().copied().max().unwrap_or(0),
            ahead_since: None,
            next_pull: 0,
            fetched: 0,
            made: false,
            next_admit: 0,
            next_look: 0,
            watched_until: 0,
            schedule: Schedule::new(me, settings.schedule, now, random),
            slices: Slices::new(settings.slices, now),
            waiting: Waiting::default(),
            scrub: Scrub::default(),
            collecting: Collecting::new(random, now.saturating_add(settings.collect_every_us)),
            tickets: BTreeMap::new(),
            asked: BTreeMap::new(),
            // Answers to questions of an earlier run must not be taken for answers to questions of this one.
            next_number: random >> 1,
            registry,
        };
        maintenance.look_at_step();
        maintenance.schedule_ring(now);
        Ok(maintenance)
    }

    /// The version of the register that this node knows.
    pub fn version(&self) -> u64 {
        self.registry.known().version()
    }

    /// The ring configuration by which requests go.
    pub fn ring_config(&self) -> &Arc<RingConfig> {
        self.registry.ring_config()
    }

    /// The newest value known to be chosen.
    pub fn known(&self) -> &Value {
        self.registry.known()
    }

    /// By partition: whether this node is complete and knows it. Complete means that it has everything that it
    /// acknowledged in any incarnation.
    pub fn whole(&self) -> &[bool] {
        if self.recall.known() { &self.whole } else { &self.not_whole }
    }

    /// The same, as the disk says. It may not yet be known whether the disk is an old copy of itself.
    pub fn whole_if_newest(&self) -> &[bool] {
        &self.whole
    }

    /// Partitions of which this node is a home and that are not filled yet.
    pub fn refilling(&self) -> usize {
        self.refills.len()
    }

    /// Surrendered partitions: this node has records of them and is no home of them.
    pub fn leftovers(&self) -> usize {
        self.leftovers.len()
    }

    /// Whether this node's disk has a vote.
    pub fn votes(&self) -> bool {
        self.registry.votes()
    }

    /// How far the present step has come, from what the nodes reported. `None` if there is no step.
    pub fn progress(&self, name: impl Fn(NodeId) -> String) -> Option<StepProgress> {
        let step = self.step.as_ref()?;
        Some(self.steward.progress(step, self.needed, &self.alive(), name))
    }

    /// Whether there is something to do. Then the keeper has to be told the time more often.
    pub fn is_busy(&self) -> bool {
        let filling = self.step.is_some() || !self.refills.is_empty() || !self.leftovers.is_empty();
        let deciding = self.registry.is_changing() || self.registry.is_looked_at() || self.learning.is_some();
        filling || deciding || !self.jobs.is_empty() || !self.waiting.is_empty() || self.collecting.is_busy()
    }

    /// A user watches the step. Until that time this node asks the nodes that take part, even if another node drives
    /// the step.
    pub fn watch(&mut self, until: u64) {
        self.watched_until = self.watched_until.max(until);
    }

    /// Another node goes by a newer ring than this one.
    pub fn pull_from(&mut self, from: NodeId, effects: &mut Effects) {
        let version = self.version();
        if !self.is_asked(from, Asked::Newer) {
            self.ask(from, Asked::Newer, Question::Pull { version }, effects);
        }
    }

    /// Another node goes by an older ring than this one.
    pub fn tell_to(&mut self, to: NodeId, effects: &mut Effects) {
        let value = self.known().clone();
        if !self.is_asked(to, Asked::Newer) {
            self.ask(to, Asked::Newer, Question::Tell(value), effects);
        }
    }

    /// Asks for a change: `ring_config` is to be the register's value after version `expected`. [`Effect::Done`] tells the
    /// result.
    pub fn change(
        &mut self,
        request: u64,
        expected: u64,
        ring_config: RingConfig,
        at: &Situation<'_>,
        effects: &mut Effects,
    ) {
        let begins = ring_config.change().is_some_and(|change| change.id > expected);
        let ring_config = match ring_config.clone().with_lives(|id| self.recall.newest_life(id)) {
            Ok(ring_config) => ring_config,
            Err(error) if begins => {
                let result = Err(ChangeError::Refused(error.to_string()));
                return effects.push(Effect::Done { request, result });
            }
            // The change has begun already. Its end must not depend on what this node remembers.
            Err(_) => ring_config,
        };
        let mut out = Vec::new();
        self.registry.change(request, expected, ring_config, at.now, &mut out);
        self.registered(out, at, effects);
    }

    /// Asks whether the ring by which this node goes is the newest. [`Effect::Looked`] tells the result within some two
    /// seconds.
    pub fn look(&mut self, request: u64, at: &Situation<'_>, effects: &mut Effects) {
        let mut out = Vec::new();
        self.registry.look(request, at.now, &mut out);
        self.registered(out, at, effects);
    }

    /// Says which nodes answer now, and how many old homes a step needs: max(R, N - R + 1), the largest over the
    /// buckets.
    pub fn on_reachable(
        &mut self,
        reachable: BTreeSet<NodeId>,
        needed: usize,
        at: &Situation<'_>,
        effects: &mut Effects,
    ) {
        self.needed = needed.max(1);
        for id in self.reachable.symmetric_difference(&reachable) {
            self.schedule.set_up(*id, reachable.contains(id));
        }
        self.reachable = reachable;
        let mut out = Vec::new();
        self.jobs.on_reachable(&self.reachable, &mut out);
        self.job_effects(out, at, effects);
    }

    /// How many damaged records were found since the start, and how many passes over the disk were completed.
    pub fn scrubbing(&self) -> (u64, u64) {
        (self.scrub.damaged, self.scrub.passes)
    }

    pub(crate) fn slices_take(&mut self, class: Class, bytes: u64, now: u64) -> bool {
        self.slices.take(class, bytes, now)
    }

    pub(crate) fn slices_give_back(&mut self, class: Class, bytes: u64) {
        self.slices.give_back(class, bytes);
    }

    /// The longest time for which two homes of some partition have not been known to be equal, in microseconds.
    pub fn stalest_us(&self, now: u64) -> u64 {
        self.schedule.stalest().map_or(0, |(_, _, since)| now.saturating_sub(since))
    }

    /// Gossip says which version of the register a node has.
    pub fn on_version(&mut self, of: NodeId, version: u64) {
        self.versions.insert(of, version);
    }

    /// Time has passed. Call this some ten times a second, and more often while a change is under way.
    pub fn on_time(&mut self, at: &Situation<'_>, effects: &mut Effects) {
        let mut out = Vec::new();
        self.registry.on_time(at.now, at.random, &mut out);
        self.registered(out, at, effects);
        self.recall_on(at, effects);
        self.doubt_on(at, effects);
        let mut out = Vec::new();
        self.jobs.on_time(at.now, &mut out);
        self.job_effects(out, at, effects);
        self.learn_again(at, effects);
        self.pull(at, effects);
        self.compare_homes(at, effects);
        self.scrub_on(at, effects);
        self.look_for_leftovers(at);
        self.look_at_lonely(effects);
        self.ask_to_be_admitted(at, effects);
        self.ask_to_be_released(at, effects);
        self.look_ahead_of_the_ring(at, effects);
        self.advance(at, effects);
    }

    /// Asks to admit an emptied disk once its node is complete, so that it has a vote again.
    fn ask_to_be_admitted(&mut self, at: &Situation<'_>, effects: &mut Effects) {
        const EVERY_US: u64 = 2_000_000;
        let ready = self.refills.is_empty() && self.ring_config().change().is_none() && !self.registry.is_changing();
        let Some(life) = self.registry.to_admit().filter(|_| ready && at.now >= self.next_admit) else { return };
        self.next_admit = at.now.saturating_add(EVERY_US);
        if let Ok(ring_config) = self.ring_config().admit(self.me, self.registry.first_life(), life) {
            self.change(OWN_REQUEST, self.version(), ring_config, at, effects);
        }
    }

    /// This node's part in the present step.
    pub fn report(&self) -> Report {
        let fill = |fill: &Fill| FillReport {
            partition: fill.partition,
            caught_up: fill.caught_up(),
            complete: fill.complete(),
        };
        let homes = || self.step.iter().flat_map(|step| step.of_home(self.me));
        let mut mine = homes().peekable();
        let lacks = |partition: &u16| !self.whole()[usize::from(*partition)];
        Report {
            version: self.version(),
            incarnation: self.incarnation,
            sealed: self.recall.known()
                && mine.peek().is_some()
                && mine.all(|affected| self.sealed.contains(&affected.partition)),
            lacking: homes().map(|affected| affected.partition).filter(lacks).collect(),
            fills: self.fills.values().map(fill).collect(),
            bytes: self.fetched,
            leftovers: self.leftovers.len() as u32,
            refilling: self.refills.len() as u32,
            blocked: self.trouble(),
        }
    }

    fn trouble(&self) -> String {
        let trouble =
            self.fills.values().find_map(|fill| fill.trouble().map(|(peer, ended)| (fill.partition, peer, ended)));
        trouble.map_or_else(String::new, |(partition, peer, ended)| {
            let name =
                self.ring_config().ring().member(peer).map_or_else(|| peer.to_string(), |member| member.name.clone());
            let why = trouble::words(&name, ended);
            format!("partition {partition} could not be copied on the last attempt: {why}; it is tried again")
        })
    }

    /// Continues everything that can continue.
    pub(crate) fn advance(&mut self, at: &Situation<'_>, effects: &mut Effects) {
        self.drive_step(at, effects);
        self.begin_jobs(at, effects);
        self.let_go(at, effects);
        self.collect_on(at, effects);
        self.answer_waiting(at, effects);
        self.grant(at, effects);
    }

    pub(crate) fn registered(&mut self, mut out: Vec<RegistryEffect>, at: &Situation<'_>, effects: &mut Effects) {
        let mut next = 0;
        while next < out.len() {
            let effect = out[next].clone();
            next += 1;
            match effect {
                RegistryEffect::Vote(request) if request.to.id == self.me => {
                    self.registry.on_vote(OWN_CALL, request, &mut out);
                }
                RegistryEffect::Voted { call: OWN_CALL, reply } => {
                    self.registry.on_voted(reply, at.now, at.random, &mut out);
                }
                RegistryEffect::Vote(request) => self.ask(request.to.id, Asked::Vote, Question::Vote(request), effects),
                RegistryEffect::Voted { call, reply } => {
                    effects.push(Effect::Answer { call, answer: Answer::Vote(reply) });
                }
                RegistryEffect::Attest(to) => {
                    let question = Question::Attest { incarnation: self.incarnation };
                    self.ask(to, Asked::Attest, question, effects);
                }
                RegistryEffect::Attested { call, incarnation } => {
                    effects.push(Effect::Answer { call, answer: Answer::Attested { incarnation } });
                }
                RegistryEffect::Put { write, key, value } => {
                    self.store(Ticket::Registry(write), StoreAsk::Put { key, value }, effects);
                }
                RegistryEffect::Looked { request, result } => effects.push(Effect::Looked { request, result }),
                RegistryEffect::Learnt(value) => self.learn(value, at, effects),
                RegistryEffect::Done { request, result } => {
                    self.made |= result.is_ok();
                    match (request, result) {
                        (OWN_REQUEST, _) | (DOUBT_REQUEST, Err(_)) => {}
                        (DOUBT_REQUEST, Ok(version)) => self.doubt.is_newest(version),
                        (request, result) => effects.push(Effect::Done { request, result }),
                    }
                }
            }
        }
    }

    pub(crate) fn job_effects(&mut self, out: Vec<JobEffect>, at: &Situation<'_>, effects: &mut Effects) {
        for effect in out {
            match effect {
                JobEffect::Ask { to, job, question } => {
                    self.ask(to, Asked::Compare(job), Question::Compare(question), effects);
                }
                JobEffect::Answer { call, answer } => {
                    self.moved_for_peer(&answer, at.now);
                    effects.push(Effect::Answer { call, answer: Answer::Compare(answer) });
                }
                JobEffect::Store { owner, what } => self.store(Ticket::Job(owner), what, effects),
                JobEffect::Ended { job, outcome, left } => {
                    self.slices.give_back(job.why.class(), left);
                    self.job_ended(job, outcome, at, effects);
                }
            }
        }
    }

    pub(crate) fn ask(&mut self, to: NodeId, asked: Asked, question: Question, effects: &mut Effects) {
        self.next_number += 1;
        self.asked.insert(self.next_number, (to, asked));
        effects.push(Effect::Ask { to, call: self.next_number, question });
    }

    pub(crate) fn is_asked(&self, to: NodeId, what: Asked) -> bool {
        self.asked.values().any(|asked| *asked == (to, what))
    }

    pub(crate) fn store(&mut self, owner: Ticket, what: StoreAsk, effects: &mut Effects) {
        self.next_number += 1;
        self.tickets.insert(self.next_number, owner);
        effects.push(Effect::Store { ticket: self.next_number, what });
    }

    pub(crate) fn is_sealing(&self) -> bool {
        self.tickets.values().any(|ticket| matches!(ticket, Ticket::Sealed(..)))
    }

    /// The nodes that answer, this node included.
    pub(crate) fn alive(&self) -> BTreeSet<NodeId> {
        let mut alive = self.reachable.clone();
        alive.insert(self.me);
        alive
    }
}

/// `incarnation u64 | a bit for each partition`.
pub(crate) fn encode_whole(incarnation: u64, whole: &[bool]) -> Bytes {
    let mut out = incarnation.to_be_bytes().to_vec();
    out.extend(whole.chunks(8).map(|bits| bits.iter().rev().fold(0, |byte, bit| byte << 1 | u8::from(*bit))));
    out.into()
}

/// None if the bytes belong to another incarnation, or make no sense. Then no partition is complete.
fn decode_whole(bytes: &[u8], incarnation: u64, partitions: usize) -> Option<Vec<bool>> {
    let (life, bits) = bytes.split_first_chunk::<8>()?;
    if u64::from_be_bytes(*life) != incarnation || bits.len() != partitions.div_ceil(8) {
        return None;
    }
    Some((0..partitions).map(|at| bits[at / 8] >> (at % 8) & 1 == 1).collect())
}
