//! A register's values and voters' states can be decoded from their bytes. Damaged bytes, and bytes that are neither,
//! are refused without a panic.

use dynamo_ring::{
    NodeId,
    register::{
        Acceptor, AcceptorEffect, Ballot, PaxosRequest, REGISTER_FORMAT, RegisterError, RegisterRequest, State, Value,
        Voter,
    },
};
use dynamo_test_long::long;
use md5::{Digest, Md5};
use proptest::{collection, prelude::*, sample::Index};

fn voter() -> impl Strategy<Value = Voter> {
    (any::<u128>(), any::<u64>()).prop_map(|(id, incarnation)| Voter { id: NodeId(id), incarnation })
}

fn voters() -> impl Strategy<Value = Vec<Voter>> {
    collection::btree_map(any::<u128>(), any::<u64>(), 1..9)
        .prop_map(|voters| voters.into_iter().map(|(id, incarnation)| Voter { id: NodeId(id), incarnation }).collect())
}

fn payload() -> impl Strategy<Value = Vec<u8>> {
    collection::vec(any::<u8>(), 0..300)
}

fn value() -> impl Strategy<Value = Value> {
    (voters(), payload(), collection::vec((voters(), payload()), 0..3)).prop_map(|(first, payload, changes)| {
        let first = Value::first(first, payload).expect("a value");
        changes.into_iter().fold(first, |value, (voters, payload)| value.next(voters, payload).expect("a value"))
    })
}

/// The newest state that a voter wants on disk after it was asked.
fn state_after(me: Voter, counter: u64, asks: Vec<PaxosRequest>) -> State {
    let mut voter = Acceptor::new(me, None);
    let mut effects = Vec::new();
    for (body, counter) in asks.into_iter().zip(counter..) {
        voter.on_request(0, RegisterRequest { to: me, ballot: Ballot { counter, proposer: me }, body }, &mut effects);
    }
    voter.mint(None, &mut effects).expect("a ballot");
    let states = effects.into_iter().rev().find_map(|effect| match effect {
        AcceptorEffect::Persist { state, .. } => Some(state),
        _ => None,
    });
    states.expect("the minted ballot's")
}

fn state() -> impl Strategy<Value = State> {
    let body = prop_oneof![Just(PaxosRequest::Prepare), value().prop_map(PaxosRequest::Accept)];
    (voter(), 1..1000_u64, collection::vec(body, 0..3)).prop_map(|(me, counter, asks)| state_after(me, counter, asks))
}

fn sample_value() -> Value {
    let voter = |id| Voter { id: NodeId(id), incarnation: 7 };
    let first = Value::first(vec![voter(1), voter(2)], b"one".to_vec()).expect("a value");
    first.next(vec![voter(2), voter(3)], b"two".to_vec()).expect("a value")
}

fn sample_state() -> State {
    state_after(
        Voter { id: NodeId(9), incarnation: 3 },
        4,
        vec![PaxosRequest::Accept(sample_value()), PaxosRequest::Prepare],
    )
}

/// The bytes with a check sum that matches, so that the code behind the check is reached.
fn checked(body: &[u8]) -> Vec<u8> {
    let sum: [u8; 16] = Md5::digest(body).into();
    [body, &sum[..8]].concat()
}

/// What is accepted keeps its bytes, and no bytes are both a value and a state.
fn takes_only_its_own(bytes: &[u8]) {
    let value = Value::decode(bytes);
    let state = State::decode(bytes);
    assert!(value.is_err() || state.is_err());
    if let Ok(value) = value {
        assert_eq!(value.encode(), bytes);
        assert!(!value.voters().is_empty());
        assert_eq!(value.previous_voters().is_empty(), value.version() == 1);
    }
    if let Ok(state) = state {
        assert_eq!(state.encode(), bytes);
        assert!(state.accepted().is_none_or(|accepted| accepted.ballot <= state.promised()));
    }
}

proptest! {
    #[test]
    fn values_round_trip(value in value()) {
        prop_assert_eq!(Value::decode(&value.encode()), Ok(value));
    }

    #[test]
    fn states_round_trip(state in state()) {
        prop_assert_eq!(State::decode(&state.encode()), Ok(state));
    }

    #[test]
    fn the_order_in_which_voters_are_named_does_not_matter(voters in voters(), payload in payload(), turn: Index) {
        let mut others = voters.clone();
        others.rotate_left(turn.index(voters.len()));
        let encode = |voters| Value::first(voters, payload.clone()).expect("a value").encode();
        prop_assert_eq!(encode(voters), encode(others));
    }

    #[long]
    #[test]
    fn damage_is_noticed(at: Index, bit in 0..8_u8, length: Index) {
        let value = sample_value().encode();
let state = sample_state().encode();
        for good in [value, state] {
            let mut bytes = good.clone();
            bytes[at.index(good.len())] ^= 1 << bit;
            for bad in [&bytes[..], &good[..length.index(good.len())]] {
                prop_assert!(Value::decode(bad).is_err() && State::decode(bad).is_err());
            }
        }
    }
}

#[long]
#[test]
fn each_byte_changed_under_a_fitting_check_never_panics() {
    for good in [sample_value().encode(), sample_state().encode()] {
        for at in 0..good.len() - 8 {
            for value in 0..=u8::MAX {
                let mut body = good[..good.len() - 8].to_vec();
                body[at] = value;
                takes_only_its_own(&checked(&body));
            }
            takes_only_its_own(&checked(&good[..at]));
        }
    }
}

#[test]
fn arbitrary_bytes_never_panic() {
    dynamo_test_support::fuzz::with_random_bytes(20_000, |bytes| {
        takes_only_its_own(bytes);
        for kind in *b"VS" {
            takes_only_its_own(&checked(&[&[kind, REGISTER_FORMAT], bytes].concat()));
        }
    });
}

#[test]
fn a_newer_format_is_reported_as_such() {
    let newer = RegisterError::NewerFormat { found: REGISTER_FORMAT + 1, known: REGISTER_FORMAT };
    let mut value = sample_value().encode();
    value[1] += 1;
    assert_eq!(Value::decode(&value), Err(newer.clone()));
    let mut state = sample_state().encode();
    state[1] += 1;
    assert_eq!(State::decode(&state), Err(newer));
}

#[test]
fn an_invalid_value_is_refused() {
    let voter = |id, incarnation| Voter { id: NodeId(id), incarnation };
    assert_eq!(Value::first(vec![], vec![]), Err(RegisterError::NoVoters));
    let twice = vec![voter(1, 1), voter(2, 1), voter(1, 2)];
    assert_eq!(Value::first(twice, vec![]), Err(RegisterError::VoterTwice(NodeId(1))));
    let crowd = (0..=u128::from(u16::MAX)).map(|id| voter(id, 1)).collect();
    assert_eq!(Value::first(crowd, vec![]), Err(RegisterError::TooManyVoters(65_536)));
    let long = vec![0; dynamo_ring::register::PAYLOAD_BYTES_MAX + 1];
    assert_eq!(Value::first(vec![voter(1, 1)], long), Err(RegisterError::PayloadTooLong(8_388_609)));
}
