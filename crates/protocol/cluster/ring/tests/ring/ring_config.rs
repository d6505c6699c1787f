//! The ring configuration: changes in steps that are done, taken back or unsealed, and the encoding.

use std::collections::BTreeMap;

use dynamo_ring::buckets::{Bucket, BucketMode, BucketState, BucketTable};
use dynamo_ring::register::Voter;
use dynamo_ring::ring_config::{Barrier, Gone, Move, Proposed, RingConfig, RingConfigError};
use dynamo_ring::{ClusterId, Member, NodeId, Partition, PartitionCount, Ring};
use dynamo_test_long::long;
use proptest::prelude::*;

const Q: u32 = 32;

fn member(id: u128) -> Member {
    Member { id: NodeId(id), name: format!("node-{id}"), zone: format!("z{}", id % 3), weight: 1 }
}

fn first(nodes: u128) -> RingConfig {
    let members = (1..=nodes).map(member).collect();
    RingConfig::first(Ring::bootstrap(3, PartitionCount::try_from(Q).unwrap(), members).unwrap())
}

/// Gives these tokens to one more node, whose disk has incarnation 70, in steps of `at_once`.
fn join(ring_config: &RingConfig, tokens: &[u16], at_once: usize) -> Proposed {
    let newcomer = member(99);
    let mut members = ring_config.ring().members().to_vec();
    members.push(newcomer.clone());
    let moves: Vec<Move> = tokens.iter().map(|at| Move { partition: Partition(*at), to: newcomer.id }).collect();
    let steps = moves.chunks(at_once).map(<[Move]>::to_vec).collect();
    let incarnations = BTreeMap::from([(newcomer.id, 70)]);
    Proposed { description: "node-99 joins".into(), members, steps, lost: vec![], accept_loss: false, incarnations }
}

fn owners(ring_config: &RingConfig) -> Vec<NodeId> {
    ring_config.ring().partitions().iter().map(|partition| ring_config.ring().owner(partition).id).collect()
}

fn kept(ring_config: &RingConfig) -> RingConfig {
    RingConfig::decode(&ring_config.encode()).expect("what was encoded decodes")
}

#[test]
fn a_join_switches_step_by_step_and_the_newcomer_votes_once_it_owns_a_token() {
    let begun = first(4).begin(2, join(&first(4), &[3, 9, 20], 2)).unwrap();
    assert_eq!(begun.ring().epoch(), 1);
    assert!(begun.disk_of(NodeId(99)).is_none());
    let switched = kept(&begun).switch_epoch().unwrap();
    assert_eq!(switched.ring(), &begun.next_ring().unwrap());
    assert_eq!((switched.ring().epoch(), switched.ring().owner(Partition(9)).id), (2, NodeId(99)));
    assert_eq!(switched.disk_of(NodeId(99)), Some(Voter { id: NodeId(99), incarnation: 70 }));
    assert_eq!(switched.disk_of(NodeId(1)), Some(Voter { id: NodeId(1), incarnation: 0 }));
    let done = kept(&switched).switch_epoch().unwrap();
    assert!(done.change().is_none() && done.gone().is_empty());
    assert_eq!((done.ring().epoch(), done.ring().members().len()), (3, 5));
}

#[test]
fn a_leave_ends_with_the_incarnation_of_the_node_among_those_gone_and_it_may_not_return_with_it() {
    let ring_config = first(4);
    let leaves = NodeId(4);
    let members: Vec<Member> = (1..=3).map(member).collect();
    let moves = ring_config.ring().partitions().iter().filter(|at| ring_config.ring().owner(*at).id == leaves);
    let moves = moves.map(|partition| Move { partition, to: NodeId(u128::from(partition.0 % 3) + 1) }).collect();
    let incarnations = BTreeMap::from([(leaves, 44)]);
    let proposed = Proposed {
        description: "node-4 leaves".into(),
        members,
        steps: vec![moves],
        lost: vec![],
        accept_loss: false,
        incarnations,
    };
    let gone = ring_config.begin(2, proposed).unwrap().switch_epoch().unwrap();
    assert!(gone.gone().contains(&Gone { id: leaves, incarnation: 44 }) && gone.disk_of(leaves).is_none());
    let mut back = join(&gone, &[1], 1);
    back.members.pop();
    back.members.push(member(4));
    back.steps[0][0].to = leaves;
    back.incarnations = BTreeMap::from([(leaves, 44)]);
    assert_eq!(gone.begin(4, back.clone()), Err(RingConfigError::Returned("node-4".into())));
    back.incarnations = BTreeMap::from([(leaves, 45)]);
    assert_eq!(gone.begin(4, back).unwrap().switch_epoch().unwrap().disk_of(leaves).unwrap().incarnation, 45);
}

#[test]
fn a_node_is_remembered_from_its_first_token_on_and_also_when_its_join_is_taken_back() {
    let disk = Voter { id: NodeId(99), incarnation: 70 };
    let begun = first(4).begin(2, join(&first(4), &[3, 9], 1)).unwrap();
    assert!(!first(4).remembers(disk) && !begun.remembers(disk) && !begun.cancel().unwrap().remembers(disk));
    let member = begun.switch_epoch().unwrap();
    let out = member.cancel().unwrap().switch_epoch().unwrap();
    assert!(member.remembers(disk) && out.disk_of(disk.id).is_none() && out.remembers(disk));
    assert!(!out.remembers(Voter { incarnation: 71, ..disk }), "a later disk has never joined");
}

/// A leaving node owns nothing after one step of two, and is no member then. Its disk still votes under the incarnation
/// that it had. Another incarnation would take its vote away for good.
#[test]
fn a_node_that_owned_nothing_for_a_while_votes_under_its_old_incarnation_when_its_leaving_is_cancelled() {
    let founder = first(4);
    let refilled = founder.admit(NodeId(4), Some(40), 41).unwrap();
    for (ring_config, incarnation) in [(founder, 0), (refilled, 41)] {
        let leaves = NodeId(4);
        let owned = ring_config.ring().partitions().iter().filter(|at| ring_config.ring().owner(*at).id == leaves);
        let owned = owned.map(|partition| Move { partition, to: NodeId(1) }).collect();
        let others =
            ring_config.ring().partitions().iter().find(|at| ring_config.ring().owner(*at).id == NodeId(2)).unwrap();
        let steps = vec![owned, vec![Move { partition: others, to: NodeId(3) }]];
        let members: Vec<Member> = (1..=3).map(member).collect();
        let incarnations = BTreeMap::from([(leaves, 44.max(incarnation))]);
        let what = "node-4 leaves".into();
        let begun = ring_config
            .begin(2, Proposed { description: what, members, steps, lost: vec![], accept_loss: false, incarnations })
            .unwrap();
        let between = kept(&begun.switch_epoch().unwrap());
        assert!(between.change().is_some() && between.disk_of(leaves).is_none());
        let disk = Voter { id: leaves, incarnation };
        assert!(between.remembers(disk) && between.cancel().unwrap().remembers(disk));
        let back = kept(&between.cancel().unwrap().switch_epoch().unwrap());
        assert_eq!(
            (back.change(), back.member_disks()),
            (None, ring_config.member_disks()),
            "incarnation {incarnation}"
        );
        assert_eq!(back.gone(), ring_config.gone());
    }
}

#[test]
fn disks_that_are_emptied_during_a_change_vote_under_their_new_incarnations() {
    let ring_config = first(2);
    let leaves = NodeId(2);
    let joins = NodeId(3);
    let owned = ring_config.ring().partitions().iter().filter(|at| ring_config.ring().owner(*at).id == leaves);
    let steps = vec![owned.map(|partition| Move { partition, to: joins }).collect()];
    let what = "3 for 2".into();
    let members = vec![member(1), member(3)];
    let incarnations = [(leaves, 20), (joins, 30)].into();
    let begun = ring_config
        .begin(2, Proposed { description: what, members, steps, lost: vec![], accept_loss: false, incarnations })
        .unwrap();
    assert_eq!(
        [(joins, 30), (leaves, 21), (NodeId(4), 40)].map(|(id, disk)| begun.with_joiner(id, disk)),
        [None, None, None]
    );

    let admitted = kept(&begun.with_joiner(joins, 31).unwrap().admit(leaves, Some(20), 21).unwrap());
    let done = kept(&admitted.switch_epoch().unwrap());
    assert_eq!(done.disk_of(joins).unwrap().incarnation, 31);
    let gone = Vec::from_iter(done.gone().iter().map(|gone| (gone.id, gone.incarnation)));
    assert_eq!(gone, [(leaves, 20), (leaves, 21), (joins, 30)]);
}

/// An incarnation that is admitted twice does not count as its own predecessor.
#[test]
fn a_node_that_is_admitted_again_under_the_same_incarnation_is_not_gone() {
    let admitted = first(3).admit(NodeId(2), Some(11), 12).unwrap();
    assert_eq!(admitted.admit(NodeId(2), Some(11), 12).unwrap(), admitted);
}

/// The node that began the change may know a node by configuration only. An incarnation that is not recorded when its
/// node goes could come back, with data that was collected since.
#[test]
fn incarnations_that_the_planner_does_not_know_are_filled_in_or_the_change_is_refused() {
    let ring_config = first(4);
    let leaves = NodeId(4);
    let leave = |lost: Vec<NodeId>| {
        let moves = ring_config.ring().partitions().iter().filter(|at| ring_config.ring().owner(*at).id == leaves);
        let moves = moves.map(|partition| Move { partition, to: NodeId(u128::from(partition.0 % 3) + 1) }).collect();
        let members = (1..=3).map(member).collect();
        let incarnations = BTreeMap::from([(leaves, 0)]);
        let what = "node-4 leaves".into();
        ring_config
            .begin(
                2,
                Proposed { description: what, members, steps: vec![moves], lost, accept_loss: false, incarnations },
            )
            .unwrap()
    };
    assert_eq!(leave(vec![]).with_incarnations(|_| 0), Err(RingConfigError::UnknownIncarnation("node-4".into())));
    let gone = leave(vec![]).with_incarnations(|_| 44).unwrap().switch_epoch().unwrap();
    assert!(gone.gone().contains(&Gone { id: leaves, incarnation: 44 }));
    // The node is down for good, and no other node ever heard of its disk.
    assert!(leave(vec![leaves]).with_incarnations(|_| 0).is_ok());
    let mut back = join(&gone, &[1], 1);
    back.members.pop();
    back.members.push(member(4));
    back.steps[0][0].to = leaves;
    back.incarnations = BTreeMap::from([(leaves, 0)]);
    let back = gone.begin(4, back).unwrap();
    assert_eq!(back.clone().with_incarnations(|_| 44), Err(RingConfigError::Returned("node-4".into())));
    assert_eq!(
        back.with_incarnations(|_| 45).unwrap().switch_epoch().unwrap().disk_of(leaves).unwrap().incarnation,
        45
    );
}

#[test]
fn one_change_at_a_time_and_each_must_make_rings() {
    let ring_config = first(4);
    let begun = ring_config.begin(2, join(&ring_config, &[3], 1)).unwrap();
    assert!(matches!(begun.begin(3, join(&ring_config, &[4], 1)), Err(RingConfigError::UnderWay { id: 2, .. })));
    assert_eq!(ring_config.cancel(), Err(RingConfigError::NoChange));
    let nothing = Proposed { steps: vec![], ..join(&ring_config, &[], 1) };
    assert_eq!(ring_config.begin(2, nothing), Err(RingConfigError::Nothing));
    let mut wrong = join(&ring_config, &[3], 1);
    wrong.steps[0][0].partition = Partition(Q as u16);
    assert!(matches!(ring_config.begin(2, wrong), Err(RingConfigError::Malformed(_))));
    let mut strange = join(&ring_config, &[3], 1);
    strange.steps[0][0].to = NodeId(1234);
    assert!(matches!(ring_config.begin(2, strange), Err(RingConfigError::Ring(_))));
}

#[test]
fn an_emptied_disk_votes_under_its_new_incarnation_and_the_old_one_is_gone() {
    let admitted = first(3).admit(NodeId(2), Some(11), 12).unwrap();
    assert_eq!(admitted.disk_of(NodeId(2)).unwrap().incarnation, 12);
    assert!(admitted.gone().contains(&Gone { id: NodeId(2), incarnation: 11 }));
    assert!(matches!(admitted.admit(NodeId(2), None, 11), Err(RingConfigError::Returned(_))));
    let again = kept(&admitted.admit(NodeId(2), None, 13).unwrap());
    assert_eq!(again.gone().len(), 2);
    assert!(matches!(again.admit(NodeId(9), None, 1), Err(RingConfigError::NoMember(_))));
}

#[test]
fn a_node_that_left_is_awaited_until_released_and_other_outsiders_are_refused() {
    let ring_config = first(5);
    let leaves = NodeId(4);
    let dies = NodeId(5);
    let members: Vec<Member> = (1..=3).map(member).collect();
    let moves = ring_config.ring().partitions().iter().filter(|at| ring_config.ring().owner(*at).id >= leaves);
    let moves = moves.map(|partition| Move { partition, to: NodeId(u128::from(partition.0 % 3) + 1) }).collect();
    let incarnations = BTreeMap::from([(leaves, 44), (dies, 55)]);
    let proposed = Proposed {
        description: "two go".into(),
        members,
        steps: vec![moves],
        lost: vec![dies],
        accept_loss: false,
        incarnations,
    };
    let begun = ring_config.begin(2, proposed).unwrap();
    assert_eq!(begun.raise_barrier(7), None, "while something moves");
    let left = kept(&begun.switch_epoch().unwrap());
    assert!(left.leavers().contains(&leaves) && !left.leavers().contains(&dies));
    assert!(left.takes_from(leaves) && left.takes_from(NodeId(1)) && !left.takes_from(dies));
    assert_eq!((left.raise_barrier(7), left.release(&[dies])), (None, None));
    let released = kept(&left.release(&[leaves]).unwrap());
    assert!(!released.takes_from(leaves) && released.ring() == left.ring());
    let switched = kept(&released.raise_barrier(7).unwrap());
    assert_eq!(switched.last_barrier(), Barrier { epoch: released.ring().epoch() + 1, round: 7 });
    assert_eq!((switched.ring().epoch(), owners(&switched)), (released.ring().epoch() + 1, owners(&released)));
}

#[test]
fn a_node_that_was_to_join_is_waited_for_when_its_join_is_cancelled() {
    let ring_config = first(4);
    let begun = ring_config.begin(2, join(&ring_config, &[3], 1)).unwrap();
    assert!(begun.takes_from(NodeId(99)) && !ring_config.takes_from(NodeId(99)));
    let back = kept(&begun.cancel().unwrap());
    assert!(back.change().is_none() && back.leavers().contains(&NodeId(99)));
    let again = back.begin(4, join(&back, &[3], 1)).unwrap().switch_epoch().unwrap();
    assert!(again.leavers().is_empty(), "it is a member: {:?}", again.leavers());
}

#[derive(Debug, Clone, Copy)]
enum Step {
    SwitchEpoch,
    Unseal,
    Cancel,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// Whenever a change is taken back, all tokens end where they were. Each value has an epoch of its own, or the same
    /// owners as the one before. Decoding gives back the same value.
    #[long]
    #[test]
    fn a_change_ends_where_it_is_to_or_where_it_began(
        tokens in proptest::collection::btree_set(0..Q as u16, 1..12),
        at_once in 1_usize..5,
        steps in proptest::collection::vec(
            prop_oneof![4 => Just(Step::SwitchEpoch), 1 => Just(Step::Unseal), 1 => Just(Step::Cancel)],
            0..20
        ),
    ) {
        let start = first(5);
        let tokens: Vec<u16> = tokens.into_iter().collect();
        let mut ring_config = start.begin(2, join(&start, &tokens, at_once)).unwrap();
        let mut cancelled = false;
        for step in steps.into_iter().chain(std::iter::repeat_n(Step::SwitchEpoch, 40)) {
            let before = ring_config.clone();
            let next = match step {
                Step::SwitchEpoch => ring_config.switch_epoch(),
                Step::Unseal => ring_config.unseal(),
                Step::Cancel => ring_config.cancel().ok(),
            };
            let Some(next) = next else { continue };
            cancelled |= matches!(step, Step::Cancel);
            ring_config = kept(&next);
            prop_assert_eq!(&ring_config, &next);
            prop_assert_eq!(ring_config.ring().epoch(), before.ring().epoch() + 1);
            if !matches!(step, Step::SwitchEpoch) {
                prop_assert_eq!(owners(&ring_config), owners(&before));
            }
        }
        prop_assert!(ring_config.change().is_none());
        if cancelled {
            prop_assert_eq!(owners(&ring_config), owners(&start));
            prop_assert_eq!(ring_config.ring().members(), start.ring().members());
        } else {
            prop_assert!(tokens.iter().all(|at| ring_config.ring().owner(Partition(*at)).id == NodeId(99)));
        }
    }
}

/// Every node that drives the change goes by this, and a node that can't read it reports an error.
#[test]
fn accept_loss_is_part_of_the_change_and_of_its_format() {
    let ring_config = first(5);
    let begun = |accept_loss| {
        let proposed = Proposed { lost: vec![NodeId(2)], accept_loss, ..join(&ring_config, &[3, 9], 1) };
        ring_config.begin(2, proposed).unwrap()
    };
    let plain = kept(&begun(false));
    let accepts = kept(&begun(true));
    assert_eq!((plain.change().unwrap().accept_loss, accepts.change().unwrap().accept_loss), (false, true));
    assert_eq!((plain.encode()[1], accepts.encode()[1]), (1, 3), "a change without a loss is what older nodes read");
    let switched = kept(&accepts.switch_epoch().unwrap());
    assert!(switched.change().unwrap().accept_loss, "for its other steps too");
    assert_eq!(switched.switch_epoch().unwrap().encode()[1], 1, "it ends with the change");
    let mut bytes = plain.encode();
    bytes[1] = 10;
    assert_eq!(RingConfig::decode(&bytes), Err(RingConfigError::NewerFormat { found: 10 }));
}

#[test]
fn damaged_bytes_are_refused_and_never_a_panic() {
    let ring_config = first(4).begin(2, join(&first(4), &[3, 9], 1)).unwrap().switch_epoch().unwrap();
    let bytes = ring_config.cancel().unwrap().encode();
    for at in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[at] ^= 0x20;
        assert!(RingConfig::decode(&damaged).is_err(), "byte {at}");
        assert!(RingConfig::decode(&bytes[..at]).is_err(), "cut at {at}");
    }
    let newer = [&[b'C', 10][..], &bytes[2..]].concat();
    assert_eq!(RingConfig::decode(&newer), Err(RingConfigError::NewerFormat { found: 10 }));
    dynamo_test_support::fuzz::with_random_bytes(20_000, |bytes| {
        let _ = RingConfig::decode(bytes);
        let _ = RingConfig::decode(&[&[b'C', 1][..], bytes].concat());
        let _ = RingConfig::decode(&[&[b'C', 2][..], bytes].concat());
    });
}

#[test]
fn the_deletion_of_buckets_stays_on_with_or_without_tables_in_a_format_that_older_nodes_refuse() {
    for before in [first(5), first(5).with_tables().unwrap()] {
        assert!(!kept(&before).deletes_buckets());
        let ring_config = kept(&before.with_bucket_deletion());
        for accept_loss in [false, true] {
            let proposed = Proposed { lost: vec![NodeId(2)], accept_loss, ..join(&ring_config, &[3, 9], 1) };
            let next = kept(&ring_config.begin(2, proposed).unwrap().switch_epoch().unwrap());
            assert_eq!((next.deletes_buckets(), next.has_tables(), next.encode()[1]), (true, before.has_tables(), 5));
        }
    }
}

#[test]
fn tables_stay_on_through_every_change_in_a_format_that_older_nodes_refuse() {
    assert!(!first(5).has_tables());
    let ring_config = kept(&first(5).with_tables().unwrap());
    for accept_loss in [false, true] {
        let proposed = Proposed { lost: vec![NodeId(2)], accept_loss, ..join(&ring_config, &[3, 9], 1) };
        let begun = kept(&ring_config.begin(2, proposed).unwrap());
        assert_eq!(begun.change().unwrap().accept_loss, accept_loss);
        for next in [begun.switch_epoch(), begun.unseal(), begun.cancel().ok(), ring_config.raise_barrier(1)] {
            let next = kept(&next.unwrap());
            assert_eq!((next.has_tables(), next.encode()[1]), (true, 4));
        }
    }
}

#[test]
fn logs_stay_on_with_or_without_the_deletion_of_buckets_in_a_format_that_older_nodes_refuse() {
    for before in [first(5), first(5).with_bucket_deletion()] {
        assert!(!kept(&before.with_tables().unwrap()).has_logs());
        let ring_config = kept(&before.with_logs().unwrap());
        let next = kept(&ring_config.begin(2, join(&ring_config, &[3, 9], 1)).unwrap().switch_epoch().unwrap());
        assert_eq!((next.has_logs(), next.has_tables(), next.encode()[1]), (true, true, 6));
        assert_eq!(next.deletes_buckets(), before.deletes_buckets());
    }
}

#[test]
fn regions_stay_on_beside_any_other_feature_in_a_format_that_older_nodes_refuse() {
    let features = |config: &RingConfig| (config.has_types(), config.deletes_buckets());
    for plain in [first(5), first(5).with_bucket_deletion()] {
        for before in [plain.with_types(), plain] {
            let ring_config = kept(&before.with_regions().unwrap());
            let next = kept(&ring_config.begin(2, join(&ring_config, &[3, 9], 1)).unwrap().switch_epoch().unwrap());
            assert!(next.has_regions() && next.has_logs() && !kept(&before).has_regions());
            assert_eq!((next.encode()[1], features(&next)), (8, features(&before)));
        }
    }
}

#[test]
fn types_stay_on_beside_any_other_feature_in_a_format_that_older_nodes_refuse() {
    let features = |config: &RingConfig| (config.has_tables(), config.has_logs(), config.deletes_buckets());
    for plain in [first(5), first(5).with_bucket_deletion()] {
        for before in [plain.with_tables().unwrap(), plain.with_logs().unwrap(), plain] {
            assert!(!kept(&before).has_types());
            let ring_config = kept(&before.with_types());
            let next = kept(&ring_config.begin(2, join(&ring_config, &[3, 9], 1)).unwrap().switch_epoch().unwrap());
            assert_eq!((next.has_types(), next.encode()[1], features(&next)), (true, 7, features(&before)));
        }
    }
}

/// Has each mode and each state, and a name that was used again.
fn buckets() -> BucketTable {
    use BucketMode::{Counter, LastWriteWins, Map, Set, Siblings, Table};
    let bucket = |number: usize, mode| Bucket {
        name: format!("b{number}"),
        mode,
        r: number.is_multiple_of(2).then_some(1),
        w: number.is_multiple_of(3).then_some(3),
        strict: number > 3,
        created: (number as u64, NodeId(7)),
        generation: 0,
        state: BucketState::Live,
    };
    let mut table = BucketTable::default();
    for (number, mode) in [Siblings, LastWriteWins, Table, Set, Map, Counter].into_iter().enumerate() {
        table.create(bucket(number, mode));
    }
    assert!(table.begin_deletion("b1", 0) && table.begin_deletion("b2", 0) && table.finish_deletion("b2", 0));
    table.create(bucket(2, Table));
    table
}

#[test]
fn the_id_and_the_buckets_stay_beside_any_other_feature_in_a_format_that_older_nodes_refuse() {
    let id = ClusterId::from_random(0xab);
    let features =
        |config: &RingConfig| (config.has_tables(), config.has_logs(), config.deletes_buckets(), config.has_regions());
    for plain in [first(5), first(5).with_bucket_deletion()] {
        for before in [plain.with_tables().unwrap(), plain.with_logs().unwrap(), plain.with_regions().unwrap(), plain] {
            let founded = kept(&before.clone().founded(id));
            assert_eq!((founded.buckets(), founded.has_types()), (Some(&BucketTable::default()), false));
            let ring_config = kept(&founded.with_buckets(buckets()));
            let next = kept(&ring_config.begin(2, join(&ring_config, &[3, 9], 1)).unwrap().switch_epoch().unwrap());
            assert_eq!((next.id(), next.buckets(), next.has_types()), (Some(id), Some(&buckets()), true));
            assert_eq!((next.encode()[1], features(&next)), (9, features(&before)));
        }
    }
    assert_eq!(id.to_string(), "00000000000000ab");
}

#[test]
fn a_cluster_is_founded_once_and_one_with_imported_buckets_gets_no_id() {
    let [one, other] = [1, 2].map(ClusterId::from_random);
    assert_eq!(first(3).founded(one).founded(other).id(), Some(one));
    let imported = kept(&first(3).with_buckets(buckets()).founded(one));
    assert_eq!((imported.id(), imported.buckets()), (None, Some(&buckets())));
}
