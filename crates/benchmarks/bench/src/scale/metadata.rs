//! Computes what a node has to know about the others, by the size of the cluster: the rounds and bytes of gossip, the
//! ring, and contexts. It runs in virtual time, so the results do not depend on the machine.

use bytes::Bytes;
use dynamo_gossip::{Load, Message, NodeInfo};
use dynamo_node::gossip_wire;
use dynamo_ring::{
    Member, NodeId, PartitionCount, Ring, planner,
    ring_config::{Move, Proposed, RingConfig},
};
use dynamo_test_hosts::gossip::{self as gossip_world, World};
use dynamo_version::{Actor, Causality, ContextCodec, Dot, Mode, Payload, SiblingSet, Timestamp};
use prost::Message as _;
use serde::{Deserialize, Serialize};

/// Far more rounds than it takes until every node knows everything.
const ROUNDS_MAX: u64 = 200;
/// The rounds whose bytes are counted.
const COUNTED: u64 = 10;
/// The rounds until nodes publish their stored amounts at a steady rate.
const STEADY: u64 = 30;

/// The results for gossip with this many nodes. A round is a second. Each pair has the median and the highest value of
/// all runs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Gossiped {
    /// The number of nodes.
    pub nodes: usize,
    /// The number of runs, each with another seed.
    pub runs: u64,
    /// Rounds until nodes that know three addresses know each other.
    pub rounds_strangers: (u64, u64),
    /// Rounds until all nodes know a new fact about one of them.
    pub rounds_news: (u64, u64),
    /// Bytes that a node sends while nothing happens.
    pub bytes_per_s: usize,
    /// Bytes that a node sends while clients write to all nodes.
    pub busy_bytes_per_s: usize,
    /// The size of the facts about all nodes.
    pub lines_bytes: usize,
}

/// The size of the ring configuration, on which nodes vote, and which they store and send. N = 3.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Planned {
    /// The number of nodes.
    pub nodes: usize,
    /// Q
    pub partitions: u32,
    /// The size without a change.
    pub settled_bytes: usize,
    /// The size while one more node joins.
    pub joining_bytes: usize,
    /// The number of steps of this change.
    pub steps: usize,
}

/// The size of a key's history.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Written {
    /// The number of nodes that coordinated its writes.
    pub actors: usize,
    /// The number of concurrent versions.
    pub siblings: usize,
    /// The size of the context that a client gets and sends back.
    pub context_bytes: usize,
    /// What is stored besides the values.
    pub beside_bytes: usize,
}

fn median(mut all: Vec<u64>) -> (u64, u64) {
    all.sort_unstable();
    (all[all.len() / 2], *all.last().expect("there are runs"))
}

/// Runs gossip between new nodes that know three addresses. No message is lost.
pub fn gossip(nodes: usize, runs: u64) -> Gossiped {
    let mut strangers = Vec::new();
    let mut news = Vec::new();
    let mut quiet = 0;
    let mut busy = 0;
    let mut lines = 0;
    let a_node = |bytes: usize| bytes / (COUNTED * runs) as usize / nodes;
    for seed in 0..runs {
        let mut world = World::of_strangers(nodes, &[0, 1, 2], seed);
        (0..nodes).for_each(|node| world.at(node, |gossip, _, _| gossip.set_self(|info| introduce(info, node))));
        strangers.push(rounds_until_all_know_all(&mut world));
        // Nodes send their facts once more to addresses that have not shown yet that they know them. This has to end
        // first.
        run(&mut world, if nodes > 100 { 60 } else { 10 * nodes as u64 });
        world.at(nodes / 2, |gossip, _, _| gossip.set_self(|info| info.weight += 1));
        news.push(rounds_until_all_know_all(&mut world));
        run(&mut world, 5);
        quiet += run(&mut world, COUNTED);
        run_busy(&mut world, STEADY);
        busy += run_busy(&mut world, COUNTED);
        lines = (0..nodes).filter_map(|node| world.gossip(0).info(gossip_world::id(node)).map(line)).sum::<usize>();
    }
    Gossiped {
        nodes,
        runs,
        rounds_strangers: median(strangers),
        rounds_news: median(news),
        bytes_per_s: a_node(quiet),
        busy_bytes_per_s: a_node(busy),
        lines_bytes: lines,
    }
}

/// Sets the facts that nodes in Kubernetes publish, with certificates of the cluster's own authority.
fn introduce(info: &mut NodeInfo, node: usize) {
    let Member { name, zone, .. } = member(node);
    let certificate = |of: usize| format!("{of:064x}");
    info.client_addr = format!("{name}:7400");
    info.name = name;
    info.zone = zone;
    info.certificate = certificate(node);
    info.certificate_until_s = 1_800_000_000;
    let authority = certificate(usize::MAX);
    info.trusted = vec![authority.clone()];
    info.certificate_signed_by = authority;
}

/// As [`run`], while the stored amount of each node changes in each round.
fn run_busy(world: &mut World, rounds: u64) -> usize {
    let mut round = |_| {
        for node in 0..world.len() {
            let stored = world.now / 1_000 + node as u64;
            let load = Load { keys: stored, bytes: stored << 10, disk_free: 100 << 30, ..Load::default() };
            world.at(node, |gossip, now, _| gossip.set_load(load, now));
        }
        run(world, 1)
    };
    (0..rounds).map(&mut round).sum()
}

/// Runs rounds, and returns the bytes that were sent. It goes round by round, because the world keeps all messages.
fn run(world: &mut World, rounds: u64) -> usize {
    let round = |_| {
        world.run(1);
        world.sent.drain(..).map(|(.., message)| sent(&message)).sum::<usize>()
    };
    (0..rounds).map(round).sum()
}

fn rounds_until_all_know_all(world: &mut World) -> u64 {
    for round in 0..ROUNDS_MAX {
        if world.all_know_all() {
            return round;
        }
        run(world, 1);
    }
    panic!("news do not reach everybody in {ROUNDS_MAX} rounds");
}

fn sent(message: &Message) -> usize {
    gossip_wire::to_wire(message.clone()).encoded_len()
}

/// The size of a node's own facts in a message.
fn line(info: &NodeInfo) -> usize {
    sent(&Message::Delta { nodes: vec![(info.clone(), Default::default())], digest: None })
}

fn member(number: usize) -> Member {
    let id = NodeId((number as u128 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835));
    let name = format!("shop-zone-{}-{}.shop-nodes.default.svc", number % 3, number / 3);
    Member { id, name, zone: format!("zone-{}", number % 3), weight: 1 }
}

/// The ring configuration for this many nodes, and while one more joins.
pub fn ring(nodes: usize, partitions: u32) -> Planned {
    let count = PartitionCount::try_from(partitions).expect("a power of two");
    let mut members: Vec<Member> = (0..nodes).map(member).collect();
    let ring = Ring::bootstrap(3, count, members.clone()).expect("a ring");
    let joins = member(nodes);
    members.push(joins.clone());
    let plan = planner::plan(&ring, &members).expect("a plan");
    let moves = |step: planner::Step| {
        step.moved.iter().map(|moved| Move { partition: moved.partition, to: moved.to }).collect()
    };
    let steps: Vec<Vec<Move>> = planner::steps(&plan, partitions as usize / 16).into_iter().map(moves).collect();
    let settled = RingConfig::first(ring);
    let settled_bytes = settled.encode().len();
    let count = steps.len();
    let what = "a node joins".to_owned();
    let incarnations = [(joins.id, 1)].into_iter().collect();
    let proposed = Proposed {
        what,
        members: plan.ring().members().to_vec(),
        steps,
        lost: Vec::new(),
        accept_loss: false,
        incarnations,
    };
    let changing = settled.begin(1, proposed).expect("a change");
    Planned { nodes, partitions, settled_bytes, joining_bytes: changing.encode().len(), steps: count }
}

fn actor(number: usize) -> Actor {
    Actor { node: member(number).id.0, incarnation: 1_790_000_000_000_000, key_epoch: 70_000 + number as u64 }
}

/// The history of a key that this many nodes wrote one after the other. The last `siblings` writes are concurrent.
pub fn context(actors: usize, siblings: usize) -> Written {
    let mut set = SiblingSet::new();
    let mut seen = Causality::new();
    for number in 0..actors {
        if number <= actors - siblings {
            seen = set.causality().clone();
        }
        let dot = Dot { actor: actor(number), counter: 1_000 };
        set.write(&seen, dot, Timestamp(number as u64), Payload::Value(Bytes::new()), Mode::Siblings);
    }
    assert_eq!(set.siblings().len(), siblings);
    let context = ContextCodec::new(b"sixteen bytes ok", "shop").seal("carts", b"17", set.causality(), Timestamp(9));
    Written { actors, siblings, context_bytes: context.len(), beside_bytes: set.encode().len() }
}
