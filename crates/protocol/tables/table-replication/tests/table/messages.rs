//! The bytes of each message. Nodes of different releases exchange them, so they must never change.

use std::fmt::Debug;

use bytes::Bytes;
use dynamo_item::{
    Action, Ballot, Count, Error, Invocation, Key, LogPosition, Mutation, PartitionRun, Request, TableId, codec::Codec,
};
use dynamo_ring::NodeId;
use dynamo_store::tables::{Change, Chunk, Difference, Extent, HistoryCursor, HistoryPage, Transition};
use dynamo_table_replication::{
    idempotency::IdempotencyRecord,
    lineage::Lineage,
    message::{Health, Moment, PartitionRequest, ReplicaView, ReplicationRequest, ReplicationResponse, Served, Status},
};

const BALLOT: Ballot = Ballot { epoch: 1, number: 2 };
const POSITION: LogPosition = LogPosition { ballot: BALLOT, sequence: 3 };
const CLOCK: Moment = Moment { nonce: 4, us: 5 };
const CURSOR: HistoryCursor = HistoryCursor { segment: 8, frames: 9 };

/// Reads bytes in hexadecimal. `7:4` is the byte 7 at the end of four bytes, behind zeroes.
fn bytes_of(text: &str) -> Bytes {
    let field = |word: &str| {
        let (last, length) = word.split_once(':').unwrap_or((word, "1"));
        std::iter::repeat_n(0, length.parse::<usize>().unwrap() - 1).chain([u8::from_str_radix(last, 16).unwrap()])
    };
    text.replace("stamp", "ballot 3:8").replace("ballot", "1:8 2:8").split(' ').flat_map(field).collect()
}

/// Also checks that no shorter or longer input is taken, and that no changed byte is ignored or causes a panic.
fn check<T: Codec + PartialEq + Debug>(message: T, golden: &str) {
    let bytes = bytes_of(golden);
    assert_eq!(message.encode(), bytes, "{message:?}");
    assert_eq!(T::decode(bytes.clone()), Some(message));
    assert_eq!(T::decode([&bytes[..], &[0]].concat().into()), None);
    for at in 0..bytes.len() {
        assert_eq!(T::decode(bytes.slice(..at)), None);
        for byte in 0..=u8::MAX {
            let changed = Bytes::from([&bytes[..at], &[byte], &bytes[at + 1..]].concat());
            assert!(T::decode(changed.clone()).is_none_or(|read| read.encode() == changed));
        }
    }
}

#[test]
fn requests_keep_their_bytes() {
    check(ReplicationRequest::WallPing, "4");
    let request = Request { partition: 6, table: TableId(7), consistent: true, action: Action::Count };
    check(
        ReplicationRequest::Relay {
            leader: NodeId(8),
            request: request.clone(),
            at_least: POSITION,
            before: Some(CLOCK),
        },
        "6 8:16 6:2 7:8 1 5 stamp 1 4:8 5:8",
    );
    check(
        ReplicationRequest::Forward { request, at_least: POSITION, before: Some(CLOCK), promised: Some(BALLOT) },
        "2 6:2 7:8 1 5 stamp 1 4:8 5:8 1 ballot",
    );
    check(ReplicationRequest::Replica { partition: 6, request: PartitionRequest::CaughtUp }, "3 6:2 9");
    check(
        ReplicationRequest::Emptiness { table: TableId(7), run: PartitionRun { first: 6, count: 5 } },
        "5 7:8 6:2 5:2",
    );
    check(PartitionRequest::Poll { epoch: 6 }, "1 6:8");
    check(PartitionRequest::Prepare { ballot: BALLOT, successor: true }, "2 ballot 1");
    check(PartitionRequest::TakeOver(BALLOT), "3 ballot");
    check(PartitionRequest::Probe { ballot: BALLOT, chosen: Some(6), urgent: false }, "4 ballot 1 6:8 0");
    check(PartitionRequest::Follow { from: POSITION, vouched: Some(6), urgent: true }, "5 stamp 1 6:8 1");
    let changes = vec![Change { storage_key: "a".into(), record: Some(("b".into(), 6)) }];
    check(
        PartitionRequest::Append { position: POSITION, chosen: None, changes, replaced: Default::default() },
        "6 stamp 0 1:4 1:4 61 1 1:4 62 6:8",
    );
    let chunk = Chunk { leaves: vec![6], after: None, last: Some("a".into()), sums: vec![7] };
    check(PartitionRequest::Compare { ballot: BALLOT, chunk }, "8 ballot 1:4 6:4 0 1 1:4 61 1:4 7:8");
    check(PartitionRequest::Seal { ballot: BALLOT, epoch: 6 }, "a ballot 6:8");
    check(PartitionRequest::Outline { ballot: BALLOT, root: 6 }, "b ballot 6:8");
    check(PartitionRequest::History { ballot: BALLOT, leaves: vec![6], cursor: CURSOR }, "c ballot 1:4 6:4 8:8 9:4");
    check(PartitionRequest::Fetch { ballot: BALLOT, storage_keys: vec!["a".into()] }, "d ballot 1:4 1:4 61");
}

#[test]
fn answers_keep_their_bytes() {
    check(ReplicationResponse::WallPong { clock: CLOCK, health: Health::Ready, wall_ms: Some(6) }, "7 4:8 5:8 1 1 6:8");
    check(vec![Health::Unwilling, Health::ReadOnly, Health::Absent], "3:4 2 3 4");
    let leader = Some(NodeId(7));
    check(
        ReplicationResponse::Served(Served::Done { result: Err(Error::MayBeWritten), chosen: POSITION }),
        "2 1 0 2 stamp",
    );
    check(ReplicationResponse::Served(Served::Retry { leader, why: Error::DiskFull }), "2 2 1 7:16 4");
    check(ReplicationResponse::Served(Served::Late(CLOCK)), "2 3 4:8 5:8");
    let status =
        Status { promised: BALLOT, complete: POSITION, blank: Some(6), following: true, catching_up: false, leader };
    check(ReplicationResponse::Status(status), "3 ballot stamp 1 6:8 1 0 1 7:16");
    let changes = vec![Change { storage_key: "a".into(), record: None }];
    let difference = Difference { changes, unmatched: vec![6], reached: None };
    check(ReplicationResponse::Difference { difference, at: POSITION }, "5 1:4 1:4 61 0 1:4 6:8 0 stamp");
    check(ReplicationResponse::Refused, "6");
    check(ReplicationResponse::RelayLost, "c");
    let views = vec![ReplicaView { partition: 6, promised: Some(BALLOT), empty_at: Some(POSITION), leads: true }];
    check(ReplicationResponse::Emptiness { epoch: 7, views }, "b 7:8 1:4 6:2 1 ballot 1 stamp 1");
    let extent = Extent { size: Count { items: 6, bytes: 7 }, history_since: POSITION };
    check(
        ReplicationResponse::Outline { leaves: Some(vec![(6, 7)]), at: POSITION, extent },
        "8 1 1:4 6:4 7:8 stamp 6:8 7:8 stamp",
    );
    let transitions = vec![Transition { storage_key: "a".into(), leaf: 5, before: 6, after: 7 }];
    let page = HistoryPage { transitions, since: Some(POSITION), older: Some(CURSOR) };
    check(ReplicationResponse::History(page), "9 1:4 1:4 61 5:4 6:8 7:8 1 stamp 1 8:8 9:4");
}

#[test]
fn the_messages_about_retries_keep_their_bytes() {
    let key = Key { partition_key: "a".into(), sort_key: Bytes::new() };
    let invocation = Invocation { id: 6, is_retry: true, signed_s: 8, waited_us: 7 };
    check(Action::WriteOnce { key, mutation: Mutation::Add(5), invocation }, "10 1:4 61 0:4 3 5:8 6:16 1 8:4 7:8");
    let record = IdempotencyRecord {
        id: 6,
        position: POSITION,
        is_of_retry: false,
        signed_s: 8,
        has_item: true,
        response: Some("a".into()),
    };
    check(
        PartitionRequest::AppendOnce {
            idempotency_record: record,
            chosen: None,
            replaced: Default::default(),
            changes: Vec::new(),
        },
        "e 6:16 stamp 0 8:4 1 1 1:4 61 0 0:4",
    );
    check(PartitionRequest::Recall { id: 6 }, "f 6:16");
    let lineage = Lineage { parents: vec![(BALLOT, POSITION)], chosen: vec![(BALLOT, 6)] };
    check(ReplicationResponse::Recalled { idempotency_record: None, lineage }, "a 0 1:4 ballot stamp 1:4 ballot 6:8");
}
