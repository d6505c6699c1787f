//! Requests and answers survive encoding, and each has one encoding only. Nonsense is refused without a panic.

use bytes::Bytes;
use dynamo_merkle::{self as merkle, Call, FANOUT, Key, NodeSums, Shape};
use dynamo_transfer::{
    DecodeError, FORMAT, Page, Record, Refused, Stored, SyncRequest, SyncRequestBody, SyncResponse, SyncResponseBody,
};
use proptest::{collection::vec, option, prelude::*};

fn key() -> impl Strategy<Value = Key> {
    vec(any::<u8>(), 1..9).prop_map(Key::from)
}

fn set() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 0..300).prop_map(Bytes::from)
}

fn record() -> impl Strategy<Value = Record> {
    (key(), set(), any::<u64>()).prop_map(|(key, set, digest)| Record { key, set, digest })
}

fn call() -> impl Strategy<Value = Call> {
    (any::<u16>(), any::<u32>(), any::<u32>()).prop_map(|(partition, exchange, step)| Call {
        partition,
        exchange,
        step,
    })
}

fn request() -> impl Strategy<Value = SyncRequest> {
    let node =
        (0u8..3, 0u32..99, any::<u64>()).prop_map(|(level, index, sum)| NodeSums { level, index, sums: [sum; FANOUT] });
    let tree = vec(node, 0..3).prop_map(|nodes| SyncRequestBody::Tree {
        shape: Shape::default(),
        body: merkle::TreeRequestBody::Nodes(nodes),
    });
    let fetch =
        (vec(key(), 0..5), any::<u32>()).prop_map(|(keys, bytes_max)| SyncRequestBody::Fetch { keys, bytes_max });
    let page =
        (option::of(key()), any::<u32>()).prop_map(|(after, bytes_max)| SyncRequestBody::Page { after, bytes_max });
    let body = prop_oneof![tree, fetch, vec(record(), 0..5).prop_map(SyncRequestBody::Push), page];
    (call(), any::<u64>(), body).prop_map(|(call, epoch, body)| SyncRequest { call, epoch, body })
}

fn stored() -> impl Strategy<Value = Stored> {
    let state = (set(), any::<u64>()).prop_map(|(set, digest)| Stored::State { set, digest });
    prop_oneof![state, Just(Stored::Absent), Just(Stored::Damaged)]
}

fn answer() -> impl Strategy<Value = SyncResponse> {
    let page = (vec(record(), 0..5), any::<u32>(), option::of(key()));
    let refused = [
        Refused::Epoch,
        Refused::NotServed,
        Refused::Sealed,
        Refused::Shape,
        Refused::Busy,
        Refused::DiskFull,
        Refused::Failed,
    ];
    let reply = prop_oneof![
        vec(any::<u16>(), 0..5).prop_map(|masks| SyncResponseBody::Tree(merkle::TreeResponseBody::Nodes(masks))),
        vec(stored(), 0..5).prop_map(SyncResponseBody::Fetched),
        any::<u32>().prop_map(|refused| SyncResponseBody::Pushed { refused }),
        page.prop_map(|(records, damaged, go_on)| SyncResponseBody::Page(Page {
            records,
            damaged,
            resume_after: go_on
        })),
        proptest::sample::select(refused.to_vec()).prop_map(SyncResponseBody::Refused),
    ];
    (call(), any::<u64>(), any::<[bool; 2]>(), reply).prop_map(|(call, epoch, [sealed, whole], reply)| SyncResponse {
        call,
        epoch,
        sealed,
        is_complete: whole,
        body: reply,
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn requests_come_back_as_they_were(peer_request in request()) {
        let bytes = Bytes::from(peer_request.encode());
        prop_assert_eq!(SyncRequest::decode(&bytes), Ok(peer_request));
        for cut in 0..bytes.len() {
            prop_assert!(SyncRequest::decode(&bytes.slice(..cut)).is_err());
        }
    }

    #[test]
    fn answers_come_back_as_they_were(response in answer()) {
        let bytes = Bytes::from(response.encode());
        prop_assert_eq!(SyncResponse::decode(&bytes), Ok(response));
        for cut in 0..bytes.len() {
            prop_assert!(SyncResponse::decode(&bytes.slice(..cut)).is_err());
        }
    }

    #[test]
    fn damage_is_refused_or_another_message_in_its_one_spelling(
        peer_request in request(),
        response in answer(),
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
    ) {
        let damaged = |mut bytes: Vec<u8>| {
            let at = at.index(bytes.len());
            bytes[at] = byte;
            Bytes::from(bytes)
        };
        check(&damaged(peer_request.encode()));
        check(&damaged(response.encode()));
    }
}

fn check(bytes: &Bytes) {
    if let Ok(request) = SyncRequest::decode(bytes) {
        assert_eq!(request.encode(), *bytes);
    }
    if let Ok(response) = SyncResponse::decode(bytes) {
        assert_eq!(response.encode(), *bytes);
    }
}

#[test]
fn arbitrary_bytes_never_panic_and_have_one_spelling() {
    dynamo_test_support::fuzz::with_random_bytes(20_000, |bytes| {
        check(&Bytes::copy_from_slice(bytes));
        // Most random bytes fail at the first one. These go on to the fields.
        for kind in 1..=9 {
            check(&Bytes::from([&[FORMAT, kind], bytes].concat()));
        }
    });
}

#[test]
fn states_are_not_copied_out_of_the_message() {
    let call = Call { partition: 1, exchange: 2, step: 3 };
    let set = Bytes::from(vec![7; 1_000]);
    let record = Record { key: Key::from([1]), set, digest: 9 };
    let bytes = Bytes::from(SyncRequest { call, epoch: 4, body: SyncRequestBody::Push(vec![record]) }.encode());
    let Ok(SyncRequest { body: SyncRequestBody::Push(records), .. }) = SyncRequest::decode(&bytes) else {
        panic!("was a push")
    };
    assert!(bytes.as_ptr_range().contains(&records[0].set.as_ptr()));
}

#[test]
fn counts_that_cannot_be_true_are_refused() {
    let huge = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1];
    for kind in 2..=9 {
        for head in [&[1, 1, 1, 1][..], &[1, 1, 1, 1, 1], &[1, 1, 1, 1, 1, 0], &[1, 1, 1, 1, 1, 0, 0]] {
            let bytes = Bytes::from([&[FORMAT, kind], head, &huge].concat());
            assert!(SyncRequest::decode(&bytes).is_err(), "{bytes:?}");
            assert!(SyncResponse::decode(&bytes).is_err(), "{bytes:?}");
        }
    }
}

#[test]
fn a_newer_format_is_reported_as_such() {
    let bytes = Bytes::from_static(&[FORMAT + 1, 2]);
    assert_eq!(SyncRequest::decode(&bytes), Err(DecodeError::NewerFormat { found: FORMAT + 1 }));
    assert_eq!(SyncResponse::decode(&bytes), Err(DecodeError::NewerFormat { found: FORMAT + 1 }));
}

/// The bytes are written down, so that the format can't change unnoticed.
#[test]
fn format_1_is_as_it_was() {
    let call = Call { partition: 300, exchange: 2, step: 1 };
    let digest = [1, 2, 3, 4, 5, 6, 7, 8];
    let record =
        Record { key: Key::from(*b"k"), set: Bytes::from_static(b"state"), digest: u64::from_be_bytes(digest) };
    let record_bytes = [&[1, b'k', 5][..], b"state", &digest].concat();
    let name = [0xac, 2, 2, 1];
    let push = SyncRequest { call, epoch: 400, body: SyncRequestBody::Push(vec![record.clone()]) };
    assert_eq!(push.encode(), [&[1, 3][..], &name, &[0x90, 3, 1], &record_bytes].concat());
    let fetch =
        SyncRequest { call, epoch: 9, body: SyncRequestBody::Fetch { keys: vec![Key::from(*b"k")], bytes_max: 5 } };
    assert_eq!(fetch.encode(), [&[1, 2][..], &name, &[9, 5, 1, 1, b'k']].concat());
    let page = SyncRequest { call, epoch: 9, body: SyncRequestBody::Page { after: None, bytes_max: 5 } };
    assert_eq!(page.encode(), [&[1, 4][..], &name, &[9, 5, 0]].concat());
    let page = SyncResponseBody::Page(Page { records: vec![record], damaged: 3, resume_after: Some(Key::from(*b"l")) });
    let response = |reply| SyncResponse { call, epoch: 9, sealed: true, is_complete: false, body: reply }.encode();
    assert_eq!(response(page), [&[1, 8, 9, 1][..], &name, &[3, 1, b'l', 1], &record_bytes].concat());
    let fetched = SyncResponseBody::Fetched(vec![Stored::Absent, Stored::Damaged]);
    assert_eq!(response(fetched), [&[1, 6, 9, 1][..], &name, &[2, 0, 1]].concat());
    assert_eq!(response(SyncResponseBody::Refused(Refused::Sealed)), [&[1, 9, 9, 1][..], &name, &[2]].concat());
    assert_eq!(response(SyncResponseBody::Pushed { refused: 2 }), [&[1, 7, 9, 1][..], &name, &[2]].concat());
}
