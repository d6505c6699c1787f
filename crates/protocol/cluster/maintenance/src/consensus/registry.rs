//! This node's part in the ring's register: its vote, its attempts to change the register, and the newest value that it
//! knows.
//!
//! A value counts as known once it is on this node's disk. Before that the node does not act on it. Changes are made
//! one after the other, each planned on one version. An attempt that was preempted is repeated after a random pause.
//!
//! *The first votes.* The first value names its voters by configuration, before any node knows which disks they have.
//! So a node votes under incarnation 0 only when a majority of the other first members have durably noted its present
//! disk as the first that they heard of. Any two such majorities share a node, and each node notes one disk only. A
//! first member whose disk was emptied before the first change finds its old incarnation noted. It has no vote until a
//! change admits it.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use bytes::Bytes;
use dynamo_ring::{
    NodeId,
    register::{
        Acceptor, AcceptorEffect, AttemptOutcome, Change, PaxosResponse, Proposer, ProposerEffect, RegisterRequest,
        RegisterResponse, State, Value, Voter,
    },
    ring_config::RingConfig,
};

use crate::{
    consensus::quorum_read::{QuorumReads, Wants},
    effect::ChangeError,
};

/// After this long without a response an attempt's messages are sent again, in microseconds.
const RESEND_US: u64 = 250_000;
/// After this time an attempt is given up, in microseconds.
const GIVE_UP_US: u64 = 2_000_000;
/// After this time a change is given up, in microseconds.
const TIMEOUT_US: u64 = 12_000_000;
/// The longest pause after an attempt that was preempted, in microseconds.
const PAUSE_US: u64 = 400_000;
/// How often first members are asked to attest this node's incarnation, in microseconds.
const ATTEST_US: u64 = 1_000_000;

/// The key under which the store keeps the voter's state.
pub const STATE_KEY: &str = "register/state";
/// The key under which the store keeps the newest known value.
pub const KNOWN_KEY: &str = "register/known";
/// The key under which the store keeps the first incarnations that this node heard of, and whether its own was
/// attested.
pub const INCARNATIONS_KEY: &str = "register/lives";

/// What maintenance has to do for the register.
#[derive(Debug, Clone, PartialEq)]
pub enum RegistryEffect {
    /// Send a request to a voter.
    Vote(RegisterRequest),
    /// Answer a voter's request.
    Voted {
        /// The driver's number of the request.
        call: u64,
        /// The response.
        reply: RegisterResponse,
    },
    /// Ask a first member of which incarnation of this node it heard first.
    Attest(NodeId),
    /// Answer such a request.
    Attested {
        /// The driver's number of the request.
        call: u64,
        /// The first incarnation that this node heard of.
        incarnation: u64,
    },
    /// Store this, then call [`Registry::on_kept`] with the write.
    Put {
        /// The write.
        write: Write,
        /// The key.
        key: &'static str,
        /// The value.
        value: Bytes,
    },
    /// A newer value is chosen. Fence, store the value, then call [`Registry::on_known`].
    Learnt(Value),
    /// A quorum read has ended: the version that was known to be the newest, or why that is not known.
    QuorumRead {
        /// The request.
        request: u64,
        /// The result.
        result: Result<u64, String>,
    },
    /// A change has ended.
    Done {
        /// The request.
        request: u64,
        /// The result.
        result: Result<u64, ChangeError>,
    },
}

/// A write of the registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Write {
    /// The voter's state, with its I/O id.
    State(u64),
    /// The first incarnations.
    Incarnations,
}

/// What the disk holds for the register.
#[derive(Debug, Clone, Default)]
pub struct Kept {
    /// The value under [`STATE_KEY`].
    pub state: Option<Bytes>,
    /// The value under [`KNOWN_KEY`].
    pub known: Option<Bytes>,
    /// The value under [`INCARNATIONS_KEY`].
    pub incarnations: Option<Bytes>,
}

/// A change that is wanted, or a read that a quorum read needs.
struct Wanted {
    /// The request, the expected version and the new configuration. None for a read.
    change: Option<(u64, u64, RingConfig)>,
    /// Whether the change is a [recovery](Proposer::recover).
    recovers: bool,
    until: u64,
    not_before: u64,
    beyond: Option<dynamo_ring::register::Ballot>,
    /// Whether the result of some attempt is unknown.
    maybe: bool,
    last: Option<String>,
}

enum Attempt {
    /// The attempt waits for its ballot.
    Minting,
    Running {
        proposer: Box<Proposer>,
        resend_at: u64,
        give_up_at: u64,
    },
}

/// The node's part in the register.
pub struct Registry {
    me: NodeId,
    incarnation: u64,
    known: Value,
    ring_config: Arc<RingConfig>,
    acceptor: Acceptor,
    /// The last state that is known to be on disk.
    durable: Option<State>,
    pending_states: BTreeMap<u64, State>,
    attested: bool,
    /// Whether this node's disk may be an old copy. Until that is known, it gives no vote and begins no attempt.
    held: bool,
    /// An earlier incarnation of this node of which another node heard first.
    first_incarnation: Option<u64>,
    /// The nodes that heard of the present incarnation first.
    attestors: BTreeSet<NodeId>,
    incarnations: BTreeMap<NodeId, u64>,
    /// Answers that wait until the first incarnations are durable.
    incarnations_waiting: Vec<(u64, u64)>,
    next_attest: u64,
    wanted: VecDeque<Wanted>,
    attempt: Option<Attempt>,
    quorum_reads: QuorumReads,
}

impl Registry {
    /// The registry with what the disk holds. `first` is the ring configuration that the configuration file makes.
    ///
    /// # Errors
    /// What the disk holds is damaged, or belongs to a newer version. The text says so.
    pub fn new(me: NodeId, incarnation: u64, first: &RingConfig, kept: &Kept) -> Result<Registry, String> {
        let damaged = |what: &str, error: &dyn std::fmt::Display| {
            format!(
                "{what} on this disk can't be read ({error}): nothing was changed; run the version that wrote it, or \
                 move the data directory away and let the node be rebuilt from its replicas"
            )
        };
        let known = match &kept.known {
            Some(bytes) => Value::decode(bytes).map_err(|error| damaged("the ring's value", &error))?,
            None => Value::first(first.voters(), first.encode()).map_err(|error| error.to_string())?,
        };
        let ring_config = RingConfig::decode(known.payload()).map_err(|error| damaged("the ring's value", &error))?;
        let state = match &kept.state {
            Some(bytes) => Some(State::decode(bytes).map_err(|error| damaged("this node's vote", &error))?),
            None => None,
        };
        let (attested, incarnations) = match &kept.incarnations {
            Some(bytes) => {
                decode_incarnations(bytes).ok_or_else(|| damaged("the first lives of nodes", &"cut short"))?
            }
            None => (None, BTreeMap::new()),
        };
        // An attestation of an earlier incarnation does not count for this one.
        let attested = attested == Some(incarnation);
        let voter = Voter { id: me, incarnation: if attested { 0 } else { incarnation } };
        Ok(Registry {
            me,
            incarnation,
            ring_config: Arc::new(ring_config),
            known,
            acceptor: Acceptor::new(voter, state.clone()),
            durable: state,
            pending_states: BTreeMap::new(),
            attested,
            held: false,
            first_incarnation: incarnations.get(&me).copied(),
            attestors: BTreeSet::new(),
            incarnations,
            incarnations_waiting: Vec::new(),
            next_attest: 0,
            wanted: VecDeque::new(),
            attempt: None,
            quorum_reads: QuorumReads::new(me),
        })
    }

    /// The newest value known to be chosen.
    pub fn known(&self) -> &Value {
        &self.known
    }

    /// The ring configuration in it.
    pub fn ring_config(&self) -> &Arc<RingConfig> {
        &self.ring_config
    }

    /// Whether this node's disk has a vote that counts now.
    pub fn votes(&self) -> bool {
        !self.held && self.ring_config.voter(self.me) == Some(self.acceptor.state().me())
    }

    /// The voter that answers at this node.
    pub fn voter(&self) -> Voter {
        self.acceptor.state().me()
    }

    /// Makes this node give no vote for now, or ends that.
    pub fn hold(&mut self, held: bool) {
        self.held = held;
    }

    /// The incarnation that has to be admitted so that this node can vote. None if the node votes, may still be
    /// attested, or is no member.
    pub fn to_admit(&self) -> Option<u64> {
        let voter = self.ring_config.voter(self.me)?;
        let founding = voter.incarnation == 0 && self.first_incarnation.is_none();
        (voter != self.voter() && !founding).then_some(self.voter().incarnation)
    }

    /// The incarnation of this node of which others heard before this one.
    pub fn first_incarnation(&self) -> Option<u64> {
        self.first_incarnation
    }

    /// Asks for a change: `ring_config` is to be the value after version `expected`.
    pub fn change(
        &mut self,
        request: u64,
        expected: u64,
        ring_config: RingConfig,
        now: u64,
        effects: &mut Vec<RegistryEffect>,
    ) {
        self.want(Some((request, expected, ring_config)), now.saturating_add(TIMEOUT_US));
        self.advance(now, effects);
    }

    fn want(&mut self, change: Option<(u64, u64, RingConfig)>, until: u64) {
        let (recovers, not_before, beyond, maybe, last) = Default::default();
        self.wanted.push_back(Wanted { change, recovers, until, not_before, beyond, maybe, last });
    }

    /// Asks for a [recovery](Proposer::recover): `ring_config` is to follow the known value, whose majority is lost.
    pub fn recover(&mut self, request: u64, ring_config: RingConfig, now: u64, effects: &mut Vec<RegistryEffect>) {
        self.want(Some((request, self.known.version(), ring_config)), now.saturating_add(TIMEOUT_US));
        self.wanted.back_mut().expect("it was just added").recovers = true;
        self.advance(now, effects);
    }

    /// Whether a change is being made.
    pub fn is_changing(&self) -> bool {
        !self.wanted.is_empty()
    }

    /// Asks whether the value known here is the register's newest. [`RegistryEffect::QuorumRead`] tells the result.
    pub fn quorum_read(&mut self, request: u64, now: u64, effects: &mut Vec<RegistryEffect>) {
        let mut wants = Wants::default();
        self.quorum_reads.begin(request, now, &mut wants);
        self.advance_reads(wants, now, effects);
    }

    /// Whether a quorum read is under way.
    pub fn is_reading(&self) -> bool {
        !self.quorum_reads.is_empty()
    }

    fn advance_reads(&mut self, mut wants: Wants, now: u64, effects: &mut Vec<RegistryEffect>) {
        self.quorum_reads.advance(&self.known, now, &mut wants);
        effects.extend(wants.ask.into_iter().map(RegistryEffect::Vote));
        if let Some(value) = wants.learn {
            self.on_chosen(value, effects);
        }
        if wants.finish && self.wanted.is_empty() {
            self.want(None, now.saturating_add(GIVE_UP_US));
            self.advance(now, effects);
        }
        effects.extend(wants.ended.into_iter().map(|(request, result)| RegistryEffect::QuorumRead { request, result }));
    }

    /// A request to this node as a voter.
    pub fn on_vote(&mut self, call: u64, request: RegisterRequest, effects: &mut Vec<RegistryEffect>) {
        if self.held {
            return;
        }
        let mut out = Vec::new();
        self.acceptor.on_request(call, request, &mut out);
        self.carry_out(out, 0, effects);
    }

    /// A voter's response.
    pub fn on_voted(&mut self, reply: RegisterResponse, now: u64, random: u64, effects: &mut Vec<RegistryEffect>) {
        if let PaxosResponse::Seen { .. } = reply.body {
            self.quorum_reads.on_reply(&reply);
            return self.advance_reads(Wants::default(), now, effects);
        }
        let mut out = Vec::new();
        if let Some(Attempt::Running { proposer, .. }) = &mut self.attempt {
            proposer.on_reply(reply, &mut out);
        }
        self.proposed(out, now, random, effects);
    }

    /// A node asks of which of its incarnations this one heard first.
    pub fn on_attest(&mut self, from: NodeId, call: u64, incarnation: u64, effects: &mut Vec<RegistryEffect>) {
        if let Some(&first) = self.incarnations.get(&from) {
            if self.incarnations_waiting.is_empty() {
                return effects.push(RegistryEffect::Attested { call, incarnation: first });
            }
            return self.incarnations_waiting.push((call, first));
        }
        self.incarnations.insert(from, incarnation);
        self.incarnations_waiting.push((call, incarnation));
        self.put_incarnations(effects);
    }

    /// A first member says of which incarnation of this node it heard first.
    pub fn on_attested(&mut self, from: NodeId, incarnation: u64, effects: &mut Vec<RegistryEffect>) {
        if incarnation != self.incarnation {
            self.first_incarnation = Some(incarnation);
        } else if self.ring_config.ring().member(from).is_some() {
            self.attestors.insert(from);
        }
        self.attest(effects);
    }

    /// A node remembers an earlier disk of this one. Emptied disks may have attested each other meanwhile, and this one
    /// must not go on voting in the place of the first.
    pub fn on_earlier_disk(&mut self, earlier: u64, effects: &mut Vec<RegistryEffect>) {
        self.first_incarnation.get_or_insert(earlier);
        if std::mem::take(&mut self.attested) {
            self.incarnations.insert(self.me, earlier);
            if self.attempt.is_some() {
                self.end(Err(ChangeError::Unknown), effects);
            }
            self.vote_as(self.incarnation, effects);
        }
    }

    /// A write is durable, or has failed.
    pub fn on_kept(&mut self, write: Write, kept: bool, now: u64, effects: &mut Vec<RegistryEffect>) {
        match (write, kept) {
            (Write::State(io_id), true) => {
                self.pending_states = self.pending_states.split_off(&io_id);
                self.durable = self.pending_states.remove(&io_id).or(self.durable.take());
                let mut out = Vec::new();
                self.acceptor.on_persisted(io_id, &mut out);
                self.carry_out(out, now, effects);
            }
            (Write::State(_), false) => {
                // What was promised and not stored was not told to any node.
                self.pending_states.clear();
                self.acceptor = Acceptor::new(self.acceptor.state().me(), self.durable.clone());
                self.end(Err(ChangeError::Unable("this node's disk takes no writes".into())), effects);
            }
            (Write::Incarnations, true) => {
                for (call, incarnation) in std::mem::take(&mut self.incarnations_waiting) {
                    effects.push(RegistryEffect::Attested { call, incarnation });
                }
            }
            (Write::Incarnations, false) => self.incarnations_waiting.clear(),
        }
    }

    /// A value is known to be chosen, from gossip or from an attempt.
    pub fn on_chosen(&self, value: Value, effects: &mut Vec<RegistryEffect>) {
        if value.is_newer(&self.known) {
            effects.push(RegistryEffect::Learnt(value));
        }
    }

    /// A learnt value is on this node's disk.
    ///
    /// # Errors
    /// The payload is no ring configuration. Nothing is done with it.
    pub fn on_known(&mut self, value: Value) -> Result<bool, dynamo_ring::ring_config::RingConfigError> {
        if !value.is_newer(&self.known) {
            return Ok(false);
        }
        self.ring_config = Arc::new(RingConfig::decode(value.payload())?);
        self.known = value;
        Ok(true)
    }

    /// Time has passed.
    pub fn on_time(&mut self, now: u64, random: u64, effects: &mut Vec<RegistryEffect>) {
        let mut out = Vec::new();
        if let Some(Attempt::Running { proposer, resend_at, give_up_at }) = &mut self.attempt {
            if now >= *give_up_at {
                proposer.give_up(&mut out);
            } else if now >= *resend_at {
                *resend_at = now.saturating_add(RESEND_US);
                proposer.resend(&mut out);
            }
        }
        self.proposed(out, now, random, effects);
        self.advance(now, effects);
        if !self.quorum_reads.is_empty() {
            self.advance_reads(Wants::default(), now, effects);
        }
        if now >= self.next_attest {
            self.next_attest = now.saturating_add(ATTEST_US);
            self.ask_for_attests(effects);
        }
    }

    fn may_be_founder(&self) -> bool {
        let founder = self.ring_config.voter(self.me).is_some_and(|voter| voter.incarnation == 0);
        !self.held && founder && !self.attested && self.first_incarnation.is_none()
    }

    fn ask_for_attests(&mut self, effects: &mut Vec<RegistryEffect>) {
        if !self.may_be_founder() {
            return;
        }
        for member in self.ring_config.ring().members() {
            if member.id != self.me && !self.attestors.contains(&member.id) {
                effects.push(RegistryEffect::Attest(member.id));
            }
        }
        self.attest(effects);
    }

    fn attest(&mut self, effects: &mut Vec<RegistryEffect>) {
        let others = self.ring_config.ring().members().len() - 1;
        let needed = if others == 0 { 0 } else { others / 2 + 1 };
        if !self.may_be_founder() || self.attestors.len() < needed {
            return;
        }
        self.attested = true;
        self.vote_as(0, effects);
    }

    fn vote_as(&mut self, incarnation: u64, effects: &mut Vec<RegistryEffect>) {
        self.acceptor = Acceptor::new(Voter { id: self.me, incarnation }, None);
        self.durable = None;
        self.attempt = None;
        self.pending_states.clear();
        self.put_incarnations(effects);
    }

    fn put_incarnations(&self, effects: &mut Vec<RegistryEffect>) {
        let value = encode_incarnations(self.attested.then_some(self.incarnation), &self.incarnations).into();
        effects.push(RegistryEffect::Put { write: Write::Incarnations, key: INCARNATIONS_KEY, value });
    }

    /// Begins the next attempt.
    fn advance(&mut self, now: u64, effects: &mut Vec<RegistryEffect>) {
        if self.attempt.is_some() {
            return;
        }
        let Some(wanted) = self.wanted.front() else { return };
        if now >= wanted.until {
            return self.give_up(effects);
        }
        if self.held || now < wanted.not_before {
            return;
        }
        let mut out = Vec::new();
        match self.acceptor.mint(wanted.beyond, &mut out) {
            Ok(()) => {
                self.attempt = Some(Attempt::Minting);
                self.carry_out(out, now, effects);
            }
            Err(error) => self.end(Err(ChangeError::Unable(error.to_string())), effects),
        }
    }

    fn give_up(&mut self, effects: &mut Vec<RegistryEffect>) {
        let Some(wanted) = self.wanted.front() else { return };
        let error = match (&wanted.last, wanted.maybe) {
            (_, true) => ChangeError::Unknown,
            (Some(what), false) => ChangeError::NoMajority(what.clone()),
            (None, false) => ChangeError::NoMajority("the members did not answer in time: nothing was changed".into()),
        };
        self.end(Err(error), effects);
    }

    fn end(&mut self, result: Result<u64, ChangeError>, effects: &mut Vec<RegistryEffect>) {
        self.attempt = None;
        if let Some((request, ..)) = self.wanted.pop_front().and_then(|wanted| wanted.change) {
            effects.push(RegistryEffect::Done { request, result });
        }
    }

    fn carry_out(&mut self, out: Vec<AcceptorEffect>, now: u64, effects: &mut Vec<RegistryEffect>) {
        for effect in out {
            match effect {
                AcceptorEffect::Persist { io_id, state } => {
                    let value = state.encode().into();
                    self.pending_states.insert(io_id, state);
                    effects.push(RegistryEffect::Put { write: Write::State(io_id), key: STATE_KEY, value });
                }
                AcceptorEffect::Reply { call, reply } => effects.push(RegistryEffect::Voted { call, reply }),
                AcceptorEffect::Minted(ballot) => self.minted(ballot, now, effects),
            }
        }
    }

    fn minted(&mut self, ballot: dynamo_ring::register::Ballot, now: u64, effects: &mut Vec<RegistryEffect>) {
        let (Some(Attempt::Minting), Some(wanted)) = (&self.attempt, self.wanted.front()) else { return };
        let proposer = match &wanted.change {
            None => Ok(Proposer::read(ballot, self.known.clone())),
            Some((_, expected, ring_config)) if wanted.recovers && *expected == self.known.version() => {
                Proposer::recover(ballot, self.known.clone(), ring_config.voters(), ring_config.encode())
            }
            Some((_, expected, ring_config)) => {
                let change =
                    Change { expected_version: *expected, voters: ring_config.voters(), payload: ring_config.encode() };
                Proposer::change(ballot, self.known.clone(), change)
            }
        };
        let mut proposer = match proposer {
            Ok(proposer) => proposer,
            Err(error) => return self.end(Err(ChangeError::Unable(error.to_string())), effects),
        };
        let mut out = Vec::new();
        proposer.start(&mut out);
        let resend_at = now.saturating_add(RESEND_US);
        let give_up_at = now.saturating_add(GIVE_UP_US);
        self.attempt = Some(Attempt::Running { proposer: Box::new(proposer), resend_at, give_up_at });
        // The attempt has a fresh ballot, so no random pause is needed yet.
        self.proposed(out, now, 0, effects);
    }

    fn proposed(&mut self, out: Vec<ProposerEffect>, now: u64, random: u64, effects: &mut Vec<RegistryEffect>) {
        for effect in out {
            match effect {
                ProposerEffect::Send(request) => effects.push(RegistryEffect::Vote(request)),
                ProposerEffect::Finished(outcome) => self.finished(outcome, now, random, effects),
            }
        }
    }

    fn finished(&mut self, outcome: AttemptOutcome, now: u64, random: u64, effects: &mut Vec<RegistryEffect>) {
        self.attempt = None;
        let said = outcome.to_string();
        let Some(wanted) = self.wanted.front_mut() else { return };
        let pause = now.saturating_add(1 + random % PAUSE_US);
        match outcome {
            AttemptOutcome::Chosen(value) => {
                let version = value.version();
                self.on_chosen(value, effects);
                self.end(Ok(version), effects);
            }
            AttemptOutcome::Outdated { current } => {
                let version = current.version();
                self.on_chosen(current, effects);
                self.end(Err(ChangeError::Outdated { version }), effects);
            }
            AttemptOutcome::Preempted { by } => (wanted.beyond, wanted.not_before) = (Some(by), pause),
            AttemptOutcome::NoMajority { .. } => (wanted.last, wanted.not_before) = (Some(said), pause),
            AttemptOutcome::Unknown { by, .. } => {
                wanted.beyond = by.or(wanted.beyond);
                wanted.not_before = pause;
                wanted.maybe = true;
            }
        }
        self.advance(now, effects);
    }
}

/// `the attested incarnation u64, or 0 | (id 16 | incarnation u64)*`, with big-endian numbers.
fn encode_incarnations(attested: Option<u64>, incarnations: &BTreeMap<NodeId, u64>) -> Vec<u8> {
    let mut out = attested.unwrap_or(0).to_be_bytes().to_vec();
    for (id, incarnation) in incarnations {
        out.extend_from_slice(&id.0.to_be_bytes());
        out.extend_from_slice(&incarnation.to_be_bytes());
    }
    out
}

fn decode_incarnations(bytes: &[u8]) -> Option<(Option<u64>, BTreeMap<NodeId, u64>)> {
    let (attested, rest) = bytes.split_first_chunk::<8>()?;
    let (incarnations, []) = rest.as_chunks::<24>() else { return None };
    let entry = |bytes: &[u8; 24]| {
        let (id, incarnation) = bytes.split_at(16);
        let id = u128::from_be_bytes(id.try_into().expect("16 bytes"));
        (NodeId(id), u64::from_be_bytes(incarnation.try_into().expect("8 bytes")))
    };
    let attested = Some(u64::from_be_bytes(*attested)).filter(|incarnation| *incarnation != 0);
    Some((attested, incarnations.iter().map(entry).collect()))
}
