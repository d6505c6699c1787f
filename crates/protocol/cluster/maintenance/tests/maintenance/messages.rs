//! The messages of maintenance can be read back, and anything else is refused without harm.

use bytes::Bytes;
use dynamo_maintenance::loss::{DiskReport, Ledger, Provenance};
use dynamo_maintenance::tombstones::{Item, Items, RoundReply, RoundRequest, Stage};
use dynamo_maintenance::{
    MaintenanceRequest, MaintenanceResponse, Mark, Report, Started, topology::report::FillReport,
};
use dynamo_ring::NodeId;
use dynamo_ring::register::{self, Ballot, Value, Voter};
use dynamo_transfer::{RootsReply, RootsRequest};

fn voter(id: u128) -> Voter {
    Voter { id: NodeId(id), incarnation: 7 }
}

fn value() -> Value {
    Value::first(vec![voter(1), voter(2)], b"payload".to_vec()).unwrap().next(vec![voter(1)], vec![]).unwrap()
}

fn disk() -> DiskReport {
    let provenance = Provenance::Refilling;
    let ledger = Ledger::default();
    DiskReport { version: 1, incarnation: 2, voter: 3, provenance, other_disk: Some(1), noted: false, ledger }
}

fn report() -> Report {
    let fill = FillReport { partition: 9, caught_up: vec![NodeId(1), NodeId(2)], drained: vec![NodeId(2)] };
    let fills = vec![fill.clone(), FillReport { partition: 10, drained: vec![], ..fill }];
    let blocked = "the disk is full".to_owned();
    let lacking = vec![9, 300];
    Report {
        version: 3,
        incarnation: 4,
        sealed: true,
        lacking,
        fills,
        bytes: 5,
        handed_off: 6,
        refilling: 7,
        blocked,
        ..Report::default()
    }
}

fn items() -> Items {
    let item = |key: &'static [u8], digest| Item { key: Bytes::from_static(key), digest };
    Items { version: 3, partition: 4, items: vec![item(b"one", 5), item(b"", u64::MAX)] }
}

fn reply() -> RoundReply {
    let stage = Stage::Passed;
    let partitions = [0, u16::MAX].into();
    RoundReply { round: 1, version: 2, stage, boot: 3, done: true, found: 4, more: false, partitions }
}

fn requests() -> Vec<MaintenanceRequest> {
    let ballot = Ballot { counter: 3, proposer: voter(1) };
    let vote = |request| MaintenanceRequest::Vote(register::RegisterRequest { to: voter(2), ballot, body: request });
    vec![
        vote(register::PaxosRequest::Prepare),
        vote(register::PaxosRequest::Accept(value())),
        vote(register::PaxosRequest::QuorumRead { newer_than: u64::MAX }),
        MaintenanceRequest::Attest { incarnation: u64::MAX },
        MaintenanceRequest::Boot(Started { incarnation: 1, boot: u64::MAX, nonce: 3, found: 4, durable: 5 }),
        MaintenanceRequest::Pull { version: 9 },
        MaintenanceRequest::Announce(value()),
        MaintenanceRequest::Report { version: 1 },
        MaintenanceRequest::Seal { version: 2 },
        MaintenanceRequest::Roots(RootsRequest::Digest { round: 1, epoch: 2, digest: 3 }),
        MaintenanceRequest::Round(RoundRequest {
            round: 7,
            version: 8,
            stage: Stage::Collect,
            partitions: [3, 700].into(),
        }),
        MaintenanceRequest::Round(RoundRequest { round: 7, version: 8, stage: Stage::Open, partitions: [].into() }),
        MaintenanceRequest::Held(items()),
        MaintenanceRequest::Disk(disk()),
        MaintenanceRequest::Collect(items()),
    ]
}

fn answers() -> Vec<MaintenanceResponse> {
    let ballot = Ballot { counter: 3, proposer: voter(1) };
    let vote =
        |response| MaintenanceResponse::Vote(register::RegisterResponse { from: voter(2), ballot, body: response });
    let accepted = register::Accepted { ballot, value: value() };
    vec![
        vote(register::PaxosResponse::Promised { accepted: None }),
        vote(register::PaxosResponse::Promised { accepted: Some(accepted.clone()) }),
        vote(register::PaxosResponse::Seen { accepted: None }),
        vote(register::PaxosResponse::Seen { accepted: Some(accepted) }),
        vote(register::PaxosResponse::Accepted),
        vote(register::PaxosResponse::Refused { promised: ballot }),
        vote(register::PaxosResponse::Elsewhere { me: voter(9) }),
        MaintenanceResponse::Attested { incarnation: 3 },
        MaintenanceResponse::Newer(None),
        MaintenanceResponse::Newer(Some(value())),
        MaintenanceResponse::Report(report()),
        MaintenanceResponse::Report(Report::default()),
        MaintenanceResponse::Roots(RootsReply::Digest { round: 1, epoch: 2, same: true }),
        MaintenanceResponse::BootNoted { mark: None, newest_incarnation: 4 },
        MaintenanceResponse::BootNoted { mark: Some(Mark { boot: 1, nonce: 2, durable: 3 }), newest_incarnation: 4 },
        MaintenanceResponse::Round(reply()),
        MaintenanceResponse::Round(RoundReply { done: false, more: true, partitions: [].into(), ..reply() }),
        MaintenanceResponse::Collected { changed: 9 },
        MaintenanceResponse::Disk(disk()),
        MaintenanceResponse::Unable,
    ]
}

#[test]
fn messages_round_trip() {
    for request in requests() {
        assert_eq!(MaintenanceRequest::decode(&request.encode().into()), Ok(request));
    }
    for response in answers() {
        assert_eq!(MaintenanceResponse::decode(&response.encode().into()), Ok(response));
    }
}

#[test]
fn truncated_and_overlong_messages_are_refused() {
    let questions = requests().into_iter().map(|request| request.encode());
    for bytes in questions {
        for length in 0..bytes.len() {
            assert!(
                MaintenanceRequest::decode(&Bytes::copy_from_slice(&bytes[..length])).is_err(),
                "{bytes:?} cut at {length}"
            );
        }
        assert!(MaintenanceRequest::decode(&[&bytes[..], &[0]].concat().into()).is_err(), "{bytes:?} and more");
    }
    for response in answers() {
        let bytes = response.encode();
        for length in 0..bytes.len() {
            // A response without a newer value is the kind byte alone.
            let cut = MaintenanceResponse::decode(&Bytes::copy_from_slice(&bytes[..length]));
            assert!(cut.is_err() || cut == Ok(MaintenanceResponse::Newer(None)), "{response:?} cut at {length}");
        }
        assert!(MaintenanceResponse::decode(&[&bytes[..], &[0]].concat().into()).is_err(), "{response:?} and more");
    }
}

/// The message has as many answers as its list is long. If it is cut at the end it is a shorter list, which the asking
/// node refuses.
#[test]
fn held_answers_round_trip() {
    let held = MaintenanceResponse::Held { version: 5, same: vec![true, false, true] };
    let bytes = held.encode();
    assert_eq!(MaintenanceResponse::decode(&bytes.clone().into()), Ok(held));
    assert!((0..9).all(|length| MaintenanceResponse::decode(&Bytes::copy_from_slice(&bytes[..length])).is_err()));
    assert!(MaintenanceResponse::decode(&[&bytes[..], &[2]].concat().into()).is_err());
}

#[test]
fn arbitrary_bytes_never_panic() {
    dynamo_test_support::fuzz::with_random_bytes(20_000, |bytes| {
        for kind in 0..14 {
            let bytes = Bytes::from([&[kind], bytes].concat());
            let _ = (MaintenanceRequest::decode(&bytes), MaintenanceResponse::decode(&bytes));
        }
    });
}
