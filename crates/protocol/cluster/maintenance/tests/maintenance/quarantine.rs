//! Disks that are older than what was collected since. They are emptied, and bring nothing back. Other disks keep
//! everything that they have, whatever else happened to them.

use dynamo_test_long::long;

use crate::world::{Disk, Weather, World, id, member};

const S: u64 = 1_000_000;

/// A world in which keys are deleted and collected.
fn opened(seed: u64, nodes: u128) -> World {
    let mut world = World::new_collecting(seed, nodes, 2 * S);
    world.open(120);
    world.run_until(60 * S, "something is collected", |world| world.deletes.collected > 50);
    world
}

fn all_clear(world: &World) -> bool {
    let members = world.newest().ring().members().to_vec();
    members.iter().all(|member| {
        world
            .maintenance(member.id.0)
            .is_some_and(|maintenance| !maintenance.is_quarantined() && maintenance.may_vote())
    })
}

/// No client writes any more. Everything is collected and equal at all replicas, and has the right content.
fn ends_clean(world: &mut World) {
    world.deletes.open = false;
    world.faults.lost_percent = 0;
    world.cut.clear();
    world.run_until(200 * S, "it settles", |world| world.settled() && all_clear(world) && world.tombstones() == (0, 0));
    world.run_for(25 * S);
    world.run_until(60 * S, "all homes are equal", World::equal);
    assert_eq!(world.tombstones().0, 0);
    world.check_deletes();
}

/// Runs until a barrier was passed and something was collected.
fn collect_more(world: &mut World) {
    let before = world.deletes.collected;
    let epoch = world.newest().ring().epoch();
    world.run_until(60 * S, "more is collected", |world| {
        world.deletes.collected > before + 50 && world.newest().ring().epoch() > epoch
    });
}

#[long]
#[test]
fn a_disk_rolled_back_past_a_collection_is_emptied_and_resurrects_nothing() {
    for seed in 0..6 {
        let mut world = opened(seed, 4);
        let copy = world.copy(2);
        collect_more(&mut world);
        let incarnation = world.incarnation(2);
        world.roll_back(2, copy, world.rng.0 % S);
        world.run_until(30 * S, "it is emptied", |world| world.emptied == [2]);
        ends_clean(&mut world);
        assert!(world.incarnation(2) > incarnation && world.records(2) > 0);
    }
}

/// The node hears of the newest ring before any other node says what it remembers of the disk.
#[long]
#[test]
fn a_node_withholds_the_newest_ring_until_its_disk_is_verified() {
    let mut world = opened(21, 4);
    let copy = world.copy(2);
    collect_more(&mut world);
    world.deletes.open = false;
    let newest = world.version(1);
    world.faults.lost_percent = 80;
    world.roll_back(2, copy, S / 10);
    world.run_for(S / 10);
    let end = world.now + 60 * S;
    while world.superseded.is_empty() {
        assert!(world.now < end, "it is not found out");
        world.run_for(2000);
        assert!(world.version(2) < newest, "it goes by a ring that its disk is too old for");
    }
    world.run_until(60 * S, "it is emptied", |world| world.emptied == [2]);
    ends_clean(&mut world);
}

#[test]
fn an_old_copy_since_which_nothing_was_collected_keeps_what_it_has() {
    let mut world = World::new_collecting(3, 4, 0);
    world.open(120);
    world.run_for(4 * S);
    let copy = world.copy(2);
    world.run_for(4 * S);
    world.roll_back(2, copy, S / 10);
    world.run_until(30 * S, "it is found out", |world| !world.superseded.is_empty());
    world.run_until(30 * S, "it is out of quarantine", all_clear);
    assert!(world.emptied.is_empty() && world.records(2) > 0);
    world.deletes.open = false;
    world.run_until(60 * S, "all homes are equal", |world| world.settled() && world.equal());
    world.check_deletes();
}

/// The copies differ in age, so most nodes find out that theirs are old. No majority votes any more, and all data is
/// kept.
#[long]
#[test]
fn a_cluster_restored_from_copies_is_not_emptied() {
    let mut world = World::new_collecting(4, 5, 0);
    world.open(120);
    world.run_for(4 * S);
    let mut copies: Vec<(u128, Disk)> = Vec::new();
    for number in 1..=5 {
        copies.push((number, world.copy(number)));
        world.run_for(3 * S);
    }
    let before: usize = copies.iter().map(|(_, copy)| copy.records()).sum();
    world.deletes.open = false;
    for (number, copy) in copies {
        world.roll_back(number, copy, S / 10);
    }
    world.run_until(60 * S, "no node is quarantined", |world| {
        (1..=5).all(|number| world.maintenance(number).is_some_and(|maintenance| !maintenance.is_quarantined()))
    });
    assert!(world.superseded.len() >= 3 && world.emptied.is_empty());
    world.run_until(60 * S, "they are complete and equal", |world| world.settled() && world.equal());
    assert!((1..=5).map(|number| world.records(number)).sum::<usize>() >= before);
}

/// The node may have what was deleted. Until it is sure that it has not, no tombstone is collected, and no node accepts
/// data from it.
#[long]
#[test]
fn a_quarantined_node_makes_no_promise_and_serves_no_records() {
    let mut world = World::new_collecting(5, 5, 0);
    world.open(120);
    world.run_for(4 * S);
    let copy = world.copy(2);
    world.run_for(4 * S);
    // One node says what it remembers. It takes three to say what is newest, and another one does not answer.
    world.kill(5);
    for other in [3, 4] {
        world.cut.extend([(id(2), id(other)), (id(other), id(2))]);
    }
    world.roll_back(2, copy, S / 10);
    world.run_until(30 * S, "it is found out", |world| !world.superseded.is_empty());
    world.run_for(20 * S);
    let maintenance = world.maintenance(2).unwrap();
    assert!(maintenance.is_verified() && maintenance.is_quarantined() && !maintenance.may_vote());
    let lacks = |world: &World| world.maintenance(1).unwrap().collecting().statistics.rounds;
    assert_eq!(lacks(&world), 0);
    world.cut.clear();
    world.run_until(30 * S, "most say that nothing is newer", |world| !world.maintenance(2).unwrap().is_quarantined());
    assert!(world.emptied.is_empty());
    world.start_again(5);
    world.deletes.open = false;
    world.run_until(60 * S, "all homes are equal", |world| world.settled() && world.equal());
}

#[long]
#[test]
fn the_end_of_a_quarantine_survives_a_crash() {
    let mut world = opened(6, 4);
    let copy = world.copy(3);
    world.run_for(S);
    world.roll_back(3, copy, S / 10);
    world.run_until(60 * S, "it is out of quarantine", |world| !world.superseded.is_empty() && all_clear(world));
    let emptied = world.emptied.len();
    for _ in 0..3 {
        world.run_for(S);
        world.crash(3, S / 10);
        world.run_for(S);
        assert!(!world.maintenance(3).unwrap().is_quarantined());
    }
    ends_clean(&mut world);
    assert_eq!(world.emptied.len(), emptied);
}

/// A number from the environment, for longer runs.
#[expect(clippy::disallowed_methods, reason = "a test's setting, not the machine's")]
fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().and_then(|value| value.parse().ok()).unwrap_or(default)
}

/// One disk at a time is put back by a while, again and again, with crashes, cuts, lost and stuck messages, and a join.
#[long]
#[test]
fn no_rollback_resurrects_a_collected_key() {
    let seeds = setting("MAINTENANCE_SEEDS", 5);
    let from = setting("MAINTENANCE_FROM", 0);
    let mut emptied = 0;
    for seed in from..from + seeds {
        println!("seed {seed}");
        let mut world = opened(9000 + seed, 5);
        world.faults = Weather { lost_percent: world.rng.below(4), slow_us: 1000 + world.rng.below(20_000) };
        world.add(6);
        for round in 0..4 {
            let number = 1 + u128::from(world.rng.below(5));
            let copy = world.copy(number);
            let us = 2 * S + world.rng.below(8 * S);
            world.run_for(us);
            let other = 1 + u128::from(world.rng.below(5));
            match world.rng.below(4) {
                0 if other != number => world.crash(other, S / 3),
                1 => {
                    for other in (1..=6).filter(|other| *other != number) {
                        if world.rng.percent(60) {
                            world.cut.extend([(id(number), id(other)), (id(other), id(number))]);
                        }
                    }
                }
                2 if round == 1 => _ = world.propose(1, seed, (1..=6).map(member).collect(), vec![], 2),
                _ => {}
            }
            let found_out = world.superseded.len();
            let down = world.rng.below(S);
            world.roll_back(number, copy, down);
            let us = world.rng.below(4 * S);
            world.run_for(us);
            world.cut.clear();
            world.run_until(60 * S, "it is found out", |world| world.superseded.len() > found_out);
            world.run_until(120 * S, "it settles", |world| {
                world.settled() && all_clear(world) && world.tombstones().1 == 0
            });
        }
        ends_clean(&mut world);
        emptied += world.emptied.len();
    }
    assert!(seeds < 5 || emptied > 3, "{emptied}");
}
