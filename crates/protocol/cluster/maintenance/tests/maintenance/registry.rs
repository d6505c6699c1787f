//! Which nodes may vote as first members, and what a failing disk does to votes and changes.

use dynamo_maintenance::ChangeError;
use dynamo_maintenance::consensus::registry::{
    INCARNATIONS_KEY, Registry, RegistryEffect, STATE_KEY, StoredRegister, Write,
};
use dynamo_ring::register::{Ballot, PaxosRequest, PaxosResponse, RegisterRequest, Voter};
use dynamo_ring::ring_config::RingConfig;
use dynamo_ring::{Member, NodeId, PartitionCount, Ring};

const S: u64 = 1_000_000;

fn first(nodes: u128) -> RingConfig {
    first_in_zones(&"z".repeat(nodes as usize))
}

/// One founder for each letter, which is its zone.
fn first_in_zones(zones: &str) -> RingConfig {
    let member =
        |(id, zone): (u128, char)| Member { id: NodeId(id), name: format!("n{id}"), zone: zone.into(), weight: 1 };
    let members = (1..).zip(zones.chars()).map(member).collect();
    RingConfig::first(Ring::bootstrap(3, PartitionCount::try_from(8).unwrap(), members).unwrap())
}

/// How many of the other founders have attested the first one, in order, when it takes its vote.
fn attestations_needed(mut registry: Registry) -> Option<usize> {
    let others = Vec::from_iter(registry.ring_config().member_disks().into_iter().skip(1));
    let last = others.iter().position(|other| {
        effects(|effects| registry.on_attested(other.id, 70, effects));
        registry.may_vote()
    });
    last.map(|last| last + 1)
}

fn registry(nodes: u128, kept: &StoredRegister) -> Registry {
    Registry::new(NodeId(1), 70, &first(nodes), kept).unwrap()
}

fn effects(step: impl FnOnce(&mut Vec<RegistryEffect>)) -> Vec<RegistryEffect> {
    let mut effects = Vec::new();
    step(&mut effects);
    effects
}

/// The value that was to be stored under a key, and the write.
fn put(effects: &[RegistryEffect], under: &str) -> Option<(Write, bytes::Bytes)> {
    effects.iter().find_map(|effect| match effect {
        RegistryEffect::Put { write, key, value } if *key == under => Some((*write, value.clone())),
        _ => None,
    })
}

fn prepare(to: Voter, counter: u64) -> RegisterRequest {
    RegisterRequest {
        to,
        ballot: Ballot { counter, proposer: Voter { id: NodeId(2), incarnation: 0 } },
        body: PaxosRequest::Prepare,
    }
}

const FOUNDER: Voter = Voter { id: NodeId(1), incarnation: 0 };

#[test]
fn a_first_member_votes_once_a_majority_of_the_others_noted_its_disk_first() {
    let mut registry = registry(5, &StoredRegister::default());
    let asked = effects(|effects| registry.on_time(S, 1, effects));
    let asked: Vec<_> = asked.iter().filter(|effect| matches!(effect, RegistryEffect::Attest(_))).collect();
    assert_eq!((asked.len(), registry.may_vote()), (4, false));
    for id in [2, 3] {
        let emitted = effects(|effects| registry.on_attested(NodeId(id), 70, effects));
        assert!(emitted.is_empty() && !registry.may_vote());
    }
    // Two responses of one node count as one.
    effects(|effects| registry.on_attested(NodeId(3), 70, effects));
    effects(|effects| registry.on_attested(NodeId(99), 70, effects));
    assert!(!registry.may_vote());
    let emitted = effects(|effects| registry.on_attested(NodeId(4), 70, effects));
    assert!(registry.may_vote());
    // The node finds this on its disk after a restart.
    let incarnations = put(&emitted, INCARNATIONS_KEY).map(|(_, value)| value);
    let again = self::registry(5, &StoredRegister { incarnations, ..StoredRegister::default() });
    assert!(again.may_vote() && again.to_admit().is_none());
}

#[test]
fn a_new_incarnation_of_a_disk_has_neither_the_vote_nor_the_promises_of_the_old_one() {
    let mut old = registry(3, &StoredRegister::default());
    effects(|effects| old.on_attested(NodeId(2), 70, effects));
    let incarnations =
        put(&effects(|effects| old.on_attested(NodeId(3), 70, effects)), INCARNATIONS_KEY).map(|(_, value)| value);
    let state =
        put(&effects(|effects| old.on_vote(1, prepare(FOUNDER, 9), effects)), STATE_KEY).map(|(_, value)| value);
    let kept = StoredRegister { incarnations, state, ..StoredRegister::default() };
    assert!(registry(3, &kept).may_vote());
    let mut new = Registry::new(NodeId(1), 71, &first(3), &kept).unwrap();
    assert!(!new.may_vote());
    // The nodes that noted the old incarnation say so, and the new one has to be admitted.
    effects(|effects| new.on_attested(NodeId(2), 70, effects));
    assert_eq!((new.first_incarnation(), new.to_admit()), (Some(70), Some(71)));
    let emitted = effects(|effects| new.on_vote(5, prepare(FOUNDER, 3), effects));
    let [RegistryEffect::Voted { reply, .. }] = &emitted[..] else { panic!("{emitted:?}") };
    assert!(matches!(reply.body, PaxosResponse::Elsewhere { me } if me.incarnation == 71));
    // What the node noted about others is valid for each incarnation of its own disk.
    let noted = effects(|effects| old.on_attest(NodeId(2), 8, 41, effects));
    let kept = StoredRegister {
        incarnations: put(&noted, INCARNATIONS_KEY).map(|(_, value)| value),
        ..StoredRegister::default()
    };
    let mut new = Registry::new(NodeId(1), 71, &first(3), &kept).unwrap();
    let emitted = effects(|effects| new.on_attest(NodeId(2), 3, 42, effects));
    assert_eq!(emitted, [RegistryEffect::Attested { call: 3, incarnation: 41 }]);
}

#[test]
fn a_later_incarnation_never_votes_as_the_first_and_asks_to_be_admitted() {
    let mut registry = registry(3, &StoredRegister::default());
    effects(|effects| registry.on_attested(NodeId(2), 70, effects));
    effects(|effects| registry.on_attested(NodeId(3), 69, effects));
    effects(|effects| registry.on_attested(NodeId(2), 70, effects));
    assert!(!registry.may_vote());
    assert_eq!((registry.to_admit(), registry.first_incarnation()), (Some(70), Some(69)));
    let emitted = effects(|effects| registry.on_vote(5, prepare(FOUNDER, 3), effects));
    let [RegistryEffect::Voted { call: 5, reply }] = &emitted[..] else { panic!("{emitted:?}") };
    assert!(matches!(reply.body, PaxosResponse::Elsewhere { .. }));
}

#[test]
fn an_objection_that_comes_after_the_majority_takes_the_vote_away() {
    let mut registry = registry(5, &StoredRegister::default());
    for id in [2, 3, 4] {
        effects(|effects| registry.on_attested(NodeId(id), 70, effects));
    }
    assert!(registry.may_vote());
    let emitted = effects(|effects| registry.on_attested(NodeId(5), 69, effects));
    assert_eq!((registry.may_vote(), registry.to_admit()), (false, Some(70)));
    let incarnations = put(&emitted, INCARNATIONS_KEY).map(|(_, value)| value);
    assert!(!self::registry(5, &StoredRegister { incarnations, ..StoredRegister::default() }).may_vote());
}

#[test]
fn a_node_notes_one_incarnation_of_another_and_says_so_once_its_disk_does() {
    let mut registry = registry(3, &StoredRegister::default());
    let emitted = effects(|effects| registry.on_attest(NodeId(2), 8, 41, effects));
    let (write, incarnations) = put(&emitted, INCARNATIONS_KEY).unwrap();
    assert_eq!(emitted.len(), 1);
    // The next incarnation of that disk asks meanwhile.
    assert!(effects(|effects| registry.on_attest(NodeId(2), 9, 42, effects)).is_empty());
    let emitted = effects(|effects| registry.on_stored(write, true, S, effects));
    let attested = |call| RegistryEffect::Attested { call, incarnation: 41 };
    assert_eq!(emitted, [attested(8), attested(9)]);
    // This holds after a restart, too.
    let mut again =
        self::registry(3, &StoredRegister { incarnations: Some(incarnations), ..StoredRegister::default() });
    assert_eq!(effects(|effects| again.on_attest(NodeId(2), 1, 43, effects)), [attested(1)]);
}

#[test]
fn one_of_three_zones_cannot_attest_its_own_disks() {
    let needed = |zones| {
        attestations_needed(Registry::new(NodeId(1), 70, &first_in_zones(zones), &StoredRegister::default()).unwrap())
    };
    assert_eq!(["aaaabc", "aaaabb", "abcaaa"].map(needed), [Some(4), Some(3), Some(3)]);
}

#[test]
fn a_disk_that_is_younger_than_its_cluster_needs_the_attestation_of_each_founder() {
    let mut registry = registry(5, &StoredRegister::default());
    registry.set_younger_than_cluster(true);
    assert_eq!(attestations_needed(registry), Some(4));
}

#[test]
fn a_single_node_needs_no_attestation() {
    let mut registry = registry(1, &StoredRegister::default());
    effects(|effects| registry.on_time(S, 1, effects));
    assert!(registry.may_vote());
}

#[test]
fn a_promise_is_sent_only_once_it_is_durable() {
    let mut registry = registry(1, &StoredRegister::default());
    effects(|effects| registry.on_time(S, 1, effects));
    let emitted = effects(|effects| registry.on_vote(1, prepare(FOUNDER, 5), effects));
    let (write, _) = put(&emitted, STATE_KEY).unwrap();
    assert_eq!(emitted.len(), 1);
    assert!(effects(|effects| registry.on_stored(write, false, S, effects)).is_empty());
    // The voter may take part in an earlier attempt, because no proposer heard of the later one.
    let emitted = effects(|effects| registry.on_vote(2, prepare(FOUNDER, 4), effects));
    let (write, _) = put(&emitted, STATE_KEY).unwrap();
    let emitted = effects(|effects| registry.on_stored(write, true, S, effects));
    let [RegistryEffect::Voted { call: 2, reply }] = &emitted[..] else { panic!("{emitted:?}") };
    assert_eq!(reply.body, PaxosResponse::Promised { accepted: None });
}

#[test]
fn a_change_ends_with_a_reason_when_the_disk_or_the_others_fail() {
    let mut registry = registry(3, &StoredRegister::default());
    let ring_config = first(3).admit(NodeId(2), None, 9).unwrap();
    let voters = ring_config.member_disks();
    let emitted = effects(|effects| registry.change(4, 1, ring_config.clone(), voters.clone(), S, effects));
    let (write, _) = put(&emitted, STATE_KEY).unwrap();
    let emitted = effects(|effects| registry.on_stored(write, false, S, effects));
    assert!(matches!(&emitted[..], [RegistryEffect::Done { request: 4, result: Err(ChangeError::Unable(_)) }]));
    // No voter answers.
    let emitted = effects(|effects| registry.change(5, 1, ring_config, voters, S, effects));
    let (mut write, _) = put(&emitted, STATE_KEY).unwrap();
    for second in 1..40 {
        let mut emitted = effects(|effects| registry.on_stored(write, true, second * S, effects));
        registry.on_time(second * S, 3, &mut emitted);
        let done = emitted.iter().find_map(|effect| match effect {
            RegistryEffect::Done { request: 5, result } => Some(result),
            _ => None,
        });
        if let Some(result) = done {
            return assert!(matches!(result, Err(ChangeError::NoMajority(_))), "{result:?}");
        }
        if let Some((next, _)) = put(&emitted, STATE_KEY) {
            write = next;
        }
    }
    panic!("it never ended");
}

#[test]
fn damaged_values_on_the_disk_are_reported_and_nothing_is_voted_on() {
    let damage = Some(bytes::Bytes::from_static(b"rubbish"));
    for kept in [
        StoredRegister { state: damage.clone(), ..StoredRegister::default() },
        StoredRegister { known: damage.clone(), ..StoredRegister::default() },
        StoredRegister { incarnations: damage.clone(), ..StoredRegister::default() },
    ] {
        let error = Registry::new(NodeId(1), 70, &first(3), &kept).err().expect("it is damaged");
        assert!(error.contains("nothing was changed"), "{error}");
    }
}
