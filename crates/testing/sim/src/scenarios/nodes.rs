//! Scenarios with failing nodes.

use super::workload::{Mix, add, faults, fill, five_nodes};
use crate::{
    edit::Edit,
    fault::Fault,
    plan::{BucketPlan, Plan},
    rng::Rng,
};

/// The default scenario. The simulator's speed is quoted for it.
pub fn usual(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 60_000);
    fill(&mut plan, Mix::USUAL);
    crash_some(&mut plan, 2);
    super::network::cut_some(&mut plan, 2);
    plan
}

/// Adds up to this many crashes, at any time of the run.
pub fn crash_some(plan: &mut Plan, count: u64) {
    let mut rng = faults(plan.seed ^ 0x63);
    for _ in 0..rng.between(count.div_ceil(2), count) {
        let node = rng.below(plan.cluster.nodes.into()) as u8;
        let at = rng.between(3_000, u64::from(plan.run_ms));
        let lasts = rng.between(20, 12_000);
        let power = rng.permille(500);
        add(plan, at, lasts, Fault::Crash { node, power });
    }
}

/// Up to eight crashes, which may overlap.
pub fn crashes(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 45_000);
    fill(&mut plan, Mix::USUAL);
    crash_some(&mut plan, 8);
    let mut rng = faults(seed);
    // Sometimes all nodes crash at once.
    if rng.permille(400) {
        let at = rng.between(5_000, 35_000);
        let power = rng.permille(700);
        for node in 0..plan.cluster.nodes {
            let lasts = rng.between(500, 5_000);
            add(&mut plan, at + rng.below(3), lasts, Fault::Crash { node, power });
        }
    }
    plan
}

/// A rolling restart, and a crash or two.
pub fn restarts(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 50_000);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let lasts = rng.between(1_500, 4_000);
    let gap = rng.between(0, 4_000);
    for node in 0..plan.cluster.nodes {
        add(&mut plan, 5_000 + u64::from(node) * (lasts + gap), lasts, Fault::Restart { node });
    }
    crash_some(&mut plan, 2);
    plan
}

/// Processes stand still for up to 15 seconds.
pub fn pauses(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 45_000);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    for _ in 0..rng.between(2, 8) {
        let node = rng.below(5) as u8;
        add(&mut plan, rng.between(3_000, 44_000), rng.between(50, 15_000), Fault::Pause { node });
    }
    crash_some(&mut plan, 1);
    plan
}

/// All pods are replaced at once, and get new addresses or those of each other (k8ssandra-operator 1536, casskop 170
/// and 384).
pub fn moved(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 60_000);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let mut addresses: Vec<u8> = (0..5).collect();
    for at in [rng.between(5_000, 15_000), rng.between(25_000, 40_000)] {
        match rng.below(3) {
            0 => addresses.rotate_left(rng.between(1, 4) as usize),
            1 => addresses.swap(rng.below(2) as usize, rng.between(2, 4) as usize),
            _ => addresses = addresses.iter().map(|address| address + 5).collect(),
        }
        add(&mut plan, at, rng.between(200, 6_000), Fault::Move { places: addresses.clone() });
    }
    crash_some(&mut plan, 1);
    super::network::cut_some(&mut plan, 1);
    plan
}

/// A node is away for most of a long run. There is soon no more room for its hints. Keys are deleted, one node joins,
/// and one leaves. Then the node comes back with all its old data, and with hints for others.
pub fn long_away(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = super::ring::with_spares(seed, shape, 300_000, 1);
    plan.cluster.hints_bytes_max = 4_000;
    plan.keys = plan.keys.max(20);
    fill(&mut plan, Mix { per_second: 1, get: 25, put: 15, blind: 15, update: 20, ..Mix::USUAL });
    let mut rng = faults(seed);
    let node = rng.below(5) as u8;
    // The node goes down while it holds hints for another.
    let other = (node + 1) % 5;
    add(&mut plan, 4_000, rng.between(4_000, 12_000), Fault::Crash { node: other, power: false });
    let power = rng.permille(500);
    add(&mut plan, rng.between(5_000, 9_000), 270_000, Fault::Crash { node, power });
    let via = (node + 2) % 5;
    super::ring::edit(&mut plan, rng.between(40_000, 60_000), via, Edit::Join { node: 5 });
    let then = match rng.below(3) {
        0 => Edit::Remove { node },
        1 => Edit::Leave { node: (node + 3) % 5 },
        _ => Edit::Cancel,
    };
    super::ring::edit(&mut plan, rng.between(90_000, 150_000), via, then);
    plan
}

/// Wall clocks are up to two minutes off. Two of the three buckets decide by timestamps.
pub fn clocks(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 45_000);
    plan.buckets = vec![BucketPlan::LATEST, BucketPlan::LATEST, BucketPlan::DEFAULT];
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    for _ in 0..rng.between(2, 8) {
        let node = rng.below(5) as u8;
        let by_ms = rng.below(240_000) as i64 - 120_000;
        add(&mut plan, rng.between(0, 40_000), rng.between(1_000, 40_000), Fault::Clock { node, by_ms });
    }
    crash_some(&mut plan, 2);
    plan
}
