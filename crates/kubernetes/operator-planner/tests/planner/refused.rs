//! Tests that a refused write stops nothing else. A quota, an admission webhook or a missing right may be the cause.

use std::collections::BTreeSet;

use dynamo_test_long::long;

use crate::world::{World, wanted, zones};
use dynamo_operator_planner::{Action, Memory, Plan, PodId, Why, disruption_slot::Work, plan};

fn settled(replicas: u32) -> World {
    let mut world = World::new(7, wanted(replicas, 3), "abc", 1);
    world.settle(600);
    world
}

/// Whether all wanted nodes are members, and all pods have the present template.
fn is_rolled_out(world: &World, nodes: usize) -> bool {
    let pods = &world.kube.pods;
    world.nodes.members.len() == nodes
        && pods.len() == nodes
        && pods.values().all(|pod| pod.ready && pod.template == world.wanted.template)
}

/// Checks that the cluster gets so many nodes and another template while these writes are refused. Then nothing is
/// refused any more, and everything has to become as the spec wants it.
fn goes_on(world: &mut World, refuses: fn(&Action) -> bool, nodes: u32) {
    world.refuses = refuses;
    world.run(60);
    world.wanted.replicas = nodes;
    world.wanted.template = "two".to_owned();
    for _ in 0..3000 {
        world.step();
        if is_rolled_out(world, nodes as usize) {
            world.refuses = |_| false;
            world.settle(900);
            world.stays_settled();
            return;
        }
    }
    let last = world.log.len().saturating_sub(40);
    panic!("it does not go on: turn {:?}\n{}", world.kube.slot, world.log[last..].join("\n"));
}

#[test]
fn volumes_that_may_not_grow_keep_no_node_from_joining_or_restarting() {
    let mut world = settled(3);
    world.wanted.storage.size_bytes = 5;
    goes_on(&mut world, |action| matches!(action, Action::GrowClaim { .. }), 6);
}

#[long]
#[test]
fn a_disk_that_may_not_be_given_up_keeps_no_node_from_joining_or_restarting() {
    let mut world = settled(6);
    let pod = PodId::new("c-a", 0);
    world.wanted.maintenance.replace.insert(pod.clone(), world.kube.claims[&pod].uid.clone());
    let before = world.kube.pods[&pod].uid.clone();
    world.refuses = |action| matches!(action, Action::DeleteClaim { .. });
    world.run(300);
    assert_eq!(world.kube.pods[&pod].uid, before, "its pod stays as long as its disk does");
    goes_on(&mut world, |action| matches!(action, Action::DeleteClaim { .. }), 9);
}

#[long]
#[test]
fn disks_that_may_not_be_deleted_or_marked_keep_the_rest_from_nothing() {
    let refuses: [fn(&Action) -> bool; 2] = [
        |action| matches!(action, Action::DeleteClaim { .. }),
        |action| matches!(action, Action::MarkClaim { pod, .. } if pod.set == "c-a"),
    ];
    for refuses in refuses {
        let mut world = settled(6);
        world.refuses = refuses;
        world.wanted.replicas = 3;
        world.run(300);
        assert_eq!(world.nodes.members.len(), 3, "they leave the ring all the same");
        world.wanted.template = "two".to_owned();
        for _ in 0..1500 {
            world.step();
        }
        let members = world.nodes.members.keys().filter(|pod| world.kube.pods[*pod].template == "two");
        assert_eq!(members.count(), 3, "turn {:?}", world.kube.slot);
        world.refuses = |_| false;
        world.settle(900);
        world.stays_settled();
    }
}

#[test]
fn a_statefulset_that_takes_no_other_template_keeps_no_node_from_joining() {
    let mut world = settled(3);
    world.refuses = |action| matches!(action, Action::SetTemplate { set, .. } if set == "c-b");
    world.wanted.replicas = 6;
    world.wanted.template = "two".to_owned();
    world.run(300);
    assert_eq!(world.nodes.members.len(), 6);
    world.refuses = |_| false;
    world.settle(900);
    world.stays_settled();
}

#[test]
fn a_pod_that_may_not_be_restarted_keeps_no_node_from_leaving() {
    let mut world = settled(6);
    world.refuses = |action| matches!(action, Action::LowerPartition { .. } | Action::DeletePod { .. });
    world.wanted.template = "two".to_owned();
    world.run(100);
    world.wanted.replicas = 3;
    world.run(400);
    assert_eq!((world.nodes.members.len(), world.kube.pods.len()), (3, 3));
    world.refuses = |_| false;
    world.settle(900);
    world.stays_settled();
}

/// Different writes are refused for some time while a cluster is edited. What goes on in the meantime must do no
/// harm.
#[long]
#[test]
fn what_goes_on_beside_a_refused_write_harms_nobody() {
    let refusals: [fn(&Action) -> bool; 11] = [
        |action| matches!(action, Action::GrowClaim { .. }),
        |action| matches!(action, Action::DeleteClaim { .. }),
        |action| matches!(action, Action::MarkClaim { .. }),
        |action| matches!(action, Action::DeletePod { .. }),
        |action| matches!(action, Action::LowerPartition { .. }),
        |action| matches!(action, Action::ParkPartition { .. }),
        |action| matches!(action, Action::SetTemplate { .. }),
        |action| matches!(action, Action::Retire(_)),
        |action| matches!(action, Action::CheckSets(_)),
        |action| matches!(action, Action::ShrinkSet { .. } | Action::RaiseSet { .. } | Action::CreateSet { .. }),
        |action| matches!(action, Action::SetBudget(_) | Action::ReleaseSlot { .. }),
    ];
    for (seed, refuses) in refusals.into_iter().enumerate() {
        let mut world = World::new(seed as u64, wanted(6, 3), "abc", 2);
        world.settle(600);
        world.operator_faults.rough = true;
        for (replicas, template, named) in [(9, "two", "abc"), (4, "three", "abc"), (6, "three", "ab")] {
            world.refuses = refuses;
            world.wanted.replicas = replicas;
            world.wanted.template = template.to_owned();
            world.wanted.zones = Some(zones(named));
            world.wanted.storage.size_bytes = u64::from(replicas);
            for _ in 0..200 {
                world.step();
                if world.rng.percent(1) {
                    world.random_accident();
                }
            }
            world.refuses = |_| false;
            world.run(60);
        }
        world.calm();
        world.settle(3000);
        world.stays_settled();
    }
}

#[test]
fn a_refused_write_is_told_once_for_all_like_it_and_tried_again_later_each_time() {
    let mut world = settled(3);
    world.wanted.storage.size_bytes = 5;
    world.refresh(0);
    let observed = world.observe(0);
    let mut memory = Memory::default();
    memory.observe(&observed);
    let mut planned = plan(&world.wanted, &observed, &memory);
    let grows: Vec<Action> =
        planned.actions.iter().filter(|action| matches!(action, Action::GrowClaim { .. })).cloned().collect();
    assert_eq!(grows.len(), 3);
    let refuse = |memory: &mut Memory, at| {
        let why = || ("Refused", "exceeded quota: small".to_owned());
        grows.iter().for_each(|action| memory.refuse(action, None, why(), at));
    };
    let mut waited = Vec::new();
    let mut now = 0;
    for _ in 0..6 {
        refuse(&mut memory, now);
        let again = (now..).find(|at| !memory.is_backing_off(&grows[0], *at)).unwrap();
        waited.push(again - now);
        now = again;
    }
    assert_eq!(waited, [5, 10, 20, 40, 60, 60]);
    memory.report_refusals(&mut planned, now);
    let reported: Vec<&Why> = planned.waits.iter().filter(|why| matches!(why, Why::Refused { .. })).collect();
    let [why] = reported.as_slice() else { panic!("{reported:?}") };
    assert_eq!(why.name(), "Refused");
    assert_eq!(why.to_string(), "grow the disk of c-a-0 to 5: exceeded quota: small; 2 others were refused like it");
    // The size was set back, so the refused writes are not wanted any more.
    let mut settled = Plan::default();
    memory.report_refusals(&mut settled, now);
    assert_eq!(settled.waits, []);
}

#[test]
fn a_write_without_an_answer_is_told_only_until_its_effect_is_seen() {
    let mut world = settled(6);
    // These edits take each kind of write that belongs to a slot.
    let pod = PodId::new("c-a", 0);
    world.wanted.maintenance.replace.insert(pod.clone(), world.kube.claims[&pod].uid.clone());
    world.wanted.replicas = 3;
    world.wanted.template = "two".to_owned();
    let mut memory = Memory::default();
    let mut kinds = BTreeSet::new();
    let mut unanswered: Vec<(Memory, u64)> = Vec::new();
    let is_told = |memory: &mut Memory, now_s| {
        let mut planned = Plan::default();
        memory.report_refusals(&mut planned, now_s);
        !planned.waits.is_empty()
    };
    for _ in 0..900 {
        world.refresh(0);
        let observed = world.observe(0);
        unanswered.retain_mut(|(memory, since_s)| {
            memory.observe(&observed);
            let is_told = is_told(memory, observed.now_s);
            assert!(!is_told || observed.now_s < *since_s + 60, "{memory:?}");
            is_told
        });
        memory.observe(&observed);
        for action in plan(&world.wanted, &observed, &memory).actions.iter().filter(|action| action.under().is_some()) {
            let mut late = Memory::default();
            late.refuse(action, observed.slot.current.as_ref(), ("Unreached", "no answer".to_owned()), observed.now_s);
            late.observe(&observed);
            assert!(is_told(&mut late, observed.now_s), "{action} has not happened yet");
            kinds.insert(format!("{action:?}").split(' ').next().unwrap().to_owned());
            unanswered.push((late, observed.now_s));
        }
        world.step();
    }
    let all = ["ChangeRing", "DeleteClaim", "DeletePod", "LowerPartition", "MarkClaim", "ShrinkSet"];
    assert_eq!(kinds, all.map(str::to_owned).into());
}

#[test]
fn no_slot_is_taken_for_work_that_was_just_refused() {
    let mut world = settled(6);
    let pod = PodId::new("c-a", 0);
    world.wanted.maintenance.replace.insert(pod.clone(), world.kube.claims[&pod].uid.clone());
    world.refuses = |action| matches!(action, Action::DeleteClaim { .. });
    let mut slots = 0;
    let mut last = world.kube.slot.last;
    for _ in 0..600 {
        world.step();
        if let Some(slot) = world.kube.slot.current.as_ref().filter(|slot| slot.id > last) {
            assert!(matches!(slot.work, Work::Replace { .. }), "{slot:?}");
            last = slot.id;
            slots += 1;
        }
    }
    assert!((5..=14).contains(&slots), "{slots} turns in ten minutes");
}
