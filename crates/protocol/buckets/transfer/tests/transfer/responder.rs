//! The answering side: what it refuses, what it limits, and that nonsense does it no harm.

use crate::support::{EPOCH, PARTITION, Store, bits, hash, key, union};
use bytes::Bytes;
use dynamo_merkle::{self as merkle, Call, Entry, Key, LeafPage, NodeSums, PeerError, Shape, Tree};
use dynamo_ring::NodeId;
use dynamo_transfer::{
    MergeRefusal, Page, PartitionView, Record, Refused, ResponderEffect, ResponderEffects, ResponderSettings,
    StoreFailed, Stored, SyncRequest, SyncRequestBody, SyncResponder, SyncResponse, SyncResponseBody,
};
use proptest::{collection::vec, option, prelude::*};

const SETTINGS: ResponderSettings = ResponderSettings {
    exchange: merkle::Settings {
        hash,
        nodes_max: 64,
        entries_max: 1_024,
        keys_bytes_max: 65_536,
        requests_max: 100,
        reply_timeout_us: 1,
    },
    jobs_max: 4,
    jobs_per_peer_max: 3,
    bytes_max: 100,
};

fn shape() -> Shape {
    Shape::new(1).expect("a depth in range")
}

fn store() -> Store {
    let mut store = Store::new(shape(), union);
    for number in 0..20 {
        store.merge(&key(number), &bits(number, 1));
    }
    store
}

fn view(tree: &Tree) -> PartitionView<'_> {
    PartitionView { epoch: EPOCH, sealed: false, is_complete: true, tree: Some(tree) }
}

fn request(body: SyncRequestBody) -> SyncRequest {
    SyncRequest { call: Call { partition: PARTITION, exchange: 2, step: 3 }, epoch: EPOCH, body }
}

fn fetch() -> SyncRequest {
    request(SyncRequestBody::Fetch { keys: vec![key(1), key(2)], bytes_max: 1_000 })
}

fn push() -> SyncRequest {
    let set = bits(1, 1);
    request(SyncRequestBody::Push(vec![Record { key: key(1), digest: hash(&set), set }]))
}

fn nodes() -> SyncRequest {
    let nodes = vec![NodeSums { level: 0, index: 0, sums: [0; 16] }];
    request(SyncRequestBody::Tree { shape: shape(), body: merkle::TreeRequestBody::Nodes(nodes) })
}

fn pages() -> SyncRequest {
    let pages = vec![LeafPage { leaf: 0, after: None, entries: vec![], end: true }];
    request(SyncRequestBody::Tree { shape: shape(), body: merkle::TreeRequestBody::Pages(pages) })
}

fn page() -> SyncRequest {
    request(SyncRequestBody::Page { after: Some(key(3)), bytes_max: 1_000 })
}

fn ask(responder: &mut SyncResponder, peer: u128, request: SyncRequest, view: PartitionView<'_>) -> ResponderEffects {
    let mut effects = ResponderEffects::new();
    responder.on_request(NodeId(peer), 8, request, view, &mut effects).expect("an honest peer");
    effects
}

/// The one reply.
fn reply(effects: &ResponderEffects) -> &SyncResponse {
    let [ResponderEffect::Reply { call_id: 8, response, .. }] = effects.as_slice() else { panic!("{effects:?}") };
    response
}

#[test]
fn another_epoch_is_refused_and_told_of_this_one() {
    let store = store();
    for asked in [EPOCH - 1, EPOCH + 1] {
        for request in [fetch(), push(), nodes(), pages(), page()] {
            let peer_request = SyncRequest { epoch: asked, ..request };
            let effects = ask(&mut SyncResponder::new(SETTINGS), 1, peer_request.clone(), view(&store.tree));
            let expected = SyncResponse {
                call: peer_request.call,
                epoch: EPOCH,
                sealed: false,
                is_complete: true,
                body: SyncResponseBody::Refused(Refused::Epoch),
            };
            assert_eq!(*reply(&effects), expected);
        }
    }
}

#[test]
fn a_partition_that_is_not_served_to_the_peer_is_refused() {
    for request in [fetch(), push(), nodes(), pages(), page()] {
        let view = PartitionView { epoch: EPOCH, sealed: false, is_complete: true, tree: None };
        let effects = ask(&mut SyncResponder::new(SETTINGS), 1, request, view);
        assert_eq!(reply(&effects).body, SyncResponseBody::Refused(Refused::NotServed));
    }
}

#[test]
fn a_sealed_partition_is_read_but_takes_nothing() {
    let store = store();
    let sealed = PartitionView { sealed: true, ..view(&store.tree) };
    let effects = ask(&mut SyncResponder::new(SETTINGS), 1, push(), sealed);
    assert_eq!(reply(&effects).body, SyncResponseBody::Refused(Refused::Sealed));
    let effects = ask(&mut SyncResponder::new(SETTINGS), 1, nodes(), sealed);
    assert!(reply(&effects).sealed && matches!(reply(&effects).body, SyncResponseBody::Tree(_)));
    for request in [fetch(), pages(), page()] {
        let effects = ask(&mut SyncResponder::new(SETTINGS), 1, request, sealed);
        assert!(!matches!(effects[0], ResponderEffect::Reply { .. }), "{effects:?}");
    }
}

/// What is read afterwards may include a write that was applied before the seal. A seal that came in between proves
/// nothing about what was read before it.
#[test]
fn an_answer_tells_of_the_seal_as_it_was_when_the_request_came() {
    let store = store();
    for sealed in [false, true] {
        let mut responder = SyncResponder::new(SETTINGS);
        ask(&mut responder, 1, fetch(), PartitionView { sealed, ..view(&store.tree) });
        ask(&mut responder, 2, nodes(), PartitionView { sealed: true, ..view(&store.tree) });
        let mut effects = ResponderEffects::new();
        responder.on_records(1, Ok(vec![Stored::Absent]), &mut effects);
        assert_eq!(
            (reply(&effects).sealed, &reply(&effects).body),
            (sealed, &SyncResponseBody::Fetched(vec![Stored::Absent]))
        );
    }
}

#[test]
fn requests_that_wait_for_the_store_are_bounded_in_all_and_for_each_peer() {
    let store = store();
    let mut responder = SyncResponder::new(SETTINGS);
    for request in [fetch(), pages(), page()] {
        ask(&mut responder, 1, request, view(&store.tree));
    }
    for request in [fetch(), push(), pages(), page()] {
        let effects = ask(&mut responder, 1, request, view(&store.tree));
        assert_eq!(reply(&effects).body, SyncResponseBody::Refused(Refused::Busy));
    }
    assert!(matches!(reply(&ask(&mut responder, 1, nodes(), view(&store.tree))).body, SyncResponseBody::Tree(_)));
    assert!(matches!(ask(&mut responder, 2, push(), view(&store.tree))[0], ResponderEffect::Merge { .. }));
    let effects = ask(&mut responder, 3, fetch(), view(&store.tree));
    assert_eq!(reply(&effects).body, SyncResponseBody::Refused(Refused::Busy));
    assert_eq!(responder.jobs(), 4);

    responder.on_lost(NodeId(1));
    assert_eq!(responder.jobs(), 1);
    let mut effects = ResponderEffects::new();
    responder.on_records(1, Ok(vec![Stored::Absent]), &mut effects);
    assert!(effects.is_empty(), "nobody is there to hear it");
    responder.on_merged(4, Ok(()), &mut effects);
    assert_eq!((&reply(&effects).body, responder.jobs()), (&SyncResponseBody::Pushed { refused: 0 }, 0));
    responder.on_merged(4, Ok(()), &mut effects);
    assert_eq!(effects.len(), 1, "a job is done once");
}

#[test]
fn a_refused_merge_tells_why() {
    let store = store();
    let response_after = |merged: Result<(), MergeRefusal>| {
        let mut responder = SyncResponder::new(SETTINGS);
        let mut effects = ResponderEffects::new();
        ask(&mut responder, 1, push(), view(&store.tree));
        responder.on_merged(1, merged, &mut effects);
        let SyncResponse { epoch, body: reply, .. } = reply(&effects).clone();
        (epoch, reply)
    };
    assert_eq!(response_after(Ok(())), (EPOCH, SyncResponseBody::Pushed { refused: 0 }));
    assert_eq!(response_after(Err(MergeRefusal::Some { keys: 1 })), (EPOCH, SyncResponseBody::Pushed { refused: 1 }));
    assert_eq!(response_after(Err(MergeRefusal::Sealed)), (EPOCH, SyncResponseBody::Refused(Refused::Sealed)));
    assert_eq!(
        response_after(Err(MergeRefusal::Outdated { epoch: 9 })),
        (9, SyncResponseBody::Refused(Refused::Epoch))
    );
    assert_eq!(response_after(Err(MergeRefusal::DiskFull)), (EPOCH, SyncResponseBody::Refused(Refused::DiskFull)));
    assert_eq!(response_after(Err(MergeRefusal::Failed)), (EPOCH, SyncResponseBody::Refused(Refused::Failed)));
}

#[test]
fn a_store_that_cannot_be_read_is_reported_as_such() {
    let store = store();
    let mut responder = SyncResponder::new(SETTINGS);
    for request in [fetch(), pages(), page()] {
        ask(&mut responder, 1, request, view(&store.tree));
    }
    for io_id in 1..=3 {
        let mut effects = ResponderEffects::new();
        responder.on_records(io_id, Err(StoreFailed), &mut effects);
        responder.on_leaf(io_id, Err(StoreFailed), &mut effects);
        responder.on_page(io_id, Err(StoreFailed), &mut effects);
        assert_eq!(reply(&effects).body, SyncResponseBody::Refused(Refused::Failed));
    }
    assert_eq!(responder.jobs(), 0);
}

#[test]
fn no_answer_is_larger_than_was_asked_for_or_than_this_node_allows() {
    let store = store();
    let large = || Stored::State { set: Bytes::from(vec![7; 60]), digest: 1 };
    let mut responder = SyncResponder::new(SETTINGS);
    let mut effects = ResponderEffects::new();
    let asked = request(SyncRequestBody::Fetch { keys: (0..4).map(key).collect(), bytes_max: u32::MAX });
    ask(&mut responder, 1, asked, view(&store.tree));
    responder.on_records(1, Ok(vec![large(), large(), large()]), &mut effects);
    assert_eq!(reply(&effects).body, SyncResponseBody::Fetched(vec![large(), large()]));

    let record = |number: usize| Record { key: key(number), set: Bytes::from(vec![7; 60]), digest: 1 };
    let mut responder = SyncResponder::new(SETTINGS);
    let mut effects = ResponderEffects::new();
    let asked = request(SyncRequestBody::Page { after: None, bytes_max: 10 });
    ask(&mut responder, 1, asked, view(&store.tree));
    let page = Page { records: (0..4).map(record).collect(), damaged: 0, resume_after: None };
    responder.on_page(1, Ok(page), &mut effects);
    let cut = Page { records: vec![record(0)], damaged: 0, resume_after: Some(key(0)) };
    assert_eq!(reply(&effects).body, SyncResponseBody::Page(cut));
}

#[test]
fn an_answer_has_at_least_one_state_and_none_begins_at_its_bound() {
    let store = store();
    let fetched = |bytes_max: u32| {
        let mut responder = SyncResponder::new(SETTINGS);
        let mut effects = ResponderEffects::new();
        ask(
            &mut responder,
            1,
            request(SyncRequestBody::Fetch { keys: vec![key(1), key(2)], bytes_max }),
            view(&store.tree),
        );
        let state = Stored::State { set: Bytes::from(vec![7; 11]), digest: 1 };
        responder.on_records(1, Ok(vec![state.clone(), state]), &mut effects);
        let SyncResponseBody::Fetched(states) = &reply(&effects).body else { panic!("{effects:?}") };
        states.len()
    };
    // 9 bytes of key, 11 of state.
    assert_eq!((fetched(0), fetched(1), fetched(20), fetched(21)), (1, 1, 1, 2));
}

#[test]
fn a_step_over_a_tree_of_another_shape_is_refused() {
    let tree = Tree::new(Shape::new(2).expect("a depth in range"));
    for request in [nodes(), pages()] {
        let effects = ask(&mut SyncResponder::new(SETTINGS), 1, request, view(&tree));
        assert_eq!(reply(&effects).body, SyncResponseBody::Refused(Refused::Shape));
    }
}

#[test]
fn requests_that_cannot_be_are_errors_and_leave_nothing() {
    let store = store();
    let mut responder = SyncResponder::new(SETTINGS);
    let mut result_of = |body: SyncRequestBody| {
        let mut effects = ResponderEffects::new();
        let result = responder.on_request(NodeId(1), 8, request(body), view(&store.tree), &mut effects);
        assert_eq!((effects.len(), responder.jobs()), (0, 0));
        result
    };
    let fetch = |count: usize| SyncRequestBody::Fetch { keys: vec![key(1); count], bytes_max: 1 };
    assert_eq!(result_of(fetch(0)), Err(PeerError::TooMuch));
    assert_eq!(result_of(fetch(merkle::ENTRIES_MAX + 1)), Err(PeerError::TooMuch));
    let tree = |body| SyncRequestBody::Tree { shape: shape(), body };
    let node = NodeSums { level: 3, index: 0, sums: [0; 16] };
    assert_eq!(result_of(tree(merkle::TreeRequestBody::Nodes(vec![node]))), Err(PeerError::OutOfRange));
    assert_eq!(result_of(tree(merkle::TreeRequestBody::Pages(vec![]))), Err(PeerError::Contradiction));
}

/// Any request, some of which may well be valid.
fn rubbish() -> impl Strategy<Value = SyncRequestBody> {
    let entry = (0usize..30, any::<u64>()).prop_map(|(number, digest)| Entry { key: key(number), digest });
    let page = (0u32..18, option::of((0usize..30).prop_map(key)), vec(entry, 0..2), any::<bool>());
    let page = page.prop_map(|(leaf, after, entries, end)| LeafPage { leaf, after, entries, end });
    let node = (0u8..2, 0u32..2).prop_map(|(level, index)| NodeSums { level, index, sums: [1; 16] });
    let tree = prop_oneof![
        vec(node, 0..2).prop_map(merkle::TreeRequestBody::Nodes),
        vec(page, 0..3).prop_map(merkle::TreeRequestBody::Pages)
    ];
    let keys = vec((0usize..30).prop_map(key), 0..4);
    let record = |key: Key| Record { key, set: Bytes::new(), digest: 0 };
    prop_oneof![
        tree.prop_map(|body| SyncRequestBody::Tree { shape: shape(), body }),
        (keys.clone(), any::<u32>()).prop_map(|(keys, bytes_max)| SyncRequestBody::Fetch { keys, bytes_max }),
        keys.prop_map(move |keys| SyncRequestBody::Push(keys.into_iter().map(record).collect())),
        (option::of((0usize..30).prop_map(key)), any::<u32>())
            .prop_map(|(after, bytes_max)| SyncRequestBody::Page { after, bytes_max }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn each_request_gets_one_answer_or_is_an_error(asks in vec(rubbish(), 1..20)) {
        let store = store();
let mut responder = SyncResponder::new(SETTINGS);
        for body in asks {
            let mut pending = ResponderEffects::new();
            let result = responder.on_request(NodeId(1), 8, request(body), view(&store.tree), &mut pending);
            let mut replies = 0;
            while let Some(effect) = pending.pop() {
                match effect {
                    ResponderEffect::Reply { .. } => replies += 1,
                    ResponderEffect::ReadLeaf { read, .. } => {
                        responder.on_leaf(read.io_id, Ok(store.leaf(&read)), &mut pending)
                    }
                    ResponderEffect::ReadRecords { io_id, keys, .. } => {
                        responder.on_records(io_id, Ok(store.records(&keys, false)), &mut pending);
                    }
                    ResponderEffect::ReadPage { io_id, after, .. } => {
                        responder.on_page(io_id, Ok(store.page(after.as_ref(), false)), &mut pending);
                    }
                    ResponderEffect::Merge { io_id, .. } => responder.on_merged(io_id, Ok(()), &mut pending),
                }
            }
            prop_assert_eq!((replies, responder.jobs()), (usize::from(result.is_ok()), 0));
        }
    }
}
