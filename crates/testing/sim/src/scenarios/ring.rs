//! Scenarios in which administrators change the ring (§4.9), at bad moments and sometimes two at once.

use super::workload::{Mix, add, faults, fill, five_nodes};
use crate::{
    edit::{Edit, TimedEdit},
    fault::Fault,
    plan::{BucketPlan, Plan},
    rng::Rng,
};

/// Five members, and this many nodes that may join.
pub fn with_spares(seed: u64, shape: &mut Rng, run_ms: u32, spares: u8) -> Plan {
    let mut plan = five_nodes(seed, shape, run_ms);
    plan.cluster.zones = *shape.pick(&[1, 3]);
    plan.cluster.nodes = 5 + spares;
    plan.cluster.spares = spares;
    plan.cluster.quorum_read_every_ms = 700;
    plan.settle_ms = 120_000;
    plan
}

/// Adds an administrator's request, which goes to the node `via` first.
pub fn edit(plan: &mut Plan, at_ms: u64, via: u8, edit: Edit) {
    plan.edits.push(TimedEdit { at_ms: at_ms as u32, via, edit });
}

/// Ring changes one after the other: nodes join and leave while clients go on. Sometimes a node crashes.
pub fn changes(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_spares(seed, shape, 60_000, 2);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let leaves = rng.below(5) as u8;
    for (at, what) in
        [(6_000, Edit::Join { node: 5 }), (22_000, Edit::Leave { node: leaves }), (38_000, Edit::Join { node: 6 })]
    {
        let at = at + rng.below(8_000);
        edit(&mut plan, at, rng.below(5) as u8, what);
    }
    // The node that left must not come back with its old data.
    edit(&mut plan, 50_000, rng.below(5) as u8, Edit::Join { node: leaves });
    super::nodes::crash_some(&mut plan, 2);
    plan
}

/// Strict clients use a few keys, and ring changes are the only disturbance. What an epoch switch loses is noticed at
/// once.
pub fn strict(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_spares(seed, shape, 50_000, 2);
    plan.keys = 8;
    plan.buckets = vec![BucketPlan::STRICT];
    fill(&mut plan, Mix { clients: 10, per_second: 12, get: 55, put: 5, blind: 25, update: 15, anywhere: 100 });
    let mut rng = faults(seed);
    let leaves = rng.below(5) as u8;
    edit(&mut plan, 5_000 + rng.below(3_000), 0, Edit::Join { node: 5 });
    edit(&mut plan, 15_000 + rng.below(3_000), 1, Edit::Leave { node: leaves });
    edit(&mut plan, 25_000 + rng.below(3_000), 2, Edit::Join { node: 6 });
    // Some replicas get a write late, and a reader reaches them soon.
    for from in 0..7 {
        for to in (0..7).filter(|to| *to != from) {
            let slow_us = if rng.permille(300) { rng.between(20_000, 300_000) as u32 } else { 0 };
            let bad = Fault::Bad { from: vec![from], to: vec![to], slow_us, loss: 0, duplicate: 0, reorder: 0 };
            add(&mut plan, 2_000, 60_000, bad);
        }
    }
    plan
}

/// Two administrators act at once, and may not know of each other. A third one cancels the change that it finds.
pub fn rivals(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_spares(seed, shape, 60_000, 2);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let at = 5_000 + rng.below(10_000);
    edit(&mut plan, at, 0, Edit::Join { node: 5 });
    let rival = if rng.permille(500) { Edit::Join { node: 6 } } else { Edit::Leave { node: 2 } };
    edit(&mut plan, at + rng.below(40), 3, rival);
    // Without disturbances, a change takes half a second.
    let delay_ms = if rng.permille(600) { rng.between(20, 500) } else { rng.between(50, 6_000) };
    edit(&mut plan, at + delay_ms, rng.below(5) as u8, Edit::Cancel);
    if rng.permille(400) {
        edit(&mut plan, 35_000, rng.below(5) as u8, Edit::Cancel);
    }
    super::network::cut_some(&mut plan, 2);
    super::nodes::crash_some(&mut plan, 1);
    plan
}

/// The cluster is cut in two, with an administrator on each side. At most one of their changes may succeed.
pub fn split(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_spares(seed, shape, 60_000, 2);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let mut few = rng.some_of(5, 2);
    let mut many: Vec<u8> = (0..5).filter(|node| !few.contains(node)).collect();
    let few_first = few[0];
    let many_first = many[0];
    few.push(6);
    many.push(5);
    let at = rng.between(5_000, 8_000);
    add(&mut plan, at, rng.between(25_000, 35_000), Fault::Cut { from: few, to: many, both: true, flap_ms: 0 });
    let then = at + rng.between(3_000, 8_000);
    edit(&mut plan, then, many_first, Edit::Join { node: 5 });
    edit(&mut plan, then + rng.below(2_000), few_first, Edit::Join { node: 6 });
    plan
}

/// A node that is cut off and the majority create one bucket in two modes. Other administrators create and delete a
/// few buckets at any node, in pairs and also during a join.
pub fn buckets(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_spares(seed, shape, 60_000, 1);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let alone = rng.below(5) as u8;
    let others = Vec::from_iter((0..6).filter(|node| *node != alone));
    let at = rng.between(4_000, 6_000);
    // It asks long after the cut began, or while its links still seem open.
    edit(&mut plan, at + rng.below(9_000), alone, Edit::CreateBucket { name: 0, last_write_wins: false });
    edit(&mut plan, at + rng.below(9_000), others[0], Edit::CreateBucket { name: 0, last_write_wins: true });
    add(&mut plan, at, 15_000, Fault::Cut { from: vec![alone], to: others, both: true, flap_ms: 0 });
    let joins_at = rng.between(22_000, 30_000);
    edit(&mut plan, joins_at, rng.below(5) as u8, Edit::Join { node: 5 });
    for round in 0..8 {
        let at = if round < 2 { joins_at + rng.below(600) } else { rng.between(3_000, 50_000) };
        let name = rng.below(3) as u8;
        for last_write_wins in [false, true] {
            edit(&mut plan, at + rng.below(5), rng.below(6) as u8, Edit::CreateBucket { name, last_write_wins });
        }
        if rng.permille(600) {
            edit(&mut plan, at + rng.below(3_000), rng.below(6) as u8, Edit::DeleteBucket { name });
        }
    }
    super::nodes::crash_some(&mut plan, 2);
    plan
}

/// The administrator's node is cut off during the vote on its proposal, for longer than it tries. Or the joining node
/// is cut off while the old replicas seal.
pub fn cut_short(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_spares(seed, shape, 60_000, 2);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    // Slow disks make votes take a while, so that a cut may fall between two rounds of them.
    for node in 0..5 {
        let times = rng.between(10, 60) as u32;
        add(&mut plan, 2_500, 60_000, Fault::DiskSlow { node, times });
    }
    for (at, spare) in [(5_000, 5), (24_000, 6)] {
        let at = at + rng.below(2_000);
        let via = rng.below(5) as u8;
        edit(&mut plan, at, via, Edit::Join { node: spare });
        let (isolated, delay_ms) = if rng.permille(500) { (via, 250) } else { (spare, 1_200) };
        let others = (0..7).filter(|node| *node != isolated).collect();
        let cut = Fault::Cut { from: vec![isolated], to: others, both: rng.permille(700), flap_ms: 0 };
        add(&mut plan, at + rng.between(5, delay_ms), rng.between(10_000, 15_000), cut);
    }
    plan
}

/// A node is down for good. Another replaces it, or it is removed. In the end it comes back with its old data.
pub fn dead(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_spares(seed, shape, 60_000, 2);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let node = rng.below(5) as u8;
    let at = rng.between(4_000, 8_000);
    add(&mut plan, at, 100_000, Fault::Crash { node, power: rng.permille(500) });
    let others: Vec<u8> = (0..5).filter(|other| *other != node).collect();
    // The replacement must be in the same zone.
    let with = if node % plan.cluster.zones == 6 % plan.cluster.zones { 6 } else { 5 };
    let is_same_zone = node % plan.cluster.zones == with % plan.cluster.zones;
    let what = if is_same_zone && rng.permille(600) { Edit::Replace { node, with } } else { Edit::Remove { node } };
    edit(&mut plan, at + rng.between(6_000, 10_000), *rng.pick(&others), what);
    let crashes = *rng.pick(&others);
    add(
        &mut plan,
        at + rng.between(9_000, 25_000),
        rng.between(200, 6_000),
        Fault::Crash { node: crashes, power: true },
    );
    plan
}

/// One node leaves, and another is removed while it is down. Later both start several times, at first with what they
/// still hold for others, and then with nothing.
pub fn left(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_spares(seed, shape, 60_000, 1);
    plan.cluster.zones = 1;
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let pair = rng.some_of(5, 2);
    let leaves = pair[0];
    let dies = pair[1];
    let others: Vec<u8> = (0..5).filter(|node| !pair.contains(node)).collect();
    edit(&mut plan, 4_000 + rng.below(2_000), others[0], Edit::Leave { node: leaves });
    let at = rng.between(14_000, 17_000);
    add(&mut plan, at, rng.between(14_000, 20_000), Fault::Crash { node: dies, power: rng.permille(500) });
    edit(&mut plan, at + rng.between(6_000, 7_000), others[1], Edit::Remove { node: dies });
    edit(&mut plan, 22_000, others[2], Edit::Join { node: 5 });
    // While a member is away, no node deletes what that member may lack.
    add(&mut plan, 33_000, rng.between(8_000, 14_000), Fault::Crash { node: others[0], power: true });
    let mut at = 36_500;
    while at < 56_000 {
        add(&mut plan, at, rng.between(100, 1_000), Fault::Crash { node: dies, power: rng.permille(300) });
        let power = rng.permille(300);
        add(&mut plan, at + rng.below(2_000), rng.between(100, 1_000), Fault::Crash { node: leaves, power });
        at += rng.between(2_500, 9_000);
    }
    plan
}

/// Two nodes take writes that no other node gets. Then one of them goes down, and the other comes back with an empty
/// disk. An administrator removes the first. It comes back before anything is lost, and the change has to wait for
/// that.
pub fn refilled(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_spares(seed, shape, 60_000, 0);
    plan.cluster.zones = 1;
    // Removing a node may lose the hints that it holds as a fallback. So there are only strict buckets.
    plan.buckets = vec![BucketPlan::STRICT];
    fill(&mut plan, Mix { per_second: 6, get: 25, put: 20, blind: 30, update: 25, anywhere: 100, ..Mix::USUAL });
    let mut rng = faults(seed);
    let pair = rng.some_of(5, 2);
    let others: Vec<u8> = (0..5).filter(|node| !pair.contains(node)).collect();
    let at = rng.between(6_000, 10_000);
    let apart = rng.between(1_000, 3_000);
    let cut = Fault::Cut { from: pair.clone(), to: others.clone(), both: true, flap_ms: 0 };
    add(&mut plan, at, apart + 100, cut);
    let away = rng.between(18_000, 25_000);
    add(&mut plan, at + apart, away, Fault::Crash { node: pair[0], power: true });
    add(&mut plan, at + apart, rng.between(200, 2_000), Fault::Wipe { node: pair[1] });
    let requested_ms = at + apart + rng.between(3_000, 8_000);
    edit(&mut plan, requested_ms, *rng.pick(&others), Edit::Remove { node: pair[0] });
    plan
}

/// Three nodes, one of them down for good. The two that are left replace it.
pub fn three(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_spares(seed, shape, 50_000, 1);
    plan.cluster.nodes = 4;
    plan.cluster.zones = 1;
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let node = rng.below(3) as u8;
    let at = rng.between(4_000, 8_000);
    add(&mut plan, at, 100_000, Fault::Crash { node, power: rng.permille(500) });
    edit(&mut plan, at + rng.between(6_000, 10_000), (node + 1) % 3, Edit::Replace { node, with: 3 });
    plan
}

/// Ring changes while nodes crash, are paused, and are cut off.
pub fn troubled(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_spares(seed, shape, 60_000, 2);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    edit(&mut plan, 5_000 + rng.below(5_000), rng.below(5) as u8, Edit::Join { node: 5 });
    let next = match rng.below(3) {
        0 => Edit::Cancel,
        1 => Edit::Leave { node: rng.below(5) as u8 },
        _ => Edit::Join { node: 6 },
    };
    edit(&mut plan, 12_000 + rng.below(20_000), rng.below(5) as u8, next);
    for _ in 0..rng.between(2, 6) {
        let node = rng.below(7) as u8;
        let at = rng.between(5_000, 45_000);
        let lasts = rng.between(50, 10_000);
        let fault =
            if rng.permille(400) { Fault::Pause { node } } else { Fault::Crash { node, power: rng.permille(500) } };
        add(&mut plan, at, lasts, fault);
    }
    super::network::cut_some(&mut plan, 3);
    plan
}

/// Full and failing disks while the ring changes.
pub fn full_disks(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_spares(seed, shape, 60_000, 2);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    edit(&mut plan, 5_000 + rng.below(5_000), rng.below(5) as u8, Edit::Join { node: 5 });
    edit(&mut plan, 20_000 + rng.below(10_000), rng.below(5) as u8, Edit::Join { node: 6 });
    for (number, node) in rng.some_of(7, 3).into_iter().enumerate() {
        let what = if rng.permille(500) { Fault::DiskFull { node } } else { Fault::DiskFailing { node } };
        let at = rng.between(4_000, 35_000);
        let lasts = rng.between(300, 12_000);
        add(&mut plan, at, lasts, what);
        if number == 0 {
            // This node is asked for a change while its disk can't store a ballot.
            edit(&mut plan, at + lasts / 2, node, Edit::Leave { node: rng.below(5) as u8 });
        }
    }
    plan
}

/// A member's disk is emptied while the ring changes.
pub fn wiped(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_spares(seed, shape, 60_000, 1);
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let at = rng.between(4_000, 20_000);
    edit(&mut plan, at, rng.below(5) as u8, Edit::Join { node: 5 });
    // This includes the joining node. What it had confirmed belongs to the incarnation that it lost.
    let node = rng.below(6) as u8;
    add(&mut plan, (at + rng.below(12_000)).saturating_sub(4_000), rng.between(200, 8_000), Fault::Wipe { node });
    plan
}

/// Records are damaged without the engine's knowledge. If no request reads them, the scrubber finds them. It rests for
/// an hour after each pass.
pub fn bit_flips(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 30_000);
    // There are several keys in each partition, so a wrong tree may lack some of them and know others.
    plan.keys = 40;
    plan.cluster.partitions = 8;
    plan.settle_ms = 4_500_000;
    fill(&mut plan, Mix::USUAL);
    let mut rng = faults(seed);
    let node = rng.below(5) as u8;
    for _ in 0..rng.between(1, 4) {
        let count = rng.between(1, 3) as u32;
        add(&mut plan, rng.between(12_000, 29_900), 1, Fault::BitFlips { node, count });
    }
    plan
}
