//! Deleted buckets stay deleted, and a name that is used again gets a new generation.

use dynamo_gossip::{BUCKETS_MAX, Bucket, BucketState, BucketTable, Creation, DELETIONS_MAX};
use dynamo_test_hosts::gossip::World;
use dynamo_test_long::long;
use proptest::prelude::*;

use crate::buckets::{any_bucket, bucket, change, create, part, table};

/// The deletion of a later generation has a higher number, as in a cluster.
fn any_table() -> impl Strategy<Value = BucketTable> {
    let entry = (any_bucket(), 0..3u64, 0..4u64).prop_map(|(bucket, generation, step)| {
        let state = match step {
            0 => BucketState::Live,
            1 => BucketState::Deleting,
            _ => BucketState::Deleted(2 * generation + step),
        };
        Bucket { generation, state, ..bucket }
    });
    prop::collection::vec(entry, 0..8).prop_map(|entries| table(&entries))
}

fn joined(one: &BucketTable, other: &BucketTable) -> BucketTable {
    let mut joined = one.clone();
    assert_eq!(joined.merge(other.entries().cloned()), joined != *one);
    joined
}

fn delete(table: &mut BucketTable, name: &str, generation: u64) -> bool {
    table.begin_deletion(name, generation) | table.finish_deletion(name, generation)
}

fn created(table: &mut BucketTable, name: &str) -> u64 {
    assert_eq!(table.create(bucket(name, 1, 0)), Creation::Created);
    table.get(name).unwrap().generation
}

/// A table that has seen the deletions with these numbers.
fn after(numbers: impl Iterator<Item = usize>) -> BucketTable {
    let deleted = |number| Bucket { state: BucketState::Deleted(number as u64), ..bucket(&format!("b{number}"), 1, 0) };
    table(&numbers.map(deleted).collect::<Vec<_>>())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1000, failure_persistence: None, ..ProptestConfig::default() })]

    #[long]
    #[test]
    fn the_merge_is_a_join(a in any_table(), b in any_table(), c in any_table()) {
        prop_assert_eq!(&joined(&a, &a), &a);
        prop_assert_eq!(joined(&a, &b), joined(&b, &a));
        prop_assert_eq!(joined(&joined(&a, &b), &c), joined(&a, &joined(&b, &c)));
    }

    #[test]
    fn a_name_never_goes_back_whatever_three_nodes_do_and_however_late_their_tables_arrive(
        steps in prop::collection::vec((0..3usize, 0..4u8, 0..3u64, any::<prop::sample::Index>()), 0..120),
    ) {
        let progress = |table: &BucketTable| table.entries().map(|entry| (entry.generation, entry.state)).max();
        let mut nodes = vec![BucketTable::default(); 3];
let mut sent = vec![BucketTable::default()];
        for (node, step, generation, earlier) in steps {
            let table = &mut nodes[node];
            let before = progress(table);
            match step {
                0 => _ = table.create(bucket("orders", generation, node)),
                1 => _ = table.begin_deletion("orders", generation),
                2 => _ = table.finish_deletion("orders", generation),
                _ => *table = joined(table, earlier.get(&sent)),
            }
            prop_assert!(progress(table) >= before);
            let shown = table.get("orders").map(|bucket| (bucket.generation, bucket.state));
            prop_assert_eq!(shown, progress(table).filter(|(_, state)| *state <= BucketState::Deleting));
            sent.push(table.clone());
        }
    }
}

#[test]
fn a_bucket_keeps_its_name_and_place_until_its_deletion_is_finished() {
    let mut full = table(&(0..BUCKETS_MAX).map(|number| bucket(&format!("b{number}"), 1, 0)).collect::<Vec<_>>());
    assert!(!full.finish_deletion("b0", 0), "it has not begun");
    assert!(full.begin_deletion("b0", 0));
    assert_eq!(full.create(bucket("b0", 2, 0)), Creation::Deleting);
    assert_eq!(full.create(bucket("more", 2, 0)), Creation::Full);
    assert!(full.finish_deletion("b0", 0));
    assert_eq!(created(&mut full, "more"), 0);
}

#[test]
fn a_late_deleter_does_not_reach_the_next_generation() {
    let mut table = BucketTable::default();
    for generation in 0..3 {
        assert_eq!(created(&mut table, "orders"), generation);
        assert!((0..generation).all(|earlier| !delete(&mut table, "orders", earlier)));
        assert!(delete(&mut table, "orders", generation));
    }
    assert_eq!(table.entries().count(), 1);
}

#[test]
fn the_oldest_deletions_are_forgotten_and_their_generations_are_not_used_again() {
    let mut old = table(&[Bucket { generation: 2000, ..bucket("orders", 1, 0) }, bucket("kept", 1, 0)]);
    assert!(delete(&mut old, "orders", 2000));
    let later = after(2002..2002 + DELETIONS_MAX);
    let mut table = joined(&old, &later);
    assert_eq!(table, joined(&later, &old));
    assert!(table.entries().all(|entry| entry.name != "orders"));

    assert!(created(&mut table, "orders") > 2000);
    assert_eq!(joined(&table, &old), table, "the forgotten deletion does not hit the new bucket");
    assert!(delete(&mut table, "kept", 0));
    assert_eq!(joined(&table, &old).get("kept"), None, "the newest deletion is remembered");
    assert_eq!(table.entries().count(), DELETIONS_MAX + 1);
}

#[test]
fn a_table_without_deletions_has_the_digest_of_the_first_release() {
    let bucket = Bucket { created: (7, dynamo_ring::NodeId(9)), ..bucket("orders", 0, 0) };
    assert_eq!(table(&[bucket]).digest(), 0x6e30_07e1_bcd6_b0a8);
}

#[test]
fn nodes_that_missed_a_deletion_learn_it_and_do_not_undo_it() {
    for seed in 0..20 {
        let mut world = World::of_members(6, seed);
        world.loss = 20;
        create(&mut world, 0, &bucket("orders", 1, 0));
        world.rounds_until(40, "one table", World::same_buckets);
        part(&mut world);
        world.at(1, |gossip, _, effects| change(gossip, effects, |table| delete(table, "orders", 0)));
        world.run(5);
        world.heal();
        world.rounds_until(40, "one table", World::same_buckets);
        assert_eq!(world.gossip(5).buckets().get("orders"), None);
    }
}
