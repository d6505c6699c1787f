//! Equal nodes in equal zones have equal load. Replicas are counted over all preference lists. A walk takes each token
//! as it comes, except at a seam of a few tokens if the numbers do not come out even (§6.2).

use crate::members::even;
use dynamo_ring::{NodeId, Partition, Ring};
use std::collections::BTreeMap;

fn replicas(ring: &Ring) -> BTreeMap<NodeId, usize> {
    let mut counts: BTreeMap<_, _> = ring.members().iter().map(|member| (member.id, 0)).collect();
    for partition in ring.partitions().iter() {
        for id in ring.preference_list(partition) {
            *counts.get_mut(&id).expect("a member") += 1;
        }
    }
    counts
}

/// Partitions whose replicas are not the different owners of the next tokens.
fn skipping(ring: &Ring) -> usize {
    let count = ring.partitions().get() as usize;
    let next = |start: usize, step: usize| ring.owner(Partition(((start + step) % count) as u16)).id;
    (0..count)
        .filter(|start| {
            let replicas = ring.preference_list(Partition(*start as u16));
            (0..replicas.len()).any(|step| replicas[step] != next(*start, step))
        })
        .count()
}

#[test]
fn equal_nodes_in_three_equal_zones_hold_nearly_equal_shares() {
    for (each, count) in [(1, 64), (2, 256), (3, 256), (5, 1024)] {
        let ring = even(3, count, 3, each).ring();
        let fair = count as usize / each;
        for (id, held) in replicas(&ring) {
            assert!(held.abs_diff(fair) <= 3, "{each} nodes a zone, Q = {count}: {id} holds {held}, fair is {fair}");
        }
    }
}

#[test]
fn walks_take_each_token_as_it_comes_but_for_the_seam() {
    // 256 is no multiple of three. So where the ring closes, neighbours can't all be in different zones.
    for each in 1..6 {
        assert!(skipping(&even(3, 256, 3, each).ring()) <= 4, "{each} nodes a zone");
    }
    // Four zones for three places leave no seam, whatever the number of tokens is.
    assert_eq!(skipping(&even(3, 256, 4, 2).ring()), 0);
}

/// A node has the replicas that its tokens give it, which are less than N off its share. Walks that skip at the seam
/// add less than N.
#[test]
fn equal_nodes_are_off_by_the_rounding_of_their_tokens_and_the_seam() {
    for n in [1, 2, 3, 5] {
        for (zones, each) in [(1, 3), (1, 7), (2, 2), (2, 5), (3, 1), (3, 3), (4, 3), (5, 2), (5, 8), (6, 2), (7, 4)] {
            for count in [64, 512] {
                let ring = even(n, count, zones, each).ring();
                let nodes = zones * each;
                let replica_nodes = ring.replicas();
                let skipping = skipping(&ring);
                let seam = replica_nodes - 1;
                let which = format!("N = {n}, {each} nodes in each of {zones} zones, Q = {count}");
                assert!(skipping <= 2 * seam, "{which}: {skipping} walks skip tokens");
                let most = if skipping == 0 { replica_nodes } else { replica_nodes + seam };
                for (id, held) in replicas(&ring) {
                    // In units of 1 / nodes, which keeps the numbers exact.
                    let off = (held * nodes).abs_diff(count as usize * replica_nodes);
                    assert!(off < most * nodes, "{which}: {id} holds {held}");
                }
            }
        }
    }
}

/// With fewer zones than replicas the second node of a zone is taken in turn, too. So no node holds twice its share.
#[test]
fn fewer_zones_than_replicas_overload_no_node() {
    let ring = even(3, 1024, 2, 2).ring();
    assert_eq!(skipping(&ring), 0);
    assert!(replicas(&ring).values().all(|held| *held == 768));
}
