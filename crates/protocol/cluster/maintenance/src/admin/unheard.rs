//! The members of the ring that gossip has never heard of, so that every list of nodes can include them (RING.md,
//! "Gossip").
//!
//! A node that starts knows only the addresses of the founders. It learns those of later members from gossip. If a
//! later member has been dead since before all others started, no node has its address, and no failure detector ever
//! judges it. This module does: such a member is unknown at first, and down once a suspect would be.

use std::collections::BTreeMap;

use dynamo_gossip::{Gossip, NodeInfo, PeerState};
use dynamo_ring::{Member, NodeId, Ring};

use super::edits::KnownNode;

/// Remembers since when each such member is missing. All times are in microseconds.
#[derive(Debug)]
pub struct Unheard {
    down_after_us: u64,
    since_us: BTreeMap<NodeId, u64>,
}

impl Unheard {
    /// A member counts as down when it has been missing for `down_after_us`.
    pub fn new(down_after_us: u64) -> Self {
        Self { down_after_us, since_us: BTreeMap::new() }
    }

    /// Notes which members are missing. Call it in each round of gossip.
    pub fn on_tick(&mut self, ring: &Ring, gossip: &Gossip, now: u64) {
        let since = |member: &Member| (member.id, self.since_us.get(&member.id).copied().unwrap_or(now));
        self.since_us = missing(ring, gossip).map(since).collect();
    }

    /// The missing members, with what the ring says about each.
    pub fn members(&self, ring: &Ring, gossip: &Gossip, now: u64) -> Vec<KnownNode> {
        let known = |member: &Member| {
            let Member { id, name, zone, weight } = member.clone();
            let is_overdue = self.since_us.get(&id).is_some_and(|since| now >= since + self.down_after_us);
            let state = if is_overdue { PeerState::Down } else { PeerState::Unknown };
            KnownNode { info: NodeInfo { id, name, zone, weight, ..NodeInfo::default() }, state }
        };
        missing(ring, gossip).map(known).collect()
    }
}

fn missing<'a>(ring: &'a Ring, gossip: &'a Gossip) -> impl Iterator<Item = &'a Member> {
    ring.members().iter().filter(|member| gossip.info(member.id).is_none())
}
