//! Nodes take turns to compact their stores.

use dynamo_maintenance::compaction::{CompactionTurn, SILENCE_MAX_US, TURN_MAX_US, rivals};
use dynamo_ring::{Member, NodeId, PartitionCount, Ring};
use dynamo_store::{CompactionPhase, CompactionStatus};
use dynamo_test_long::long;
use proptest::prelude::*;

fn id(node: usize) -> NodeId {
    NodeId(node as u128)
}

fn ring(nodes: usize, partitions: u32) -> Ring {
    let member = |node| Member { id: id(node), name: format!("n{node}"), zone: format!("z{}", node % 3), weight: 1 };
    Ring::bootstrap(3, PartitionCount::try_from(partitions).unwrap(), (0..nodes).map(member).collect()).unwrap()
}

struct Replica {
    turn: CompactionTurn,
    store: CompactionStatus,
    rivals: Vec<NodeId>,
    /// The requests that are on their way.
    asking: Vec<NodeId>,
    is_down: bool,
    is_silent: bool,
}

struct Replicas {
    all: Vec<Replica>,
    now: u64,
    requests: usize,
}

impl Replicas {
    fn of(ring: &Ring) -> Self {
        let replica = |node| Replica {
            turn: CompactionTurn::new(id(node)),
            store: CompactionStatus::default(),
            rivals: rivals(ring, id(node)).into_iter().collect(),
            asking: Vec::new(),
            is_down: false,
            is_silent: false,
        };
        Self { all: (0..ring.members().len()).map(replica).collect(), now: 0, requests: 0 }
    }

    /// Three replicas. The given ones have asked for the turn, in the given order.
    fn queue(order: &[usize]) -> Self {
        let mut replicas = Self::of(&ring(3, 8));
        for node in order {
            replicas.all[*node].store.phase = CompactionPhase::Waiting;
            replicas.settle();
        }
        replicas
    }

    /// Delivers one request of a node and its response, or else gives the node a tick.
    fn step(&mut self, node: usize) {
        let Some(rival) = self.all[node].asking.pop() else {
            let up = self.all[node].rivals.iter().copied().filter(|rival| !self.all[rival.0 as usize].is_down);
            let up = up.collect();
            let replica = &mut self.all[node];
            replica.asking = replica.turn.on_tick(&replica.store, || up, self.now);
            return;
        };
        self.requests += 1;
        let ticket = self.all[node].turn.claim().unwrap().ticket;
        let asked = &mut self.all[rival.0 as usize];
        if asked.is_silent {
            return self.all[node].turn.on_silence(rival, self.now);
        }
        let response = asked.turn.on_request(id(node), ticket);
        self.all[node].turn.on_response(rival, response);
    }

    /// Gives each node a tick, and delivers its requests.
    fn round(&mut self) {
        for node in 0..self.all.len() {
            self.step(node);
            while !self.all[node].asking.is_empty() {
                self.step(node);
            }
        }
    }

    /// Runs as many rounds as a handover may take. Returns the nodes that have the turn then.
    fn settle(&mut self) -> Vec<usize> {
        for _ in 0..4 {
            self.round();
        }
        self.holders()
    }

    fn holders(&self) -> Vec<usize> {
        let holders: Vec<usize> = (0..self.all.len()).filter(|node| self.all[*node].turn.is_held()).collect();
        let is_reached = |node: &&usize| !self.all[**node].is_down && !self.all[**node].is_silent;
        holders.iter().filter(is_reached).copied().collect()
    }

    fn assert_exclusion(&self) {
        let holders = self.holders();
        for node in &holders {
            assert!(holders.iter().all(|other| !self.all[*node].rivals.contains(&id(*other))), "{holders:?}");
        }
    }

    fn complete(&mut self, node: usize, next: CompactionPhase) {
        let store = &mut self.all[node].store;
        store.completed += 1;
        store.phase = next;
    }

    fn restart(&mut self, node: usize) {
        self.all[node].turn = CompactionTurn::new(id(node));
        self.all[node].asking = Vec::new();
    }
}

#[test]
fn nodes_get_the_turn_in_the_order_in_which_they_asked_and_for_one_compaction() {
    let mut replicas = Replicas::queue(&[2, 0, 1]);
    assert_eq!([0, 1, 2].map(|node| replicas.all[node].turn.waits_for()), [Some(id(2)), Some(id(0)), None]);
    for holder in [2, 0, 1, 2, 0] {
        assert_eq!(replicas.settle(), [holder]);
        replicas.complete(holder, CompactionPhase::Waiting);
    }
}

#[test]
fn a_store_that_fails_or_has_no_room_gives_the_turn_back() {
    let mut replicas = Replicas::queue(&[0, 1, 2]);
    replicas.all[0].store.failed += 1;
    assert_eq!(replicas.settle(), [1]);
    replicas.all[1].store.phase = CompactionPhase::NoRoom;
    assert_eq!(replicas.settle(), [2]);
}

#[test]
fn a_holder_that_is_down_or_restarts_frees_the_turn() {
    let mut replicas = Replicas::queue(&[0, 1, 2]);
    replicas.all[0].is_down = true;
    assert_eq!(replicas.settle(), [1]);
    replicas.restart(1);
    replicas.all[1].store.phase = CompactionPhase::Idle;
    assert_eq!(replicas.settle(), [2]);
}

#[test]
fn a_silent_rival_and_a_stuck_compaction_block_others_only_for_some_time() {
    for (is_silent, limit) in [(true, SILENCE_MAX_US), (false, TURN_MAX_US)] {
        let mut replicas = Replicas::queue(&[0, 1]);
        replicas.all[0].is_silent = is_silent;
        for (now, is_held) in [(0, false), (limit - 1, false), (limit, true)] {
            replicas.now = now;
            assert_eq!(replicas.settle().contains(&1), is_held, "silent: {is_silent}, at {now}");
        }
    }
}

#[test]
fn a_hundred_nodes_ask_nothing_while_idle_and_one_rival_each_while_they_wait() {
    let mut replicas = Replicas::of(&ring(100, 1024));
    assert_eq!((replicas.settle(), replicas.requests), (vec![], 0));
    for replica in &mut replicas.all {
        replica.store.phase = CompactionPhase::Waiting;
    }
    let holders = replicas.settle().len();
    replicas.requests = 0;
    replicas.round();
    assert_eq!(replicas.requests, 100 - holders);
}

#[test]
fn nodes_that_share_no_partition_compact_at_the_same_time() {
    let mut replicas = Replicas::of(&ring(6, 64));
    // These two are in one zone, and each zone has one replica of a partition.
    for node in [0, 3] {
        replicas.all[node].store.phase = CompactionPhase::Waiting;
    }
    assert_eq!(replicas.settle(), [0, 3]);
}

proptest! {
    #[long]
    #[test]
    fn two_rivals_never_have_the_turn_together_and_each_node_gets_it(
        nodes in 3..7_usize,
        events in prop::collection::vec((0..60_usize, 0..16_u8), 0..600),
    ) {
        let mut replicas = Replicas::of(&ring(nodes, 16));
        for (node, event) in events {
            let node = node % nodes;
            match event {
                0 => replicas.restart(node),
                1 | 2 => replicas.all[node].store.phase = CompactionPhase::Waiting,
                3 | 4 if replicas.all[node].turn.is_held() => replicas.complete(node, CompactionPhase::Idle),
                _ => replicas.step(node),
            }
            replicas.assert_exclusion();
        }
        // Even if each node wants the next turn at once.
        for replica in &mut replicas.all {
            replica.store.phase = CompactionPhase::Waiting;
        }
        let mut served = vec![false; nodes];
        for _ in 0..3 * nodes {
            let holders = replicas.settle();
            replicas.assert_exclusion();
            for holder in holders {
                served[holder] = true;
                replicas.complete(holder, CompactionPhase::Waiting);
            }
        }
        prop_assert_eq!(served, vec![true; nodes]);
    }
}
