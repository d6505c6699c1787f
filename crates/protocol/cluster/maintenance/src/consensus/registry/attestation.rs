//! Gives the founders their first votes (RING.md, "A disk that lost its votes has no vote").
//!
//! The first value names its voters by configuration, before any node knows which disks they have. So a founder votes
//! under incarnation 0 only when a majority of the other founders has *attested* its disk: each has durably noted that
//! disk as the first that it heard of. Any two such majorities share a node, and each node notes only one disk.
//!
//! Emptied disks have forgotten what they noted. Two further conditions keep them from attesting each other while an
//! intact founder is out of reach:
//! - With three zones or more, a disk needs an attestation from another zone.
//! - A disk that is younger than its cluster needs one from every other member. It gets these if all disks were lost.
//!
//! A founder whose disk was emptied before the first change finds its old incarnation noted. It has no vote until a
//! change admits it.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::{
    NodeId,
    register::{Acceptor, Voter},
    ring_config::ZONES_MIN,
};

use super::{INCARNATIONS_KEY, Registry, RegistryEffect, Write};
use crate::effect::ChangeError;

/// How often first members are asked to attest this node's incarnation, in microseconds.
const ATTEST_US: u64 = 1_000_000;

/// A response that waits until the first incarnations are durable.
#[derive(Debug)]
pub(super) struct WaitingAttestation {
    pub call: u64,
    pub incarnation: u64,
}

/// The value under [`INCARNATIONS_KEY`].
#[derive(Default)]
pub(super) struct StoredIncarnations {
    /// The incarnation of this node that was attested.
    pub attested: Option<u64>,
    /// The first incarnation of each node that this one has heard of.
    pub first: BTreeMap<NodeId, u64>,
}

impl Registry {
    /// Says whether this disk began after `cluster.founded_ms`.
    pub fn set_younger_than_cluster(&mut self, is_younger: bool) {
        self.is_younger_than_cluster = is_younger;
    }

    /// Whether this node heard first of another incarnation of a founder.
    pub fn knows_other_disk(&self, founder: NodeId, incarnation: u64) -> bool {
        self.incarnations.get(&founder).is_some_and(|first| *first != incarnation)
    }

    /// A node asks of which of its incarnations this one heard first.
    pub fn on_attest(&mut self, from: NodeId, call: u64, incarnation: u64, effects: &mut Vec<RegistryEffect>) {
        let known = self.incarnations.get(&from).copied();
        if let Some(first) = known
            && self.incarnations_waiting.is_settled()
        {
            return effects.push(RegistryEffect::Attested { call, incarnation: first });
        }

        // A known incarnation waits too, because its own write may be under way, or may have failed.
        let first = *self.incarnations.entry(from).or_insert(incarnation);
        self.incarnations_waiting.hold(WaitingAttestation { call, incarnation: first });
        if known.is_none() || !self.incarnations_waiting.is_writing() {
            self.put_incarnations(effects);
        }
    }

    /// A first member says of which incarnation of this node it heard first.
    pub fn on_attested(&mut self, from: NodeId, incarnation: u64, effects: &mut Vec<RegistryEffect>) {
        if incarnation != self.incarnation {
            return self.on_earlier_disk(incarnation, effects);
        }
        if self.ring_config.ring().member(from).is_some() {
            self.attestors.insert(from);
        }
        self.vote_if_attested(effects);
    }

    /// A node remembers an earlier disk of this one. Emptied disks may have attested each other meanwhile, and this one
    /// must not go on voting in the place of the first.
    pub fn on_earlier_disk(&mut self, earlier: u64, effects: &mut Vec<RegistryEffect>) {
        self.first_incarnation.get_or_insert(earlier);
        if self.attested {
            self.attested = false;
            self.incarnations.insert(self.me, earlier);
            if self.attempt.is_some() {
                self.end(Err(ChangeError::Unknown), effects);
            }
            self.vote_as(self.incarnation, effects);
        }
    }

    /// Asks the founders that have not attested this disk yet, if it is time.
    pub(super) fn ask_for_attestations(&mut self, now: u64, effects: &mut Vec<RegistryEffect>) {
        if now < self.next_attest {
            return;
        }
        self.next_attest = now.saturating_add(ATTEST_US);
        if !self.may_be_founder() {
            return;
        }
        for member in self.ring_config.ring().members() {
            if member.id != self.me && !self.attestors.contains(&member.id) {
                effects.push(RegistryEffect::Attest(member.id));
            }
        }
        self.vote_if_attested(effects);
    }

    /// Whether this disk may be a founder's first, and is not attested yet.
    fn may_be_founder(&self) -> bool {
        let founder = self.ring_config.disk_of(self.me).is_some_and(|voter| voter.incarnation == 0);
        !self.held && founder && !self.attested && self.first_incarnation.is_none()
    }

    /// Whether enough of the other members have attested this disk.
    fn has_attestations(&self) -> bool {
        let members = self.ring_config.ring().members();
        let others = members.len() - 1;
        let attesting = Vec::from_iter(members.iter().filter(|member| self.attestors.contains(&member.id)));
        if others == 0 || self.is_younger_than_cluster {
            return attesting.len() == others;
        }

        let zones = BTreeSet::from_iter(members.iter().map(|member| &member.zone));
        let own_zone = self.ring_config.ring().member(self.me).map(|member| &member.zone);
        let has_other_zone = attesting.iter().any(|member| Some(&member.zone) != own_zone);
        2 * attesting.len() > others && (has_other_zone || zones.len() < ZONES_MIN)
    }

    /// Takes up the founder's vote if this disk has its attestations.
    fn vote_if_attested(&mut self, effects: &mut Vec<RegistryEffect>) {
        if !self.may_be_founder() || !self.has_attestations() {
            return;
        }
        self.attested = true;
        self.vote_as(0, effects);
    }

    /// Becomes another voter, which has promised nothing yet.
    fn vote_as(&mut self, incarnation: u64, effects: &mut Vec<RegistryEffect>) {
        self.acceptor = Acceptor::new(Voter { id: self.me, incarnation }, None);
        self.durable = None;
        self.attempt = None;
        self.pending_states.clear();
        self.put_incarnations(effects);
    }

    fn put_incarnations(&mut self, effects: &mut Vec<RegistryEffect>) {
        self.incarnations_waiting.on_write_begun();
        let value = encode_incarnations(self.attested.then_some(self.incarnation), &self.incarnations).into();
        effects.push(RegistryEffect::Put { write: Write::Incarnations, key: INCARNATIONS_KEY, value });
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

pub(super) fn decode_incarnations(bytes: &[u8]) -> Option<StoredIncarnations> {
    let (attested, rest) = bytes.split_first_chunk::<8>()?;
    let (incarnations, []) = rest.as_chunks::<24>() else { return None };
    let entry = |bytes: &[u8; 24]| {
        let (id, incarnation) = bytes.split_at(16);
        let id = u128::from_be_bytes(id.try_into().expect("16 bytes"));
        (NodeId(id), u64::from_be_bytes(incarnation.try_into().expect("8 bytes")))
    };
    let attested = Some(u64::from_be_bytes(*attested)).filter(|incarnation| *incarnation != 0);
    Some(StoredIncarnations { attested, first: incarnations.iter().map(entry).collect() })
}
