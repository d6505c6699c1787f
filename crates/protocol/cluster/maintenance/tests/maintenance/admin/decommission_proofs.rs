//! What a node that is to be removed still has. It may go only if nothing would be lost.

use dynamo_gossip::PeerState;
use dynamo_maintenance::admin::decommission_proof::DecommissionProof;
use dynamo_test_long::long;
use proptest::prelude::*;

use super::cluster::{Cluster, Q, id, incarnation_of, join, leave, remove};

const VERSION: u64 = 9;

fn proof(cluster: &mut Cluster, number: u128) -> DecommissionProof {
    let known = cluster.node(number).clone();
    DecommissionProof::of(&cluster.ring_config, VERSION, &known)
}

/// Node 4 left, has handed everything over, and said so. Nothing is missing.
fn left() -> Cluster {
    let mut cluster = Cluster::of(4, 0);
    cluster.make(&[leave(4)]);
    cluster.node(4).info.ring_version = VERSION;
    cluster.ring_config = cluster.ring_config.release(&[id(4)]).unwrap();
    cluster
}

fn lacks(proof: &DecommissionProof, what: &[&str]) {
    assert_eq!(proof.missing.len(), what.len(), "{:?}", proof.missing);
    for (missing, what) in proof.missing.iter().zip(what) {
        assert!(missing.contains(what), "{missing:?} does not say {what:?}");
    }
    assert_eq!(proof.is_complete(), what.is_empty());
}

#[test]
fn a_member_is_replica_of_what_the_ring_gives_it() {
    let mut cluster = Cluster::of(4, 0);
    cluster.node(4).info.ring_version = VERSION;
    let decommission_proof = proof(&mut cluster, 4);
    lacks(&decommission_proof, &["it is home of"]);
    assert!(
        !decommission_proof.left
            && decommission_proof.tokens > 0
            && decommission_proof.replicas > decommission_proof.tokens
    );
    assert!(decommission_proof.replicas < Q as usize, "N = 3 of 4");
    assert_eq!(decommission_proof.incarnation, incarnation_of(4));
}

#[test]
fn a_node_that_left_and_has_handed_everything_over_may_go() {
    let mut cluster = left();
    let decommission_proof = proof(&mut cluster, 4);
    lacks(&decommission_proof, &[]);
    assert_eq!(
        (
            decommission_proof.left,
            decommission_proof.tokens,
            decommission_proof.replicas,
            decommission_proof.incarnation
        ),
        (true, 0, 0, incarnation_of(4))
    );
}

#[test]
fn a_node_that_never_joined_may_go_and_a_merely_configured_node_is_unknown() {
    let mut cluster = Cluster::of(4, 1);
    cluster.node(5).info.ring_version = VERSION;
    let never = proof(&mut cluster, 5);
    lacks(&never, &[]);
    assert!(!never.left);
    // The node is known from the configuration alone. It has said nothing, and may have anything.
    cluster.node(5).info.incarnation = 0;
    cluster.node(5).info.ring_version = 0;
    cluster.node(5).state = PeerState::Unknown;
    lacks(&proof(&mut cluster, 5), &["has not said yet that it knows the present ring", "has not said yet who it is"]);
}

#[test]
fn a_node_that_still_hands_over_may_not_go() {
    let mut cluster = Cluster::of(4, 0);
    cluster.make(&[leave(4)]);
    let info = &mut cluster.node(4).info;
    info.handed_off = 7;
    info.load.hints_held = 11;
    let decommission_proof = proof(&mut cluster, 4);
    lacks(
        &decommission_proof,
        &[
            "it has not said yet that it knows the present ring",
            "records of 7 partitions",
            "11 hints for others",
            "it has not yet told the register that it holds nothing",
        ],
    );
    assert!(decommission_proof.left);
    assert_eq!((decommission_proof.handed_off, decommission_proof.hints), (7, 11));
}

#[test]
fn each_missing_condition_blocks_a_proof() {
    type Breaks = fn(&mut Cluster);
    let cases: [(Breaks, &str); 5] = [
        (|cluster| cluster.node(4).info.ring_version = VERSION - 1, "knows the present ring"),
        (|cluster| cluster.node(4).info.handed_off = 1, "records of 1 partitions"),
        (|cluster| cluster.node(4).info.load.hints_held = 1, "1 hints"),
        (|cluster| cluster.node(4).info.incarnation = incarnation_of(4) - 1, "an older disk"),
        (
            |cluster| {
                cluster.node(4).info.incarnation += 1;
                cluster.begin(&[join(4)]);
            },
            "the change under way gives it partitions",
        ),
    ];
    for (breaks, says) in cases {
        let mut cluster = left();
        breaks(&mut cluster);
        lacks(&proof(&mut cluster, 4), &[says]);
    }
}

#[test]
fn a_newer_disk_holds_nothing_of_the_ring_and_an_older_disk_gets_no_proof() {
    let mut cluster = left();
    cluster.node(4).info.incarnation = incarnation_of(4) + 1;
    let newer = proof(&mut cluster, 4);
    lacks(&newer, &[]);
    assert!(!newer.left, "that incarnation never was in the ring");
    // Each of several incarnations that left counts as one that left, whichever came last.
    cluster.make(&[join(4)]);
    cluster.make(&[leave(4)]);
    cluster.ring_config = cluster.ring_config.release(&[id(4)]).unwrap();
    for (incarnation, complete) in [
        (incarnation_of(4) + 1, true),
        (incarnation_of(4), true),
        (incarnation_of(4) - 1, false),
        (incarnation_of(4) + 2, true),
    ] {
        cluster.node(4).info.incarnation = incarnation;
        assert_eq!(proof(&mut cluster, 4).is_complete(), complete, "incarnation {incarnation}");
    }
}

#[test]
fn the_register_decides_for_a_node_that_does_not_answer() {
    let mut given_up = Cluster::of(5, 0).with(4, PeerState::Down);
    given_up.make(&[remove(4)]);
    for mut cluster in [left().with(4, PeerState::Down), given_up] {
        let info = &mut cluster.node(4).info;
        info.ring_version = 0;
        info.handed_off = 7;
        info.incarnation = 0;
        let decommission_proof = proof(&mut cluster, 4);
        lacks(&decommission_proof, &[]);
        assert_eq!(
            (decommission_proof.by_register, decommission_proof.left, decommission_proof.incarnation),
            (true, true, incarnation_of(4))
        );
    }

    let mut hands_over = Cluster::of(4, 0);
    hands_over.make(&[leave(4)]);
    hands_over.node(4).info.ring_version = VERSION;
    let decommission_proof = proof(&mut hands_over.with(4, PeerState::Down), 4);
    lacks(&decommission_proof, &["it has not yet told the register", "it does not answer"]);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, failure_persistence: None, ..ProptestConfig::default() })]

    /// The first replicas and all replicas of a ring add up over its members, whatever the ring is like.
    #[long]
    #[test]
    fn proofs_of_all_members_add_up_to_the_ring(nodes in 1..12_u128, goes in 1..12_u128) {
        let mut cluster = Cluster::of(nodes, 0);
        cluster.allow_fewer = true;
        if goes <= nodes && nodes > 1 {
            cluster.make(&[leave(goes)]);
        }
        let proofs: Vec<DecommissionProof> = (1..=nodes).map(|number| proof(&mut cluster, number)).collect();
        prop_assert_eq!(proofs.iter().map(|proof| proof.tokens).sum::<usize>(), Q as usize);
        let replicas = cluster.ring_config.ring().members().len().min(3) * Q as usize;
        prop_assert_eq!(proofs.iter().map(|proof| proof.replicas).sum::<usize>(), replicas);
        for (number, proof) in (1..=nodes).zip(proofs) {
            let member = cluster.ring_config.ring().member(id(number)).is_some();
            prop_assert_eq!(member, proof.tokens > 0);
            prop_assert_eq!(proof.left, !member);
            prop_assert!(!proof.is_complete(), "none has said that it knows version {}", VERSION);
        }
    }
}
