//! What a node says about itself reaches all nodes, whatever the network does (§4.8.1, 4.8.2).

use dynamo_gossip::{Gossip, Load, Message, PeerState, Target};
use dynamo_test_hosts::gossip::{Health, ROUND, SETTINGS, World, address, id, info};
use dynamo_test_long::long;
use proptest::prelude::*;

/// A rumour in a cluster of n nodes needs about log2 n + ln n rounds. With 30 % of messages and receipts lost, about
/// half of the exchanges fail, so it takes twice as many. Four rounds for each doubling are more than enough. The rest
/// is for finding a seed, and for bad luck: of 3000 clusters with five nodes the slowest needed 10 rounds, and of 300
/// with fifty nodes 14.
fn bound(nodes: usize) -> u64 {
    8 + 4 * u64::from(nodes.next_power_of_two().ilog2())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, failure_persistence: None, ..ProptestConfig::default() })]

    #[long]
    #[test]
    fn fifty_nodes_that_know_only_seeds_come_to_know_each_other(seed in any::<u64>(), loss in 0..=30u64) {
        let mut world = World::of_seeded(50, &[0, 1, 2], seed);
        world.loss = loss;
        world.rounds_until(bound(50), "all know all", World::all_know_all);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn five_nodes_that_know_only_seeds_come_to_know_each_other(
        seed in any::<u64>(), loss in 0..=30u64, doubled in 0..=30u64, late in any::<bool>(),
    ) {
        let mut world = World::of_seeded(5, &[0, 1], seed);
        world.loss = loss;
world.doubled = doubled;
        if late {
            world.delay = 2 * ROUND;
        }
        world.rounds_until(bound(5) + if late { 10 } else { 0 }, "all know all", World::all_know_all);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn halves_that_came_up_apart_find_each_other_by_the_seeds(seed in any::<u64>(), loss in 0..=30u64) {
        let mut world = World::of_seeded(8, &[0, 4], seed);
        for (left, right) in (0..4).flat_map(|left| (4..8).map(move |right| (left, right))) {
            world.cut_both_ways(left, right);
        }
        world.run(15);
        assert!(!(0..4).any(|node| world.gossip(node).info(id(5)).is_some()), "apart");
        world.heal();
        world.loss = loss;
        world.rounds_until(bound(8), "all know all", World::all_know_all);
    }

    #[long]
    #[test]
    fn a_newcomer_that_knows_one_node_is_soon_known_by_all(seed in any::<u64>(), loss in 0..=30u64) {
        let mut world = World::of_members(10, seed);
        world.stop(9, Health::Gone);
        world.run(10);
        world.loss = loss;
        let newcomer = dynamo_gossip::NodeInfo { id: id(99), peer_addr: "new:1".into(), ..info(9) };
        world.restart_as(9, id(99), Gossip::new(newcomer, 1, vec![address(3)], Vec::new(), SETTINGS));
        world.rounds_until(bound(10), "all know the newcomer, and it knows all", World::all_know_all);
    }
}

/// How many messages of each kind are sent in one round.
fn quiet_round(world: &mut World) -> (usize, usize) {
    world.sent.clear();
    world.run(1);
    let mut requests = 0;
    let mut responses = 0;
    for (from, to, message) in &world.sent {
        match (to, message) {
            (Target::Node(_), Message::Digest(_)) => requests += 1,
            (Target::Node(_), Message::Delta { nodes, digest: Some(_) }) if nodes.is_empty() => responses += 1,
            _ => panic!("{from:?} has nothing new, and yet tells {to:?} {message:?}"),
        }
    }
    (requests, responses)
}

#[long]
#[test]
fn with_nothing_new_a_round_is_one_request_and_one_empty_answer_for_each_node() {
    for nodes in [2, 5, 30] {
        let mut world = World::of_seeded(nodes, &[0, 1], nodes as u64);
        let settled = |world: &World| {
            let all_up = |node| (0..nodes).all(|other| world.state(node, other) == PeerState::Up);
            world.all_know_all() && (0..nodes).all(all_up)
        };
        world.rounds_until(60, "all know and hear all", settled);
        // A peer that has not shown yet that it knows a node's address is told once more before it is asked.
        world.run(20 * nodes as u64);
        for _ in 0..10 {
            let (requests, responses) = quiet_round(&mut world);
            assert_eq!(requests, nodes);
            // A response may be under way at either end of the round.
            assert!(responses.abs_diff(nodes) <= nodes.div_ceil(4), "{responses} answers of {nodes} nodes");
        }
    }
}

#[test]
fn a_dead_node_costs_each_other_one_request_and_its_two_helpers_a_round() {
    let mut world = World::of_seeded(6, &[0, 1], 5);
    world.run(100);
    world.stop(5, Health::Gone);
    let down = |world: &World| (0..5).all(|node| world.state(node, 5) == PeerState::Down);
    world.rounds_until(120, "down", down);
    world.run(2);
    world.sent.clear();
    world.run(10);
    let of = |kind: fn(&Message) -> bool| world.sent.iter().filter(|(.., message)| kind(message)).count();
    assert_eq!(of(|message| matches!(message, Message::Digest(_))), 10 * 5 * 2, "one answering peer, one silent one");
    assert_eq!(of(|message| matches!(message, Message::PingRequest { .. })), 10 * 5 * 2);
    assert!(of(|message| matches!(message, Message::Ping { .. })).abs_diff(10 * 5 * 2) <= 5);
    assert_eq!(
        of(|message| matches!(message, Message::Buckets(_) | Message::PingReply { .. } | Message::Ack { .. })),
        0
    );
}

/// All nodes take writes, so what they store changes all the time.
#[long]
#[test]
fn two_hundred_nodes_under_load_tell_each_other_little_and_all_of_them_hear_it() {
    let nodes = 200;
    let mut world = World::of_members(nodes, 7);
    world.rounds_until(30, "all know all", World::all_know_all);
    world.run(60);
    let mut entries = Vec::new();
    for round in 0..50 {
        for node in 0..nodes {
            let load = Load { keys: round, ..Load::default() };
            world.at(node, |gossip, now, _| gossip.set_load(load, now));
        }
        world.sent.clear();
        world.run(1);
        entries.extend(world.sent.iter().filter_map(|(.., message)| match message {
            Message::Digest(digest) | Message::Delta { digest: Some(digest), .. } => Some(digest.entries.len()),
            _ => None,
        }));
    }
    entries.sort_unstable();
    let median = entries[entries.len() / 2];
    assert!(median <= 100, "a digest names {median} of {nodes} nodes");
    let keys_known = |knows, of| world.gossip(knows).info(id(of)).expect("it is known").load.keys;
    let oldest = (0..nodes * nodes).map(|pair| keys_known(pair % nodes, pair / nodes)).min();
    assert!(oldest >= Some(10), "in 50 rounds each had something to say twice, and it is known: {oldest:?}");
}

#[test]
fn what_a_few_nodes_store_is_news_each_second_and_that_they_hold_hints_at_once() {
    let mut alone = Gossip::new(info(0), 1, Vec::new(), (1..100).map(info).collect(), SETTINGS);
    let mut publish = |keys, hints_held, now_s: f64| {
        alone.set_load(Load { keys, hints_held, ..Load::default() }, (now_s * 1e6) as u64);
        let load = alone.info(id(0)).unwrap().load;
        (load.keys, load.hints_held)
    };
    assert_eq!(publish(1, 0, 1.0), (1, 0));
    assert_eq!(publish(2, 0, 13.0), (1, 0), "eight of a hundred a second");
    assert_eq!(publish(3, 0, 13.6), (3, 0));
    assert_eq!(publish(4, 5, 14.0), (4, 5));
    assert_eq!(publish(5, 6, 15.0), (4, 5));
    assert_eq!(publish(5, 0, 16.0), (5, 0));
}

/// The seed's configuration does not name the nodes that joined later, so only they can make the first step.
#[test]
fn a_seed_that_restarts_learns_again_of_the_nodes_that_joined_later() {
    for seed in 0..20 {
        let mut world = World::of_seeded(3, &[0], seed);
        let settled = world.now + 30 * ROUND;
        world.rounds_until(40, "all have answered all", |world| world.now >= settled);
        world.restart(0, Gossip::new(info(0), 2, vec![address(0)], Vec::new(), SETTINGS));
        world.rounds_until(30, "all know all", World::all_know_all);
    }
}

#[test]
fn all_learn_of_a_strained_node_and_forget_it_when_it_is_down() {
    let mut world = World::of_members(3, 1);
    world.at(2, |gossip, _, _| gossip.set_self(|info| info.is_strained = true));
    world.run(10);
    for node in 0..3 {
        world.at(node, |gossip, _, _| assert_eq!(gossip.strained().next().unwrap().id, info(2).id));
    }
    world.stop(2, Health::Crashed);
    world.run(10);
    world.at(0, |gossip, _, _| assert_eq!(gossip.strained().next(), None));
}
