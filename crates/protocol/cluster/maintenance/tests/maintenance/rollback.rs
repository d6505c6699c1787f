//! Disks that are put back to an old copy, or started twice. The other nodes notice, and no promise is broken.

use dynamo_test_long::long;

use crate::world::{Weather, World, id, member};
use dynamo_maintenance::Superseded;

const S: u64 = 1_000_000;

fn settle(world: &mut World) {
    world.run_until(60 * S, "all vote and are complete", |world| {
        world.newest().ring().members().iter().all(|member| {
            world
                .maintenance(member.id.0)
                .is_some_and(|maintenance| maintenance.may_vote() && maintenance.refilling() == 0)
        })
    });
}

fn found_out(world: &mut World) -> Superseded {
    world.run_until(20 * S, "the old copy is found out", |world| !world.superseded.is_empty());
    world.superseded.pop().unwrap()
}

#[test]
fn an_ordinary_restart_is_the_same_incarnation_and_votes_again() {
    let mut world = World::new(1, 3);
    settle(&mut world);
    let incarnation = world.incarnation(2);
    for _ in 0..3 {
        world.run_for(S);
        world.crash(2, S / 10);
        settle(&mut world);
    }
    assert_eq!((world.incarnation(2), world.superseded.len()), (incarnation, 0));
    world.check_nothing_lost();
}

#[test]
fn nodes_that_start_together_are_verified_soon() {
    let mut world = World::new(2, 5);
    settle(&mut world);
    for number in 1..=5 {
        world.crash(number, S);
    }
    world.run_for(2 * S);
    assert!((1..=5).all(|number| {
        world.maintenance(number).is_some_and(|maintenance| maintenance.is_verified() && maintenance.may_vote())
    }));
    assert!(world.superseded.is_empty());
}

#[test]
fn an_isolated_node_gives_no_vote_and_one_answer_is_enough_after_a_while() {
    let mut world = World::new(3, 3);
    settle(&mut world);
    world.kill(3);
    world.kill(2);
    world.crash(1, S / 10);
    world.run_for(30 * S);
    let known = |world: &World| world.maintenance(1).is_some_and(|maintenance| maintenance.is_verified());
    assert!(
        !known(&world)
            && world.maintenance(1).is_some_and(|maintenance| !maintenance.may_vote() && !maintenance.complete()[0])
    );
    world.start_again(2);
    world.run_for(S);
    assert!(known(&world) && world.maintenance(1).is_some_and(|maintenance| maintenance.may_vote()));
}

#[test]
fn a_disk_that_was_started_since_the_copy_was_made_takes_a_new_incarnation() {
    let mut world = World::new(4, 3);
    settle(&mut world);
    let copy = world.copy(2);
    let incarnation = world.incarnation(2);
    world.crash(2, S / 10);
    world.run_for(2 * S);
    world.roll_back(2, copy, S / 10);
    let superseded = found_out(&mut world);
    assert_eq!((superseded.started.boot, superseded.mark.boot), (2, 2), "the same number, and another nonce");
    assert!(superseded.to_string().contains("old copy"), "{superseded}");
    settle(&mut world);
    assert!(world.incarnation(2) > incarnation);
    assert_eq!(world.newest().disk_of(id(2)).map(|voter| voter.incarnation), Some(world.incarnation(2)));
    world.run_for(S);
    world.check_nothing_lost();
}

#[test]
fn a_rollback_within_one_boot_is_detected_by_the_durable_count() {
    let mut world = World::new(5, 3);
    settle(&mut world);
    world.run_for(S);
    let copy = world.copy(3);
    world.run_for(2 * S);
    world.roll_back(3, copy, S / 10);
    let superseded = found_out(&mut world);
    assert!(
        superseded.mark.boot < superseded.started.boot && superseded.mark.durable > superseded.started.found,
        "{superseded:?}"
    );
    settle(&mut world);
    world.run_for(S);
    world.check_nothing_lost();
}

#[test]
fn the_same_copy_put_back_again_gets_an_incarnation_that_no_other_had() {
    let mut world = World::new(6, 3);
    settle(&mut world);
    let copy = world.copy(1);
    world.run_for(S);
    let mut incarnations = vec![world.incarnation(1)];
    for _ in 0..3 {
        world.roll_back(1, copy.clone(), S / 10);
        found_out(&mut world);
        settle(&mut world);
        assert!(!incarnations.contains(&world.incarnation(1)));
        incarnations.push(world.incarnation(1));
        world.run_for(S);
    }
    world.check_nothing_lost();
}

/// The copy has everything that was ever durable in its incarnation, but the incarnation is over.
#[test]
fn a_full_copy_of_a_superseded_incarnation_is_stale() {
    let mut world = World::new(9, 3);
    settle(&mut world);
    let early = world.copy(1);
    world.run_for(S);
    world.kill(1);
    let late = world.copy(1);
    world.run_for(S);
    world.roll_back(1, early, S / 10);
    world.start_again(1);
    found_out(&mut world);
    settle(&mut world);
    let incarnation = world.incarnation(1);
    world.roll_back(1, late, S / 10);
    let superseded = found_out(&mut world);
    assert!(
        superseded.newest_incarnation == incarnation && superseded.to_string().contains("has been seen"),
        "{superseded}"
    );
    settle(&mut world);
    assert!(world.incarnation(1) > incarnation);
    world.run_for(S);
    world.check_nothing_lost();
}

#[long]
#[test]
fn an_old_copy_that_wakes_up_alone_does_nothing_of_its_old_incarnation_until_the_others_are_back() {
    let mut world = World::new(7, 3);
    settle(&mut world);
    let copy = world.copy(2);
    world.run_for(S);
    for other in [1, 3] {
        world.cut.extend([(id(2), id(other)), (id(other), id(2))]);
    }
    world.roll_back(2, copy, S / 10);
    // The node takes clients' writes meanwhile. The world checks that no write gets a name that was given before.
    world.run_for(20 * S);
    assert!(world.maintenance(2).is_some_and(|maintenance| !maintenance.is_verified()
        && !maintenance.may_vote()
        && !maintenance.complete()[0]));
    world.cut.clear();
    found_out(&mut world);
    settle(&mut world);
    world.run_for(S);
    world.check_nothing_lost();
}

#[test]
fn a_node_remembers_its_peers_boots_across_crashes() {
    let mut world = World::new(8, 3);
    settle(&mut world);
    let copy = world.copy(2);
    world.crash(2, S / 10);
    world.run_for(4 * S);
    world.kill(2);
    world.crash(1, S / 10);
    world.crash(3, S / 10);
    world.run_for(2 * S);
    world.start_again(2);
    world.roll_back(2, copy, S / 10);
    found_out(&mut world);
    settle(&mut world);
}

#[long]
#[test]
fn rollbacks_under_faults_reuse_no_dot_and_strict_reads_see_every_write() {
    for seed in 0..12 {
        let mut world = World::new(1000 + seed, 5);
        settle(&mut world);
        world.faults = Weather { lost_percent: 5, slow_us: 20_000 };
        for round in 0..4 {
            let number = 1 + u128::from(world.rng.below(5));
            let copy = world.copy(number);
            // This is longer than the node needs to tell others what is durable by now.
            let us = 2 * S + world.rng.below(2 * S);
            world.run_for(us);
            if world.rng.percent(50) {
                let restarted = 1 + u128::from(world.rng.below(5));
                world.crash(restarted, S / 5);
                world.run_for(2 * S);
            }
            let other = 1 + u128::from(world.rng.below(5));
            if other != number {
                world.crash(other, S / 3);
            }
            world.roll_back(number, copy, S / 10);
            found_out(&mut world);
            settle(&mut world);
            if round == 1 {
                world.add(6);
                world.propose(1, seed, (1..=6).map(member).collect(), vec![], 2);
            }
        }
        world.faults = Weather { lost_percent: 0, slow_us: 2_000 };
        world.run_until(60 * S, "it is settled", |world| world.settled());
        world.check_nothing_lost();
        assert!(world.acknowledged > 500 && world.read > 500, "{} {}", world.acknowledged, world.read);
    }
}
