//! Scenarios with a failing network.

use super::workload::{Mix, add, faults, fill, five_nodes};
use crate::{
    fault::Fault,
    plan::{BucketPlan, Plan},
    rng::Rng,
};

/// Splits the endpoints into two groups: some nodes with some clients, and the rest.
pub fn split_endpoints(rng: &mut Rng, plan: &Plan, nodes: usize) -> (Vec<u8>, Vec<u8>) {
    let mut one = rng.some_of(plan.cluster.nodes, nodes);
    let mut other: Vec<u8> = (0..plan.cluster.nodes).filter(|node| !one.contains(node)).collect();
    for client in 0..plan.clients.len() as u8 {
        let endpoint = plan.cluster.nodes + client;
        if rng.permille(400) { one.push(endpoint) } else { other.push(endpoint) }
    }
    (one, other)
}

/// Adds up to this many cuts of all kinds, at any time of the run.
pub fn cut_some(plan: &mut Plan, count: u64) {
    let mut rng = faults(plan.seed ^ 0x6e);
    for _ in 0..rng.between(count.div_ceil(2), count) {
        let size = rng.between(1, 2) as usize;
        let (from, to) = split_endpoints(&mut rng, plan, size);
        let both = rng.permille(650);
        let flap_ms = if rng.permille(250) { rng.between(50, 3_000) as u32 } else { 0 };
        let at = rng.between(3_000, u64::from(plan.run_ms));
        let lasts = rng.between(100, 20_000);
        add(plan, at, lasts, Fault::Cut { from, to, both, flap_ms });
    }
}

/// Several cuts of all kinds, and one between two single nodes.
pub fn partitions(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 50_000);
    fill(&mut plan, Mix::USUAL);
    cut_some(&mut plan, 7);
    // One bad link must not make a node count as down (§4.8.3).
    let mut rng = faults(seed);
    let pair = rng.some_of(5, 2);
    let cut = Fault::Cut { from: vec![pair[0]], to: vec![pair[1]], both: rng.permille(500), flap_ms: 0 };
    add(&mut plan, rng.between(3_000, 30_000), rng.between(2_000, 20_000), cut);
    plan
}

/// Slow and lossy paths, reset connections, and a crash or two.
pub fn bad(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 45_000);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let all: Vec<u8> = (0..5).collect();
    for _ in 0..rng.between(1, 4) {
        let some = rng.between(1, 3) as usize;
        let bad = Fault::Bad {
            from: rng.some_of(5, some),
            to: all.clone(),
            slow_us: rng.below(300_000) as u32,
            loss: rng.below(300) as u32,
            duplicate: rng.below(200) as u32,
            reorder: rng.below(300) as u32,
        };
        add(&mut plan, rng.between(2_500, 30_000), rng.between(1_000, 25_000), bad);
    }
    for _ in 0..rng.between(1, 5) {
        let pair = rng.some_of(5, 2);
        add(&mut plan, rng.between(3_000, 44_000), 0, Fault::Reset { one: pair[0], other: pair[1] });
    }
    super::nodes::crash_some(&mut plan, 2);
    plan
}

/// One fault that lasts. After a while it is clear what clients can expect, and this is checked.
pub fn long_cut(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 75_000);
    plan.buckets = vec![BucketPlan::DEFAULT, BucketPlan::STRICT];
    fill(&mut plan, Mix { per_second: 2, get: 20, put: 20, blind: 20, update: 30, ..Mix::USUAL });
    let mut rng = faults(seed);
    let at = rng.between(2_500, 6_000);
    let lasts = u64::from(plan.run_ms) - at;
    match rng.below(3) {
        0 => {
            let dead = rng.between(1, 3) as usize;
            let power = rng.permille(500);
            for node in rng.some_of(5, dead) {
                add(&mut plan, at, lasts, Fault::Crash { node, power });
            }
        }
        kind => {
            let (from, to) = split_endpoints(&mut rng, &plan, kind as usize);
            add(&mut plan, at, lasts, Fault::Cut { from, to, both: true, flap_ms: 0 });
        }
    }
    plan
}

/// Slow paths: replicas are stale all the time, and repairs meet newer writes.
pub fn slow_ways(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 40_000);
    plan.keys = 3;
    plan.buckets = vec![BucketPlan::STRICT];
    fill(&mut plan, Mix { clients: 8, per_second: 5, get: 50, put: 5, blind: 30, update: 15, anywhere: 100 });
    let mut rng = faults(seed);
    for from in 0..5 {
        for to in (0..5).filter(|to| *to != from) {
            let slow_us = if rng.permille(400) { rng.between(20_000, 250_000) as u32 } else { 0 };
            let bad = Fault::Bad { from: vec![from], to: vec![to], slow_us, loss: 0, duplicate: 0, reorder: 0 };
            add(&mut plan, 2_000, 40_000, bad);
        }
    }
    plan
}
