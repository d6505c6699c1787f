//! Which pods may stop while a node is sick or a link is bad.

use super::*;

fn node<'a>(observed: &'a mut Observed, zone: &str) -> &'a mut NodeView {
    ring(observed).nodes.get_mut(&pod(zone, 0)).unwrap()
}

/// Three nodes, with a bad link between those of the zones a and b.
fn with_cut() -> Observed {
    let mut observed = settled(1);
    node(&mut observed, "a").bad_links.insert(pod("b", 0));
    node(&mut observed, "b").bad_links.insert(pod("a", 0));
    observed
}

/// Three nodes, of which those of these zones are sick.
fn with_sick(zones: &[&str]) -> Observed {
    let mut observed = settled(1);
    for zone in zones {
        node(&mut observed, zone).sick = true;
    }
    observed
}

/// The plan if only this zone's pod is outdated.
fn restart_of(zone: &str, observed: &Observed) -> Plan {
    let mut observed = observed.clone();
    observed.pods.get_mut(&pod(zone, 0)).unwrap().template = "former".to_owned();
    planned(&wanted(3), &observed)
}

fn may_restart(observed: &Observed) -> [bool; 3] {
    ["a", "b", "c"].map(|zone| matches!(slot_taken(&restart_of(zone, observed)), Some(Work::Restart { .. })))
}

fn may_replace(observed: &Observed) -> [bool; 3] {
    ["a", "b", "c"].map(|zone| {
        let mut spec = wanted(3);
        spec.maintenance.replace.insert(pod(zone, 0), observed.claims[&pod(zone, 0)].uid.clone());
        matches!(slot_taken(&planned(&spec, observed)), Some(Work::Replace { .. }))
    })
}

#[test]
fn either_end_of_a_bad_link_may_stop_and_the_node_between_them_may_not() {
    assert_eq!(may_restart(&settled(1)), [true; 3]);
    assert_eq!(may_restart(&with_cut()), [true, true, false]);
    assert_eq!(may_replace(&with_cut()), [true, true, false]);
    let waits = restart_of("c", &with_cut()).waits;
    assert!(waits.iter().any(|why| why.to_string().contains("a sick node or a bad link")), "{waits:?}");
}

#[test]
fn only_sick_nodes_may_stop_however_many_they_are() {
    assert_eq!(may_restart(&with_sick(&["b"])), [false, true, false]);
    assert_eq!(may_replace(&with_sick(&["b"])), [false, true, false]);
    assert_eq!(may_restart(&with_sick(&["b", "c"])), [false, true, true]);
}

#[test]
fn a_demoted_node_restarts_although_it_is_not_ready_and_never_catches_up() {
    let mut observed = with_sick(&["b"]);
    observed.pods.get_mut(&pod("b", 0)).unwrap().ready = false;
    node(&mut observed, "b").refilling = 3;
    assert_eq!(may_restart(&observed), [false, true, false]);
    assert_eq!(may_replace(&observed), [false, true, false]);
}

#[test]
fn beside_a_dead_node_a_sick_one_stays_and_the_dead_one_may_be_replaced() {
    let mut observed = with_sick(&["b"]);
    down(&mut observed, &pod("c", 0));
    assert_eq!(may_restart(&observed), [false, false, true]);
    assert_eq!(may_replace(&observed), [false, false, true]);
}

#[test]
fn no_pod_may_be_evicted_and_the_cluster_still_counts_as_available() {
    let mut beside_a_stopping_pod = with_sick(&["b"]);
    beside_a_stopping_pod.pods.get_mut(&pod("c", 0)).unwrap().deleting = true;
    for observed in [with_cut(), with_sick(&["b"]), beside_a_stopping_pod] {
        let plan = planned(&wanted(3), &observed);
        assert!(plan.actions.contains(&Action::SetBudget(3)), "{plan:?}");
        assert!(conditions(&observed, &plan).available.holds);
    }
}

#[test]
fn a_bad_link_between_nodes_that_share_no_range_holds_nothing_up() {
    let mut observed = settled(2);
    ring(&mut observed).nodes.get_mut(&pod("a", 1)).unwrap().bad_links.insert(pod("a", 0));
    node(&mut observed, "a").bad_links.insert(pod("a", 1));
    assert_eq!(planned(&wanted(6), &observed), Plan::default());
}
