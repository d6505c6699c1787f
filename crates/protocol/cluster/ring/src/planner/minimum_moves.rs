//! The smallest number of replicas that a change can move.
//!
//! In a balanced ring each node holds its fair share, rounded up or down to a whole replica. A node below that must
//! gain the difference. A node above it, or one that leaves, must lose its surplus. The total number of replicas
//! afterwards is fixed, so other nodes have to make up for these gains and losses. So at least the larger of the two
//! sums has to move, whichever nodes own the tokens.
//!
//! If every preference list takes a fixed number of nodes of each zone (as with N zones), no zone can make up for
//! another, and the bound holds zone by zone. Otherwise, and if the zones change, it holds for the ring as a whole.
//!
//! The planner may move less, because it leaves a node alone that is within one token of its share.

use std::collections::BTreeMap;

use super::{
    change::{MemberChange, replicas_by_new_index},
    fair::FairShares,
    shape::{EPSILON, Shape},
};
use crate::ring::{Member, Ring};

/// Sums over the nodes of one zone, or of all, in replicas.
#[derive(Default)]
struct Totals {
    deficit: f64,
    surplus: f64,
    held: f64,
    fair: f64,
}

/// The smallest number of replicas that nodes have to gain. `shape` and `fair` are those of the wanted `members`.
pub fn minimum_moves(
    current: &Ring,
    members: &[Member],
    change: &MemberChange,
    shape: &Shape,
    fair: &FairShares,
) -> usize {
    let old_shape = Shape::new(current.members(), current.partitions(), current.n());
    let layout = |shape: &Shape| (shape.rounds, shape.last_round_replicas, shape.zoned, shape.zones.len());
    let keeps_layout = layout(&old_shape) == layout(shape) && change.keeps_zones(current, members);
    let zone_by_zone = keeps_layout && shape.rounds > 0 && shape.last_round_replicas == 0;

    let held = replicas_by_new_index(current, &change.new_index, shape.nodes());
    let mut groups: BTreeMap<u16, Totals> = BTreeMap::new();
    for (node, (share, held)) in fair.nodes.iter().zip(held).enumerate() {
        let held = held as f64;
        let totals = groups.entry(if zone_by_zone { shape.node_zone[node] } else { 0 }).or_default();
        totals.deficit += ((share + EPSILON).floor() - held).max(0.0);
        totals.surplus += (held - (share - EPSILON).ceil()).max(0.0);
        totals.held += held;
        totals.fair += share;
    }

    let moves_in = |totals: &Totals| {
        // `fair - held` is what no remaining node holds yet, such as the replicas of nodes that leave.
        let to_take_over = totals.fair.round() - totals.held + totals.surplus;
        totals.deficit.max(to_take_over) as usize
    };
    groups.values().map(moves_in).sum()
}
