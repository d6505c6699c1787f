//! Describes a ring change for the responses of `RingAdmin`: what a plan would move, and how far a change has come.
//!
//! It only computes. [`dynamo_maintenance::admin::edits`] decides whether a change may be made.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};

use dynamo_gossip::PeerState;
use dynamo_maintenance::admin::edits::{KnownNode, PlannedChange};
use dynamo_ring::{NodeId, Ring, planner};
use dynamo_wire::v1::{PlanResponse, PlannedNode, PlannedZone, RingChange};

use crate::maintenance::MaintenanceStatus;

/// What the change `wanted` would do, and how long it would take at the background rates in `bytes_per_s`.
pub fn plan_response(
    status: &MaintenanceStatus,
    wanted: PlannedChange,
    known: &[KnownNode],
    bytes_per_s: &RangeInclusive<u64>,
) -> PlanResponse {
    let ring = status.ring_config.ring();
    let PlannedChange { replicas_moved, replicas_least, .. } = wanted;
    let bytes = bytes_moved(ring, replicas_moved, known);
    let nodes = planned_nodes(ring, &wanted, known);
    let zones = planned_zones(&nodes);
    PlanResponse {
        version: status.version,
        epoch: ring.epoch(),
        n: ring.n().into(),
        partitions: ring.partitions().get(),
        nodes,
        zones,
        tokens_moved: wanted.tokens as u32,
        replicas_moved: replicas_moved as u32,
        replicas_least: replicas_least as u32,
        bytes_moved: bytes,
        seconds: bytes.div_ceil((*bytes_per_s.end()).max(1)),
        seconds_at_most: bytes.div_ceil((*bytes_per_s.start()).max(1)),
        steps: wanted.proposed.steps.len() as u32,
        skips: planner::skips(&wanted.after) as u32,
        blocked_by: wanted.blocked_by,
        warnings: wanted.warnings,
    }
}

/// Estimates how much data a change moves, from what all nodes say that they store.
fn bytes_moved(ring: &Ring, replicas_moved: usize, known: &[KnownNode]) -> u64 {
    let members = known.iter().filter(|known| ring.member(known.info.id).is_some());
    let stored_bytes: u64 = members.map(|member| member.info.load.bytes).sum();
    let replicas_total = ring.partitions().get() as usize * ring.replicas();
    (u128::from(stored_bytes) * replicas_moved as u128 / replicas_total.max(1) as u128) as u64
}

/// The number of handed-off partitions on all nodes.
pub fn leftovers(ring: &Ring, known: &[KnownNode]) -> u32 {
    // The last gossip of a node that has left and was switched off no longer counts.
    let still_counts = |known: &&KnownNode| known.state != PeerState::Down || ring.member(known.info.id).is_some();
    known.iter().filter(still_counts).map(|known| known.info.handed_off).sum()
}

/// The ring change under way, and its progress.
pub fn change_under_way(status: &MaintenanceStatus, known: &[KnownNode]) -> Option<RingChange> {
    let change = status.ring_config.change()?;
    let progress = status.progress.clone().unwrap_or_default();
    let done = change.undo.len() as u32;
    let left = change.steps.len() as u32;
    let copies: usize = dynamo_maintenance::topology::step::copies(&status.ring_config);
    Some(RingChange {
        change: change.id,
        what: change.description.clone(),
        cancelled: change.cancelled,
        accept_loss: change.accept_loss,
        steps: done + left,
        steps_done: done,
        phase: if progress.phase.is_empty() { "copying" } else { progress.phase }.to_owned(),
        copies: progress.copies as u32,
        copies_done: progress.copies_done as u32,
        bytes_moved: progress.bytes,
        bytes_expected: bytes_moved(status.ring_config.ring(), copies, known),
        blocked_by: progress.blocked_by,
    })
}

/// A node's part of a ring.
#[derive(Clone, Copy, Default)]
struct Share {
    tokens: usize,
    replicas: usize,
    /// See [`planner::fair_shares`].
    fair: f64,
}

fn shares(ring: &Ring) -> BTreeMap<NodeId, Share> {
    let fair_shares = planner::fair_shares(ring.members(), ring.partitions(), ring.n());
    let mut shares = BTreeMap::new();
    for (member, fair) in ring.members().iter().zip(fair_shares) {
        shares.insert(member.id, Share { fair, ..Share::default() });
    }
    for partition in ring.partitions().iter() {
        shares.entry(ring.owner(partition).id).or_default().tokens += 1;
        for replica in ring.preference_list(partition) {
            shares.entry(replica).or_default().replicas += 1;
        }
    }
    shares
}

/// Each node of either ring, with its share before and after the change. Sorted by name.
fn planned_nodes(before: &Ring, wanted: &PlannedChange, known: &[KnownNode]) -> Vec<PlannedNode> {
    let old_shares = shares(before);
    let new_shares = shares(&wanted.after);
    let ids: BTreeSet<NodeId> = before.members().iter().chain(wanted.after.members()).map(|member| member.id).collect();

    let mut nodes = Vec::new();
    for id in ids {
        let member = wanted.after.member(id).or(before.member(id)).expect("the id is from one of the two rings");
        let old = old_shares.get(&id).copied().unwrap_or_default();
        let new = new_shares.get(&id).copied().unwrap_or_default();
        nodes.push(PlannedNode {
            name: member.name.clone(),
            zone: member.zone.clone(),
            weight: member.weight,
            tokens_before: old.tokens as u32,
            tokens_after: new.tokens as u32,
            replicas_before: old.replicas as u32,
            replicas_after: new.replicas as u32,
            fair_after: new.fair,
            change: wanted.roles.get(&id).copied().unwrap_or("stays").to_owned(),
            bytes: known.iter().find(|known| known.info.id == id).map_or(0, |known| known.info.load.bytes),
        });
    }
    nodes.sort_by(|one, other| one.name.cmp(&other.name));
    nodes
}

/// The sums of the nodes in each zone. Sorted by name.
fn planned_zones(nodes: &[PlannedNode]) -> Vec<PlannedZone> {
    let mut zones = BTreeMap::new();
    for node in nodes {
        let zone =
            zones.entry(&node.zone).or_insert_with(|| PlannedZone { name: node.zone.clone(), ..Default::default() });
        zone.tokens_before += node.tokens_before;
        zone.tokens_after += node.tokens_after;
        zone.replicas_before += node.replicas_before;
        zone.replicas_after += node.replicas_after;
    }
    zones.into_values().collect()
}
