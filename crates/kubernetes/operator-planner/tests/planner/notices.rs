//! Tests what the plan says about machines that are down, and about requests that wait behind other work.

use dynamo_operator_planner::{Memory, PodId, Why, conditions, plan};

use crate::world::{World, until_waits, waits, wanted};

fn settled() -> World {
    let mut world = World::new(7, wanted(3, 3), "abc", 1);
    world.settle(600);
    world
}

fn stop(world: &mut World, pod: &PodId) -> String {
    world.held.insert(pod.clone(), u64::MAX);
    world.nodes.stop(pod, world.now);
    world.kube.pods[pod].host.clone().unwrap()
}

#[test]
fn a_dead_machine_is_named_with_the_command_that_frees_its_pods() {
    let mut world = settled();
    let pod = PodId::new("c-b", 0);
    let host = stop(&mut world, &pod);
    world.kube.hosts.get_mut(&host).unwrap().not_ready = true;
    let why = until_waits(&mut world, "MachineDown");
    assert!(why.contains(&format!("`kubectl taint node {host} node.kubernetes.io/out-of-service=")), "{why}");

    // An operator that may not read machines tells it by the pod.
    let mut observed = world.observe(0);
    observed.hosts = None;
    let planned = plan(&world.wanted, &observed, &Memory::default());
    assert_eq!(conditions(&observed, &planned).degraded.message, format!("c-b-0 can't serve; machine {host} is down"));
    observed.unstarted.insert(pod);
    let planned = plan(&world.wanted, &observed, &Memory::default());
    assert_eq!(conditions(&observed, &planned).degraded.message, "c-b-0 can't serve", "its kubelet reports a crash");
}

#[test]
fn the_machine_of_a_silent_node_is_named_before_kubernetes_notices() {
    let mut world = settled();
    let pod = PodId::new("c-b", 0);
    let host = stop(&mut world, &pod);
    world.run(10);
    let mut observed = world.observe(0);
    observed.pods.get_mut(&pod).unwrap().ready = true;
    let mut memory = Memory::default();
    let silent = Why::NodeSilent { pod, host };
    for is_reported in [false, true] {
        memory.observe(&observed);
        assert_eq!(plan(&world.wanted, &observed, &memory).waits.contains(&silent), is_reported);
        observed.now_s += 10;
    }
}

#[test]
fn each_request_behind_a_ring_change_is_named() {
    let mut world = settled();
    world.wanted.replicas = 4;
    while world.nodes.change.is_none() {
        world.step();
    }
    world.nodes.change.as_mut().unwrap().seconds_left = 1000;
    let claim = |world: &World, set| (PodId::new(set, 0), world.kube.claims[&PodId::new(set, 0)].uid.clone());
    world.wanted.maintenance.replace.extend([claim(&world, "c-a")]);
    world.wanted.maintenance.moves.extend([claim(&world, "c-c")]);
    world.wanted.template = "two".to_owned();
    world.wanted.replicas = 5;
    world.run(30);

    let sentences = Vec::from_iter(waits(&world).iter().map(Why::to_string)).join("\n");
    for expected in [
        "the replacement of c-a-0 waits for the end of change 2 of the ring (c-a-1 joins); `kubectl dynamo cancel`",
        "the restart of c-a-0, c-a-1 and c-b-0 waits for the end of change 2",
        "the resize (c-b-1 joins) waits for the end of change 2",
        "the move of c-c-0 waits for the end of change 2",
    ] {
        assert!(sentences.contains(expected), "{expected}:\n{sentences}");
    }
}
