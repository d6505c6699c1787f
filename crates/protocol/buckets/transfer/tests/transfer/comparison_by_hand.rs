//! A comparison whose peer is the test: what it asks in which order, and what it does with unfriendly answers.

use crate::support::{EPOCH, PARTITION, Store, bits, hash, key, union};
use bytes::Bytes;
use dynamo_merkle::{self as merkle, Covered, Entry, Key, LeafDiff, LeafRead, PeerError, Shape};
use dynamo_transfer::{
    Comparison, ComparisonEffect, ComparisonEffects, ComparisonOutcome, ComparisonSettings, Ended, MergeRefusal, Page,
    Purpose, Record, Refused, StoreFailed, Stored, SyncRequest, SyncRequestBody, SyncResponse, SyncResponseBody,
};
use proptest::{collection::vec, option, prelude::*};

fn shape() -> Shape {
    Shape::new(1).expect("a depth in range")
}

fn settings() -> ComparisonSettings {
    ComparisonSettings { fetch_keys: 3, fetch_bytes: 200, in_flight: 2, ..ComparisonSettings::new(hash, shape()) }
}

/// The asking side, with a store that works.
struct Requester {
    comparison: Comparison,
    store: Store,
    requests: Vec<SyncRequest>,
    merges: Vec<(u32, Vec<Record>)>,
    reads: Vec<(u32, Vec<Key>)>,
    needs_budget: bool,
    outcome: Option<ComparisonOutcome>,
}

impl Requester {
    fn new(keys: usize, purpose: Purpose, granted: u64) -> Requester {
        Requester::with(settings(), keys, purpose, granted)
    }

    fn with(settings: ComparisonSettings, keys: usize, purpose: Purpose, granted: u64) -> Requester {
        let mut store = Store::new(shape(), union);
        for number in 0..keys {
            store.merge(&key(number), &bits(number, 1));
        }
        let comparison = Comparison::new(9, PARTITION, EPOCH, purpose, settings);
        let requests = Vec::new();
        let merges = Vec::new();
        let reads = Vec::new();
        let mut requester =
            Requester { comparison, store, requests, merges, reads, needs_budget: false, outcome: None };
        requester.drive(|comparison, _, effects| comparison.grant(granted, 0, effects));
        requester.drive(|comparison, store, effects| comparison.start(&store.tree, 0, effects));
        requester
    }

    fn drive(&mut self, input: impl FnOnce(&mut Comparison, &Store, &mut ComparisonEffects)) {
        let mut effects = ComparisonEffects::new();
        input(&mut self.comparison, &self.store, &mut effects);
        for effect in effects {
            match effect {
                ComparisonEffect::Request(request) => self.requests.push(request),
                ComparisonEffect::ReadLeaf(read) => self.leaf(&read),
                ComparisonEffect::ReadRecords { io_id, keys, .. } => self.reads.push((io_id, keys)),
                ComparisonEffect::Merge { io_id, records } => self.merges.push((io_id, records)),
                ComparisonEffect::NeedsBudget => self.needs_budget = true,
                ComparisonEffect::Finished(outcome) => self.outcome = Some(outcome),
            }
        }
    }

    fn leaf(&mut self, read: &LeafRead) {
        let of_leaf = self.store.states.iter().filter(|(key, _)| shape().leaf_of(hash(key)) == read.leaf);
        let entries = of_leaf.map(|(key, set)| Entry { key: key.clone(), digest: hash(set) }).collect();
        self.drive(|comparison, _, effects| comparison.on_leaf(read.io_id, Ok((entries, true)), 0, effects));
    }

    /// Answers the oldest request.
    fn reply(&mut self, reply: SyncResponseBody) {
        let SyncRequest { call, .. } = self.requests.remove(0);
        let response = SyncResponse { call, epoch: EPOCH, sealed: false, is_complete: true, body: reply };
        self.drive(|comparison, store, effects| comparison.on_reply(response, &store.tree, 0, effects));
    }

    fn merged(&mut self, merged: Result<(), MergeRefusal>) {
        let (io_id, records) = self.merges.remove(0);
        for record in records.iter() {
            self.store.merge(&record.key, &record.set);
        }
        self.drive(|comparison, store, effects| comparison.on_merged(io_id, merged, &store.tree, 0, effects));
    }

    fn read(&mut self, states: Result<Vec<Stored>, StoreFailed>) {
        let (io_id, _) = self.reads.remove(0);
        self.drive(|comparison, store, effects| comparison.on_records(io_id, states, &store.tree, 0, effects));
    }

    /// The peer says that all keys of this node differ or are missing, in each leaf that has keys here.
    fn all_differ(&mut self, theirs: Option<u64>) {
        self.reply(SyncResponseBody::Tree(merkle::TreeResponseBody::Nodes(vec![u16::MAX])));
        let Some(SyncRequest {
            body: SyncRequestBody::Tree { body: merkle::TreeRequestBody::Pages(pages), .. }, ..
        }) = self.requests.first()
        else {
            panic!("{:?}", self.requests);
        };
        let diff = |page: &merkle::LeafPage| {
            let positions = 0..page.entries.len() as u32;
            let (missing, differing) = match theirs {
                None => (positions.collect(), vec![]),
                Some(digest) => (vec![], positions.map(|position| (position, digest)).collect()),
            };
            LeafDiff { missing, differing, extra: vec![], covered: Covered::Whole }
        };
        let diffs = pages.iter().map(diff).collect();
        self.reply(SyncResponseBody::Tree(merkle::TreeResponseBody::Pages(diffs)));
    }

    fn ended(&self) -> Option<Ended> {
        self.outcome.map(|outcome| outcome.ended)
    }
}

fn state(set: &'static [u8]) -> Stored {
    Stored::State { set: Bytes::from_static(set), digest: hash(set) }
}

fn record(number: usize) -> Record {
    let set = bits(number, 1);
    Record { key: key(number), digest: hash(&set), set }
}

fn page(numbers: impl IntoIterator<Item = usize>, go_on: Option<Key>) -> SyncResponseBody {
    SyncResponseBody::Page(Page { records: numbers.into_iter().map(record).collect(), damaged: 0, resume_after: go_on })
}

#[test]
fn who_has_nothing_takes_pages_first_and_the_exchange_closes_the_gap() {
    for purpose in [Purpose::Pull, Purpose::Both] {
        let mut requester = Requester::new(0, purpose, 10_000);
        assert_eq!(requester.requests[0].body, SyncRequestBody::Page { after: None, bytes_max: 200 });
        requester.reply(page([1, 3], Some(key(4))));
        // The next page is asked for while the first is being merged. After that there are no more pages than fit in
        // memory.
        assert_eq!(requester.requests[0].body, SyncRequestBody::Page { after: Some(key(4)), bytes_max: 200 });
        requester.reply(page([5], Some(key(5))));
        assert_eq!((requester.requests.len(), requester.merges.len()), (0, 2));
        requester.merged(Ok(()));
        assert_eq!(requester.comparison.bulk_position(), Some(&key(4)));
        assert_eq!(requester.requests[0].body, SyncRequestBody::Page { after: Some(key(5)), bytes_max: 200 });
        requester.reply(page([], None));
        assert!(requester.requests.is_empty(), "not before all is merged");
        requester.merged(Ok(()));
        assert!(matches!(requester.requests[0].body, SyncRequestBody::Tree { .. }));
        requester.reply(SyncResponseBody::Tree(merkle::TreeResponseBody::Nodes(vec![0])));
        assert_eq!(requester.ended(), Some(Ended::Complete { sealed: false, peer_is_complete: true, equal: false }));
        assert_eq!(requester.comparison.moved().fetched, 3);
    }
    let requester = Requester::new(0, Purpose::Push, 10_000);
    assert!(matches!(requester.requests[0].body, SyncRequestBody::Tree { .. }), "who only sends needs no pages");
    let requester = Requester::new(1, Purpose::Pull, 10_000);
    assert!(matches!(requester.requests[0].body, SyncRequestBody::Tree { .. }), "who has something compares");
}

#[test]
fn pages_merged_out_of_order_do_not_move_the_position_over_a_gap() {
    let mut requester = Requester::new(0, Purpose::Pull, 10_000);
    requester.reply(page([1], Some(key(1))));
    requester.reply(page([2], Some(key(2))));
    requester.merges.reverse();
    requester.merged(Ok(()));
    assert_eq!(requester.comparison.bulk_position(), None);
    requester.merged(Ok(()));
    assert_eq!(requester.comparison.bulk_position(), Some(&key(2)));
    requester.drive(|comparison, _, effects| comparison.on_lost(effects));
    assert_eq!(requester.comparison.bulk_position(), Some(&key(2)), "for the next one");
}

#[test]
fn a_bulk_copy_that_was_interrupted_goes_on_with_the_page_after() {
    let mut comparison = Comparison::new(9, PARTITION, EPOCH, Purpose::Pull, settings());
    let mut store = Store::new(shape(), union);
    store.merge(&key(1), &bits(1, 1));
    let mut effects = ComparisonEffects::new();
    comparison.resume_bulk(key(1));
    comparison.grant(1_000, 0, &mut effects);
    comparison.start(&store.tree, 0, &mut effects);
    let [ComparisonEffect::Request(SyncRequest { body, .. })] = effects.as_slice() else { panic!("{effects:?}") };
    assert_eq!(*body, SyncRequestBody::Page { after: Some(key(1)), bytes_max: 200 });
    assert_eq!(comparison.bulk_position(), Some(&key(1)));
}

#[test]
fn pages_that_cannot_be_end_it() {
    let broken = |reply: SyncResponseBody| {
        let mut requester = Requester::new(0, Purpose::Pull, 10_000);
        requester.reply(page([5], Some(key(5))));
        requester.reply(reply);
        requester.ended()
    };
    assert_eq!(broken(page([6, 7], Some(key(7)))), None);
    for bad in [page([7, 6], None), page([6, 6], None), page([5, 6], None), page([4], None)] {
        assert_eq!(broken(bad), Some(Ended::Broken(PeerError::Unsorted)));
    }
    for bad in [page([], Some(key(5))), page([], Some(key(4))), page([6, 8], Some(key(7)))] {
        assert_eq!(broken(bad), Some(Ended::Broken(PeerError::Contradiction)));
    }
    assert_eq!(broken(page(6..20, None)), Some(Ended::Broken(PeerError::TooMuch)));
}

/// The peer's tree may no longer know the key. Then the exchange finds nothing.
#[test]
fn what_was_damaged_in_a_page_makes_it_partial() {
    let mut requester = Requester::new(0, Purpose::Pull, 10_000);
    requester.reply(SyncResponseBody::Page(Page { records: vec![record(1)], damaged: 2, resume_after: None }));
    requester.merged(Ok(()));
    requester.reply(SyncResponseBody::Tree(merkle::TreeResponseBody::Nodes(vec![0])));
    assert_eq!(requester.ended(), Some(Ended::Partial { keys: 2 }));
}

#[test]
fn a_peer_that_invents_pages_without_end_is_left() {
    let mut settings = settings();
    settings.exchange.requests_max = 20;
    let mut requester = Requester::with(settings, 0, Purpose::Pull, 1 << 40);
    for number in 0..20 {
        assert_eq!(requester.ended(), None);
        requester.reply(page([], Some(key(number))));
    }
    assert_eq!(requester.ended(), Some(Ended::TooLong));
}

#[test]
fn fetched_states_that_were_not_asked_for_end_it() {
    let broken = |states: Vec<Stored>| {
        let mut requester = Requester::new(2, Purpose::Pull, 10_000);
        requester.all_differ(Some(1));
        assert!(matches!(&requester.requests[0].body, SyncRequestBody::Fetch { keys, .. } if keys.len() == 2));
        requester.reply(SyncResponseBody::Fetched(states));
        requester.ended()
    };
    assert_eq!(broken(vec![state(b"a"), state(b"b")]), None);
    assert_eq!(broken(vec![]), Some(Ended::Broken(PeerError::Contradiction)));
    assert_eq!(broken(vec![Stored::Absent; 3]), Some(Ended::Broken(PeerError::Contradiction)));
    assert_eq!(broken(vec![state(&[7; 300]), state(b"b")]), Some(Ended::Broken(PeerError::TooMuch)));
}

#[test]
fn what_did_not_fit_is_asked_for_again_and_nothing_else() {
    let mut requester = Requester::new(3, Purpose::Pull, 10_000);
    requester.all_differ(Some(1));
    let SyncRequestBody::Fetch { keys, .. } = requester.requests[0].body.clone() else {
        panic!("{:?}", requester.requests)
    };
    requester.reply(SyncResponseBody::Fetched(vec![state(b"a")]));
    assert_eq!(requester.requests[0].body, SyncRequestBody::Fetch { keys: keys[1..].to_vec(), bytes_max: 200 });
    assert_eq!(requester.merges[0].1[0].key, keys[0]);
    requester.reply(SyncResponseBody::Fetched(vec![Stored::Absent, Stored::Absent]));
    requester.merged(Ok(()));
    assert_eq!(requester.ended(), Some(Ended::Complete { sealed: false, peer_is_complete: true, equal: false }));
}

#[test]
fn a_state_that_the_peer_was_seen_to_have_is_not_sent_back() {
    let mut requester = Requester::new(1, Purpose::Both, 10_000);
    requester.all_differ(Some(1));
    // The peer has written since its tree was read. The fetch tells what it has.
    requester.reply(SyncResponseBody::Fetched(vec![state(b"newest")]));
    requester.merged(Ok(()));
    assert_eq!(requester.reads[0].1, [key(0)]);
    requester.read(Ok(vec![state(b"newest")]));
    assert_eq!(requester.ended(), Some(Ended::Complete { sealed: false, peer_is_complete: true, equal: false }));
    assert_eq!(requester.comparison.moved().pushed, 0);
}

#[test]
fn a_key_that_the_peer_lost_meanwhile_is_sent() {
    let mut requester = Requester::new(1, Purpose::Both, 10_000);
    requester.all_differ(Some(hash(b"same")));
    requester.reply(SyncResponseBody::Fetched(vec![Stored::Absent]));
    // This node got the peer's state meanwhile, so it need not send that back.
    requester.read(Ok(vec![state(b"same")]));
    assert!(
        matches!(&requester.requests[0].body, SyncRequestBody::Push(records) if records[0].digest == hash(b"same"))
    );
}

#[test]
fn a_damaged_record_that_the_push_does_not_heal_is_counted_once() {
    let ended = |refused: u32| {
        let mut requester = Requester::new(1, Purpose::Both, 10_000);
        requester.all_differ(Some(1));
        requester.reply(SyncResponseBody::Fetched(vec![Stored::Damaged]));
        requester.read(Ok(vec![state(b"own")]));
        requester.reply(SyncResponseBody::Pushed { refused });
        requester.ended()
    };
    // Whether healed or not, this node's own record could not be read.
    assert_eq!(ended(0), Some(Ended::Partial { keys: 1 }));
    assert_eq!(ended(1), Some(Ended::Partial { keys: 1 }));
    assert_eq!(ended(2), Some(Ended::Broken(PeerError::Contradiction)));
}

#[test]
fn what_this_or_the_other_store_does_not_take_makes_it_partial() {
    let mut requester = Requester::new(3, Purpose::Pull, 10_000);
    requester.all_differ(Some(1));
    requester.reply(SyncResponseBody::Fetched(vec![state(b"a"), state(b"b"), state(b"c")]));
    requester.merged(Err(MergeRefusal::Some { keys: 2 }));
    assert_eq!(requester.ended(), Some(Ended::Partial { keys: 2 }));
    assert_eq!(requester.comparison.moved().fetched, 1);

    let mut requester = Requester::new(3, Purpose::Push, 10_000);
    requester.all_differ(None);
    requester.read(Ok(vec![state(b"a"), Stored::Damaged, state(b"c")]));
    requester.reply(SyncResponseBody::Pushed { refused: 1 });
    assert_eq!(requester.ended(), Some(Ended::Partial { keys: 2 }));
    assert_eq!(requester.comparison.moved().pushed, 1);

    let mut requester = Requester::new(0, Purpose::Pull, 10_000);
    requester.reply(page([1, 2], None));
    requester.merged(Err(MergeRefusal::Some { keys: 1 }));
    requester.reply(SyncResponseBody::Tree(merkle::TreeResponseBody::Nodes(vec![0])));
    assert_eq!(requester.ended(), Some(Ended::Partial { keys: 1 }));
}

#[test]
fn a_store_that_fails_or_an_epoch_switch_here_ends_it() {
    let ended = |refusal: MergeRefusal| {
        let mut requester = Requester::new(1, Purpose::Pull, 10_000);
        requester.all_differ(Some(1));
        requester.reply(SyncResponseBody::Fetched(vec![state(b"a")]));
        requester.merged(Err(refusal));
        requester.ended()
    };
    assert_eq!(ended(MergeRefusal::Failed), Some(Ended::Failed));
    assert_eq!(ended(MergeRefusal::DiskFull), Some(Ended::Failed));
    assert_eq!(ended(MergeRefusal::Sealed), Some(Ended::Outdated));
    assert_eq!(ended(MergeRefusal::Outdated { epoch: 4 }), Some(Ended::Outdated));

    let mut requester = Requester::new(1, Purpose::Push, 10_000);
    requester.all_differ(None);
    requester.read(Err(StoreFailed));
    assert_eq!(requester.ended(), Some(Ended::Failed));

    let mut requester = Requester::new(1, Purpose::Push, 10_000);
    requester.drive(|comparison, _, effects| comparison.on_epoch(EPOCH, effects));
    assert_eq!(requester.ended(), None);
    requester.drive(|comparison, _, effects| comparison.on_epoch(EPOCH + 1, effects));
    assert_eq!(requester.ended(), Some(Ended::Outdated));

    let mut requester = Requester::new(1, Purpose::Push, 10_000);
    requester.drive(|comparison, _, effects| comparison.on_lost(effects));
    assert_eq!(requester.ended(), Some(Ended::Unreachable));
}

#[test]
fn a_refusal_ends_it_and_so_does_an_answer_of_another_epoch() {
    let mut requester = Requester::new(1, Purpose::Pull, 10_000);
    requester.reply(SyncResponseBody::Refused(Refused::Busy));
    assert_eq!(requester.ended(), Some(Ended::Refused { epoch: EPOCH, reason: Refused::Busy }));

    let mut requester = Requester::new(1, Purpose::Pull, 10_000);
    let call = requester.requests[0].call;
    let reply = SyncResponseBody::Tree(merkle::TreeResponseBody::Nodes(vec![0]));
    let response = SyncResponse { call, epoch: EPOCH + 1, sealed: true, is_complete: true, body: reply };
    requester.drive(|comparison, store, effects| comparison.on_reply(response, &store.tree, 0, effects));
    assert_eq!(requester.ended(), Some(Ended::Refused { epoch: EPOCH + 1, reason: Refused::Epoch }));
}

#[test]
fn answers_to_another_comparison_and_answers_that_come_twice_are_ignored() {
    let mut requester = Requester::new(1, Purpose::Pull, 10_000);
    let call = requester.requests[0].call;
    for stale in [merkle::Call { exchange: 8, ..call }, merkle::Call { partition: 8, ..call }] {
        let response = SyncResponse {
            call: stale,
            epoch: EPOCH,
            sealed: false,
            is_complete: true,
            body: SyncResponseBody::Refused(Refused::Busy),
        };
        requester.drive(|comparison, store, effects| comparison.on_reply(response, &store.tree, 0, effects));
    }
    assert_eq!(requester.ended(), None);
    requester.all_differ(Some(1));
    // The first step's response comes again while the fetch is awaited, and so does the response to an earlier fetch.
    requester.requests.insert(0, SyncRequest { call, ..requester.requests[0].clone() });
    requester.reply(SyncResponseBody::Tree(merkle::TreeResponseBody::Nodes(vec![0])));
    let fetch = requester.requests[0].clone();
    requester.reply(SyncResponseBody::Fetched(vec![state(b"a")]));
    requester.requests.insert(0, fetch);
    requester.reply(SyncResponseBody::Fetched(vec![Stored::Damaged]));
    assert_eq!((requester.ended(), requester.merges.len()), (None, 1));
    requester.merged(Ok(()));
    assert_eq!(requester.ended(), Some(Ended::Complete { sealed: false, peer_is_complete: true, equal: false }));
}

#[test]
fn it_moves_within_what_was_granted_and_asks_once_for_more_budget() {
    let mut requester = Requester::new(9, Purpose::Pull, 0);
    requester.all_differ(Some(1));
    assert!(requester.needs_budget && requester.requests.is_empty());
    requester.needs_budget = false;
    // 24 bytes are enough for the first unit only. The second one waits.
    requester.drive(|comparison, _, effects| comparison.grant(24, 0, effects));
    assert!(matches!(requester.requests[..], [SyncRequest { body: SyncRequestBody::Fetch { bytes_max: 24, .. }, .. }]));
    assert!(requester.needs_budget);
    requester.needs_budget = false;
    // 9 bytes of key and 10 of state were used. 5 are left for the next unit.
    requester.reply(SyncResponseBody::Fetched(vec![state(&[7; 10])]));
    assert!(matches!(requester.requests[..], [SyncRequest { body: SyncRequestBody::Fetch { bytes_max: 5, .. }, .. }]));
    assert!(!requester.needs_budget, "said already");
    requester.reply(SyncResponseBody::Fetched(vec![state(&[7; 10])]));
    assert!(requester.requests.is_empty());
    // 14 bytes too many were used. They are paid off first.
    requester.drive(|comparison, _, effects| comparison.grant(14, 0, effects));
    assert_eq!(requester.comparison.budget_left(), 0);
    assert!(!requester.needs_budget, "both slots are taken");
    requester.merged(Ok(()));
    assert!(requester.needs_budget && requester.requests.is_empty());
    requester.drive(|comparison, _, effects| comparison.grant(20, 0, effects));
    assert!(matches!(requester.requests[..], [SyncRequest { body: SyncRequestBody::Fetch { bytes_max: 20, .. }, .. }]));
    requester.reply(SyncResponseBody::Fetched(vec![Stored::Absent]));
    // A key alone has a size, too. What was not used is available again.
    assert!(matches!(requester.requests[..], [SyncRequest { body: SyncRequestBody::Fetch { bytes_max: 11, .. }, .. }]));
}

#[test]
fn what_is_pushed_costs_as_much_as_what_is_fetched() {
    let mut requester = Requester::new(2, Purpose::Push, 100);
    requester.all_differ(None);
    requester.read(Ok(vec![state(&[7; 10]), state(&[7; 20])]));
    assert_eq!(requester.comparison.budget_left(), 100 - 2 * 9 - 30);
    requester.reply(SyncResponseBody::Pushed { refused: 0 });
    assert_eq!(requester.comparison.moved().pushed_bytes, 48);
}

/// Any reply, some of which may well be valid.
fn reply() -> impl Strategy<Value = SyncResponseBody> {
    let set = || vec(any::<u8>(), 0..20).prop_map(Bytes::from);
    let stored = prop_oneof![
        (set(), any::<u64>()).prop_map(|(set, digest)| Stored::State { set, digest }),
        Just(Stored::Absent),
        Just(Stored::Damaged)
    ];
    let record =
        (0usize..20, set(), any::<u64>()).prop_map(|(number, set, digest)| Record { key: key(number), set, digest });
    let page = (vec(record, 0..3), 0u32..2, option::of((0usize..30).prop_map(key)));
    let diff = (vec(0u32..3, 0..2), vec((0u32..3, any::<u64>()), 0..2), option::of(0usize..20));
    let diff = diff.prop_map(|(missing, differing, extra)| {
        let extra = extra.map(|number| Entry { key: key(number), digest: 5 }).into_iter().collect();
        LeafDiff { missing, differing, extra, covered: Covered::Whole }
    });
    prop_oneof![
        3 => any::<u16>().prop_map(|mask| SyncResponseBody::Tree(merkle::TreeResponseBody::Nodes(vec![mask]))),
        3 => vec(diff, 1..3).prop_map(|diffs| SyncResponseBody::Tree(merkle::TreeResponseBody::Pages(diffs))),
        4 => vec(stored, 0..4).prop_map(SyncResponseBody::Fetched),
        2 => (0u32..3).prop_map(|refused| SyncResponseBody::Pushed { refused }),
        4 => page.prop_map(|(records, damaged, resume_after)| {
            SyncResponseBody::Page(Page { records, damaged, resume_after })
        }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn whatever_a_peer_answers_it_neither_panics_nor_asks_too_much(replies in vec(reply(), 1..60), keys in 0usize..12) {
        let mut requester = Requester::new(keys, Purpose::Both, 1 << 20);
        for reply in replies {
            while !requester.merges.is_empty() {
                requester.merged(Ok(()));
            }
            while let Some((_, keys)) = requester.reads.first() {
                let set_of = |key: &Key| requester.store.states.get(key).cloned();
                let state = |set: Bytes| Stored::State { digest: hash(&set), set };
                let states = keys.iter().map(|key| set_of(key).map_or(Stored::Absent, state)).collect();
                requester.read(Ok(states));
            }
            if requester.requests.is_empty() {
                break;
            }
            prop_assert!(requester.requests.len() <= 2 && requester.merges.len() <= 2);
            let fits = matches!(
                (&requester.requests[0].body, &reply),
                (SyncRequestBody::Tree { .. }, SyncResponseBody::Tree(_))
                    | (SyncRequestBody::Fetch { .. }, SyncResponseBody::Fetched(_))
                    | (SyncRequestBody::Push(_), SyncResponseBody::Pushed { .. })
                    | (SyncRequestBody::Page { .. }, SyncResponseBody::Page(_))
            );
            if fits {
                requester.reply(reply);
            }
        }
        let waits = !requester.requests.is_empty() || !requester.merges.is_empty() || !requester.reads.is_empty();
        prop_assert!(requester.comparison.is_finished() || waits);
        prop_assert_eq!(requester.comparison.is_finished(), requester.outcome.is_some());
    }
}
