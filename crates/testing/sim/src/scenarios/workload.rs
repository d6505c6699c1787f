//! The clients' operations, and scenarios about them.

use crate::{
    fault::{Fault, TimedFault},
    plan::{
        BucketPlan, ClusterPlan, DurabilityPlan, NetworkPlan, OpKind, Plan, PlannedOp, buffer_bytes, collect_every_ms,
    },
    rng::{Purpose, Rng},
};

/// When clients begin, milliseconds. The nodes know each other by then.
pub const BEGIN_MS: u32 = 2_000;

/// The proportions of the clients' operations.
#[derive(Clone, Copy)]
pub struct Mix {
    pub clients: u8,
    /// The average number of operations of one client in a second.
    pub per_second: u32,
    /// How many of 100 operations are gets. The next three fields count the other kinds.
    pub get: u32,
    pub put: u32,
    pub blind: u32,
    pub update: u32,
    /// How many of 100 operations begin at any node. The others begin at a replica.
    pub anywhere: u32,
}

impl Mix {
    /// The usual mix: about half are reads. The rest of the 100 are deletes.
    pub const USUAL: Self = Self { clients: 6, per_second: 4, get: 45, put: 12, blind: 12, update: 25, anywhere: 50 };
}

/// Five nodes with three buckets, and no faults.
pub fn five_nodes(seed: u64, rng: &mut Rng, run_ms: u32) -> Plan {
    Plan {
        scenario: String::new(),
        seed,
        cluster: ClusterPlan {
            nodes: 5,
            spares: 0,
            zones: *rng.pick(&[1, 3, 5]),
            replication: 3,
            partitions: 16,
            durability: DurabilityPlan::Fsync,
            hints_bytes_max: 16 << 20,
            siblings_max: 60,
            collect_every_ms: collect_every_ms(),
            quorum_read_every_ms: 0,
            knows_founding: false,
            buffer_bytes: buffer_bytes(),
            slow_flushes: false,
            more_shards: if seed % 3 == 2 { 3 } else { 0 },
        },
        network: NetworkPlan {
            latency_us: rng.between(50, 1_000) as u32,
            jitter_us: rng.between(20, 2_000) as u32,
            zone_us: 0,
        },
        buckets: vec![BucketPlan::DEFAULT, BucketPlan::STRICT, BucketPlan::LATEST],
        typed: false,
        keys: rng.between(6, 40) as u16,
        value_bytes: 16,
        run_ms,
        settle_ms: 90_000,
        clients: Vec::new(),
        faults: Vec::new(),
        edits: Vec::new(),
        kubernetes: None,
        table: None,
        calls: Vec::new(),
        backups: Vec::new(),
        regions: None,
        consumer: None,
        progress: None,
    }
}

/// Adds operations for a plan's clients until the end of the run.
pub fn fill(plan: &mut Plan, mix: Mix) {
    plan.clients = (0..mix.clients).map(|client| ops(plan, mix, client)).collect();
}

/// The operations of one client, from a random stream of its own.
fn ops(plan: &Plan, mix: Mix, client: u8) -> Vec<PlannedOp> {
    let mut rng = Rng::new(plan.seed, Purpose::Clients, client.into());
    let mean_ms = 1000 / mix.per_second.max(1);
    let mut ops = Vec::new();
    let mut at_ms = BEGIN_MS + rng.below(u64::from(mean_ms)) as u32;
    while at_ms < plan.run_ms {
        let what = match rng.below(100) as u32 {
            share if share < mix.get => OpKind::Get,
            share if share < mix.get + mix.put => OpKind::Put,
            share if share < mix.get + mix.put + mix.blind => OpKind::BlindPut,
            share if share < mix.get + mix.put + mix.blind + mix.update => OpKind::Update,
            _ => OpKind::Delete,
        };
        // The lower of two random keys, so that some keys are used more than others.
        let key = rng.below(plan.keys.into()).min(rng.below(plan.keys.into())) as u16;
        let anywhere = rng.below(100) < u64::from(mix.anywhere);
        let via = anywhere.then(|| rng.below(plan.cluster.nodes.into()) as u8);
        ops.push(PlannedOp { at_ms, key, what, via });
        at_ms += rng.between(1, u64::from(2 * mean_ms)) as u32;
    }
    ops
}

/// A stream of random numbers for faults only.
pub fn faults(seed: u64) -> Rng {
    Rng::new(seed, Purpose::Faults, 0)
}

/// Adds a fault.
pub fn add(plan: &mut Plan, at_ms: u64, for_ms: u64, what: Fault) {
    plan.faults.push(TimedFault { at_ms: at_ms as u32, for_ms: for_ms as u32, what });
}

/// Eight clients write three keys, often without a context, so the keys reach their limit of siblings.
pub fn hot_keys(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 40_000);
    plan.keys = 3;
    plan.cluster.siblings_max = 12;
    fill(&mut plan, Mix { clients: 8, per_second: 5, get: 30, put: 20, blind: 25, update: 20, anywhere: 80 });
    super::nodes::crash_some(&mut plan, 2);
    super::network::cut_some(&mut plan, 2);
    plan
}

/// A third of the operations are deletes, which race with writes and with hints.
pub fn deletes(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 45_000);
    plan.keys = 8;
    fill(&mut plan, Mix { get: 25, put: 10, blind: 10, update: 20, ..Mix::USUAL });
    super::nodes::crash_some(&mut plan, 3);
    super::network::cut_some(&mut plan, 2);
    plan
}

/// The cluster is cut in two for a long time. Each side writes, and deletes what it has read, without knowing what the
/// other side does.
pub fn deletes_apart(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 150_000);
    plan.keys = 10;
    plan.buckets = vec![BucketPlan { w: Some(1), ..BucketPlan::DEFAULT }, BucketPlan::DEFAULT, BucketPlan::LATEST];
    fill(&mut plan, Mix { per_second: 2, get: 20, put: 10, blind: 15, update: 15, anywhere: 100, ..Mix::USUAL });
    let mut rng = faults(seed);
    let few = rng.between(1, 2) as usize;
    let (from, to) = super::network::split_endpoints(&mut rng, &plan, few);
    let at = rng.between(5_000, 15_000);
    let lasts = rng.between(90_000, 120_000);
    add(&mut plan, at, lasts, Fault::Cut { from, to, both: true, flap_ms: 0 });
    // A node that may hold hints loses power before it can deliver them, and comes back with them later.
    let node = rng.below(5) as u8;
    add(&mut plan, at + rng.between(1_000, lasts), rng.between(1_000, 20_000), Fault::Crash { node, power: true });
    plan
}

/// Nearly all operations read a key and replace what they have read.
pub fn sets(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 45_000);
    plan.keys = 10;
    plan.buckets = vec![BucketPlan::DEFAULT, BucketPlan::STRICT];
    fill(&mut plan, Mix { clients: 10, per_second: 3, get: 10, put: 0, blind: 0, update: 90, anywhere: 60 });
    super::nodes::crash_some(&mut plan, 3);
    super::network::cut_some(&mut plan, 3);
    plan
}

/// One replica after the other is away for a short time. So the same fallbacks mint versions for the same keys again
/// and again.
pub fn forgetful(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 60_000);
    plan.keys = 6;
    plan.buckets = vec![BucketPlan { w: Some(1), ..BucketPlan::DEFAULT }, BucketPlan::DEFAULT];
    fill(&mut plan, Mix { get: 20, put: 15, blind: 35, update: 25, anywhere: 100, ..Mix::USUAL });
    let mut rng = faults(seed);
    let mut at = 4_000;
    while at + 8_000 < u64::from(plan.run_ms) {
        let lasts = rng.between(1_500, 3_500);
        for node in rng.some_of(5, 3) {
            add(&mut plan, at, lasts, Fault::Crash { node, power: false });
        }
        at += lasts + rng.between(4_000, 8_000);
    }
    plan
}

/// With W = 1, a hint may be the only copy. Its replica loses power again while it receives the hint.
pub fn flapping_replicas(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = five_nodes(seed, shape, 60_000);
    plan.keys = 12;
    plan.buckets = vec![BucketPlan { w: Some(1), ..BucketPlan::DEFAULT }];
    fill(&mut plan, Mix { per_second: 6, get: 15, put: 20, blind: 35, update: 25, anywhere: 100, ..Mix::USUAL });
    let mut rng = faults(seed);
    for node in 0..5 {
        let times = rng.between(50, 200) as u32;
        add(&mut plan, 2_500, 60_000, Fault::DiskSlow { node, times });
    }
    let mut at = 4_000;
    while at + 8_000 < u64::from(plan.run_ms) {
        let away = rng.between(1_500, 4_000);
        let back = rng.between(60, 700);
        for node in rng.some_of(5, 4) {
            add(&mut plan, at, away, Fault::Crash { node, power: true });
            add(&mut plan, at + away + back, 1_000, Fault::Crash { node, power: true });
        }
        at += away + back + rng.between(3_000, 6_000);
    }
    plan
}
