//! Chooses the nodes that a request may ask: the replicas of its key, and the fallbacks of a sloppy quorum (§4.3, 4.6).

use dynamo_peer_link::Class;
use dynamo_quorum::{Candidate, NodeState};
use dynamo_ring::{NodeId, Partition};
use smallvec::SmallVec;

use crate::{Availability, Host, NodeContext, Observation, PeerStatus};

/// The nodes for a request: the replicas first, then the fallbacks.
pub(crate) type Candidates = SmallVec<Candidate, 8>;

/// The latency of a node that is only asked for want of others.
pub(crate) const LAST_RESORT_US: u32 = u32::MAX;

/// The nodes that a request for `partition` may go to, in the order of the preference list.
///
/// A suspect counts as down while N other nodes are up, so that requests do not wait for it. If fewer are up, or if
/// fallbacks do not count (`strict`), the suspect is asked too, as the slowest node: it may answer, and a node that is
/// left out can't.
///
/// Even a node that counts as down may be asked. On an overloaded machine all nodes look down for a while. If the
/// request would have to be refused otherwise, all nodes with an open stream are asked.
pub(crate) fn candidates(host: &mut impl Host, partition: Partition, strict: bool) -> Candidates {
    let ring = host.ring();
    let walk = ring.walk_ids(partition);
    let replicas = usize::from(ring.n());

    let availabilities = || walk.iter().map(|index| host.member(usize::from(*index)).availability);
    let ask_suspects = strict
        || availabilities().filter(|availability| *availability == Availability::Up).take(replicas).count() < replicas;
    // If fallbacks do not count, only the replicas can make a majority.
    let alive = |availability: &Availability| matches!(availability, Availability::Up | Availability::Suspect);
    let counted = if strict { replicas } else { walk.len() };
    let majority = replicas / 2 + 1;
    let ask_all = availabilities().take(counted).filter(alive).take(majority).count() < majority;

    let mut asks_down_node = false;
    let candidate = |(position, index): (usize, &u16)| {
        let node = ring.members()[usize::from(*index)].id;
        let PeerStatus { availability, latency_us } = host.member(usize::from(*index));
        let (state, latency_us) = match availability {
            Availability::Up => (NodeState::Up, latency_us),
            Availability::ReadOnly => (NodeState::ReadOnly, latency_us),
            Availability::Suspect if ask_suspects => (NodeState::Up, LAST_RESORT_US),
            Availability::Down if ask_all && host.is_connected(node, Class::Foreground) => {
                asks_down_node = true;
                (NodeState::Up, LAST_RESORT_US)
            }
            Availability::Suspect | Availability::Down => (NodeState::Down, LAST_RESORT_US),
        };
        Candidate { node, replica: position < replicas, state, latency_us }
    };
    let mut candidates: Candidates = walk.iter().enumerate().map(candidate).collect();
    prefer_own_zone(&mut candidates, host);
    if asks_down_node {
        host.observe(Observation::AsksDownNode);
    }
    candidates
}

/// Ranks the replicas of other zones that have never answered behind one of this node's zone. Their latency of 0 would
/// otherwise make them pass for the quickest. A node that is a replica itself changes nothing.
#[inline]
fn prefer_own_zone(candidates: &mut [Candidate], node: &impl NodeContext) {
    let me = node.me();
    let is_untried = |candidate: &Candidate| candidate.replica && candidate.latency_us == 0 && candidate.node != me;
    if !candidates.iter().any(is_untried)
        || candidates.iter().any(|candidate| candidate.replica && candidate.node == me)
    {
        return;
    }

    let is_in_own_zone = |candidate: &Candidate| node.ring().share_zone(candidate.node, me);
    let is_near = |candidate: &&Candidate| {
        candidate.replica && candidate.latency_us != LAST_RESORT_US && is_in_own_zone(candidate)
    };
    let Some(near_latency_us) = candidates.iter().find(is_near).map(|near| near.latency_us) else { return };
    for candidate in candidates {
        if is_untried(candidate) && !is_in_own_zone(candidate) {
            candidate.latency_us = near_latency_us + 1;
        }
    }
}

/// A deletion may use a disk's reserve. So it also goes to the nodes that take no other writes, unless they have
/// `refused` it already.
pub(crate) fn use_reserves(candidates: &mut [Candidate], refused: &[NodeId]) {
    for candidate in candidates {
        if candidate.state == NodeState::ReadOnly && !refused.contains(&candidate.node) {
            candidate.state = NodeState::Up;
        }
    }
}
