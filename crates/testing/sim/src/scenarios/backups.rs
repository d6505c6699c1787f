//! Scenarios with backups and restores. Most take the plan of another scenario, and add a backup every second or two.

use super::{
    disks, network, nodes, ring, tables,
    workload::{self, Mix, add, faults, fill, five_nodes},
};
use crate::{
    backup_plan::{CoveragePlan, PlannedBackup, Winner},
    fault::Fault,
    plan::{BucketPlan, Plan},
    rng::{Purpose, Rng},
    world::{Shape, index_of},
};

type Base = fn(u64, &mut Rng) -> Plan;

/// Adds backups to the plan of one of these scenarios.
fn with_backups(seed: u64, shape: &mut Rng, bases: &[Base]) -> Plan {
    add_backups(shape.pick(bases)(seed, shape), seed)
}

/// Adds a backup every second or two. It saves the table if the plan has one, and otherwise buckets.
pub(super) fn add_backups(mut plan: Plan, seed: u64) -> Plan {
    use CoveragePlan::{Acknowledged, AllNodes, BestEffort};
    let mut rng = Rng::new(seed, Purpose::Backups, 0);
    plan.buckets.push(BucketPlan { strict: true, ..BucketPlan::LATEST });
    let mut at_ms = 3_000;
    while at_ms < plan.run_ms {
        let buckets = match plan.table {
            Some(_) => Vec::new(),
            None if rng.permille(500) => (0..plan.buckets.len() as u8).collect(),
            None => vec![rng.index(plan.buckets.len()) as u8],
        };
        let winner = *rng.pick(&[Winner::Backup, Winner::Backup, Winner::Cluster]);
        plan.backups.push(PlannedBackup {
            at_ms,
            restore: (!buckets.is_empty() && rng.permille(150)).then_some(winner),
            buckets,
            coverage: *rng.pick(&[Acknowledged, Acknowledged, Acknowledged, BestEffort, BestEffort, AllNodes]),
            incremental: rng.permille(500),
            page_bytes: *rng.pick(&[1, 300, 1 << 20]),
        });
        at_ms += rng.between(100, 3_000) as u32;
    }
    plan
}

pub fn among_faults(seed: u64, shape: &mut Rng) -> Plan {
    let bases = [nodes::crashes, nodes::pauses, nodes::clocks, network::partitions, workload::deletes, disks::full];
    with_backups(seed, shape, &bases)
}

pub fn hints(seed: u64, shape: &mut Rng) -> Plan {
    with_backups(seed, shape, &[stranded_hints])
}

pub fn lost_disks(seed: u64, shape: &mut Rng) -> Plan {
    with_backups(seed, shape, &[disks::wiped, disks::lost_tail, ring::refilled])
}

pub fn ring_changes(seed: u64, shape: &mut Rng) -> Plan {
    with_backups(seed, shape, &[ring::changes, ring::troubled, ring::rivals, ring::cut_short, ring::dead, ring::left])
}

pub fn of_table(seed: u64, shape: &mut Rng) -> Plan {
    with_backups(seed, shape, &[tables::crashes, tables::network, tables::lost_disks, tables::ring])
}

/// Two nodes are cut off from three others, and keep hints for them. A sixth node reaches all, and so can scan.
fn stranded_hints(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 45_000);
    let mut rng = faults(seed);
    plan.cluster.nodes = 6;
    plan.cluster.partitions = 8;
    plan.keys = 32;
    plan.buckets = vec![BucketPlan::DEFAULT, BucketPlan::LATEST, BucketPlan { w: Some(1), ..BucketPlan::DEFAULT }];
    fill(&mut plan, Mix { get: 10, put: 15, blind: 30, update: 25, anywhere: 100, ..Mix::USUAL });
    let shape = Shape::new(plan.clone());
    for at in [4_000, 18_000, 32_000] {
        let walk = shape.ring.walk(shape.partition(rng.below(3) as u16));
        let walk: Vec<u8> = walk.map(|member| index_of(member.id)).collect();
        let cut = Fault::Cut { from: walk[..3].to_vec(), to: walk[3..5].to_vec(), both: true, flap_ms: 0 };
        add(&mut plan, at, rng.between(6_000, 12_000), cut);
        // The sixth node gets no hint, which it would deliver at once.
        add(&mut plan, at, 12_000, Fault::DiskFull { node: walk[5] });
    }
    plan
}
