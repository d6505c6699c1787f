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

use super::{fair::Fair, shape::Shape};

/// Replicas of one zone, or of all.
#[derive(Default)]
struct Sum {
    lacked: f64,
    surplus: f64,
    held: f64,
    fair: f64,
}

/// The smallest number of replicas that nodes have to gain. `held` is the number of replicas of each node before.
/// `as_before` says that the zones are the same, and that lists took as many nodes of each.
pub fn least(shape: &Shape, fair: &Fair, held: &[i64], as_before: bool) -> usize {
    let apart = as_before && shape.rounds > 0 && shape.extra == 0;
    let mut sums: BTreeMap<usize, Sum> = BTreeMap::new();
    for (node, (share, held)) in fair.nodes.iter().zip(held).enumerate() {
        let held = *held as f64;
        let zone = if apart { usize::from(shape.zone[node]) } else { 0 };
        let sum = sums.entry(zone).or_default();
        sum.lacked += ((share + 1e-6).floor() - held).max(0.0);
        sum.surplus += (held - (share - 1e-6).ceil()).max(0.0);
        sum.held += held;
        sum.fair += share;
    }
    sums.values().map(|sum| sum.lacked.max(sum.fair.round() - sum.held + sum.surplus) as usize).sum()
}
