//! The roots of many partitions in one message.

use crate::support::{Store, compare_roots, key};
use dynamo_merkle::{Message, PeerError, Roots, RootsResponse, Shape};

fn roots(epoch: u64, list: &[(u16, u64)]) -> Roots {
    Roots { round: 3, epoch, roots: list.to_vec() }
}

#[test]
fn partitions_that_differ_or_are_not_served_are_named() {
    let asked = roots(5, &[(0, 10), (3, 13), (9, 19), (400, 1)]);
    let response = asked.respond(5, |partition| match partition {
        0 => Some(10),
        3 => Some(14),
        400 => Some(0),
        _ => None,
    });
    assert_eq!(response, RootsResponse { round: 3, epoch: 5, differing: vec![3, 400], refused: vec![9] });
    assert_eq!(response.differing_of(&asked), Ok(&[3, 400][..]));
}

#[test]
fn under_another_epoch_nothing_is_compared() {
    let asked = roots(5, &[(0, 10)]);
    let response = asked.respond(6, |_| panic!("looked at a root"));
    assert_eq!((response.epoch, response.differing_of(&asked)), (6, Ok(&[][..])));
}

#[test]
fn answers_that_cannot_be_are_refused() {
    let asked = roots(5, &[(1, 10), (2, 20), (3, 30)]);
    let response = |differing: &[u16], refused: &[u16]| {
        let differing = differing.to_vec();
        let refused = refused.to_vec();
        RootsResponse { round: 3, epoch: 5, differing, refused }
    };
    assert_eq!(response(&[2, 1], &[]).differing_of(&asked), Err(PeerError::Unsorted));
    assert_eq!(response(&[], &[1, 1]).differing_of(&asked), Err(PeerError::Unsorted));
    assert_eq!(response(&[4], &[]).differing_of(&asked), Err(PeerError::NotAsked));
    assert_eq!(response(&[], &[0]).differing_of(&asked), Err(PeerError::NotAsked));
    assert_eq!(response(&[2], &[2]).differing_of(&asked), Err(PeerError::Contradiction));
    let other_round = RootsResponse { round: 4, ..response(&[1], &[]) };
    assert_eq!(other_round.differing_of(&asked), Err(PeerError::NotAsked));
}

#[test]
fn two_hundred_and_fifty_six_partitions_that_agree_are_one_small_message_each_way() {
    let stores: Vec<Store> = (0..256).map(|partition| Store::with(Shape::default(), [(key(partition), 1)])).collect();
    let (differing, there, back) = compare_roots(&stores, &stores).expect("an honest peer");
    assert_eq!(differing, []);
    assert!(there <= 2_400 && back <= 8, "{there} bytes there, {back} back");
}

#[test]
fn as_many_partitions_as_there_can_be_travel_in_one_message() {
    let all: Vec<(u16, u64)> = (0..=u16::MAX).map(|partition| (partition, u64::MAX)).collect();
    let message = Message::Roots(roots(u64::MAX, &all));
    assert_eq!(Message::decode(&message.encode()), Ok(message));
}
