//! Scenarios that lose as many disks as a cluster can bear, or more. They have buckets and mostly a table.

use super::{
    ring::edit,
    tables::{any_fault, cluster, cut, others, scatter, slow_down},
    workload::{Mix, add, faults, fill},
};
use crate::{
    edit::Edit,
    fault::Fault,
    plan::{BucketPlan, Plan},
    rng::Rng,
    table_plan::RequestKind,
};

/// Adds clients of buckets. A quarter of the plans lose their table.
fn with_buckets(mut plan: Plan, shape: &mut Rng) -> Plan {
    plan.buckets = vec![BucketPlan::DEFAULT, BucketPlan::STRICT];
    plan.keys = 24;
    // Few writes replace others, because those hide what was lost.
    fill(&mut plan, Mix { clients: 3, per_second: 4, get: 40, put: 5, blind: 30, update: 15, anywhere: 50 });
    if plan.table.is_some() && !shape.permille(750) {
        plan.table = None;
    }
    plan
}

/// A node is away, or not. Then several others lose their disks, all but one at most.
pub fn most_disks(seed: u64, shape: &mut Rng) -> Plan {
    let members = *shape.pick(&[3, 3, 5, 6]);
    let plan = cluster(seed, shape, &[1, 2, 3, 3, 3, 3, 3, 4, 5], members, 1);
    let rng = &mut faults(seed);
    let mut plan = with_buckets(plan, shape);
    let at = rng.between(10_000, 13_000);
    let spare = plan.cluster.nodes - 1;
    slow_down(&mut plan, rng);
    let roles = rng.some_of(spare, spare.into());
    let survivor = roles[0];
    let lost = &roles[1..=rng.between(2, u64::from(spare) - 1) as usize];
    let away = [Fault::Crash { node: survivor, power: false }, cut(vec![survivor], others(&plan, &[survivor]), true)];
    if rng.permille(800) {
        let missed = rng.between(1_000, 3_000);
        add(&mut plan, at - missed, missed + rng.below(6_000), rng.pick(&away).clone());
    }
    for node in lost.iter().copied() {
        let loss = rng.pick(&[Fault::Wipe { node }, Fault::Wipe { node }, Fault::RollBack { node }]).clone();

        // A rollback needs an earlier fault of its kind, which takes the copy.
        if loss != (Fault::Wipe { node }) {
            add(&mut plan, rng.between(3_000, 5_000), 50, loss.clone());
        }
        let later = *rng.pick(&[1, 1, 2_000]);
        add(&mut plan, at + rng.below(later), rng.between(20, 3_000), loss);
    }
    if rng.permille(400) {
        scatter(&mut plan, rng, 10_000, any_fault);
    }
    if rng.permille(700) {
        edit(&mut plan, at + rng.below(9_000), survivor, Edit::AcceptLoss);
    }
    let joins = *rng.pick(&[at - 1_500, 22_000, 22_000]);
    edit(&mut plan, joins, roles[1], Edit::Join { node: spare });
    plan
}

/// A minority misses a join, or its end. The other members lose their disks, while the new node is away.
pub fn after_join(seed: u64, shape: &mut Rng) -> Plan {
    let members = *shape.pick(&[3, 5, 5]);
    let plan = cluster(seed, shape, &[1, 1, 2, 3, 3], members, 1);
    let rng = &mut faults(seed);
    let mut plan = with_buckets(plan, shape);
    let joins = 7_000;
    let at = rng.between(9_000, 12_000);
    let spare = plan.cluster.nodes - 1;
    let roles = rng.some_of(spare, spare.into());
    let (survivors, lost) = roles.split_at(1 + rng.below(u64::from(spare - 1) / 2) as usize);
    edit(&mut plan, joins, lost[0], Edit::Join { node: spare });
    // If the survivors come late, the emptied founders have attested each other.
    let back = at + if shape.permille(300) { shape.between(1_500, 3_500) } else { 100 };
    for node in survivors.iter().copied() {
        let from = joins - 500 + rng.below(2_000);
        add(&mut plan, from, back - from, Fault::Crash { node, power: false });
    }
    for node in lost.iter().copied() {
        add(&mut plan, at, rng.between(20, 2_000), Fault::Wipe { node });
    }
    let away = [Fault::Crash { node: spare, power: false }, cut(vec![spare], others(&plan, &[spare]), true)];
    add(&mut plan, at, rng.between(3_000, 12_000), rng.pick(&away).clone());
    edit(&mut plan, back + rng.between(2_900, 5_900), survivors[0], Edit::AcceptLoss);
    if rng.permille(500) {
        edit(&mut plan, 25_000, survivors[0], Edit::Join { node: spare });
    }
    plan
}

/// One replica misses writes. An old copy of a second one starts and reaches only the first. The third comes back last.
pub fn old_copy(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, &[3], 3, 0);
    let rng = &mut faults(seed);
    plan.cluster.nodes = 3;
    plan.run_ms = 36_000;
    let table = plan.table.take();
    plan = Plan { table, ..with_buckets(plan, shape) };
    let roles = rng.some_of(3, 3);
    let behind = roles[0];
    let node = roles[1];
    let ahead = roles[2];
    let copied = rng.between(5_000, 6_000);
    let at = rng.between(13_000, 15_000);
    add(&mut plan, copied - 500, at + 500 - copied + rng.below(500), Fault::Crash { node: behind, power: false });
    add(&mut plan, copied, 50, Fault::PutBack { node });
    add(&mut plan, at, rng.between(20, 1_000), Fault::PutBack { node });
    let away = [Fault::Crash { node: ahead, power: false }, cut(vec![ahead], others(&plan, &[ahead]), true)];
    add(&mut plan, at, rng.between(3_000, 14_000), rng.pick(&away).clone());
    if rng.permille(300) {
        add(&mut plan, at + rng.between(7_000, 13_000), rng.between(100, 6_000), Fault::Crash { node, power: false });
    }
    // Later writes would replace most of what is lost.
    let written = *rng.pick(&[0, 8]);
    for request in plan.table.iter_mut().flat_map(|table| &mut table.requests) {
        request.via %= 3;
        if u64::from(request.at_ms) + 200 > at && request.item >= written {
            request.what = RequestKind::Get;
        }
    }
    plan
}

/// Each partition keeps a majority at all times.
pub fn borne(seed: u64, shape: &mut Rng) -> Plan {
    let members = *shape.pick(&[3, 6]);
    let rng = &mut faults(seed);
    let mut plan = cluster(seed, shape, &[3], members, 0);
    plan.cluster.zones = 3;
    plan.run_ms = 45_000;
    let mut plan = with_buckets(plan, shape);
    for zone in 0..3 {
        let at = 4_000 + 14_000 * u64::from(zone);
        for node in (zone..plan.cluster.nodes).step_by(3).take(usize::from(members / 3)) {
            add(&mut plan, at + rng.below(500), rng.between(20, 2_000), Fault::Wipe { node });
        }
    }
    plan
}

/// One of three zones loses all its disks, before, during or after a ring change. Zone 0 mostly has half of the
/// members by then, or more.
pub fn zone(seed: u64, shape: &mut Rng) -> Plan {
    const SHAPES: &[(u8, &[Edit])] = &[
        (4, &[]),
        (4, &[Edit::Leave { node: 0 }]),
        (4, &[Edit::Join { node: 4 }]),
        (3, &[Edit::Join { node: 3 }]),
        (5, &[Edit::Leave { node: 4 }]),
        (4, &[Edit::Join { node: 6 }]),
        (7, &[Edit::Leave { node: 4 }, Edit::Leave { node: 5 }]),
    ];
    let (founders, edits) = *shape.pick(SHAPES);
    let nodes = if edits.contains(&Edit::Join { node: 6 }) { 7 } else { founders + 1 };
    let mut plan = cluster(seed, shape, &[3], nodes, 0);
    plan.cluster.zones = 3;
    plan.cluster.spares = plan.cluster.nodes - founders;
    plan.cluster.knows_founding = shape.permille(500);
    plan.cluster.quorum_read_every_ms = 700;
    let mut plan = with_buckets(plan, shape);

    let rng = &mut faults(seed);
    for (number, what) in (0..).zip(edits) {
        edit(&mut plan, 4_000 + 3_000 * number, 1, *what);
    }
    let at = if rng.permille(400) { rng.between(3_500, 6_000) } else { rng.between(10_000, 14_000) };
    let away_ms = *rng.pick(&[20, 2_000, 8_000]);
    for node in (*rng.pick(&[0, 0, 0, 0, 1, 2])..plan.cluster.nodes).step_by(3) {
        add(&mut plan, at + rng.below(100), away_ms + rng.below(away_ms), Fault::Wipe { node });
    }
    // A node that starts now has never heard of the lost zone.
    if rng.permille(300) {
        add(&mut plan, at + 1_000, 200, Fault::Crash { node: 1, power: false });
    }
    edit(&mut plan, at + rng.below(8_000), 2, Edit::CreateBucket { name: 0, last_write_wins: false });
    plan
}

/// After a join, all founders but one lose their disks. They reach no other node for a while, and an administrator
/// asks them for another change of the ring. They know when the cluster was founded.
pub fn founders_alone(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, &[1, 2, 3, 3], 5, 1);
    plan.cluster.knows_founding = true;
    plan.run_ms = 36_000;
    let mut plan = with_buckets(plan, shape);
    let rng = &mut faults(seed);
    let spare = plan.cluster.nodes - 1;
    let roles = rng.some_of(spare, spare.into());
    let (survivor, lost) = (roles[0], &roles[1..]);
    edit(&mut plan, 5_000, survivor, Edit::Join { node: spare });

    let at = rng.between(7_000, 12_000);
    let apart_ms = rng.between(8_000, 14_000);
    add(&mut plan, at, apart_ms, cut(vec![survivor, spare], lost.to_vec(), true));
    for node in lost.iter().copied() {
        add(&mut plan, at, rng.between(20, 1_000), Fault::Wipe { node });
    }
    edit(&mut plan, at + rng.between(3_000, 7_000), lost[0], Edit::Leave { node: lost[1] });
    edit(&mut plan, at + apart_ms + rng.between(2_000, 5_000), survivor, Edit::AcceptLoss);
    plan
}
