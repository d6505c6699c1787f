//! The register under loss, doubling, reordering, crashes, wiped disks, cut networks, and proposers that know only old
//! voters. Its values form one chain, and everything that users are told is true (Lamport 2001; Rystsov 2018).

use dynamo_test_long::long;

use crate::register_world::{Broken, World};
use dynamo_ring::register::AttemptOutcome;
use proptest::prelude::*;

const STEPS: usize = 4000;
/// What a single proposer must meet in a run: it hears of later ballots, finishes half-made changes, is outdated by
/// them, and changes the value.
const ATTEMPTS: usize = 8;

/// A world after some time of chaos.
fn weathered(seed: u64, steps: usize) -> World {
    let mut world = World::new(seed, Broken::Nothing);
    for _ in 0..steps {
        world.step();
    }
    world
}

/// Chosen values are one chain, each a change of the one before. A value that was reported as chosen is in the chain,
/// and was the register's value at that time. A value that was reported as never chosen is not in it.
fn all_is_right(world: &mut World) {
    world.judge.check_disks();
    assert_eq!((&world.judge.wrong, &world.judge.wrong_inside), (&Vec::new(), &Vec::new()));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[long]
    #[test]
    fn chosen_values_are_one_chain_and_what_is_reported_is_true(seed: u64) {
        let mut world = weathered(seed, STEPS);
        all_is_right(&mut world);
        world.ask_around();
        all_is_right(&mut world);
    }
}

#[test]
fn a_quorum_read_sees_the_newest_value_under_faults_and_writes_nothing() {
    let read_results: usize = (0..40).map(|seed| weathered(seed, STEPS)).map(|world| world.read_results).sum();
    assert!(read_results > 400, "{read_results} looks came to an end");
    let mut world = World::new(7, Broken::Nothing);
    world.calm_down();
    let before = world.disks_written();
    for _ in 0..50 {
        world.read_once(0);
    }
    assert_eq!((world.read_results, world.disks_written()), (50, before));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[long]
    #[test]
    fn with_a_majority_a_change_is_made_within_few_attempts(seed: u64) {
        let mut world = weathered(seed, STEPS / 2);
        world.calm_down();
        world.leave_majorities();
        let endings = world.attempts(0, ATTEMPTS, |ending| matches!(ending, AttemptOutcome::Chosen(_)));
        prop_assert!(matches!(endings.last(), Some(AttemptOutcome::Chosen(_))), "{:?}", endings);
        all_is_right(&mut world);
    }

    #[long]
    #[test]
    fn without_a_majority_a_change_says_so(seed: u64) {
        let mut world = weathered(seed, STEPS / 2);
        world.calm_down();
        let node = world.leave_no_majority();
        let endings = world.attempts(node, ATTEMPTS, |ending| matches!(ending, AttemptOutcome::NoMajority { .. }));
        let Some(AttemptOutcome::NoMajority { answered, needed, of }) = endings.last() else { panic!("{endings:?}") };
        prop_assert!(answered < needed && needed <= of);
        all_is_right(&mut world);
    }

    #[long]
    #[test]
    fn several_proposers_at_once_get_on(seed: u64) {
        let mut world = weathered(seed, STEPS / 4);
        world.calm_down();
        let before = world.judge.newest().version();
        let ended = world.endings.len();
        while world.judge.newest().version() < before + 5 {
            world.step();
            prop_assert!(world.endings.len() < ended + 200);
        }
        all_is_right(&mut world);
    }
}
