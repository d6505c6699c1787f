//! The table of buckets. The tables that earlier releases have stored become the same everywhere, until the members
//! have agreed on one.

use std::collections::BTreeSet;

use dynamo_gossip::{
    BUCKETS_MAX, Bucket, BucketMode, BucketState, BucketTable, Creation, Digest, Effect, Effects, Founding, Gossip,
    Message,
};
use dynamo_ring::{Member, NodeId, PartitionCount, Ring, ring_config::RingConfig};
use dynamo_test_hosts::gossip::{SETTINGS, World, id, info};
use dynamo_test_long::long;
use proptest::prelude::*;

pub fn bucket(name: &str, created_ms: u64, node: usize) -> Bucket {
    let name = name.to_owned();
    let created = (created_ms, id(node));
    Bucket {
        name,
        mode: BucketMode::Siblings,
        r: None,
        w: None,
        strict: false,
        created,
        generation: 0,
        state: BucketState::Live,
    }
}

/// Few names, times and creators, so that many buckets clash. Even two buckets with the same creation may differ in
/// their settings.
pub fn any_bucket() -> impl Strategy<Value = Bucket> {
    let quorum = || prop::option::of(0..3u8);
    let mode = prop::sample::select(vec![BucketMode::Siblings, BucketMode::LastWriteWins]);
    let parts = ("[a-d]", mode, quorum(), quorum(), any::<bool>(), 0..3u64, 0..3u128);
    parts.prop_map(|(name, mode, r, w, strict, ms, node)| Bucket {
        name,
        mode,
        r,
        w,
        strict,
        created: (ms, NodeId(node)),
        generation: 0,
        state: BucketState::Live,
    })
}

pub fn table(buckets: &[Bucket]) -> BucketTable {
    let mut table = BucketTable::default();
    table.merge(buckets.to_vec());
    table
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn tables_are_the_same_in_whatever_order_and_however_often_buckets_came(
        some in prop::collection::vec(any_bucket(), 0..8), others in prop::collection::vec(any_bucket(), 0..8),
    ) {
        let mut one = table(&some);
        one.merge(others.clone());
        let mut two = table(&others);
        for bucket in some.iter().rev() {
            two.merge([bucket.clone()]);
        }
        prop_assert_eq!(&one, &two);
        prop_assert_eq!(one.digest(), two.digest());
        prop_assert!(!one.merge(some) && !one.merge(two.iter().cloned()), "nothing of it is new");
    }

    #[test]
    fn different_tables_have_different_digests(
        some in prop::collection::vec(any_bucket(), 0..4), others in prop::collection::vec(any_bucket(), 0..4),
    ) {
        let one = table(&some);
let two = table(&others);
        prop_assert_eq!(one == two, one.digest() == two.digest());
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, failure_persistence: None, ..ProptestConfig::default() })]

    #[long]
    #[test]
    fn a_bucket_created_on_both_sides_of_a_partition_has_one_winner(
        seed in any::<u64>(), left in any_bucket(), right in any_bucket(), loss in 0..=30u64,
    ) {
        let mut world = World::of_members(6, seed);
        world.loss = loss;
        world.run(5);
        part(&mut world);
        let left = Bucket { name: "orders".into(), created: (left.created.0, id(0)), ..left };
        let right = Bucket { name: "orders".into(), created: (right.created.0, id(5)), ..right };
        create(&mut world, 0, &left);
        create(&mut world, 5, &right);
        world.run(10);
        world.heal();
        world.rounds_until(40, "one table", World::same_buckets);
        let winner = if left.created < right.created { &left } else { &right };
        prop_assert_eq!(world.gossip(3).buckets().get("orders"), Some(winner));
    }
}

pub fn part(world: &mut World) {
    for left in 0..3 {
        for right in 3..6 {
            world.cut_both_ways(left, right);
        }
    }
}

/// Changes a node's table without a vote, as an earlier release does.
pub fn change<T>(gossip: &mut Gossip, effects: &mut Effects, change: impl FnOnce(&mut BucketTable) -> T) -> T {
    let mut table = gossip.buckets().clone();
    let result = change(&mut table);
    gossip.merge_buckets(table.entries().cloned().collect(), effects);
    result
}

pub fn create(world: &mut World, node: usize, bucket: &Bucket) {
    let creation = world.at(node, |gossip, _, effects| {
        let creation = change(gossip, effects, |table| table.create(bucket.clone()));
        gossip.spread_now(effects);
        creation
    });
    assert_eq!(creation, Creation::Created);
}

#[test]
fn buckets_created_everywhere_at_once_are_soon_known_everywhere() {
    let mut world = World::of_seeded(20, &[0], 1);
    world.loss = 20;
    world.run(20);
    for node in 0..20 {
        create(&mut world, node, &bucket(&format!("of-{node}"), 7, node));
    }
    world.rounds_until(30, "one table", |world| world.same_buckets() && world.gossip(0).buckets().iter().count() == 20);
}

#[test]
fn creating_is_idempotent_and_changes_nothing_that_is_there() {
    let mut gossip = Gossip::new(info(0), 1, Vec::new(), Vec::new(), SETTINGS);
    let mut effects = Effects::new();
    let first = bucket("orders", 5, 0);
    assert_eq!(change(&mut gossip, &mut effects, |table| table.create(first.clone())), Creation::Created);
    assert_eq!(effects, [Effect::BucketsChanged]);
    assert_eq!(
        change(&mut gossip, &mut effects, |table| table.create(bucket("orders", 1, 9))),
        Creation::Same,
        "whoever created it"
    );
    let other = Bucket { r: Some(1), ..first.clone() };
    assert_eq!(change(&mut gossip, &mut effects, |table| table.create(other)), Creation::Conflict(first.clone()));
    assert_eq!(effects.len(), 1, "nothing changed");
    assert_eq!(gossip.buckets().get("orders"), Some(&first));
}

#[test]
fn a_restored_table_is_there_from_the_start() {
    let mut gossip = Gossip::new(info(0), 1, Vec::new(), Vec::new(), SETTINGS);
    gossip.restore_buckets(vec![bucket("orders", 5, 0)]);
    assert_eq!(gossip.buckets().clone().create(bucket("orders", 8, 0)), Creation::Same);
}

fn many(range: std::ops::Range<usize>) -> Vec<Bucket> {
    // The later buckets come first by name, so that age decides and not the alphabet.
    range.map(|number| bucket(&format!("b{:05}", 99_999 - number), number as u64, 0)).collect()
}

#[test]
fn a_full_table_takes_no_more_and_those_created_apart_leave_the_same_ones_everywhere() {
    let mut full = table(&many(0..BUCKETS_MAX));
    assert_eq!(full.create(bucket("one-more", 1, 0)), Creation::Full);
    let mut in_order = table(&many(0..3_000));
    let mut backwards = BucketTable::default();
    for part in many(0..3_000).chunks(100).rev() {
        backwards.merge(part.to_vec());
    }
    assert_eq!(in_order, backwards);
    assert_eq!(in_order, table(&many(0..2 * BUCKETS_MAX)), "the earliest stay");
    assert!(!in_order.merge(many(2_500..3_000)), "what finds no room is no change");
}

#[test]
fn nodes_with_too_many_buckets_between_them_do_not_send_their_tables_to_and_fro_for_ever() {
    let mut world = World::of_members(2, 3);
    world.run(5);
    world.cut_both_ways(0, 1);
    world.at(0, |gossip, _, _| gossip.restore_buckets(many(0..2_000)));
    world.at(1, |gossip, _, _| gossip.restore_buckets(many(1_500..3_500)));
    world.heal();
    world.run(5);
    assert!(world.same_buckets());
    world.sent.clear();
    world.run(5);
    assert!(!world.sent.iter().any(|(.., message)| matches!(message, Message::Buckets(_))));
}

#[test]
fn one_table_in_answer_to_one_makes_both_the_same() {
    let table_of = |gossip: &Gossip| Message::Buckets(gossip.buckets().iter().cloned().collect());
    let mut one = Gossip::new(info(0), 1, Vec::new(), vec![info(1)], SETTINGS);
    let mut other = Gossip::new(info(1), 1, Vec::new(), vec![info(0)], SETTINGS);
    one.restore_buckets(vec![bucket("mine", 1, 0)]);
    other.restore_buckets(vec![bucket("yours", 1, 1)]);
    let mut effects = Effects::new();
    other.on_message(id(0), table_of(&one), 1, &mut effects);
    let [Effect::BucketsChanged, Effect::Send { message, .. }] = &effects[..] else { panic!("{effects:?}") };
    let mut end = Effects::new();
    one.on_message(id(1), message.clone(), 1, &mut end);
    assert_eq!(end, [Effect::BucketsChanged], "and no answer to the answer");
    assert_eq!(one.buckets(), other.buckets());
    end.clear();
    one.on_message(id(1), message.clone(), 1, &mut end);
    assert!(end.is_empty(), "the same table again is nothing new");
}

#[test]
fn a_quorum_of_none_and_one_of_zero_are_told_apart() {
    let of = |r, w| table(&[Bucket { r, w, ..bucket("orders", 1, 0) }]).digest();
    let quorums = [None, Some(0), Some(1)];
    let digests: BTreeSet<u64> = quorums.iter().flat_map(|r| quorums.iter().map(|w| of(*r, *w))).collect();
    assert_eq!(digests.len(), 9);
}

#[test]
fn a_difference_costs_one_table_each_way() {
    let mut world = World::of_members(2, 4);
    world.run(5);
    world.at(0, |gossip, _, effects| change(gossip, effects, |table| table.create(bucket("mine", 1, 0))));
    world.at(1, |gossip, _, effects| change(gossip, effects, |table| table.create(bucket("yours", 1, 1))));
    world.sent.clear();
    let rounds = world.rounds_until(2, "one table", World::same_buckets);
    let tables = world.sent.iter().filter(|(.., message)| matches!(message, Message::Buckets(_))).count();
    assert!(tables <= 2 * 2, "{tables} tables in {rounds} rounds: each node begins one exchange a round");
}

#[test]
fn a_node_knows_that_there_is_no_other_bucket_once_a_peer_has_said_so_and_alone_at_once() {
    let start = |node, known| Gossip::new(info(node), 1, Vec::new(), known, SETTINGS);
    assert!(start(0, Vec::new()).knows_buckets());
    let mut old = start(0, vec![info(1)]);
    let mut effects = Effects::new();
    assert!(!old.knows_buckets());
    old.restore_buckets(vec![bucket("carts", 1, 0)]);
    assert!(!old.knows_buckets(), "what its disk has may be old");
    // Another node that has just started asks for updates. It names no buckets, and gets them.
    let mut emptied = start(1, vec![info(0)]);
    old.on_message(
        id(1),
        Message::Digest(Digest { buckets: emptied.buckets().digest(), ..Digest::default() }),
        1,
        &mut effects,
    );
    assert!(!old.knows_buckets());
    let sent = effects.drain(..).filter_map(|effect| match effect {
        Effect::Send { message: message @ Message::Buckets(_), .. } => Some(message),
        _ => None,
    });
    let sent: Vec<Message> = sent.collect();
    for message in sent {
        emptied.on_message(id(0), message, 2, &mut effects);
    }
    assert!(emptied.knows_buckets() && emptied.buckets().get("carts").is_some());
    let same = Digest { buckets: emptied.buckets().digest(), ..Digest::default() };
    old.on_message(id(1), Message::Digest(same), 3, &mut effects);
    assert!(old.knows_buckets());
}

fn first_ring(nodes: usize) -> Ring {
    let member = |node| Member { id: id(node), name: format!("node-{node}"), zone: "z".to_owned(), weight: 1 };
    Ring::bootstrap(3, PartitionCount::try_from(8).unwrap(), (0..nodes).map(member).collect()).unwrap()
}

#[test]
fn an_agreed_table_takes_nothing_from_a_node_that_has_its_own() {
    let mut world = World::of_members(2, 4);
    let agreed = table(&[Bucket { mode: BucketMode::Table, ..bucket("orders", 9, 0) }]);
    let config = RingConfig::first(first_ring(2)).with_buckets(agreed.clone());
    world.at(0, |gossip, _, effects| gossip.adopt_buckets(&config, effects));
    // It is older, so it would win a merge.
    create(&mut world, 1, &bucket("orders", 1, 1));
    world.run(10);
    assert_eq!(*world.gossip(0).buckets(), agreed);
    assert!(!world.gossip(0).knows_buckets() && !world.gossip(1).knows_buckets());

    world.at(1, |gossip, _, effects| gossip.adopt_buckets(&config, effects));
    assert!(world.same_buckets() && world.gossip(1).knows_buckets());
    world.rounds_until(2, "the first node hears the same table", |world| world.gossip(0).knows_buckets());
}

#[test]
fn only_first_members_without_a_past_found_a_cluster() {
    let founding = |prepare: &dyn Fn(&mut World), rounds| {
        let mut world = World::of_members(3, 4);
        for node in 0..3 {
            world.at(node, |gossip, _, _| gossip.set_self(|info| (info.has_new_disk, info.incarnation) = (true, 5)));
        }
        prepare(&mut world);
        world.run(rounds);
        world.gossip(0).founding(&first_ring(3))
    };
    assert_eq!(founding(&|_| {}, 0), Founding::Unknown);
    assert_eq!(founding(&|_| {}, 10), Founding::Due);
    let old_disk = |world: &mut World| world.at(2, |gossip, _, _| gossip.set_self(|info| info.has_new_disk = false));
    assert_eq!(founding(&old_disk, 10), Founding::Over);
    assert_eq!(founding(&|world| create(world, 1, &bucket("orders", 1, 1)), 10), Founding::Over);
    let changed = |world: &mut World| world.at(0, |gossip, _, _| gossip.set_self(|info| info.ring_version = 2));
    assert_eq!(founding(&changed, 10), Founding::Over);
}
