//! Tests single decisions, each for an observation that is put together by hand.

mod health;

use std::collections::{BTreeMap, BTreeSet};

use dynamo_operator_planner::{
    Action, Archiver, ChangeView, ClaimView, ClusterConditions, Edit, Founders, HostView, Mark, Memory, NodeView,
    Observed, PARKED, Plan, PodId, PodView, ProofView, Reclaim, RingView, SetView, StorageWanted, Wanted, Why,
    ZoneWanted,
    certificates::{Authorities, Lifetime, Step},
    conditions,
    disruption_slot::{DisruptionSlot, QUARANTINE_S, SlotRecord, Work},
    plan, suspends_api,
};

/// A spec with three zones and N = 3.
fn wanted(replicas: u32) -> Wanted {
    let zone = |name: &str| ZoneWanted { name: name.to_owned(), weight: 1, storage_bytes: None, storage_class: None };
    Wanted {
        cluster: "c".to_owned(),
        has_identity: false,
        replicas,
        zones: Some(vec![zone("a"), zone("b"), zone("c")]),
        n: 3,
        template: "one".to_owned(),
        storage: StorageWanted {
            size_bytes: 10,
            max_bytes: None,
            reserve_bytes: 0,
            class: None,
            on_scale_down: Reclaim::Delete,
        },
        maintenance: Default::default(),
        replace_after_s: 300,
        memory_short: None,
    }
}

fn pod(zone: &str, ordinal: u32) -> PodId {
    PodId::new(&format!("c-{zone}"), ordinal)
}

/// A settled cluster with `each` nodes in each of three zones. The three nodes with the same number are the replicas of
/// one range.
fn settled(each: u32) -> Observed {
    let mut observed = Observed {
        now_s: 1000,
        founders: Some(Founders { zones: ["a", "b", "c"].map(|zone| (zone.to_owned(), each)).into() }),
        recorded_zones: ["a", "b", "c"].map(str::to_owned).into(),
        slot: SlotRecord { version: Some("1".to_owned()), last: 7, current: None },
        budget: Some(3 * each - 1),
        ..Observed::default()
    };
    let mut ring = RingView { version: 5, epoch: 5, confirmed: true, quorum: 2, sources: 2, ..RingView::default() };
    for zone in ["a", "b", "c"] {
        let set = SetView {
            uid: zone.to_owned(),
            version: "1".to_owned(),
            generation: 1,
            zone: zone.to_owned(),
            start: 0,
            replicas: each,
            partition: PARKED,
            template: "one".to_owned(),
            storage_bytes: 10,
            storage_class: None,
            has_fixed_seeds: false,
            is_current: true,
            rolled: true,
        };
        observed.sets.insert(format!("c-{zone}"), set);
        for ordinal in 0..each {
            let id = pod(zone, ordinal);
            let node = NodeView { up: true, incarnation: 1, ..NodeView::default() };
            ring.members.insert(id.clone(), 1);
            ring.nodes.insert(id.clone(), node);
            observed.claims.insert(id.clone(), claim(&id));
            observed.pods.insert(id.clone(), running(&id));
        }
    }
    ring.replicas = (0..each).map(|ordinal| ["a", "b", "c"].map(|zone| pod(zone, ordinal)).into()).collect();
    observed.ring = Some(ring);
    observed
}

fn claim(id: &PodId) -> ClaimView {
    ClaimView {
        uid: format!("disk of {id}"),
        version: "1".to_owned(),
        size_bytes: 10,
        capacity_bytes: 10,
        storage_class: None,
        mark: None,
        deleting: false,
        lost: false,
        pinned_to: Some(format!("host of {id}")),
    }
}

fn running(id: &PodId) -> PodView {
    let uid = format!("uid of {id}");
    let host = Some(format!("host of {id}"));
    PodView { uid, host, ready: true, template: "one".to_owned(), deleting: false }
}

fn ring(observed: &mut Observed) -> &mut RingView {
    observed.ring.as_mut().unwrap()
}

fn down(observed: &mut Observed, id: &PodId) {
    ring(observed).nodes.get_mut(id).unwrap().up = false;
    observed.pods.get_mut(id).unwrap().ready = false;
}

fn planned(wanted: &Wanted, observed: &Observed) -> Plan {
    let mut memory = Memory::default();
    memory.observe(observed);
    plan(wanted, observed, &memory)
}

/// The plan of an operator that has seen this disruption slot for long enough to act.
fn in_slot(wanted: &Wanted, observed: &mut Observed, work: Work) -> Plan {
    observed.slot.current = Some(DisruptionSlot { id: 7, work });
    let mut memory = Memory::default();
    memory.observe(observed);
    observed.now_s += QUARANTINE_S;
    memory.observe(observed);
    plan(wanted, observed, &memory)
}

fn slot_taken(plan: &Plan) -> Option<&Work> {
    plan.actions.iter().find_map(|action| match action {
        Action::TakeSlot { slot, .. } => Some(&slot.work),
        _ => None,
    })
}

#[test]
fn a_settled_cluster_needs_nothing() {
    let plan = planned(&wanted(6), &settled(2));
    assert_eq!(plan, Plan::default());
    let ClusterConditions { available, progressing, degraded, ring_settled, data_safe } =
        conditions(&settled(2), &plan);
    let holding = [available, progressing, degraded, ring_settled, data_safe].map(|condition| condition.holds);
    assert_eq!(holding, [true, false, false, true, true], "available, not progressing, not degraded, settled, safe");
}

#[test]
fn nothing_is_done_under_a_slot_that_has_just_been_seen() {
    let mut spec = wanted(6);
    let mut observed = settled(2);
    spec.replicas = 3;
    observed.slot.current = Some(DisruptionSlot { id: 7, work: Work::Ring });
    let plan = planned(&spec, &observed);
    assert!(plan.actions.is_empty(), "{plan:?}");
    assert!(matches!(plan.waits.as_slice(), [Why::TurnBegins { .. }]), "{plan:?}");
    assert!(plan.waits[0].to_string().starts_with("changing the ring: begins in some seconds"));
    let later = in_slot(&spec, &mut observed, Work::Ring);
    let leaves: Vec<Edit> = ["a", "b", "c"].map(|zone| Edit::Leave { pod: pod(zone, 1) }).into();
    let change = Action::ChangeRing { version: 5, edits: leaves, fewer_zones: false, under: 7 };
    assert_eq!(change.to_string(), "change the ring: c-a-1 leaves, c-b-1 leaves and c-c-1 leaves");
    assert!(later.actions.contains(&change), "{later:?}");
}

#[test]
fn nobody_is_taken_away_by_the_word_of_a_node_that_may_be_cut_off() {
    let spec = wanted(3);
    let mut observed = settled(2);
    for zone in ["a", "b", "c"] {
        ring(&mut observed).members.remove(&pod(zone, 1));
        let proof = ProofView { complete: true, incarnation: 1, missing: vec![] };
        observed.proofs.insert(pod(zone, 1), proof);
    }
    ring(&mut observed).replicas.pop_last();
    let clear = planned(&spec, &observed);
    assert!(matches!(slot_taken(&clear), Some(Work::Shrink { pods }) if pods.len() == 3), "{clear:?}");
    ring(&mut observed).confirmed = false;
    let plan = planned(&spec, &observed);
    assert_eq!(slot_taken(&plan), None);
    assert!(plan.waits.contains(&Why::RingNotConfirmed));
    let pods = ["a", "b", "c"].map(|zone| pod(zone, 1)).into();
    let plan = in_slot(&spec, &mut observed, Work::Shrink { pods });
    assert!(plan.actions.iter().all(|action| !action.disrupts()), "{plan:?}");
}

#[test]
fn the_proof_is_written_down_before_the_pod_goes() {
    let spec = wanted(5);
    let mut observed = settled(2);
    let id = pod("c", 1);
    ring(&mut observed).members.remove(&id);
    ring(&mut observed).gone.insert(id.clone(), 4);
    observed.proofs.insert(id.clone(), ProofView { complete: true, incarnation: 4, missing: vec![] });
    let work = Work::Shrink { pods: BTreeSet::from([id.clone()]) };
    let first = in_slot(&spec, &mut observed, work.clone());
    let mark = Some(Mark::Left { incarnation: 4, kept: false });
    let written = Action::MarkClaim { pod: id.clone(), version: "1".to_owned(), mark, under: Some(7) };
    assert_eq!(first.actions.iter().filter(|action| action.disrupts()).collect::<Vec<_>>(), [&written]);
    observed.claims.get_mut(&id).unwrap().mark = mark;
    let second = in_slot(&spec, &mut observed, work);
    let shrinks =
        |action: &Action| matches!(action, Action::ShrinkSet { set, to, .. } if set == "c-c" && *to == (0..1));
    assert!(second.actions.iter().any(shrinks), "{second:?}");
    assert!(!second.actions.iter().any(|action| matches!(action, Action::DeleteClaim { .. })));
}

#[test]
fn an_incarnation_that_never_was_in_the_ring_is_never_retired() {
    // The configuration might arrive late, and then tell a member to empty its disk.
    let spec = wanted(5);
    let mut observed = settled(2);
    let id = pod("c", 1);
    ring(&mut observed).members.remove(&id);
    observed.proofs.insert(id.clone(), ProofView { complete: true, incarnation: 1, missing: vec![] });
    let plan = in_slot(&spec, &mut observed, Work::Shrink { pods: BTreeSet::from([id.clone()]) });
    let mark = |mark| Action::MarkClaim { pod: id.clone(), version: "1".to_owned(), mark: Some(mark), under: Some(7) };
    assert!(plan.actions.contains(&mark(Mark::NeverJoined)), "{plan:?}");
    ring(&mut observed).gone.insert(id.clone(), 1);
    let plan = in_slot(&spec, &mut observed, Work::Shrink { pods: BTreeSet::from([id.clone()]) });
    assert!(plan.actions.contains(&mark(Mark::Left { incarnation: 1, kept: false })), "{plan:?}");
    assert!(plan.actions.contains(&Action::Retire(BTreeMap::from([(id.clone(), 1)]))));
}

#[test]
fn who_still_hands_over_is_not_told_to_empty_its_disk() {
    let spec = wanted(5);
    let mut observed = settled(2);
    let id = pod("c", 1);
    ring(&mut observed).members.remove(&id);
    ring(&mut observed).gone.insert(id.clone(), 1);
    ring(&mut observed).leavers.insert(id.clone());
    let retires = |plan: &Plan| plan.actions.iter().any(|action| matches!(action, Action::Retire(_)));
    let plan = planned(&spec, &observed);
    assert!(!retires(&plan), "{plan:?}");
    assert!(plan.waits.contains(&Why::HandsOver { pod: id.clone() }));
    ring(&mut observed).leavers.clear();
    assert!(retires(&planned(&spec, &observed)));
}

#[test]
fn what_is_missing_of_a_proof_is_told() {
    let spec = wanted(5);
    let mut observed = settled(2);
    let id = pod("c", 1);
    ring(&mut observed).members.remove(&id);
    let missing = vec!["it still holds 3 hints for others".to_owned()];
    observed.proofs.insert(id.clone(), ProofView { complete: false, incarnation: 4, missing: missing.clone() });
    let plan = planned(&spec, &observed);
    assert!(plan.waits.contains(&Why::NoReceipt { pod: id, missing }));
    assert!(plan.waits[0].to_string().contains("c-c-1 has no receipt yet: it still holds 3 hints"));
    assert_eq!(slot_taken(&plan), None);
}

#[test]
fn the_budget_is_none_while_an_eviction_would_break_a_range_or_hints_wait() {
    let spec = wanted(6);
    let mut observed = settled(2);
    ring(&mut observed).nodes.get_mut(&pod("a", 0)).unwrap().hints = 1;
    assert!(planned(&spec, &observed).actions.contains(&Action::SetBudget(6)));
    let mut observed = settled(2);
    down(&mut observed, &pod("a", 0));
    assert!(planned(&spec, &observed).actions.contains(&Action::SetBudget(6)));
    let mut observed = settled(2);
    ring(&mut observed).quorum = 1;
    down(&mut observed, &pod("a", 0));
    assert!(!planned(&spec, &observed).actions.contains(&Action::SetBudget(6)));
}

#[test]
fn a_restart_lowers_the_partition_only_over_its_own_pods_and_deletes_once_that_is_seen() {
    let mut spec = wanted(6);
    let mut observed = settled(2);
    spec.template = "two".to_owned();
    for set in observed.sets.values_mut() {
        set.template = "two".to_owned();
        set.rolled = false;
    }
    let id = pod("b", 1);
    let work =
        Work::Restart { pods: BTreeMap::from([(id.clone(), format!("uid of {id}"))]), template: "two".to_owned() };
    let plan = in_slot(&spec, &mut observed, work.clone());
    let lowered = Action::LowerPartition { set: "c-b".to_owned(), to: 1, version: "1".to_owned(), under: 7 };
    assert_eq!(plan.actions.iter().filter(|action| action.disrupts()).collect::<Vec<_>>(), [&lowered]);
    observed.sets.get_mut("c-b").unwrap().partition = 1;
    let plan = in_slot(&spec, &mut observed, work.clone());
    let deleted = Action::DeletePod { pod: id.clone(), uid: format!("uid of {id}"), under: 7 };
    assert_eq!(plan.actions.iter().filter(|action| action.disrupts()).collect::<Vec<_>>(), [&deleted]);
    // Another replica fails. The controller must not continue by itself either.
    down(&mut observed, &pod("a", 1));
    let plan = in_slot(&spec, &mut observed, work);
    assert!(plan.actions.contains(&Action::ParkPartition { set: "c-b".to_owned(), version: "1".to_owned() }));
    assert!(!plan.actions.iter().any(|action| matches!(action, Action::DeletePod { .. } | Action::ReleaseSlot { .. })));
}

/// Three nodes that have to restart for another template. Each has the only copy of a third of the data.
fn only_copies() -> (Wanted, Observed) {
    let mut spec = wanted(3);
    let mut observed = settled(1);
    spec.n = 1;
    spec.template = "two".to_owned();
    observed.sets.values_mut().for_each(|set| set.template = "two".to_owned());
    let ring = ring(&mut observed);
    ring.quorum = 1;
    ring.sources = 1;
    ring.replicas = ["a", "b", "c"].map(|zone| vec![pod(zone, 0)]).into();
    (spec, observed)
}

/// The pods whose restart a plan begins.
fn restarted(plan: &Plan) -> Vec<PodId> {
    match slot_taken(plan) {
        Some(Work::Restart { pods, .. }) => pods.keys().cloned().collect(),
        _ => vec![],
    }
}

#[test]
fn a_pod_whose_claim_was_deleted_does_not_restart_with_the_only_copies() {
    let (mut spec, mut observed) = only_copies();
    assert_eq!(restarted(&planned(&spec, &observed)), [pod("a", 0)]);
    observed.claims.get_mut(&pod("a", 0)).unwrap().deleting = true;
    let plan = planned(&spec, &observed);
    assert_eq!(restarted(&plan), [pod("b", 0)]);
    assert!(plan.waits.contains(&Why::OnlyCopies { pod: pod("a", 0) }), "{plan:?}");
    assert!(plan.waits.iter().any(|why| matches!(why, Why::EvictionsHeld { .. })), "{plan:?}");

    // This is so even if a person insists, if the node is down, or if no node answers.
    spec.maintenance.restart_anyway = Some(spec.template.clone());
    ring(&mut observed).change = Some(ChangeView { id: 3, ..ChangeView::default() });
    assert_eq!(restarted(&planned(&spec, &observed)), [pod("b", 0)]);
    ["a", "b"].iter().for_each(|zone| down(&mut observed, &pod(zone, 0)));
    assert_eq!(restarted(&planned(&spec, &observed)), [pod("b", 0)]);
    observed.ring = None;
    observed.pods.values_mut().for_each(|pod| pod.ready = false);
    assert_eq!(restarted(&planned(&spec, &observed)), [pod("b", 0), pod("c", 0)]);
}

#[test]
fn a_pod_whose_claim_is_gone_altogether_is_kept_like_one_whose_claim_goes() {
    let (spec, mut observed) = only_copies();
    observed.claims.remove(&pod("a", 0));
    let plan = planned(&spec, &observed);
    assert_eq!(restarted(&plan), [pod("b", 0)]);
    assert!(plan.waits.iter().any(|why| matches!(why, Why::EvictionsHeld { .. })), "{plan:?}");
    // A pod that is not ready may be evicted anyway, so it does not hold the others.
    down(&mut observed, &pod("a", 0));
    let plan = planned(&spec, &observed);
    let held = Why::EvictionsHeld { because: "a node whose volume goes with its pod has the only copies" };
    assert!(!plan.waits.contains(&held), "{plan:?}");
}

/// One zone. The two upper pods crash for lack of memory, and the claim of the uppermost was deleted.
#[test]
fn a_pod_below_one_with_the_last_copy_gets_its_correction_all_the_same() {
    let mut spec = wanted(3);
    let mut observed = settled(1);
    spec.zones = Some(vec![ZoneWanted { name: "a".to_owned(), weight: 1, storage_bytes: None, storage_class: None }]);
    spec.template = "two".to_owned();
    let pods = [0, 1, 2].map(|ordinal| pod("a", ordinal));
    observed.recorded_zones = vec!["a".to_owned()];
    observed.sets.retain(|set, _| set == "c-a");
    let set = observed.sets.get_mut("c-a").unwrap();
    set.replicas = 3;
    set.template = "two".to_owned();
    set.rolled = false;
    observed.pods = pods.iter().map(|pod| (pod.clone(), running(pod))).collect();
    observed.claims = pods.iter().map(|pod| (pod.clone(), claim(pod))).collect();
    let node = NodeView { up: true, incarnation: 1, ..NodeView::default() };
    let view = ring(&mut observed);
    view.members = pods.iter().map(|pod| (pod.clone(), 1)).collect();
    view.nodes = pods.iter().map(|pod| (pod.clone(), node.clone())).collect();
    view.replicas = [pods.to_vec()].into();
    pods[1..].iter().for_each(|pod| down(&mut observed, pod));
    observed.claims.get_mut(&pods[2]).unwrap().deleting = true;
    let again = |action: &Action| matches!(action, Action::DeleteSet { orphan: true, .. });
    assert!(planned(&spec, &observed).actions.iter().any(again));
    observed.sets.get_mut("c-a").unwrap().is_current = false;
    assert!(!planned(&spec, &observed).actions.iter().any(again), "it was created again a moment ago");
    let set = observed.sets.get_mut("c-a").unwrap();
    set.is_current = true;
    set.rolled = true;
    let plan = planned(&spec, &observed);
    assert_eq!(restarted(&plan), [pods[1].clone()], "{plan:?}");
}

#[test]
fn a_slot_ends_where_the_claim_of_a_pod_with_the_only_copies_is_deleted_meanwhile() {
    let (mut spec, mut observed) = only_copies();
    spec.maintenance.restart_anyway = Some(spec.template.clone());
    let id = pod("a", 0);
    let work = Work::Restart { pods: [(id.clone(), format!("uid of {id}"))].into(), template: "two".to_owned() };
    observed.slot.current = Some(DisruptionSlot { id: 7, work });
    let ends = |observed: &Observed| {
        planned(&spec, observed).actions.contains(&Action::ReleaseSlot { version: "1".to_owned(), id: 7 })
    };
    assert!(!ends(&observed));
    observed.claims.get_mut(&id).unwrap().deleting = true;
    assert!(ends(&observed));
}

#[test]
fn no_disk_is_given_up_while_another_one_goes_that_has_the_same_data() {
    let mut spec = wanted(3);
    let mut observed = settled(1);
    let asked = pod("a", 0);
    spec.maintenance.replace.insert(asked.clone(), observed.claims[&asked].uid.clone());
    let replaced = |spec: &Wanted, observed: &Observed| match slot_taken(&planned(spec, observed)) {
        Some(Work::Replace { pod, .. }) => Some(pod.clone()),
        _ => None,
    };
    assert_eq!(replaced(&spec, &observed), Some(asked.clone()));
    // Another disk's claim was deleted, and its pod still runs. That disk comes first.
    observed.claims.get_mut(&pod("b", 0)).unwrap().deleting = true;
    assert_eq!(replaced(&spec, &observed), Some(pod("b", 0)));
    assert!(planned(&spec, &observed).waits.contains(&Why::OnlyCopies { pod: asked }));
    // If several disks are being deleted, one of them has to be the first.
    observed.claims.get_mut(&pod("a", 0)).unwrap().deleting = true;
    assert_eq!(replaced(&spec, &observed), Some(pod("a", 0)));
}

#[test]
fn a_pod_that_stops_for_ever_is_not_waited_for_as_long_as_one_that_is_to_come_back() {
    let mut spec = wanted(6);
    let mut observed = settled(2);
    spec.template = "two".to_owned();
    for set in observed.sets.values_mut() {
        set.template = "two".to_owned();
        set.rolled = false;
    }
    let id = pod("b", 1);
    down(&mut observed, &id);
    observed.pods.get_mut(&id).unwrap().deleting = true;
    let work = Work::Restart { pods: [(id.clone(), format!("uid of {id}"))].into(), template: "two".to_owned() };
    observed.slot.current = Some(DisruptionSlot { id: 7, work });
    let ends_after = |observed: &Observed, seconds: u64| {
        let mut memory = Memory::default();
        let mut observed = observed.clone();
        memory.observe(&observed);
        observed.now_s += seconds;
        let ended = Action::ReleaseSlot { version: "1".to_owned(), id: 7 };
        plan(&spec, &observed, &memory).actions.contains(&ended)
    };
    assert!(!ends_after(&observed, 120), "it may just take its time");
    assert!(ends_after(&observed, 121), "its machine may be off");
    // Its node answers, so the pod is stopping and will come back.
    ring(&mut observed).nodes.get_mut(&id).unwrap().up = true;
    assert!(!ends_after(&observed, 121));
    assert!(ends_after(&observed, 301));
}

#[test]
fn a_change_that_nobody_wants_any_more_is_taken_back() {
    let mut observed = settled(1);
    for zone in ["a", "b", "c"] {
        let id = pod(zone, 1);
        observed.sets.get_mut(&id.set).unwrap().replicas = 2;
        observed.pods.insert(id.clone(), running(&id));
        observed.claims.insert(id.clone(), claim(&id));
    }
    let joins: BTreeSet<PodId> = ["a", "b", "c"].map(|zone| pod(zone, 1)).into();
    let change = ChangeView { id: 5, joins, ..Default::default() };
    ring(&mut observed).change = Some(change);
    let cancel = Action::CancelChange { id: 5 };
    assert!(planned(&wanted(3), &observed).actions.contains(&cancel));
    assert!(!planned(&wanted(6), &observed).actions.contains(&cancel));
    assert!(!planned(&wanted(5), &observed).actions.contains(&cancel), "most of it is wanted, and it goes on");
    ring(&mut observed).change.as_mut().unwrap().blocked_by = vec!["c-c-1 is down".to_owned()];
    assert!(planned(&wanted(5), &observed).actions.contains(&cancel));
    assert!(!planned(&wanted(6), &observed).actions.contains(&cancel), "all of it is wanted");
}

#[test]
fn a_machine_that_is_gone_gives_a_disk_up_only_while_the_others_have_everything() {
    let spec = wanted(6);
    let mut observed = settled(2);
    let id = pod("a", 1);
    observed.hosts = Some(BTreeMap::new());
    for (pod, claim) in &mut observed.claims {
        claim.pinned_to = claim.pinned_to.take().filter(|_| *pod == id);
    }
    down(&mut observed, &id);
    let mut memory = Memory::default();
    memory.observe(&observed);
    assert_eq!(slot_taken(&plan(&spec, &observed, &memory)), None, "not at once");
    observed.now_s += 300;
    let replaces = |plan: &Plan| matches!(slot_taken(plan), Some(Work::Replace { pod, .. }) if *pod == id);
    assert!(replaces(&plan(&spec, &observed, &memory)));
    ring(&mut observed).nodes.get_mut(&pod("b", 1)).unwrap().refilling = 3;
    let kept = plan(&spec, &observed, &memory);
    assert!(!replaces(&kept));
    assert!(kept.waits.contains(&Why::OnlyCopies { pod: id.clone() }), "{kept:?}");
}

#[test]
fn who_joins_gets_an_empty_disk_only_while_the_change_does_not_go_on() {
    let spec = wanted(4);
    let mut observed = settled(1);
    let id = pod("a", 1);
    observed.sets.get_mut(&id.set).unwrap().replicas = 2;
    observed.pods.insert(id.clone(), running(&id));
    observed.claims.insert(id.clone(), ClaimView { lost: true, ..claim(&id) });
    let node = NodeView { up: true, incarnation: 1, ..NodeView::default() };
    ring(&mut observed).nodes.insert(id.clone(), node);
    let blocked_by = vec!["c-a-1 is down".to_owned()];
    let change = ChangeView { id: 5, joins: [id.clone()].into(), blocked_by, ..ChangeView::default() };
    ring(&mut observed).change = Some(change);
    down(&mut observed, &id);
    let work = slot_taken(&planned(&spec, &observed)).cloned().expect("nobody relies on its disk");
    assert!(matches!(&work, Work::Replace { pod, .. } if *pod == id), "{work:?}");
    let deletes = |plan: &Plan| plan.actions.iter().any(|action| matches!(action, Action::DeleteClaim { .. }));
    assert!(deletes(&in_slot(&spec, &mut observed, work.clone())));
    // The change goes on after all, so the node may be a replica a moment later.
    ring(&mut observed).change.as_mut().unwrap().blocked_by.clear();
    let plan = in_slot(&spec, &mut observed, work);
    assert!(
        !deletes(&plan) && plan.actions.iter().any(|action| matches!(action, Action::ReleaseSlot { .. })),
        "{plan:?}"
    );
}

#[test]
fn founders_are_not_made_again_where_there_are_disks() {
    let mut observed = Observed { founders: settled(1).founders, ..Observed::default() };
    observed.recorded_zones = vec!["b".to_owned()];
    let spec = Wanted { zones: None, ..wanted(1) };
    let made = |observed: &Observed| {
        let sets = planned(&spec, observed).actions.into_iter().filter_map(|action| match action {
            Action::CreateSet { set, pods, .. } => Some((set, pods.end)),
            _ => None,
        });
        sets.collect::<Vec<_>>()
    };
    let each = |sets: &[&str]| sets.iter().map(|set| (set.to_string(), 1)).collect::<Vec<_>>();
    assert_eq!(made(&observed), each(&["c-b", "c-a", "c-c"]), "nobody has ever started");
    let id = pod("b", 0);
    observed.claims.insert(id.clone(), claim(&id));
    assert_eq!(made(&observed), each(&["c-b"]), "the others may have left long ago");
}

#[test]
fn a_machine_that_cannot_be_seen_is_never_gone() {
    let mut observed = settled(2);
    observed.hosts = None;
    down(&mut observed, &pod("a", 1));
    let mut memory = Memory::default();
    memory.observe(&observed);
    observed.now_s += 100_000;
    assert_eq!(slot_taken(&plan(&wanted(6), &observed, &memory)), None);
}

#[test]
fn a_zone_with_volumes_of_its_own_size_grows_alone() {
    let mut spec = wanted(3);
    let observed = settled(1);
    spec.zones.as_mut().unwrap()[1].storage_bytes = Some(20);
    let grown = planned(&spec, &observed).actions.into_iter().filter_map(|action| match action {
        Action::GrowClaim { pod, to_bytes, .. } => Some((pod, to_bytes)),
        _ => None,
    });
    assert_eq!(grown.collect::<Vec<_>>(), [(pod("b", 0), 20)]);
}

#[test]
fn volumes_whose_class_cannot_grow_are_told() {
    let mut spec = wanted(6);
    let mut observed = settled(2);
    spec.storage.size_bytes = 20;
    observed.expandable = Some(false);
    let plan = planned(&spec, &observed);
    assert!(plan.actions.is_empty(), "{plan:?}");
    assert_eq!(plan.waits, [Why::VolumesCannotGrow { pods: observed.claims.keys().cloned().collect() }]);
    assert!(conditions(&observed, &plan).degraded.holds);
}

#[test]
fn a_zone_without_a_machine_is_told_and_nothing_but_its_own_nodes_waits_for_it() {
    let host =
        |zone: &str| (format!("host of c-{zone}-0"), HostView { zone: Some(zone.to_owned()), ..HostView::default() });
    let spec = wanted(3);
    let none_in_c = Why::NoHostIn { zone: "c".to_owned() };
    let mut observed = Observed { hosts: Some([host("a"), host("b")].into()), ..Observed::default() };
    let first = planned(&spec, &observed);
    assert_eq!(first.waits.first(), Some(&none_in_c));
    let degraded = |plan: &Plan, observed: &Observed| {
        let reported = conditions(observed, plan).degraded;
        (reported.holds, reported.reason, reported.message)
    };
    let (holds, reason, message) = degraded(&first, &observed);
    assert!(holds && reason == "NoHostIn", "{reason}");
    assert!(message.starts_with("zone c has no machine: unless an autoscaler adds one, label one"), "{message}");
    let founders = Founders { zones: ["a", "b", "c"].map(|zone| (zone.to_owned(), 1)).into() };
    assert!(first.actions.contains(&Action::CreateFounders(founders)), "it is founded all the same: {first:?}");
    // A machine appears. The actions are the same, and nothing is reported any more.
    observed.hosts.as_mut().unwrap().extend([host("c")]);
    let second = planned(&spec, &observed);
    assert_eq!((second.actions, second.waits.contains(&none_in_c)), (first.actions, false));

    // A zone is added to a running cluster.
    let mut spec = wanted(4);
    spec.zones.as_mut().unwrap().push(ZoneWanted {
        name: "d".to_owned(),
        weight: 1,
        storage_bytes: None,
        storage_class: None,
    });
    let mut observed = settled(1);
    observed.hosts = Some(["a", "b", "c"].map(host).into());
    let reported = planned(&spec, &observed);
    assert_eq!(reported.waits.first(), Some(&Why::NoHostIn { zone: "d".to_owned() }));
    assert!(
        reported.actions.iter().any(|action| matches!(action, Action::CreateSet { zone, .. } if zone == "d")),
        "{reported:?}"
    );
    assert_eq!(degraded(&reported, &observed).1, "NoHostIn");
    // An operator that can't see machines reports nothing about them.
    observed.hosts = None;
    assert!(!planned(&spec, &observed).waits.iter().any(|why| matches!(why, Why::NoHostIn { .. })));
}

#[test]
fn an_operator_that_sees_no_machines_needs_the_zones_named() {
    let mut spec = wanted(3);
    spec.zones = None;
    let plan = planned(&spec, &Observed::default());
    assert!(plan.actions.is_empty(), "{plan:?}");
    assert_eq!(plan.waits, [Why::NoZone]);
    // A founded cluster knows its zones, whatever is left of it.
    let mut observed = settled(1);
    observed.recorded_zones.clear();
    assert_eq!(planned(&spec, &observed).actions, [Action::RecordZones(["a", "b", "c"].map(str::to_owned).into())]);
    observed.sets.clear();
    assert!(
        planned(&spec, &observed).actions.contains(&Action::RecordZones(["a", "b", "c"].map(str::to_owned).into()))
    );
}

/// The resource was deleted without its objects and created again, just when an operator was recreating a
/// StatefulSet.
#[test]
fn a_zone_of_which_only_a_pod_or_a_volume_is_left_stays_a_zone() {
    let mut spec = wanted(3);
    spec.zones = None;
    let mut observed = settled(1);
    observed.recorded_zones.clear();
    let zones = |observed: &Observed| {
        let actions = planned(&spec, observed).actions;
        actions.into_iter().find_map(|action| match action {
            Action::RecordZones(zones) => Some(zones),
            _ => None,
        })
    };
    let all = Some(["a", "b", "c"].map(str::to_owned).to_vec());
    observed.sets.remove("c-a");
    assert_eq!(zones(&observed), all);
    observed.pods.remove(&pod("a", 0));
    assert_eq!(zones(&observed), all);
    // The node has left, and its volume is only kept.
    observed.claims.get_mut(&pod("a", 0)).unwrap().mark = Some(Mark::Left { incarnation: 1, kept: true });
    assert_eq!(zones(&observed), Some(["b", "c"].map(str::to_owned).to_vec()));
    // Nothing but volumes is left, and one of those is broken: the first ring's zones count, too.
    observed.sets.clear();
    observed.claims.get_mut(&pod("c", 0)).unwrap().deleting = true;
    assert_eq!(zones(&observed), all);
}

#[test]
fn a_plan_that_is_only_asked_for_writes_nothing() {
    let mut spec = wanted(6);
    spec.maintenance.plan_only = true;
    let plan = planned(&spec, &settled(1));
    assert!(plan.actions.is_empty());
    let reported: Vec<String> = plan.withheld.iter().map(Action::to_string).collect();
    assert_eq!(
        reported,
        ["raise StatefulSet c-a to 2 pods", "raise StatefulSet c-b to 2 pods", "raise StatefulSet c-c to 2 pods"]
    );
}

/// A person who asks only for a plan does not ask to go without protection in the meantime.
#[test]
fn a_cluster_whose_plan_is_only_asked_for_is_protected_from_evictions_as_ever() {
    let mut spec = wanted(3);
    spec.maintenance.plan_only = true;
    let mut observed = settled(2);
    ring(&mut observed).nodes.get_mut(&pod("a", 0)).unwrap().hints = 1;
    let plan = planned(&spec, &observed);
    assert_eq!(plan.actions, [Action::SetBudget(6)]);
    assert!(!plan.withheld.is_empty() && !plan.withheld.contains(&Action::SetBudget(6)), "{plan:?}");
    // Evictions are allowed again once they do no harm.
    let mut observed = settled(2);
    observed.budget = Some(6);
    assert_eq!(planned(&spec, &observed).actions, [Action::SetBudget(5)]);
    // A cluster that was never founded has nothing to protect.
    let nothing = Observed { now_s: 1000, ..Observed::default() };
    assert_eq!(planned(&spec, &nothing).actions, []);
}

#[test]
fn who_can_never_hand_over_is_removed_only_while_the_others_have_everything() {
    let spec = wanted(5);
    let mut observed = settled(2);
    let id = pod("c", 1);
    down(&mut observed, &id);
    let asked = planned(&spec, &observed);
    assert_eq!(slot_taken(&asked), None);
    assert!(asked.waits.contains(&Why::LeaverIsDown { pod: id.clone() }), "its disk is there: it may come back");
    let advice = Why::LeaverIsDown { pod: id.clone() }.to_string();
    assert!(advice.contains("out-of-service taint") && advice.contains("`kubectl dynamo replace c-c-1`"), "{advice}");
    observed.claims.get_mut(&id).unwrap().lost = true;
    assert_eq!(slot_taken(&planned(&spec, &observed)), Some(&Work::Ring));
    let removal = Edit::Remove { pod: id.clone() };
    let plan = in_slot(&spec, &mut observed, Work::Ring);
    let removes = |action: &Action| matches!(action, Action::ChangeRing { edits, .. } if *edits == [removal.clone()]);
    assert!(plan.actions.iter().any(removes), "{plan:?}");
    observed.slot.current = None;
    down(&mut observed, &pod("a", 1));
    let plan = planned(&spec, &observed);
    assert!(plan.waits.contains(&Why::RemovalWouldLose { pod: id }), "{plan:?}");
}

fn certificate_step(observed: &Observed) -> Option<Step> {
    planned(&wanted(6), observed).actions.into_iter().find_map(|action| match action {
        Action::Certificates(step) => Some(step),
        _ => None,
    })
}

#[test]
fn an_authority_is_followed_by_another_in_steps_that_each_node_has_loaded() {
    let mut observed = settled(2);
    let old = "old".to_owned();
    observed.authorities = Some(Authorities {
        lifetimes: BTreeMap::from([(old.clone(), Lifetime { from_s: 0, until_s: 1000 })]),
        wall_s: 700,
        ..Authorities::default()
    });
    let of = |observed: &Observed| observed.authorities.clone().unwrap();
    let mut reported = Vec::new();
    let mut waited = 0;
    for _ in 0..200 {
        let Some(step) = certificate_step(&observed) else {
            let plan = planned(&wanted(6), &observed);
            let Some(Why::CertificatesNotLoaded { pods, .. }) = plan.waits.first().cloned() else { break };
            // The nodes load the present certificates one after the other.
            waited += 1;
            let now = of(&observed);
            let node = ring(&mut observed).nodes.get_mut(&pods[0]).unwrap();
            node.trusts = now.trusted.clone();
            node.signed_by = now.signing.clone();
            continue;
        };
        let mut now = of(&observed);
        match step.clone() {
            Step::Make => {
                // The spec asks for shorter lives by now, so this authority ends earlier. It is the newer one
                // nevertheless.
                assert_eq!(now.lifetimes.insert("new".to_owned(), Lifetime { from_s: 700, until_s: 900 }), None);
            }
            Step::Trust(name) => assert!(now.trusted.insert(name)),
            Step::Sign(name) => now.signing = Some(name),
            Step::Distrust(name) => assert!(now.trusted.remove(&name)),
            Step::Forget(name) => assert!(now.lifetimes.remove(&name).is_some()),
        }
        if reported.is_empty() {
            // The old authority was in use before.
            now.trusted.insert(old.clone());
            now.signing = Some(old.clone());
        }
        observed.authorities = Some(now);
        reported.push(step);
    }
    let new = "new".to_owned();
    let old = "old".to_owned();
    let steps = [Step::Make, Step::Trust(new.clone()), Step::Sign(new), Step::Distrust(old.clone()), Step::Forget(old)];
    assert_eq!(reported, steps);
    assert_eq!(waited, 12, "twice for each node");
}

#[test]
fn a_node_that_is_down_holds_the_next_step_of_certificates_up() {
    let mut observed = settled(1);
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<String>>();
    let lifetime = |from_s| Lifetime { from_s, until_s: 1000 };
    let lifetimes = BTreeMap::from([("new".to_owned(), lifetime(1)), ("old".to_owned(), lifetime(0))]);
    let trusted = names(&["new", "old"]);
    let signing = Some("old".to_owned());
    observed.authorities = Some(Authorities { lifetimes, wall_s: 0, trusted, signing, rotate: None });
    for node in ring(&mut observed).nodes.values_mut() {
        node.trusts = names(&["new", "old"]);
    }
    assert_eq!(certificate_step(&observed), Some(Step::Sign("new".to_owned())));
    down(&mut observed, &pod("b", 0));
    assert_eq!(certificate_step(&observed), None);
    let what = "the new authority";
    assert!(
        planned(&wanted(3), &observed).waits.contains(&Why::CertificatesNotLoaded { pods: vec![pod("b", 0)], what })
    );
    observed.unstarted.insert(pod("b", 0));
    assert_eq!(certificate_step(&observed), None, "the old authority can still give it a certificate");

    // Without the old key, a node that has not started may be waiting for this very step.
    observed.authorities.as_mut().unwrap().lifetimes.remove("old");
    assert_eq!(certificate_step(&observed), Some(Step::Sign("new".to_owned())));
    observed.unstarted.clear();
    assert_eq!(certificate_step(&observed), None, "a node that is only out of reach would be cut off");
    assert!(planned(&wanted(3), &observed).waits.contains(&Why::SigningKeyLost));
}

#[test]
fn a_short_lived_authority_is_followed_by_one_other_and_not_by_one_at_each_look() {
    let mut observed = settled(1);
    let lifetime = Lifetime { from_s: 0, until_s: 4 * 86_400 };
    let mut authorities = Authorities {
        lifetimes: BTreeMap::from([("one".to_owned(), lifetime)]),
        trusted: BTreeSet::from(["one".to_owned()]),
        signing: Some("one".to_owned()),
        wall_s: lifetime.followed_at_s() - 1,
        rotate: None,
    };
    observed.authorities = Some(authorities.clone());
    assert_eq!(certificate_step(&observed), None);
    authorities.wall_s += 1;
    observed.authorities = Some(authorities.clone());
    assert_eq!(certificate_step(&observed), Some(Step::Make));
    let from_s = authorities.wall_s;
    authorities.lifetimes.insert("a later one".to_owned(), Lifetime { from_s, until_s: from_s + lifetime.until_s });
    observed.authorities = Some(authorities);
    assert_eq!(certificate_step(&observed), Some(Step::Trust("a later one".to_owned())));
}

#[test]
fn a_claim_without_a_volume_is_not_asked_to_grow() {
    let mut spec = wanted(6);
    let mut observed = settled(2);
    spec.storage.size_bytes = 20;
    observed.unbound.insert(pod("c", 1));
    let grows = |observed: &Observed| {
        let grows = |action: &Action| matches!(action, Action::GrowClaim { .. });
        planned(&spec, observed).actions.iter().filter(|action| grows(action)).count()
    };
    assert_eq!(grows(&observed), 5);
    observed.unbound.clear();
    assert_eq!(grows(&observed), 6);
}

/// A full disk may keep its node from starting, and only a larger volume helps.
#[test]
fn volumes_grow_though_no_node_answers() {
    let mut spec = wanted(6);
    let mut observed = settled(2);
    spec.storage.size_bytes = 20;
    observed.ring = None;
    observed.pods.values_mut().for_each(|pod| pod.ready = false);
    let grows = |action: &&Action| matches!(action, Action::GrowClaim { to_bytes: 20, .. });
    assert_eq!(planned(&spec, &observed).actions.iter().filter(grows).count(), 6);
    // A slot that waits for those nodes does not stop this either.
    let pods = observed.pods.iter().take(1).map(|(pod, view)| (pod.clone(), view.uid.clone())).collect();
    let plan = in_slot(&spec, &mut observed, Work::Restart { pods, template: "one".to_owned() });
    assert_eq!(plan.actions.iter().filter(grows).count(), 6);
}

#[test]
fn hibernation_stops_the_clients_then_the_archiver_and_then_the_nodes() {
    let mut wanted = wanted(3);
    let mut observed = settled(1);
    wanted.maintenance.hibernate = true;
    observed.archiver = Archiver::Runs;
    let first = planned(&wanted, &observed);
    assert!(matches!(first.actions[..], [Action::TakeSlot { .. }]) && first.hibernation().is_none());
    assert!(!suspends_api(&wanted, &observed));

    observed.slot.current = Some(DisruptionSlot { id: 7, work: Work::Hibernate });
    let mut memory = Memory::default();
    memory.observe(&observed);
    // Whether clients are refused, whether the archiver is to stop, and how many StatefulSets stop.
    let after = |wanted: &Wanted, seconds: u64, archiver| {
        let observed = Observed { now_s: observed.now_s + seconds, archiver, ..observed.clone() };
        let plan = plan(wanted, &observed, &memory);
        (suspends_api(wanted, &observed), plan.hibernation().is_some(), plan.actions.len())
    };
    assert_eq!(after(&wanted, QUARANTINE_S - 1, Archiver::Runs), (true, false, 0));
    assert_eq!(after(&wanted, QUARANTINE_S, Archiver::Runs), (true, true, 0));
    assert_eq!(after(&wanted, QUARANTINE_S, Archiver::Stopped), (true, true, 3));
    assert_eq!(after(&wanted, 3600, Archiver::Runs), (true, true, 3), "a lost archiver holds the nodes up");
    assert_eq!(after(&wanted, QUARANTINE_S, Archiver::None), (false, true, 3));
    wanted.maintenance.paused = true;
    assert_eq!(after(&wanted, 3600, Archiver::Runs), (false, false, 0));
}

#[test]
fn no_node_leaves_unless_the_data_fits_on_the_others() {
    // Six nodes, each with half a copy of the data on a volume of 100 bytes.
    let too_small = |replicas, data_bytes, larger: &[&str]| {
        let mut observed = settled(2);
        for (pod, node) in &mut ring(&mut observed).nodes {
            let size = if larger.contains(&pod.set.as_str()) { 200 } else { 100 };
            node.data_bytes = data_bytes;
            node.free_bytes = size - data_bytes;
        }
        let plan = in_slot(&wanted(replicas), &mut observed, Work::Ring);
        let leaves = plan.actions.iter().any(|action| matches!(action, Action::ChangeRing { .. }));
        observed.slot.current = None;
        let waits = planned(&wanted(replicas), &observed).waits.into_iter();
        let pods = waits.filter_map(|why| if let Why::DataWouldNotFit { pods } = why { Some(pods) } else { None });
        let pods: Vec<PodId> = pods.flatten().collect();
        assert_eq!(leaves, pods.is_empty());
        pods
    };
    assert_eq!(too_small(3, 37, &[]), []);
    assert_eq!(too_small(3, 38, &[]), ["a", "b", "c"].map(|zone| pod(zone, 0)));
    assert_eq!(too_small(3, 38, &["c-a", "c-c"]), [pod("b", 0)]);
    assert_eq!(too_small(5, 38, &[]), [pod("c", 0)], "the only node of a zone gets a whole copy");
    assert_eq!(too_small(5, 90, &["c-c"]), [pod("c", 0)], "the others get no more than they have");
}
