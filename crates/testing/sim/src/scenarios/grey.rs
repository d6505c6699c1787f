//! Scenarios with grey failures: a disk, a link or a node works, but badly (docs/internals/HEALTH.md).
//!
//! Each runs buckets and a table side by side, buckets alone, or the API with indexes and a stream. The faults last
//! until the end of the run, and the checker `progress` judges the calls from 20 s after they began.

use super::{
    api,
    tables::{self, add_requests, any_node, cut, others},
    workload::{Mix, add, faults, fill},
};
use crate::{
    api_plan::CallKind,
    fault::Fault,
    plan::{BucketPlan, Plan},
    progress_plan::ProgressPlan,
    rng::{Purpose, Rng},
};

/// When the faults begin, and when the cluster has to have adapted.
const BEGIN_MS: u32 = 8_000;
const ADAPTED_MS: u32 = BEGIN_MS + 20_000;
const RUN_MS: u32 = 46_000;
/// The time for a call. A single lost packet, or a single sync of a sick disk, takes longer.
const CALL_MS: u32 = 150;
/// The longest time for which a listener holds a write.
const HELD_MS: u32 = 1_100;
/// A plan with indexes has no writes for so long before its end. Indexes and streams get the first seconds of that.
pub const QUIET_MS: u32 = 30_000;
pub const CATCH_UP_MS: u32 = 3_000;

/// Three to five nodes with clients, and with the promises that hold without faults.
fn cluster(seed: u64, shape: &mut Rng, run_ms: u32) -> Plan {
    let mut plan = tables::cluster(seed, shape, &[3, 3, 3, 5], 3, 0);
    plan.run_ms = run_ms;
    plan.buckets = vec![BucketPlan::DEFAULT, BucketPlan::STRICT, BucketPlan::LATEST];
    plan.keys = 24;
    // The barrier of a collection switches the epoch, which has a checker of its own.
    plan.cluster.collect_every_ms = 0;
    fill(&mut plan, Mix { anywhere: 100, ..Mix::USUAL });
    add_requests(&mut plan, 3_000, 30);
    if shape.permille(200) {
        plan.table = None;
    }
    plan.progress = Some(ProgressPlan {
        from_ms: ADAPTED_MS,
        stable_from_ms: ADAPTED_MS,
        read_ms: CALL_MS,
        write_ms: CALL_MS,
        throttles: false,
        sick: None,
        bad_link: None,
    });
    plan
}

fn promise(plan: &mut Plan) -> &mut ProgressPlan {
    plan.progress.as_mut().expect("each plan of this file has promises")
}

/// Adds a fault that lasts until the end of the run.
fn add_lasting(plan: &mut Plan, fault: Fault) {
    add(plan, BEGIN_MS.into(), 1_000_000, fault);
}

/// Replaces the table's requests by calls to a table with indexes and a stream, or by transactions.
fn with_api(mut plan: Plan, seed: u64, shape: &mut Rng) -> Plan {
    if plan.table.is_none() || shape.permille(600) {
        return plan;
    }
    if shape.permille(300) {
        let mut plan = api::with_transfers(plan, seed);
        plan.faults.retain(|fault| !matches!(fault.what, Fault::Clock { .. }));
        return plan;
    }
    plan.clear_table_requests();
    let mut plan = api::with_stream(api::with_indexes(plan, seed), &mut Rng::new(seed, Purpose::Api, 1 << 32));
    plan.calls.retain(|call| call.what != CallKind::DisableStream);
    plan.run_ms += QUIET_MS;
    plan
}

fn lossy(from: Vec<u8>, to: Vec<u8>) -> Fault {
    Fault::Bad { from, to, slow_us: 0, loss: 200, duplicate: 0, reorder: 0 }
}

/// All disks are equally slow, so no leader gives way. Sometimes a node dies meanwhile, and the others elect new ones.
pub fn disks(seed: u64, shape: &mut Rng) -> Plan {
    let rng = &mut faults(seed);
    let has_death = rng.permille(300);
    let mut plan = cluster(seed, shape, if has_death { RUN_MS + 25_000 } else { RUN_MS });
    let ms = *rng.pick(&[700, 1_500, 2_100]);
    for node in 0..plan.cluster.nodes {
        add_lasting(&mut plan, Fault::SlowSyncs { node, ms });
    }
    promise(&mut plan).write_ms = 2 * ms + CALL_MS;
    promise(&mut plan).stable_from_ms = BEGIN_MS;
    if has_death {
        let node = any_node(&plan, rng);
        add(&mut plan, 15_000, 1_000_000, Fault::Crash { node, power: false });
        // An election and the catching up after it have many steps, and each waits for two syncs.
        promise(&mut plan).from_ms = ADAPTED_MS + 25_000;
        promise(&mut plan).stable_from_ms = ADAPTED_MS + 25_000;
    }
    plan
}

/// All disks are slow, and the writes bring more than they can flush. Each write succeeds or is throttled.
pub fn flushes(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, 90_000);
    plan.cluster.buffer_bytes = 3 << 10;
    plan.cluster.slow_flushes = true;
    let ms = *faults(seed).pick(&[700, 1_500]);
    for node in 0..plan.cluster.nodes {
        add_lasting(&mut plan, Fault::SlowSyncs { node, ms });
    }
    let promise = promise(&mut plan);
    // A write waits for the running sync and its own, and each of these for one of a flush.
    promise.write_ms = HELD_MS + 4 * ms + CALL_MS;
    promise.throttles = true;
    promise.stable_from_ms = BEGIN_MS;
    plan
}

/// One link is cut in one or both directions, or loses packets. The clients of all nodes are served.
pub fn link(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, RUN_MS);
    let rng = &mut faults(seed);
    let [one, other] = rng.some_of(plan.cluster.nodes, 2)[..] else { unreachable!("two were asked for") };
    if rng.permille(800) {
        add_lasting(&mut plan, cut(vec![one], vec![other], rng.permille(500)));
    } else {
        add_lasting(&mut plan, lossy(vec![one], vec![other]));
        add_lasting(&mut plan, lossy(vec![other], vec![one]));
    }
    promise(&mut plan).bad_link = Some((one, other));
    with_api(plan, seed, shape)
}

/// One node has little processor time, slow syncs or packet loss, or it flaps.
pub fn node(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = with_api(cluster(seed, shape, RUN_MS), seed, shape);
    let rng = &mut faults(seed);
    let node = any_node(&plan, rng);
    make_sick(&mut plan, node, rng);
    promise(&mut plan).sick = Some(node);
    // The Service sends no more calls to a demoted node. Its transactions would hold their locks for seconds.
    for call in plan.calls.iter_mut().filter(|call| call.via == node && call.at_ms >= BEGIN_MS + 10_000) {
        call.via = (node + 1) % plan.cluster.nodes;
    }
    plan
}

fn make_sick(plan: &mut Plan, node: u8, rng: &mut Rng) {
    let kind = rng.below(5);
    match kind {
        // With many events the node keeps up with its work, and each answer is less than 100 ms late.
        0 => add_lasting(plan, Fault::Starved { node, events: *rng.pick(&[6, 9, 12, 1_000, 1_000]) }),
        1 => add_lasting(plan, Fault::SlowSyncs { node, ms: *rng.pick(&[300, 300, 5_000]) }),
        2 => {
            let rest = others(plan, &[node]);
            add_lasting(plan, lossy(vec![node], rest.clone()));
            add_lasting(plan, lossy(rest, vec![node]));
        }
        _ => {
            for at_ms in (BEGIN_MS..plan.run_ms).step_by(6_000) {
                let outage = if kind == 3 { Fault::Pause { node } } else { Fault::Crash { node, power: false } };
                add(plan, at_ms.into(), 3_000, outage);
            }
        }
    }
}

/// A node stands still every 20 s. That is longer than its first probation, so only the relapses keep it demoted.
pub fn relapses(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, 130_000);
    add_requests(&mut plan, 3_000, 200);
    fill(&mut plan, Mix { clients: 2, per_second: 2, anywhere: 100, ..Mix::USUAL });
    let node = any_node(&plan, &mut faults(seed));
    for at_ms in (BEGIN_MS..plan.run_ms).step_by(20_000) {
        add(&mut plan, at_ms.into(), 3_000, Fault::Pause { node });
    }
    let promise = promise(&mut plan);
    promise.sick = Some(node);
    promise.from_ms = 95_000;
    promise.stable_from_ms = 95_000;
    plan
}

/// Nothing is wrong, or one node is stopped once. No node is demoted.
pub fn healthy(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, RUN_MS);
    let rng = &mut faults(seed);
    let node = any_node(&plan, rng);
    let stops = [Fault::Restart { node }, Fault::Pause { node }, Fault::Crash { node, power: rng.permille(500) }];
    if rng.permille(750) {
        add(&mut plan, BEGIN_MS.into(), rng.between(200, 8_000), rng.pick(&stops).clone());
    }
    plan
}

/// One or two sick nodes and a cut link, among the faults of tables. Only safety is promised.
pub fn among_faults(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = tables::cluster(seed, shape, &[3, 3, 4, 5], 3, 0);
    let rng = &mut faults(seed);
    fill(&mut plan, Mix { clients: 2, ..Mix::USUAL });
    let nodes = rng.some_of(plan.cluster.nodes, 3);
    for node in &nodes[..rng.below(3) as usize] {
        make_sick(&mut plan, *node, rng);
    }
    add(&mut plan, 4_000, 60_000, cut(vec![nodes[1]], vec![nodes[2]], rng.permille(500)));
    // The relay's link to the leader holds writes back, and breaks.
    for to in [nodes[1], nodes[2]] {
        let slow_us = *rng.pick(&[0, 50_000, 600_000]);
        let slow = Fault::Bad { from: vec![nodes[0]], to: vec![to], slow_us, loss: 0, duplicate: 0, reorder: 0 };
        add(&mut plan, rng.between(10_000, 20_000), 3_000, slow);
    }
    tables::scatter(&mut plan, rng, 5_000, tables::any_fault);
    plan
}
