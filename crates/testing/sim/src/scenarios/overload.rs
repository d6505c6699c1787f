//! Scenarios in which one caller asks for more than the cluster can do.

use super::{
    api, tables,
    workload::{Mix, add, fill, five_nodes},
};
use crate::{fault::Fault, plan::Plan, rng::Rng};

/// A flood, mostly beside the clients of buckets, and sometimes among crashes and cuts.
pub fn buckets(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 25_000);
    if shape.permille(750) {
        fill(&mut plan, Mix::USUAL);
    }
    if shape.permille(400) {
        super::nodes::crash_some(&mut plan, 2);
        super::network::cut_some(&mut plan, 1);
    }
    flooded(plan, shape)
}

/// A flood while single nodes of a table fail.
pub fn failover(seed: u64, shape: &mut Rng) -> Plan {
    flooded(tables::failover(seed, shape), shape)
}

/// A flood beside bank transfers.
pub fn transactions(seed: u64, shape: &mut Rng) -> Plan {
    flooded(api::transactions(seed, shape), shape)
}

/// The flood comes through one listener, or through all.
fn flooded(mut plan: Plan, shape: &mut Rng) -> Plan {
    let all = Vec::from_iter(0..plan.cluster.nodes);
    let listeners = if shape.permille(750) { all } else { vec![tables::any_node(&plan, shape)] };
    let overload = Fault::Overload { percent: *shape.pick(&[120, 300, 300, 600]), doors: listeners };
    add(&mut plan, shape.between(3_000, 6_000), shape.between(6_000, 12_000), overload);
    plan
}
