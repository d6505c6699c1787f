//! What follows from the complaints of all nodes.

use std::collections::BTreeSet;

use dynamo_gossip::{Complaint, NodeInfo, Slowness, Symptom};
use dynamo_health::{Evidence, Verdict};
use dynamo_ring::{NodeId, Ring};

use crate::{info, ring};

const SLOWNESS: Slowness = Slowness { took_ms: 300, usual_ms: 2 };
const SLOW: Symptom = Symptom::SlowAnswers(SLOWNESS);

/// Each complaint has its witness, its peer and its symptom.
fn verdict(ring: &Ring, dead: &[u128], complaints: &[(u128, u128, Symptom)]) -> Verdict {
    verdict_of(0, &[], ring, dead, complaints)
}

/// The verdict of the node `me`, which does not reach the nodes that are `cut_off`.
fn verdict_of(me: u128, cut_off: &[u128], ring: &Ring, dead: &[u128], complaints: &[(u128, u128, Symptom)]) -> Verdict {
    let running = ring.members().iter().map(|member| member.id.0).filter(|node| !dead.contains(node));
    let publish = |node| {
        let own = complaints.iter().filter(|(witness, ..)| *witness == node);
        let complaints = own.map(|&(_, peer, symptom)| Complaint { peer: NodeId(peer), symptom }).collect();
        NodeInfo { complaints, ..info(node) }
    };
    let infos = Vec::from_iter(running.map(publish));
    let answering = infos.iter().map(|info| info.id).filter(|id| !cut_off.contains(&id.0)).collect();
    Verdict::of_members(NodeId(me), ring, infos.iter().collect(), &answering)
}

#[test]
fn one_witness_names_a_link_and_most_witnesses_a_node() {
    let ring = ring(3, 3);
    let link = verdict(&ring, &[], &[(0, 1, SLOW), (0, 1, SLOW), (1, 1, SLOW), (2, 9, SLOW)]);
    let evidence = Evidence { witness: NodeId(0), peer: NodeId(1), symptom: SLOW };
    assert_eq!(link, Verdict { sick: Vec::new(), bad_links: vec![evidence] });

    let node = verdict(&ring, &[], &[(0, 1, SLOW), (2, 1, SLOW), (1, 2, SLOW)]);
    assert_eq!(Vec::from_iter(node.demoted()), [NodeId(1)]);
    assert_eq!((node.sick[0].evidence.len(), node.bad_links), (2, Vec::new()));
}

#[test]
fn a_cut_demotes_no_node_and_a_disk_is_no_link() {
    let ring = ring(3, 3);
    let cut = verdict(&ring, &[], &[(0, 1, Symptom::Cut), (2, 1, Symptom::Cut)]);
    assert_eq!((cut.sick.len(), cut.bad_links.len()), (0, 2));
    assert_eq!(verdict(&ring, &[], &[(0, 1, Symptom::SlowDisk(SLOWNESS))]), Verdict::default());
}

#[test]
fn a_cut_link_does_not_hide_that_one_of_its_ends_is_sick() {
    let complaints = [(0, 1, Symptom::Cut), (1, 0, Symptom::Cut), (2, 0, Symptom::SlowDisk(SLOWNESS))];
    for (me, cut_off) in [(0, &[1][..]), (1, &[0]), (2, &[])] {
        let found = verdict_of(me, cut_off, &ring(3, 3), &[], &complaints);
        assert_eq!(Vec::from_iter(found.demoted()), [NodeId(0)], "at node {me}");
    }
    assert_eq!(verdict(&ring(5, 3), &[], &complaints).sick, []);
}

#[test]
fn a_dead_node_is_not_sick_and_a_sick_one_beside_it_is_needed() {
    let found = verdict(&ring(3, 3), &[2], &[(0, 1, SLOW), (0, 2, SLOW), (1, 2, SLOW)]);
    assert_eq!(Vec::from_iter(found.sick.iter().map(|sick| (sick.id, sick.is_demoted))), [(NodeId(1), false)]);
}

#[test]
fn whichever_nodes_are_sick_or_dead_no_demotion_takes_a_partitions_majority() {
    for (nodes, n) in [(2, 1), (2, 2), (3, 3), (4, 3), (5, 3), (6, 3), (4, 4), (5, 5), (6, 5)] {
        let ring = ring(nodes, n);
        for states in 0..3u128.pow(nodes as u32) {
            let having =
                |state| Vec::from_iter((0..nodes).filter(|node| states / 3u128.pow(*node as u32) % 3 == state));
            let dead = having(1);
            let sick = having(2);
            let complaints = sick.iter().flat_map(|sick| (0..nodes).map(|witness| (witness, *sick, SLOW)));
            let demoted = BTreeSet::from_iter(verdict(&ring, &dead, &Vec::from_iter(complaints)).demoted());
            for replicas in ring.partitions().iter().map(|partition| ring.preference_list(partition)) {
                let left = replicas.iter().filter(|replica| !demoted.contains(replica) && !dead.contains(&replica.0));
                let is_affected = replicas.iter().any(|replica| demoted.contains(replica));
                assert!(!is_affected || 2 * left.count() > replicas.len(), "{demoted:?} of {sick:?}, dead {dead:?}");
            }
            if n >= 3 && dead.is_empty() {
                assert_eq!(demoted.is_empty(), sick.is_empty());
            }
        }
    }
}
