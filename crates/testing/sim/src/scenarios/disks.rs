//! Scenarios with failing disks.

use super::workload::{Mix, add, faults, fill, five_nodes};
use crate::{
    fault::Fault,
    plan::{DurabilityPlan, Plan},
    rng::Rng,
};

/// One of the W copies is durable. This survives every crash, unless the disk with the durable copy is lost. The power
/// fails at one node at a time.
pub fn one_fsync(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 50_000);
    plan.cluster.durability = DurabilityPlan::OneFsync;
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let mut at = 3_000;
    while at < 45_000 {
        let node = rng.below(5) as u8;
        let lasts = rng.between(500, 8_000);
        let power = rng.permille(700);
        add(&mut plan, at, lasts, Fault::Crash { node, power });
        at += lasts + rng.between(500, 6_000);
    }
    if rng.permille(500) {
        let node = rng.below(5) as u8;
        add(&mut plan, rng.between(5_000, 30_000), rng.between(1_000, 10_000), Fault::DiskFailing { node });
    }
    super::network::cut_some(&mut plan, 1);
    plan
}

/// Disks are full, at their reserve, failing or slow.
pub fn full(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 45_000);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    for _ in 0..rng.between(2, 6) {
        let node = rng.below(5) as u8;
        let what = match rng.below(3) {
            0 if shape.permille(500) => Fault::DiskAtReserve { node },
            0 => Fault::DiskFull { node },
            1 => Fault::DiskFailing { node },
            _ => Fault::DiskSlow { node, times: rng.between(5, 400) as u32 },
        };
        // There is at most one fault of a kind, because two at once would end together.
        let at = rng.between(3_000, 40_000);
        let same =
            |other: &crate::fault::TimedFault| std::mem::discriminant(&other.what) == std::mem::discriminant(&what);
        if !plan.faults.iter().any(same) {
            add(&mut plan, at, rng.between(300, 15_000), what);
        }
    }
    super::nodes::crash_some(&mut plan, 2);
    plan
}

/// A node is away for long, and the others soon have no more room for its hints.
pub fn hint_flood(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 50_000);
    plan.cluster.hints_bytes_max = 600;
    plan.keys = 40;
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let node = rng.below(5) as u8;
    add(&mut plan, rng.between(3_000, 6_000), rng.between(20_000, 35_000), Fault::Crash { node, power: true });
    super::network::cut_some(&mut plan, 1);
    plan
}

/// A run loses one disk. Of W durable copies at least one is left.
pub fn wiped(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 50_000);
    // With few keys, an incarnation that was forgotten by mistake would soon use a dot twice.
    plan.keys = *shape.pick(&[2, 3, 12]);
    fill(&mut plan, Mix { anywhere: 80, get: 30, blind: 27, ..Mix::USUAL });
    let mut rng = faults(seed);
    let node = rng.below(5) as u8;
    let at = rng.between(5_000, 35_000);
    let lasts = rng.between(200, 10_000);
    add(&mut plan, at, lasts, Fault::Wipe { node });
    if rng.permille(600) {
        // Afterwards the node reaches only one other node, which may not have what the lost disk had. So it
        // coordinates writes before it hears of its past.
        let from = vec![node, (node + rng.between(1, 4) as u8) % 5];
        let to = (0..5).filter(|node| !from.contains(node)).collect();
        let cut = Fault::Cut { from, to, both: true, flap_ms: 0 };
        add(&mut plan, at + lasts.saturating_sub(100), rng.between(3_000, 12_000), cut);
    }
    if rng.permille(300) {
        let other = (node + 1) % 5;
        add(&mut plan, rng.between(5_000, 45_000), 2_000, Fault::Clone { node: other, of: node });
    }
    super::nodes::crash_some(&mut plan, 2);
    super::network::cut_some(&mut plan, 2);
    plan
}

/// A node gets a copy of another node's disk, and then its own back.
pub fn cloned(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 40_000);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    for at in [5_000, 20_000] {
        let pair = rng.some_of(5, 2);
        let clone = Fault::Clone { node: pair[0], of: pair[1] };
        add(&mut plan, at + rng.below(8_000), rng.between(500, 5_000), clone);
    }
    super::network::cut_some(&mut plan, 1);
    plan
}

/// A disk loses durable data, and the high-water file beside the engine shows it. The other replicas have the data.
pub fn lost_tail(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 50_000);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let node = rng.below(5) as u8;
    let at = rng.between(4_000, 15_000);
    add(&mut plan, at, rng.between(50, 500), Fault::RollBack { node });
    add(&mut plan, at + rng.between(4_000, 20_000), rng.between(200, 8_000), Fault::RollBack { node });
    super::network::cut_some(&mut plan, 1);
    plan
}

/// A whole disk is replaced by an older copy of itself. Only the other nodes can notice this. Meanwhile keys are
/// deleted, and their tombstones collected.
pub fn put_back(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 60_000);
    plan.keys = *shape.pick(&[6, 12, 24]);
    fill(&mut plan, Mix { get: 25, put: 10, blind: 10, update: 20, ..Mix::USUAL });
    let mut rng = faults(seed);
    let node = rng.below(5) as u8;
    let mut at = rng.between(3_500, 10_000);
    for _ in 0..rng.between(2, 4) {
        let lasts = rng.between(50, 6_000);
        add(&mut plan, at, lasts, Fault::PutBack { node });
        if rng.permille(300) {
            // The node starts with one other node or alone. So the nodes that remember more can't be reached at first.
            let others = 1 + rng.below(2) as u8;
            let from: Vec<u8> = (0..others).map(|next| (node + next) % 5).collect();
            let to = (0..5).filter(|other| !from.contains(other)).collect();
            let cut = Fault::Cut { from, to, both: true, flap_ms: 0 };
            add(&mut plan, at + lasts.saturating_sub(100), rng.between(1_000, 9_000), cut);
        }
        at += lasts + rng.between(4_000, 18_000);
    }
    super::nodes::crash_some(&mut plan, 1);
    super::network::cut_some(&mut plan, 1);
    plan
}

/// The power fails everywhere at once, with slow disks. Each acknowledged write was durable on W nodes, so none may be
/// lost.
pub fn blackouts(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 40_000);
    fill(&mut plan, Mix { per_second: 6, get: 25, put: 20, blind: 20, update: 30, ..Mix::USUAL });
    let mut rng = faults(seed);
    for node in 0..5 {
        let times = rng.between(20, 150) as u32;
        add(&mut plan, 2_500, 40_000, Fault::DiskSlow { node, times });
    }
    let mut at = rng.between(4_000, 8_000);
    while at < 36_000 {
        for node in 0..5 {
            let lasts = rng.between(300, 2_000);
            add(&mut plan, at, lasts, Fault::Crash { node, power: true });
        }
        at += rng.between(4_000, 9_000);
    }
    plan
}
