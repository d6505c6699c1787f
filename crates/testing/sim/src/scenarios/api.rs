//! The scenarios with clients of the DynamoDB API.

use dynamo_item::partition_of;
use dynamo_ring::Partition;
use dynamo_table_layer::catalog;

use super::{
    losses,
    tables::{any_faults, any_node},
    workload::add,
};
use crate::{
    api_plan::{ApiCall, CallKind, CallKind::*},
    fault::Fault,
    plan::Plan,
    rng::{Purpose, Rng},
    world::{Shape, index_of},
};

/// The tables `numbers`, `sessions` and `scratch`, among the faults of tables.
pub fn faults(seed: u64, shape: &mut Rng) -> Plan {
    with_tables(any_faults(seed, shape), seed)
}

/// Adds the tables `numbers`, `sessions` and `scratch`.
pub(super) fn with_tables(mut plan: Plan, seed: u64) -> Plan {
    let mut calls = Vec::new();
    let mut rng = Rng::new(seed, Purpose::Api, 0);
    plan.clear_table_requests();
    // Faults may let any of these fail, so clients repeat them.
    for at_ms in (2_000..20_000).step_by(1_500) {
        calls.extend([(at_ms, CreateNumbers, 0), (at_ms, CreateSessions, 0), (at_ms + 700, EnableExpiry, 0)]);
    }

    let numbers = *rng.pick(&[4, 16]);
    let mut at_ms = 3_000;
    for item in 0.. {
        at_ms += rng.below(60);
        match rng.below(4) {
            _ if at_ms >= plan.run_ms.into() => break,
            // Many sessions are prolonged just when they expire.
            0 => calls.extend([(at_ms, OpenSession, item), (at_ms + rng.between(1_000, 6_000), Prolong, item)]),
            1 => calls.push((at_ms, PutScratch, item)),
            _ => {
                let what = *rng.pick(&[Get, Get, EventualGet, Add, Add, Add, PutIf, PutIf, Put, Delete]);
                calls.push((at_ms, what, rng.below(numbers) as u16));
            }
        }
    }

    for round in 0..4 {
        let at_ms = 2_500 + round * 6_000 + rng.below(3_000);
        let again_ms = *rng.pick(&[300, 300, 3_000]);
        calls.extend([(at_ms, DeleteScratch, 0), (at_ms + rng.below(again_ms), CreateScratch, 0)]);
        calls.push((at_ms + again_ms + 500, CreateScratch, 0));
    }
    add_clock_jumps(&mut plan, &mut Rng::new(seed, Purpose::Api, 1 << 33));
    with_calls(plan, calls, &mut rng)
}

/// In some plans one clock is wrong for a while, and in some most of them.
fn add_clock_jumps(plan: &mut Plan, rng: &mut Rng) {
    let nodes = plan.cluster.nodes;
    let at_ms = rng.between(1_000, 15_000);
    let count = *rng.pick(&[0, 0, 0, 1, 1, nodes / 2 + 1, nodes]);
    let by_ms = *rng.pick(&[-7_200_000, 7_200_000]);
    for node in rng.some_of(nodes, count.into()) {
        add(plan, at_ms + rng.below(500), rng.between(2_000, 10_000), Fault::Clock { node, by_ms });
    }
}

/// All nodes stop. Just enough of them to serve the catalog come back soon, and the others later.
fn add_partial_start(plan: &mut Plan, rng: &mut Rng) {
    let nodes = plan.cluster.nodes;
    let at_ms = rng.between(10_000, 12_000);
    let ring = Shape::new(plan.clone()).ring;
    let replicas = ring.walk(Partition(partition_of(ring.partitions(), catalog::PARTITION_KEY)));
    let early = Vec::from_iter(replicas.take(ring.replicas() / 2 + 1).map(|member| index_of(member.id)));
    for node in 0..nodes {
        add(plan, at_ms, if early.contains(&node) { 1_000 } else { 16_000 }, Fault::Crash { node, power: false });
    }
}

/// A table with global indexes, among the faults of tables.
pub fn indexes(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = any_faults(seed, shape);
    plan.clear_table_requests();
    with_indexes(plan, seed)
}

/// A table with global indexes, while most disks are lost or an old copy serves.
pub fn indexes_and_losses(seed: u64, shape: &mut Rng) -> Plan {
    let plan = Some(losses::most_disks(seed, shape)).filter(|plan| plan.table.is_some());
    with_indexes(plan.unwrap_or_else(|| losses::old_copy(seed, shape)), seed)
}

/// The same table with a stream, among the faults of tables. Sometimes a clock is a day off.
pub fn streams(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = indexes(seed, shape);
    let mut rng = Rng::new(seed, Purpose::Api, 1 << 32);
    if rng.permille(300) {
        let clock = Fault::Clock { node: any_node(&plan, &mut rng), by_ms: *rng.pick(&[-86_400_000, 86_400_000]) };
        add(&mut plan, rng.below(10_000), 15_000, clock);
    }
    with_stream(plan, &mut rng)
}

pub fn streams_and_losses(seed: u64, shape: &mut Rng) -> Plan {
    with_stream(indexes_and_losses(seed, shape), &mut Rng::new(seed, Purpose::Api, 1 << 32))
}

/// Adds a stream and its reader to a plan with indexes.
pub(super) fn with_stream(plan: Plan, rng: &mut Rng) -> Plan {
    let create = *rng.pick(&[CreateStreamed, CreateTagged]);
    let kind = |call: &ApiCall| if call.what == CreateTagged { create } else { call.what };
    let mut calls = Vec::from_iter(plan.calls.iter().map(|call| (call.at_ms.into(), kind(call), call.item)));
    let first_ms = rng.between(2_500, 6_000);
    let run_ms = u64::from(plan.run_ms);
    for at_ms in (first_ms..15_000).step_by(1_500) {
        calls.extend([(at_ms, EnableStream, 0), (at_ms + 700, DescribeTagged, 0)]);
    }
    if rng.permille(300) {
        calls.push((rng.between(18_000, run_ms.max(18_001)), DisableStream, 0));
    }
    calls.extend((2_500..run_ms).step_by(*rng.pick(&[20, 200])).map(|at_ms| (at_ms, Follow, 0)));
    with_calls(plan, calls, rng)
}

/// Adds the table `tagged`. Its index `by_h` comes and goes while clients write and query.
pub(super) fn with_indexes(plan: Plan, seed: u64) -> Plan {
    let mut rng = Rng::new(seed, Purpose::Api, 0);
    let has_index = u16::from(rng.permille(750));
    let mut calls = Vec::from_iter((2_000..20_000).step_by(1_500).map(|at_ms| (at_ms, CreateTagged, has_index)));
    let mut at_ms = rng.between(3_000, 8_000);
    for what in [AddIndex, DeleteIndex, AddIndex].into_iter().take(*rng.pick(&[1, 3])) {
        calls.extend([(at_ms, what, 0), (at_ms + 400, what, 0)]);
        at_ms += rng.between(500, 9_000);
    }

    let (items, pause_ms) = *rng.pick(&[(6, 30), (40, 30), (40, 150), (400, 30)]);
    at_ms = 2_200;
    while at_ms < plan.run_ms.into() {
        let what = *rng.pick(&[Tag, Tag, Tag, Retag, Retag, Retag, Untag, QueryTagged, QueryTagged]);
        calls.push((at_ms, what, rng.below(items) as u16));
        at_ms += rng.below(pause_ms);
    }
    with_calls(plan, calls, &mut rng)
}

pub fn transactions(seed: u64, shape: &mut Rng) -> Plan {
    with_transfers(any_faults(seed, shape), seed)
}

/// Adds the table `bank`, with transfers, audits, plain writes and reads.
pub(super) fn with_transfers(mut plan: Plan, seed: u64) -> Plan {
    let mut rng = Rng::new(seed, Purpose::Api, 0);
    plan.clear_table_requests();
    if rng.permille(300) {
        let clock = Fault::Clock { node: any_node(&plan, &mut rng), by_ms: 86_400_000 };
        add(&mut plan, rng.below(10_000), 15_000, clock);
    }
    let (accounts, pause_ms) = *rng.pick(&[(3, 200), (6, 100), (16, 60)]);
    let mut calls = Vec::from_iter((2_000..20_000).step_by(1_500).map(|at_ms| (at_ms, CreateBank, accounts)));
    let mut at_ms = 2_200;
    while at_ms < plan.run_ms.into() {
        let what = *rng.pick(&[Transfer, Transfer, Transfer, Transfer, Repeat, Note, Balance, Balance, Balance, Audit]);
        calls.push((at_ms, what, rng.below(accounts.into()) as u16));
        // Calls come in bursts, so that they meet.
        let longest_ms = *rng.pick(&[5, 2 * pause_ms]);
        at_ms += rng.below(longest_ms);
    }
    with_calls(plan, calls, &mut rng)
}

pub fn archive(seed: u64, shape: &mut Rng) -> Plan {
    with_archiver(transactions(seed, shape), seed)
}

pub(super) fn with_archiver(mut plan: Plan, seed: u64) -> Plan {
    let mut rng = Rng::new(seed, Purpose::Api, 1 << 32);
    if rng.permille(500) {
        let by_ms = *rng.pick(&[-86_400_000, -700, 700]);
        let clock = Fault::Clock { node: any_node(&plan, &mut rng), by_ms };
        add(&mut plan, rng.below(10_000), 15_000, clock);
    } else if plan.faults.iter().all(|fault| !matches!(fault.what, Fault::Clock { .. })) {
        add_clock_jumps(&mut plan, &mut rng);
    }
    if plan.cluster.nodes > 3 && rng.permille(500) {
        add_partial_start(&mut plan, &mut rng);
    }
    let mut calls = Vec::from_iter(plan.calls.iter().map(|call| (call.at_ms.into(), call.what, call.item)));
    let first_ms = rng.between(2_000, 6_000);
    let run_ms = u64::from(plan.run_ms);
    calls.extend((first_ms..run_ms).step_by(*rng.pick(&[30, 100])).map(|at_ms| (at_ms, Archive, 0)));
    let crashes = Vec::from_iter((0..rng.below(4)).map(|_| rng.below(run_ms)));
    calls.extend(crashes.into_iter().chain([first_ms + rng.below(200)]).map(|at_ms| (at_ms, RestartArchiver, 0)));
    with_calls(plan, calls, &mut rng)
}

/// Sets the plan's calls, each at a random node. A call is given by its time, its kind and its item.
fn with_calls(mut plan: Plan, mut calls: Vec<(u64, CallKind, u16)>, rng: &mut Rng) -> Plan {
    calls.sort_by_key(|(at_ms, ..)| *at_ms);
    let planned = |(at_ms, what, item)| ApiCall { at_ms: at_ms as u32, what, item, via: any_node(&plan, rng) };
    plan.calls = calls.into_iter().map(planned).collect();
    plan
}
