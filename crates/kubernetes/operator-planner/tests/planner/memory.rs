//! Tests memory limits that are too small.

use dynamo_operator_planner::{MemoryShort, PodId, Why, conditions, plan};
use dynamo_test_long::long;

use crate::world::{World, wanted};

fn waits(world: &World) -> Vec<Why> {
    plan(&world.wanted, &world.observe(0), &world.operators[0].memory).waits
}

#[long]
#[test]
fn a_rollout_stops_at_the_first_node_that_is_killed_for_lack_of_memory() {
    let mut world = World::new(7, wanted(3, 3), "abc", 1);
    world.settle(600);
    world.wanted.template = "small".to_owned();
    let updated = |world: &World| -> Vec<PodId> {
        let pods = world.kube.pods.iter().filter(|(_, pod)| pod.template == "small");
        pods.map(|(pod, _)| pod.clone()).collect()
    };
    while updated(&world).is_empty() {
        world.step();
    }
    // The node comes up again each time, and is ready.
    world.kube.out_of_memory.extend(updated(&world));
    let first = updated(&world);
    world.run(900);
    assert_eq!(updated(&world), first, "no other node is restarted");
    let reported = Why::UpdatedOutOfMemory { pods: first.clone() };
    assert!(reported.wants_a_person() && waits(&world).contains(&reported), "{:?}", waits(&world));
    assert!(reported.to_string().contains("raise spec.resources.limits.memory"));

    world.wanted.template = "large".to_owned();
    world.settle(900);
    world.stays_settled();
}

#[test]
fn a_limit_that_is_too_small_is_told_and_hinders_nothing() {
    let mut world = World::new(7, wanted(3, 3), "abc", 1);
    world.wanted.memory_short = Some(MemoryShort { limit_bytes: 100 << 20, needed_bytes: 144 << 20 });
    world.settle(600);
    world.stays_settled();
    let plan = plan(&world.wanted, &world.observe(0), &world.operators[0].memory);
    let reported: Vec<String> = plan.waits.iter().map(|why| format!("{}: {why}", why.name())).collect();
    assert_eq!(reported.len(), 1, "{reported:?}");
    assert!(
        reported[0].starts_with("MemoryShort: spec.resources.limits.memory is 100Mi, and under load"),
        "{reported:?}"
    );
    assert!(!conditions(&world.observe(0), &plan).degraded.holds);
}
