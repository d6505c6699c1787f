//! Scenarios with a table. They are short and have few partitions, and their faults come close together.

use super::{
    operator,
    ring::edit,
    workload::{Mix, add, faults, fill, five_nodes},
};
use crate::{
    edit::Edit,
    fault::Fault,
    kubernetes::KubernetesEvent,
    plan::{BucketPlan, DurabilityPlan, Plan},
    rng::{Purpose, Rng},
    table_plan::{RequestKind, Retries, TablePlan, TableRequest},
};

/// When requests begin, milliseconds. Tables are switched on by then.
const BEGIN_MS: u64 = 3_000;
/// The choices of N.
const ANY_N: &[u8] = &[1, 2, 3, 3, 3, 3, 4, 5];
const N_FROM_3: &[u8] = &[3, 3, 3, 4, 5];

/// A cluster with N or N + 1 members, but at least `members_min`, and with requests to a table.
pub(super) fn cluster(seed: u64, shape: &mut Rng, replication_choices: &[u8], members_min: u8, spares: u8) -> Plan {
    let mut plan = five_nodes(seed, shape, 30_000);
    let cluster = &mut plan.cluster;
    cluster.replication = *shape.pick(replication_choices);
    cluster.nodes = (cluster.replication + shape.below(2) as u8).max(members_min) + spares;
    cluster.spares = spares;
    cluster.zones = 1;
    cluster.partitions = 8;
    cluster.collect_every_ms = 3_000;
    plan.buckets = vec![BucketPlan::STRICT];
    plan.keys = 2;
    plan.settle_ms = 150_000;
    add_requests(&mut plan, BEGIN_MS, 20);
    plan
}

/// Gives the plan a table, with a request about every `every_ms` from `at_ms` on.
pub(super) fn add_requests(plan: &mut Plan, mut at_ms: u64, every_ms: u64) {
    use RequestKind::{Add, Delete, DeleteIf, EventualGet, EventualQuery, Get, Put, PutIf, Query};
    // Few writes are blind, because those hide what was lost before them.
    const READS: &[RequestKind] = &[Get, Get, Get, Query, EventualGet, EventualGet, EventualQuery];
    const WRITES: &[RequestKind] = &[Add, Add, Add, Add, Add, PutIf, PutIf, PutIf, Put, Delete, DeleteIf];
    let mut rng = Rng::new(plan.seed, Purpose::Tables, 0);
    let items = *rng.pick(&[4, 16, 48]);
    let writes = *rng.pick(&[150, 400, 650]);
    let mut requests = Vec::new();
    while at_ms < plan.run_ms.into() {
        let kinds = if rng.permille(writes) { WRITES } else { READS };
        let item = rng.below(u64::from(items)) as u16;
        let via = any_node(plan, &mut rng);
        requests.push(TableRequest { at_ms: at_ms as u32, item, what: *rng.pick(kinds), via, must_succeed: false });
        at_ms += rng.below(2 * every_ms);
    }
    plan.table = Some(TablePlan { items, requests, retries: None });
}

/// Marks the requests for which an error is a violation.
fn must_succeed(plan: &mut Plan, which: impl Fn(&TableRequest) -> bool) {
    for request in plan.table.iter_mut().flat_map(|table| &mut table.requests) {
        request.must_succeed |= which(request);
    }
}

/// A client deletes keys of a bucket. The barriers for their tombstones switch the epoch under the table.
fn add_barriers(plan: &mut Plan) {
    fill(plan, Mix { clients: 1, per_second: 1, get: 0, put: 0, blind: 0, update: 40, anywhere: 0 });
}

pub(super) fn any_node(plan: &Plan, rng: &mut Rng) -> u8 {
    rng.below(plan.cluster.nodes.into()) as u8
}

fn members(plan: &Plan) -> u8 {
    plan.cluster.nodes - plan.cluster.spares
}

/// All nodes except these.
pub(super) fn others(plan: &Plan, nodes: &[u8]) -> Vec<u8> {
    (0..plan.cluster.nodes).filter(|node| !nodes.contains(node)).collect()
}

pub(super) fn cut(from: Vec<u8>, to: Vec<u8>, both: bool) -> Fault {
    Fault::Cut { from, to, both, flap_ms: 0 }
}

/// Makes disks and links slow in most runs, so that faults meet writes and elections that are half done.
pub(super) fn slow_down(plan: &mut Plan, rng: &mut Rng) {
    let disks = *rng.pick(&[0, 500, 1000]);
    let links = *rng.pick(&[0, 300, 700]);
    for node in 0..plan.cluster.nodes {
        if rng.permille(disks) {
            add(plan, BEGIN_MS, 60_000, Fault::DiskSlow { node, times: rng.between(5, 80) as u32 });
        }
        for to in others(plan, &[node]) {
            if rng.permille(links) {
                let slow_us = rng.below(80_000) as u32;
                let loss = *rng.pick(&[0, 0, 0, 20]);
                let bad = Fault::Bad { from: vec![node], to: vec![to], slow_us, loss, duplicate: 0, reorder: 0 };
                add(plan, BEGIN_MS, 60_000, bad);
            }
        }
    }
}

/// Adds faults for the whole run, at most `apart_ms` apart.
pub(super) fn scatter(plan: &mut Plan, rng: &mut Rng, apart_ms: u64, fault: fn(&Plan, &mut Rng) -> Fault) {
    let mut at = BEGIN_MS + rng.below(apart_ms);
    while at < plan.run_ms.into() {
        let what = fault(plan, rng);
        let longest = *rng.pick(&[500, 4_000, 7_000]);
        add(plan, at, rng.between(20, longest), what);
        at += rng.below(apart_ms);
    }
}

fn node_fault(plan: &Plan, rng: &mut Rng) -> Fault {
    Fault::Crash { node: any_node(plan, rng), power: rng.permille(400) }
}

fn network_fault(plan: &Plan, rng: &mut Rng) -> Fault {
    let pair = rng.some_of(plan.cluster.nodes, 2);
    let one = vec![pair[0]];
    let rest = others(plan, &pair[..1]);
    let both = rng.permille(500);
    match rng.below(9) {
        0 | 1 => Fault::Pause { node: pair[0] },
        2 => Fault::Reset { one: pair[0], other: pair[1] },
        3 => cut(one, rest, both),
        4 => cut(rest, one, both),
        5 => cut(others(plan, &pair), pair, both),
        6 => Fault::Cut { from: one, to: rest, both, flap_ms: rng.between(100, 2_500) as u32 },
        _ => cut(one, vec![pair[1]], both),
    }
}

pub(super) fn any_fault(plan: &Plan, rng: &mut Rng) -> Fault {
    if rng.permille(500) { node_fault(plan, rng) } else { network_fault(plan, rng) }
}

/// Nodes crash all the time, and once all of them lose power together.
pub fn crashes(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, ANY_N, 1, 0);
    let rng = &mut faults(seed);
    // This setting must not weaken tables.
    plan.cluster.durability = *shape.pick(&[DurabilityPlan::Fsync, DurabilityPlan::Interval]);
    slow_down(&mut plan, rng);
    scatter(&mut plan, rng, 4_000, node_fault);
    let blackout = rng.between(1_000, 30_000);
    for node in 0..plan.cluster.nodes {
        add(&mut plan, blackout, rng.between(20, 2_000), Fault::Crash { node, power: true });
    }
    plan
}

/// One node at a time is killed or cut off, until the others have elected a leader.
pub fn retries(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, N_FROM_3, 3, 0);
    let rng = &mut faults(seed);
    plan.run_ms = 45_000;
    add_requests(&mut plan, BEGIN_MS, 20);
    slow_down(&mut plan, rng);
    for at_ms in [8_000, 32_000] {
        let node = any_node(&plan, rng);
        let fault = if rng.permille(600) {
            Fault::Crash { node, power: rng.permille(400) }
        } else {
            cut(vec![node], others(&plan, &[node]), true)
        };
        add(&mut plan, at_ms, rng.between(5_000, 7_000), fault);
    }
    with_retries(plan, Retries::Once)
}

/// Any faults, so that idempotency records are forgotten, and their writes are taken back.
pub fn retries_in_faults(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, ANY_N, 2, 0);
    let rng = &mut faults(seed);
    slow_down(&mut plan, rng);
    scatter(&mut plan, rng, 4_000, any_fault);
    with_retries(plan, Retries::AtLeastOnce)
}

fn with_retries(plan: Plan, retries: Retries) -> Plan {
    Plan { table: plan.table.map(|table| TablePlan { retries: Some(retries), ..table }), ..plan }
}

/// Disks are so slow that each step of a takeover can be interrupted.
pub fn takeovers(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, &[3], 3, 0);
    let rng = &mut faults(seed);
    plan.cluster.nodes = 3;
    add_requests(&mut plan, BEGIN_MS, 10);
    for node in 0..3 {
        add(&mut plan, BEGIN_MS, 60_000, Fault::DiskSlow { node, times: *rng.pick(&[10, 60, 120]) });
    }
    for round in 0..4 {
        let nodes = rng.some_of(3, 3);
        let at = 4_000 + round * 6_500;
        if rng.permille(250) {
            for node in nodes {
                add(&mut plan, at, 100, Fault::Crash { node, power: true });
            }
            continue;
        }
        let slow = Fault::Bad {
            from: vec![nodes[0]],
            to: nodes[1..].to_vec(),
            slow_us: 500_000,
            loss: 0,
            duplicate: 0,
            reorder: 0,
        };
        add(&mut plan, at - 300, 299, slow);
        let takes = rng.between(100, 2_000);
        add(&mut plan, at, takes - 50, Fault::Crash { node: nodes[0], power: false });
        add(&mut plan, at + takes + rng.below(800), 2_000, Fault::Crash { node: nodes[1], power: false });
    }
    plan
}

/// Cuts, pauses and resets, while barriers switch the epoch.
pub fn network(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, ANY_N, 3, 0);
    let rng = &mut faults(seed);
    add_barriers(&mut plan);
    slow_down(&mut plan, rng);
    scatter(&mut plan, rng, 4_000, network_fault);
    scatter(&mut plan, rng, 20_000, node_fault);
    plan
}

/// Bits flip on one node only, so that each chosen write keeps a sound copy.
pub fn disks(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, ANY_N, 2, 0);
    let rng = &mut faults(seed);
    if shape.permille(250) {
        return at_reserve(plan, rng);
    }
    scatter(&mut plan, rng, 5_000, |plan, rng| match (any_node(plan, rng), rng.below(3)) {
        (node, 0) => Fault::DiskFull { node },
        (node, 1) => Fault::DiskFailing { node },
        (node, _) => Fault::DiskSlow { node, times: *rng.pick(&[50, 300, 2_000]) },
    });
    scatter(&mut plan, rng, 12_000, any_fault);
    if plan.cluster.replication >= 3 && rng.permille(500) {
        let node = any_node(&plan, rng);
        for _ in 0..4 {
            add(&mut plan, rng.between(5_000, 25_000), 1, Fault::BitFlips { node, count: 3 });
        }
    }
    plan
}

/// The disks reach their reserve one after the other, so some replicas miss writes. Deletions and reads succeed
/// afterwards, also while a node is down.
fn at_reserve(mut plan: Plan, rng: &mut Rng) -> Plan {
    use RequestKind::{Delete, DeleteIf, Get, Query};
    for node in 0..plan.cluster.nodes {
        add(&mut plan, rng.between(7_000, 10_000), 60_000, Fault::DiskAtReserve { node });
    }
    let node = any_node(&plan, rng);
    let lasts = if plan.cluster.replication >= 3 { *rng.pick(&[200, 60_000]) } else { 200 };
    add(&mut plan, 19_000, lasts, Fault::Crash { node, power: rng.permille(500) });
    must_succeed(&mut plan, |request| {
        matches!(request.at_ms, 13_000..18_000 | 25_000..29_000)
            && matches!(request.what, Delete | DeleteIf | Get | Query)
    });
    plan
}

/// A replica misses writes. Then another loses them with its disk, and a third one is out of reach for a while.
pub fn lost_disks(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, &ANY_N[1..], 3, 0);
    let rng = &mut faults(seed);
    slow_down(&mut plan, rng);
    let roles = rng.some_of(plan.cluster.nodes, 3);
    let node = roles[0];
    let behind = roles[1];
    let ahead = roles[2];
    let loss = rng.pick(&[Fault::Wipe { node }, Fault::RollBack { node }, Fault::PutBack { node }]).clone();
    // A rollback takes its copy here. All nodes hear of the next start, and so can tell that the copy is old.
    add(&mut plan, rng.between(3_000, 4_000), 50, loss.clone());
    let at = rng.between(13_000, 16_000);
    let missed = rng.between(1_000, 4_000);
    add(&mut plan, at - missed, missed, Fault::Crash { node: behind, power: false });
    add(&mut plan, at, rng.between(20, 1_000), loss.clone());
    let away = [Fault::Pause { node: ahead }, cut(vec![ahead], others(&plan, &[ahead]), true)];
    add(&mut plan, at + rng.below(500), rng.between(500, 9_000), rng.pick(&away).clone());
    if loss == (Fault::Wipe { node }) {
        scatter(&mut plan, rng, 10_000, any_fault);
        if plan.cluster.replication == 5 {
            add(&mut plan, rng.between(12_000, 20_000), 200, Fault::Wipe { node: ahead });
        }
    }
    plan
}

/// Three ring changes among faults. Sometimes a node dies for good or loses its disk, or a change is cancelled.
pub fn ring(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, ANY_N, 3, 2);
    let rng = &mut faults(seed);
    slow_down(&mut plan, rng);
    scatter(&mut plan, rng, 8_000, any_fault);
    let spare = members(&plan);
    let node = rng.below(members(&plan).into()) as u8;
    let mut changes = [Edit::Join { node: spare }, Edit::Leave { node }, Edit::Join { node: spare + 1 }];
    match rng.below(3) {
        _ if plan.cluster.replication == 1 => {}
        0 => {
            add(&mut plan, rng.between(4_000, 7_000), 60_000, Fault::Crash { node, power: false });
            changes[1] = *rng.pick(&[Edit::Remove { node }, Edit::Replace { node, with: spare + 1 }]);
        }
        1 => {
            let node = *rng.pick(&[node, spare]);
            add(&mut plan, rng.between(4_000, 16_000), rng.between(20, 2_000), Fault::Wipe { node });
        }
        _ => {}
    }
    for (at, change) in [3_000, 11_000, 18_000].into_iter().zip(changes) {
        let at = at + rng.below(3_000);
        let via = rng.below(spare.into()) as u8;
        edit(&mut plan, at, via, change);
        if rng.permille(200) {
            edit(&mut plan, at + rng.between(50, 2_000), via, Edit::Cancel);
        }
    }
    plan
}

/// Nodes join one after the other until there are a hundred.
pub fn hundred(seed: u64, shape: &mut Rng) -> Plan {
    const NODES: u8 = 100;
    const JOIN_MS: u64 = 4_000;
    let mut plan = cluster(seed, shape, &[3], 3, 0);
    plan.cluster.nodes = NODES;
    plan.cluster.spares = NODES - 3;
    plan.cluster.partitions = 128;
    plan.run_ms = u32::from(NODES) * JOIN_MS as u32;
    add_requests(&mut plan, BEGIN_MS, 50);
    scatter(&mut plan, &mut faults(seed), 120_000, node_fault);
    for node in 3..NODES {
        edit(&mut plan, u64::from(node - 1) * JOIN_MS, node % 3, Edit::Join { node });
    }
    plan
}

/// One node or link fails at a time. Soon afterwards, all requests to the other nodes succeed.
pub fn failover(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, N_FROM_3, 3, 0);
    let rng = &mut faults(seed);
    for at in [4_000, 19_000] {
        let pair = rng.some_of(plan.cluster.nodes, 2);
        let node = pair[0];
        let at = at + rng.below(1_000);
        let (fault, concerned) = match rng.below(6) {
            0 => (Fault::Crash { node, power: rng.permille(500) }, 1),
            1 => (Fault::Pause { node }, 1),
            2 => (Fault::DiskFull { node }, 1),
            3 => (Fault::DiskFailing { node }, 1),
            4 => (cut(vec![node], others(&plan, &[node]), rng.permille(500)), 1),
            _ => (cut(vec![node], vec![pair[1]], true), 0),
        };
        add(&mut plan, at, 9_000, fault);
        let time = at + 3_000..at + 8_000;
        must_succeed(&mut plan, |request| {
            time.contains(&request.at_ms.into()) && !pair[..concerned].contains(&request.via)
        });
    }
    plan
}

/// A rolling restart, or ring changes and barriers without any fault. No request fails.
pub fn planned(seed: u64, shape: &mut Rng) -> Plan {
    let rng = &mut faults(seed);
    let restarts = rng.permille(500);
    let mut plan = if restarts { cluster(seed, shape, N_FROM_3, 3, 0) } else { cluster(seed, shape, ANY_N, 1, 2) };
    must_succeed(&mut plan, |_| true);
    let members = members(&plan);
    if restarts {
        for node in 0..members {
            let at = 4_000 + 4_000 * u64::from(node) + rng.below(500);
            add(&mut plan, at, rng.between(1_000, 1_500), Fault::Restart { node });
        }
        return plan;
    }
    add_barriers(&mut plan);
    edit(&mut plan, rng.between(4_000, 8_000), 0, Edit::Join { node: members });
    edit(&mut plan, rng.between(12_000, 16_000), 0, Edit::Leave { node: rng.below(members.into()) as u8 });
    edit(&mut plan, 22_000, members, Edit::Join { node: members + 1 });
    edit(&mut plan, 22_000 + rng.below(1_000), members, Edit::Cancel);
    plan
}

/// An operator restarts all pods and scales the cluster, and no request fails. Or it replaces disks.
pub fn in_kubernetes(seed: u64, shape: &mut Rng) -> Plan {
    let planned = shape.permille(600);
    let mut plan =
        if planned { operator::in_kubernetes(seed, shape, 80_000, 1) } else { operator::replace(seed, shape) };
    plan.clients.clear();
    add_requests(&mut plan, 15_000, 80);
    if planned {
        must_succeed(&mut plan, |_| true);
        operator::add_event(&mut plan, 16_000, KubernetesEvent::Roll { template: "two".into() });
        operator::add_event(
            &mut plan,
            shape.between(16_000, 50_000),
            KubernetesEvent::Scale { replicas: shape.between(3, 5) as u32 },
        );
    }
    plan
}

/// The cluster and the faults of one of the scenarios above.
pub(super) fn any_faults(seed: u64, shape: &mut Rng) -> Plan {
    let scenarios: [fn(u64, &mut Rng) -> Plan; 7] = [crashes, takeovers, takeovers, network, disks, lost_disks, ring];
    shape.pick(&scenarios)(seed, shape)
}

/// A leader's writes reach neither follower. One of them begins to catch up, and the leader dies before it is done.
fn interrupted_catch_ups(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, &[3], 3, 0);
    let rng = &mut faults(seed);
    plan.cluster.nodes = 3;
    add_requests(&mut plan, BEGIN_MS, 8);
    for at in (4_000..28_000).step_by(4_000) {
        let [leader, near, far] = rng.some_of(3, 3)[..] else { unreachable!("three were asked for") };
        let slow_us = rng.between(20_000, 80_000) as u32;
        add(
            &mut plan,
            at,
            1_000,
            Fault::Bad { from: vec![near], to: vec![leader], slow_us, loss: 0, duplicate: 0, reorder: 0 },
        );
        add(&mut plan, at, 1_000, cut(vec![leader], vec![far], false));
        add(&mut plan, at + rng.between(20, 100), 1, Fault::Reset { one: leader, other: near });
        add(&mut plan, at + rng.between(200, 800), 1_200, Fault::Crash { node: leader, power: true });
    }
    plan
}

/// Most requests are writes of two items.
pub fn transfers(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = if shape.permille(500) { any_faults(seed, shape) } else { interrupted_catch_ups(seed, shape) };
    for request in plan.table.iter_mut().flat_map(|table| &mut table.requests) {
        if shape.permille(700) {
            request.what = RequestKind::Transfer;
        }
    }
    plan
}
