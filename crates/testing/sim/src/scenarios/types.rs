//! Sets, maps and counters among the faults of the scenarios for plain buckets.

use super::{disks, network, nodes, ring, workload};
use crate::{
    plan::{BucketPlan, OpKind, Plan},
    rng::Rng,
};

type Source = fn(u64, &mut Rng) -> Plan;

/// Each bucket of the plan becomes three: one for each type.
fn typed(sources: &[Source], seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = shape.pick(sources)(seed, shape);
    let first = shape.below(plan.buckets.len() as u64) as usize;
    plan.buckets.rotate_left(first);
    let buckets =
        plan.buckets.iter().flat_map(|bucket| [BucketPlan { last_write_wins: false, ..*bucket }; 3]).collect();
    Plan { buckets, typed: true, ..plan }
}

pub fn faults(seed: u64, shape: &mut Rng) -> Plan {
    let sources = [
        nodes::crashes,
        nodes::restarts,
        nodes::pauses,
        nodes::clocks,
        nodes::moved,
        network::partitions,
        network::bad,
        network::slow_ways,
        workload::hot_keys,
        workload::deletes,
    ];
    typed(&sources, seed, shape)
}

pub fn apart(seed: u64, shape: &mut Rng) -> Plan {
    typed(&[workload::forgetful, workload::deletes_apart, workload::flapping_replicas, network::long_cut], seed, shape)
}

/// Clients mostly add, and stop before the cut heals. So nothing makes the merged keys smaller.
pub fn full(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = Plan { run_ms: 60_000, ..typed(&[workload::deletes_apart], seed, shape) };
    for ops in &mut plan.clients {
        ops.retain(|op| op.at_ms < plan.run_ms);
        for op in ops.iter_mut().filter(|op| op.what == OpKind::Delete) {
            op.what = OpKind::BlindPut;
        }
    }
    plan
}

pub fn lost_disks(seed: u64, shape: &mut Rng) -> Plan {
    let sources = [
        disks::wiped,
        disks::put_back,
        disks::lost_tail,
        disks::blackouts,
        disks::one_fsync,
        disks::full,
        disks::hint_flood,
        ring::bit_flips,
    ];
    typed(&sources, seed, shape)
}

pub fn ring_changes(seed: u64, shape: &mut Rng) -> Plan {
    let sources = [ring::changes, ring::strict, ring::dead, ring::left, ring::troubled, ring::wiped, nodes::long_away];
    typed(&sources, seed, shape)
}
