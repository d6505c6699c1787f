//! Runs clusters through random edits, faults and operator crashes. Each cluster must converge to its spec, and then
//! need no more writes. On the way, the operator must not break a range's quorum, or delete a pod or disk that is
//! needed. The judge (`kube-model/src/judge.rs`) checks this at each write.

use std::panic::{AssertUnwindSafe, catch_unwind};

use dynamo_test_long::long;

use crate::world::{World, wanted, zones};
use dynamo_operator_planner::{Action, PodId};
use proptest::prelude::*;

/// A random case: so many seconds of edits and accidents, then calm.
#[derive(Debug, Clone)]
struct Case {
    seed: u64,
    n: u32,
    more: u32,
    named: Option<&'static str>,
    operators: usize,
    edits: u64,
    misfortunes: u64,
    seconds: u64,
    /// In how many of a hundred seconds the spec asks for other machines or volumes.
    moves: u64,
}

fn cases() -> impl Strategy<Value = Case> {
    let zones = prop_oneof![Just(None), Just(Some("abc")), Just(Some("a")), Just(Some("ab")), Just(Some("dcba"))];
    let n = prop_oneof![1 => Just(1_u32), 1 => Just(2), 6 => Just(3)];
    let rates = (0..=3_u64, 0..=3_u64, 100..=900_u64, prop_oneof![Just(0_u64), 1..=2_u64]);
    (any::<u64>(), n, 0..=5_u32, zones, 1..=2_usize, rates).prop_map(|(seed, n, more, named, operators, rates)| {
        let (edits, misfortunes, seconds, moves) = rates;
        Case { seed, n, more, named, operators, edits, misfortunes, seconds, moves }
    })
}

fn run(case: &Case) {
    let mut spec = wanted(case.n + case.more, case.n);
    spec.zones = case.named.map(zones);
    let mut world = World::new(case.seed, spec, "abcd", case.operators);
    if case.moves > 0 {
        world.kube.add_pool("blue", "abcd", 2);
        world.kube.add_pool("green", "abcd", 2);
        world.kube.missing_classes.insert("missing".to_owned());
    }
    world.operator_faults.rough = true;
    for _ in 0..case.seconds {
        world.step();
        if world.rng.percent(case.edits) {
            world.edit();
        }
        if world.rng.percent(case.misfortunes) {
            world.random_accident();
        }
        if case.moves > 0 && world.rng.percent(case.moves) {
            world.edit_placement();
        }
    }
    world.calm();
    // A pod that came back from a bad template, or from one for another pool, may need a person.
    if case.moves > 0 {
        for second in 1..=6000 {
            if world.is_settled().is_ok() {
                break;
            }
            world.step();
            if second % 900 == 0 {
                world.admit_stranded_pods();
            }
        }
    }
    world.settle(6000);
    world.stays_settled();
    assert!(case.moves > 0 || world.kube.sets.values().all(|set| set.start == 0), "pods are renamed without a move");
}

/// You can have as many other cases as you like: `PROPTEST_RNG_SEED=$RANDOM PROPTEST_CASES=400
/// cargo test --release -p dynamo-operator-planner --test planner converges`. A case that fails is printed as a `Case`.
/// Add it to `cases_that_once_failed`.
fn chosen_at_random() -> ProptestConfig {
    // A shorter case takes another course, so cases are not shrunk. Nothing is saved beside this file either.
    ProptestConfig { cases: 24, max_shrink_iters: 0, failure_persistence: None, ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(chosen_at_random())]

    #[long]
    #[test]
    fn every_case_ends_as_it_is_wanted_and_harms_nothing_on_the_way(case in cases()) {
        run(&case);
    }
}

#[long]
#[test]
fn edits_while_transfers_run_end_as_the_last_one_says() {
    for seed in 0..8 {
        let mut world = World::new(seed, wanted(5, 3), "abc", 2);
        world.settle(600);
        for replicas in [9, 4, 6] {
            world.wanted.replicas = replicas;
            let pause = 5 + world.rng.below(40);
            world.run(pause);
        }
        world.settle(2000);
        world.stays_settled();
    }
}

#[long]
#[test]
fn two_operators_that_see_old_things_and_die_often_harm_nothing() {
    for seed in 0..8 {
        let mut world = World::new(seed, wanted(6, 3), "abc", 2);
        world.settle(600);
        world.operator_faults.rough = true;
        for (replicas, template) in [(9, "two"), (4, "two"), (6, "three"), (3, "four")] {
            world.wanted.replicas = replicas;
            world.wanted.template = template.to_owned();
            world.run(150);
        }
        world.calm();
        world.settle(3000);
        world.stays_settled();
    }
}

/// Tests the judge itself.
#[test]
fn what_must_not_happen_is_caught() {
    let settled = || {
        let mut world = World::new(3, wanted(3, 3), "abc", 1);
        world.settle(600);
        world.run(20);
        world
    };
    let caught = |harm: &dyn Fn(&mut World)| catch_unwind(AssertUnwindSafe(|| harm(&mut settled()))).is_err();
    let stop = |world: &mut World, set: &str| {
        let pod = PodId::new(set, 0);
        let uid = world.kube.pods[&pod].uid.clone();
        world.write(&Action::DeletePod { pod, uid, under: 0 }).expect("nobody else writes");
    };
    assert!(!caught(&|world| stop(world, "c-a")), "one may be away");
    assert!(caught(&|world| ["c-a", "c-b"].iter().for_each(|set| stop(world, set))), "two of one range");
    assert!(caught(&|world| world.judge_departure(&PodId::new("c-a", 0))), "a member");
    let lose = |world: &mut World, set: &str| world.kube.claims.get_mut(&PodId::new(set, 0)).unwrap().deleting = true;
    assert!(!caught(&|world| world.judge_deletion(&PodId::new("c-a", 0))), "the others have everything");
    let beside_another = |world: &mut World| {
        lose(world, "c-b");
        world.judge_deletion(&PodId::new("c-a", 0));
    };
    assert!(caught(&beside_another), "one of the others is going");
    assert!(
        caught(&|world| {
            ["c-a", "c-b", "c-c"].iter().for_each(|set| lose(world, set));
            world.judge_data()
        }),
        "all disks"
    );
}

/// Cases that once did not settle, or in which an operator did harm.
#[long]
#[test]
fn cases_that_once_failed() {
    let case = |seed, n, more, named, operators, (edits, misfortunes, seconds)| {
        run(&Case { seed, n, more, named, operators, edits, misfortunes, seconds, moves: 0 });
    };
    // A StatefulSet was recreated just when there was a bad template. A pod below healthy ones then came back from
    // that template.
    case(15408035697301569433, 3, 5, Some("abc"), 1, (3, 1, 243));
    case(15408035812100382091, 3, 5, Some("abc"), 1, (3, 1, 265));
    // In a cluster of two nodes, one that is missing takes the majority away. A restart was called off again and
    // again because its own pod was away.
    case(18431149640743242555, 1, 1, None, 2, (2, 3, 299));
    // The machine of a joining node was lost. Its disk was given up while the change waited for it, which is correct.
    case(6565700151686778749, 3, 1, Some("dcba"), 2, (2, 3, 100));
    // The founders' zone was taken out of the spec before it had its StatefulSet.
    case(17053545385179619745, 1, 0, None, 1, (1, 0, 100));
    // There were as many nodes as wanted, but in other zones. That does not count as settled.
    case(10820227505763701885, 3, 4, None, 1, (3, 1, 654));
    // A pod that was seen as down came up in the very second in which it was restarted.
    case(5416829318452991719, 3, 3, None, 2, (1, 3, 837));
    case(2490646444576101935, 1, 2, Some("dcba"), 2, (3, 2, 870));
    // One operator created a StatefulSet again, and the other deleted it before its controller had seen it.
    case(14999625185329399930, 3, 1, Some("dcba"), 2, (3, 0, 178));
}

/// The same for histories with moves.
#[long]
#[test]
fn cases_with_moves_that_once_failed() {
    let case = |seed, n, more, named, operators, (edits, misfortunes, seconds, moves)| {
        run(&Case { seed, n, more, named, operators, edits, misfortunes, seconds, moves });
    };
    // A scout from an earlier edit waited for itself.
    case(16315284494179903778, 3, 2, None, 2, (0, 1, 831, 2));
    // A node left for a successor that could not join, because a new pod below it had an unsuitable claim.
    case(9816510663595911002, 3, 5, Some("abc"), 2, (2, 1, 634, 2));
}
