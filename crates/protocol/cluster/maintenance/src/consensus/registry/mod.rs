//! This node's part in the ring's register: its vote, its attempts to change the register, and the newest value that it
//! knows (RING.md, "The register").
//!
//! A value counts as known once it is on this node's disk. Before that the node does not act on it.
//!
//! This file has the state, the voter and the quorum reads. `proposals` changes the register, and `attestation` gives
//! the founders their first votes.

mod attestation;
mod proposals;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use bytes::Bytes;
use dynamo_ring::{
    NodeId,
    register::{Acceptor, AcceptorEffect, PaxosResponse, RegisterRequest, RegisterResponse, State, Value, Voter},
    ring_config::{RingConfig, RingConfigError},
};

use self::{
    attestation::{StoredIncarnations, WaitingAttestation, decode_incarnations},
    proposals::{Attempt, Proposal},
};
use crate::{
    consensus::quorum_read::{QuorumReads, ReadEffects},
    effect::ChangeError,
    held_responses::{HeldResponses, Released},
};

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
        /// This voter's response to a proposer.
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
    /// Store this, then call [`Registry::on_stored`] with the write.
    Put {
        /// Identifies this write when the store reports its end.
        write: Write,
        /// The name under which the store keeps the value.
        key: &'static str,
        /// The encoded state.
        value: Bytes,
    },
    /// A newer value is chosen. Fence, store the value, then call [`Registry::on_known`].
    Learnt(Value),
    /// A quorum read has ended: the version that was known to be the newest, or why that is not known.
    QuorumRead {
        /// The number that the caller has given to the read.
        request: u64,
        /// The version that was confirmed, or why none was.
        result: Result<u64, String>,
    },
    /// A change has ended.
    Done {
        /// The number that the caller has given to the change.
        request: u64,
        /// The register's version with the change, or why the change has failed.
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
pub struct StoredRegister {
    /// The value under [`STATE_KEY`].
    pub state: Option<Bytes>,
    /// The value under [`KNOWN_KEY`].
    pub known: Option<Bytes>,
    /// The value under [`INCARNATIONS_KEY`].
    pub incarnations: Option<Bytes>,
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
    /// The states on their way to the disk, by their I/O ids.
    pending_states: BTreeMap<u64, State>,
    /// Whether a majority has attested this disk as a founder's first. It then votes under incarnation 0.
    attested: bool,
    /// Whether the configuration says that this disk is younger than the cluster.
    is_younger_than_cluster: bool,
    /// Whether this node's disk may be an old copy. Until that is known, it gives no vote and begins no attempt.
    held: bool,
    /// An earlier incarnation of this node of which another node heard first.
    first_incarnation: Option<u64>,
    /// The nodes that heard of the present incarnation first.
    attestors: BTreeSet<NodeId>,
    /// The first incarnation of each node that this one has heard of.
    incarnations: BTreeMap<NodeId, u64>,
    incarnations_waiting: HeldResponses<WaitingAttestation>,
    next_attest: u64,
    /// The changes that wait to be chosen. The first one is being made.
    proposals: VecDeque<Proposal>,
    /// The present attempt of that proposal.
    attempt: Option<Attempt>,
    quorum_reads: QuorumReads,
}

impl Registry {
    /// The registry with what the disk holds. `first` is the ring configuration that the configuration file makes.
    ///
    /// # Errors
    /// What the disk holds is damaged, or belongs to a newer version. The text says so.
    pub fn new(me: NodeId, incarnation: u64, first: &RingConfig, kept: &StoredRegister) -> Result<Registry, String> {
        let damaged = |what: &str, error: &dyn std::fmt::Display| {
            format!(
                "{what} on this disk can't be read ({error}): nothing was changed; run the version that wrote it, or \
                 move the data directory away and let the node be rebuilt from its replicas"
            )
        };
        let known = match &kept.known {
            Some(bytes) => Value::decode(bytes).map_err(|error| damaged("the ring's value", &error))?,
            None => Value::first(first.member_disks(), first.encode()).map_err(|error| error.to_string())?,
        };
        let ring_config = RingConfig::decode(known.payload()).map_err(|error| damaged("the ring's value", &error))?;
        let state = match &kept.state {
            Some(bytes) => Some(State::decode(bytes).map_err(|error| damaged("this node's vote", &error))?),
            None => None,
        };
        let stored = match &kept.incarnations {
            Some(bytes) => {
                decode_incarnations(bytes).ok_or_else(|| damaged("the first lives of nodes", &"cut short"))?
            }
            None => StoredIncarnations::default(),
        };
        let incarnations = stored.first;

        // An attestation of an earlier incarnation does not count for this one.
        let attested = stored.attested == Some(incarnation);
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
            is_younger_than_cluster: false,
            held: false,
            first_incarnation: incarnations.get(&me).copied(),
            attestors: BTreeSet::new(),
            incarnations,
            incarnations_waiting: HeldResponses::default(),
            next_attest: 0,
            proposals: VecDeque::new(),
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

    /// Whether the ring configuration has this very disk as the member's. Only then can the node be a voter.
    pub fn is_admitted(&self) -> bool {
        self.ring_config.disk_of(self.me) == Some(self.voter())
    }

    /// Whether this node's disk gives its vote now, if a value names it as a voter.
    pub fn may_vote(&self) -> bool {
        !self.held && self.is_admitted()
    }

    /// The voter that answers at this node.
    pub fn voter(&self) -> Voter {
        self.acceptor.state().me()
    }

    /// Makes this node give no vote for now, or ends that.
    pub fn hold(&mut self, held: bool) {
        self.held = held;
    }

    /// The incarnation that has to be admitted so that this node can vote. None if it is admitted, may still be
    /// attested, or is no member.
    pub fn to_admit(&self) -> Option<u64> {
        let voter = self.ring_config.disk_of(self.me)?;
        let founding = voter.incarnation == 0 && self.first_incarnation.is_none();
        (voter != self.voter() && !founding).then_some(self.voter().incarnation)
    }

    /// The incarnation of this node of which others heard before this one.
    pub fn first_incarnation(&self) -> Option<u64> {
        self.first_incarnation
    }

    /// Asks whether the value known here is the register's newest. [`RegistryEffect::QuorumRead`] tells the result.
    pub fn quorum_read(&mut self, request: u64, now: u64, effects: &mut Vec<RegistryEffect>) {
        let mut read_effects = ReadEffects::default();
        self.quorum_reads.begin(request, now, &mut read_effects);
        self.advance_reads(read_effects, now, effects);
    }

    /// Whether a quorum read is under way.
    pub fn is_reading(&self) -> bool {
        !self.quorum_reads.is_empty()
    }

    fn advance_reads(&mut self, mut read_effects: ReadEffects, now: u64, effects: &mut Vec<RegistryEffect>) {
        self.quorum_reads.advance(&self.known, now, &mut read_effects);
        effects.extend(read_effects.requests.into_iter().map(RegistryEffect::Vote));
        if let Some(value) = read_effects.learn {
            self.on_chosen(value, effects);
        }
        if read_effects.finish {
            self.finish_half_made_change(now, effects);
        }
        for (request, result) in read_effects.ended {
            effects.push(RegistryEffect::QuorumRead { request, result });
        }
    }

    /// A request to this node as a voter.
    pub fn on_vote(&mut self, call: u64, request: RegisterRequest, effects: &mut Vec<RegistryEffect>) {
        if self.held {
            return;
        }
        let mut out = Vec::new();
        self.acceptor.on_request(call, request, &mut out);
        // A request mints no ballot, so the time is not needed.
        self.carry_out(out, 0, effects);
    }

    /// A voter's response.
    pub fn on_voted(&mut self, reply: RegisterResponse, now: u64, random: u64, effects: &mut Vec<RegistryEffect>) {
        // A quorum read only asks what a voter has seen. All other responses are for the proposer.
        if let PaxosResponse::Seen { .. } = reply.body {
            self.quorum_reads.on_reply(&reply);
            return self.advance_reads(ReadEffects::default(), now, effects);
        }
        self.on_proposer_reply(reply, now, random, effects);
    }

    /// A write is durable, or has failed.
    pub fn on_stored(&mut self, write: Write, kept: bool, now: u64, effects: &mut Vec<RegistryEffect>) {
        match (write, kept) {
            (Write::State(io_id), true) => {
                // This state replaces all earlier ones.
                self.pending_states = self.pending_states.split_off(&io_id);
                self.durable = self.pending_states.remove(&io_id).or(self.durable.take());
                let mut out = Vec::new();
                self.acceptor.on_persisted(io_id, &mut out);
                self.carry_out(out, now, effects);
            }
            (Write::State(_), false) => {
                // No node has heard of a promise that was not stored, so the voter can go back to its durable state.
                self.pending_states.clear();
                self.acceptor = Acceptor::new(self.acceptor.state().me(), self.durable.clone());
                self.end(Err(ChangeError::Unable("this node's disk takes no writes".into())), effects);
            }
            (Write::Incarnations, is_durable) => {
                // After a failed write the founders get no response, and ask again.
                if let Released::Durable(attestations) = self.incarnations_waiting.on_write_ended(is_durable) {
                    for WaitingAttestation { call, incarnation } in attestations {
                        effects.push(RegistryEffect::Attested { call, incarnation });
                    }
                }
            }
        }
    }

    /// A value is known to be chosen, from gossip or from an attempt.
    pub fn on_chosen(&self, value: Value, effects: &mut Vec<RegistryEffect>) {
        if value.is_newer(&self.known) {
            effects.push(RegistryEffect::Learnt(value));
        }
    }

    /// A learnt value is on this node's disk. Returns whether it is newer than the known one.
    ///
    /// # Errors
    /// The payload is no ring configuration. Nothing is done with it.
    pub fn on_known(&mut self, value: Value) -> Result<bool, RingConfigError> {
        if !value.is_newer(&self.known) {
            return Ok(false);
        }
        self.ring_config = Arc::new(RingConfig::decode(value.payload())?);
        self.known = value;
        Ok(true)
    }

    /// Time has passed.
    pub fn on_time(&mut self, now: u64, random: u64, effects: &mut Vec<RegistryEffect>) {
        self.drive_proposals(now, random, effects);
        if !self.quorum_reads.is_empty() {
            self.advance_reads(ReadEffects::default(), now, effects);
        }
        self.ask_for_attestations(now, effects);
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
                AcceptorEffect::Minted(ballot) => self.on_ballot_minted(ballot, now, effects),
            }
        }
    }
}
