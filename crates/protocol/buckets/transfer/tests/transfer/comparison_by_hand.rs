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
struct Asking {
    comparison: Comparison,
    store: Store,
    requests: Vec<SyncRequest>,
    merges: Vec<(u32, Vec<Record>)>,
    reads: Vec<(u32, Vec<Key>)>,
    hungry: bool,
    outcome: Option<ComparisonOutcome>,
}

impl Asking {
    fn new(keys: usize, purpose: Purpose, granted: u64) -> Asking {
        Asking::with(settings(), keys, purpose, granted)
    }

    fn with(settings: ComparisonSettings, keys: usize, purpose: Purpose, granted: u64) -> Asking {
        let mut store = Store::new(shape(), union);
        for number in 0..keys {
            store.merge(&key(number), &bits(number, 1));
        }
        let comparison = Comparison::new(9, PARTITION, EPOCH, purpose, settings);
        let requests = Vec::new();
        let merges = Vec::new();
        let reads = Vec::new();
        let mut asking = Asking { comparison, store, requests, merges, reads, hungry: false, outcome: None };
        asking.drive(|comparison, _, effects| comparison.grant(granted, 0, effects));
        asking.drive(|comparison, store, effects| comparison.start(&store.tree, 0, effects));
        asking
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
                ComparisonEffect::NeedsBudget => self.hungry = true,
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
        let mut asking = Asking::new(0, purpose, 10_000);
        assert_eq!(asking.requests[0].body, SyncRequestBody::Page { after: None, bytes_max: 200 });
        asking.reply(page([1, 3], Some(key(4))));
        // The next page is asked for while the first is being merged. After that there are no more pages than fit in
        // memory.
        assert_eq!(asking.requests[0].body, SyncRequestBody::Page { after: Some(key(4)), bytes_max: 200 });
        asking.reply(page([5], Some(key(5))));
        assert_eq!((asking.requests.len(), asking.merges.len()), (0, 2));
        asking.merged(Ok(()));
        assert_eq!(asking.comparison.bulk_position(), Some(&key(4)));
        assert_eq!(asking.requests[0].body, SyncRequestBody::Page { after: Some(key(5)), bytes_max: 200 });
        asking.reply(page([], None));
        assert!(asking.requests.is_empty(), "not before all is merged");
        asking.merged(Ok(()));
        assert!(matches!(asking.requests[0].body, SyncRequestBody::Tree { .. }));
        asking.reply(SyncResponseBody::Tree(merkle::TreeResponseBody::Nodes(vec![0])));
        assert_eq!(asking.ended(), Some(Ended::Complete { sealed: false, whole: true, equal: false }));
        assert_eq!(asking.comparison.moved().fetched, 3);
    }
    let asking = Asking::new(0, Purpose::Push, 10_000);
    assert!(matches!(asking.requests[0].body, SyncRequestBody::Tree { .. }), "who only sends needs no pages");
    let asking = Asking::new(1, Purpose::Pull, 10_000);
    assert!(matches!(asking.requests[0].body, SyncRequestBody::Tree { .. }), "who has something compares");
}

#[test]
fn pages_merged_out_of_order_do_not_move_the_position_over_a_gap() {
    let mut asking = Asking::new(0, Purpose::Pull, 10_000);
    asking.reply(page([1], Some(key(1))));
    asking.reply(page([2], Some(key(2))));
    asking.merges.reverse();
    asking.merged(Ok(()));
    assert_eq!(asking.comparison.bulk_position(), None);
    asking.merged(Ok(()));
    assert_eq!(asking.comparison.bulk_position(), Some(&key(2)));
    asking.drive(|comparison, _, effects| comparison.on_lost(effects));
    assert_eq!(asking.comparison.bulk_position(), Some(&key(2)), "for the next one");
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
        let mut asking = Asking::new(0, Purpose::Pull, 10_000);
        asking.reply(page([5], Some(key(5))));
        asking.reply(reply);
        asking.ended()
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
    let mut asking = Asking::new(0, Purpose::Pull, 10_000);
    asking.reply(SyncResponseBody::Page(Page { records: vec![record(1)], damaged: 2, resume_after: None }));
    asking.merged(Ok(()));
    asking.reply(SyncResponseBody::Tree(merkle::TreeResponseBody::Nodes(vec![0])));
    assert_eq!(asking.ended(), Some(Ended::Partial { keys: 2 }));
}

#[test]
fn a_peer_that_invents_pages_without_end_is_left() {
    let mut settings = settings();
    settings.exchange.requests_max = 20;
    let mut asking = Asking::with(settings, 0, Purpose::Pull, 1 << 40);
    for number in 0..20 {
        assert_eq!(asking.ended(), None);
        asking.reply(page([], Some(key(number))));
    }
    assert_eq!(asking.ended(), Some(Ended::TooLong));
}

#[test]
fn fetched_states_that_were_not_asked_for_end_it() {
    let broken = |states: Vec<Stored>| {
        let mut asking = Asking::new(2, Purpose::Pull, 10_000);
        asking.all_differ(Some(1));
        assert!(matches!(&asking.requests[0].body, SyncRequestBody::Fetch { keys, .. } if keys.len() == 2));
        asking.reply(SyncResponseBody::Fetched(states));
        asking.ended()
    };
    assert_eq!(broken(vec![state(b"a"), state(b"b")]), None);
    assert_eq!(broken(vec![]), Some(Ended::Broken(PeerError::Contradiction)));
    assert_eq!(broken(vec![Stored::Absent; 3]), Some(Ended::Broken(PeerError::Contradiction)));
    assert_eq!(broken(vec![state(&[7; 300]), state(b"b")]), Some(Ended::Broken(PeerError::TooMuch)));
}

#[test]
fn what_did_not_fit_is_asked_for_again_and_nothing_else() {
    let mut asking = Asking::new(3, Purpose::Pull, 10_000);
    asking.all_differ(Some(1));
    let SyncRequestBody::Fetch { keys, .. } = asking.requests[0].body.clone() else { panic!("{:?}", asking.requests) };
    asking.reply(SyncResponseBody::Fetched(vec![state(b"a")]));
    assert_eq!(asking.requests[0].body, SyncRequestBody::Fetch { keys: keys[1..].to_vec(), bytes_max: 200 });
    assert_eq!(asking.merges[0].1[0].key, keys[0]);
    asking.reply(SyncResponseBody::Fetched(vec![Stored::Absent, Stored::Absent]));
    asking.merged(Ok(()));
    assert_eq!(asking.ended(), Some(Ended::Complete { sealed: false, whole: true, equal: false }));
}

#[test]
fn a_state_that_the_peer_was_seen_to_have_is_not_sent_back() {
    let mut asking = Asking::new(1, Purpose::Both, 10_000);
    asking.all_differ(Some(1));
    // The peer has written since its tree was read. The fetch tells what it has.
    asking.reply(SyncResponseBody::Fetched(vec![state(b"newest")]));
    asking.merged(Ok(()));
    assert_eq!(asking.reads[0].1, [key(0)]);
    asking.read(Ok(vec![state(b"newest")]));
    assert_eq!(asking.ended(), Some(Ended::Complete { sealed: false, whole: true, equal: false }));
    assert_eq!(asking.comparison.moved().pushed, 0);
}

#[test]
fn a_key_that_the_peer_lost_meanwhile_is_sent() {
    let mut asking = Asking::new(1, Purpose::Both, 10_000);
    asking.all_differ(Some(hash(b"same")));
    asking.reply(SyncResponseBody::Fetched(vec![Stored::Absent]));
    // This node got the peer's state meanwhile, so it need not send that back.
    asking.read(Ok(vec![state(b"same")]));
    assert!(matches!(&asking.requests[0].body, SyncRequestBody::Push(records) if records[0].digest == hash(b"same")));
}

#[test]
fn a_damaged_record_that_the_push_does_not_heal_is_counted_once() {
    let ended = |refused: u32| {
        let mut asking = Asking::new(1, Purpose::Both, 10_000);
        asking.all_differ(Some(1));
        asking.reply(SyncResponseBody::Fetched(vec![Stored::Damaged]));
        asking.read(Ok(vec![state(b"own")]));
        asking.reply(SyncResponseBody::Pushed { refused });
        asking.ended()
    };
    // Whether healed or not, this node's own record could not be read.
    assert_eq!(ended(0), Some(Ended::Partial { keys: 1 }));
    assert_eq!(ended(1), Some(Ended::Partial { keys: 1 }));
    assert_eq!(ended(2), Some(Ended::Broken(PeerError::Contradiction)));
}

#[test]
fn what_this_or_the_other_store_does_not_take_makes_it_partial() {
    let mut asking = Asking::new(3, Purpose::Pull, 10_000);
    asking.all_differ(Some(1));
    asking.reply(SyncResponseBody::Fetched(vec![state(b"a"), state(b"b"), state(b"c")]));
    asking.merged(Err(MergeRefusal::Some { keys: 2 }));
    assert_eq!(asking.ended(), Some(Ended::Partial { keys: 2 }));
    assert_eq!(asking.comparison.moved().fetched, 1);

    let mut asking = Asking::new(3, Purpose::Push, 10_000);
    asking.all_differ(None);
    asking.read(Ok(vec![state(b"a"), Stored::Damaged, state(b"c")]));
    asking.reply(SyncResponseBody::Pushed { refused: 1 });
    assert_eq!(asking.ended(), Some(Ended::Partial { keys: 2 }));
    assert_eq!(asking.comparison.moved().pushed, 1);

    let mut asking = Asking::new(0, Purpose::Pull, 10_000);
    asking.reply(page([1, 2], None));
    asking.merged(Err(MergeRefusal::Some { keys: 1 }));
    asking.reply(SyncResponseBody::Tree(merkle::TreeResponseBody::Nodes(vec![0])));
    assert_eq!(asking.ended(), Some(Ended::Partial { keys: 1 }));
}

#[test]
fn a_store_that_fails_or_an_epoch_switch_here_ends_it() {
    let ended = |refusal: MergeRefusal| {
        let mut asking = Asking::new(1, Purpose::Pull, 10_000);
        asking.all_differ(Some(1));
        asking.reply(SyncResponseBody::Fetched(vec![state(b"a")]));
        asking.merged(Err(refusal));
        asking.ended()
    };
    assert_eq!(ended(MergeRefusal::Failed), Some(Ended::Failed));
    assert_eq!(ended(MergeRefusal::DiskFull), Some(Ended::Failed));
    assert_eq!(ended(MergeRefusal::Sealed), Some(Ended::Outdated));
    assert_eq!(ended(MergeRefusal::Outdated { epoch: 4 }), Some(Ended::Outdated));

    let mut asking = Asking::new(1, Purpose::Push, 10_000);
    asking.all_differ(None);
    asking.read(Err(StoreFailed));
    assert_eq!(asking.ended(), Some(Ended::Failed));

    let mut asking = Asking::new(1, Purpose::Push, 10_000);
    asking.drive(|comparison, _, effects| comparison.on_epoch(EPOCH, effects));
    assert_eq!(asking.ended(), None);
    asking.drive(|comparison, _, effects| comparison.on_epoch(EPOCH + 1, effects));
    assert_eq!(asking.ended(), Some(Ended::Outdated));

    let mut asking = Asking::new(1, Purpose::Push, 10_000);
    asking.drive(|comparison, _, effects| comparison.on_lost(effects));
    assert_eq!(asking.ended(), Some(Ended::Unreachable));
}

#[test]
fn a_refusal_ends_it_and_so_does_an_answer_of_another_epoch() {
    let mut asking = Asking::new(1, Purpose::Pull, 10_000);
    asking.reply(SyncResponseBody::Refused(Refused::Busy));
    assert_eq!(asking.ended(), Some(Ended::Refused { epoch: EPOCH, reason: Refused::Busy }));

    let mut asking = Asking::new(1, Purpose::Pull, 10_000);
    let call = asking.requests[0].call;
    let reply = SyncResponseBody::Tree(merkle::TreeResponseBody::Nodes(vec![0]));
    let response = SyncResponse { call, epoch: EPOCH + 1, sealed: true, is_complete: true, body: reply };
    asking.drive(|comparison, store, effects| comparison.on_reply(response, &store.tree, 0, effects));
    assert_eq!(asking.ended(), Some(Ended::Refused { epoch: EPOCH + 1, reason: Refused::Epoch }));
}

#[test]
fn answers_to_another_comparison_and_answers_that_come_twice_are_ignored() {
    let mut asking = Asking::new(1, Purpose::Pull, 10_000);
    let call = asking.requests[0].call;
    for stale in [merkle::Call { exchange: 8, ..call }, merkle::Call { partition: 8, ..call }] {
        let response = SyncResponse {
            call: stale,
            epoch: EPOCH,
            sealed: false,
            is_complete: true,
            body: SyncResponseBody::Refused(Refused::Busy),
        };
        asking.drive(|comparison, store, effects| comparison.on_reply(response, &store.tree, 0, effects));
    }
    assert_eq!(asking.ended(), None);
    asking.all_differ(Some(1));
    // The first step's response comes again while the fetch is awaited, and so does the response to an earlier fetch.
    asking.requests.insert(0, SyncRequest { call, ..asking.requests[0].clone() });
    asking.reply(SyncResponseBody::Tree(merkle::TreeResponseBody::Nodes(vec![0])));
    let fetch = asking.requests[0].clone();
    asking.reply(SyncResponseBody::Fetched(vec![state(b"a")]));
    asking.requests.insert(0, fetch);
    asking.reply(SyncResponseBody::Fetched(vec![Stored::Damaged]));
    assert_eq!((asking.ended(), asking.merges.len()), (None, 1));
    asking.merged(Ok(()));
    assert_eq!(asking.ended(), Some(Ended::Complete { sealed: false, whole: true, equal: false }));
}

#[test]
fn it_moves_within_what_was_granted_and_says_once_that_it_is_hungry() {
    let mut asking = Asking::new(9, Purpose::Pull, 0);
    asking.all_differ(Some(1));
    assert!(asking.hungry && asking.requests.is_empty());
    asking.hungry = false;
    // 24 bytes are enough for the first unit only. The second one waits.
    asking.drive(|comparison, _, effects| comparison.grant(24, 0, effects));
    assert!(matches!(asking.requests[..], [SyncRequest { body: SyncRequestBody::Fetch { bytes_max: 24, .. }, .. }]));
    assert!(asking.hungry);
    asking.hungry = false;
    // 9 bytes of key and 10 of state were used. 5 are left for the next unit.
    asking.reply(SyncResponseBody::Fetched(vec![state(&[7; 10])]));
    assert!(matches!(asking.requests[..], [SyncRequest { body: SyncRequestBody::Fetch { bytes_max: 5, .. }, .. }]));
    assert!(!asking.hungry, "said already");
    asking.reply(SyncResponseBody::Fetched(vec![state(&[7; 10])]));
    assert!(asking.requests.is_empty());
    // 14 bytes too many were used. They are paid off first.
    asking.drive(|comparison, _, effects| comparison.grant(14, 0, effects));
    assert_eq!(asking.comparison.budget_left(), 0);
    assert!(!asking.hungry, "both slots are taken");
    asking.merged(Ok(()));
    assert!(asking.hungry && asking.requests.is_empty());
    asking.drive(|comparison, _, effects| comparison.grant(20, 0, effects));
    assert!(matches!(asking.requests[..], [SyncRequest { body: SyncRequestBody::Fetch { bytes_max: 20, .. }, .. }]));
    asking.reply(SyncResponseBody::Fetched(vec![Stored::Absent]));
    // A key alone has a size, too. What was not used is available again.
    assert!(matches!(asking.requests[..], [SyncRequest { body: SyncRequestBody::Fetch { bytes_max: 11, .. }, .. }]));
}

#[test]
fn what_is_pushed_costs_as_much_as_what_is_fetched() {
    let mut asking = Asking::new(2, Purpose::Push, 100);
    asking.all_differ(None);
    asking.read(Ok(vec![state(&[7; 10]), state(&[7; 20])]));
    assert_eq!(asking.comparison.budget_left(), 100 - 2 * 9 - 30);
    asking.reply(SyncResponseBody::Pushed { refused: 0 });
    assert_eq!(asking.comparison.moved().pushed_bytes, 48);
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
        4 => page.prop_map(|(records, damaged, go_on)| SyncResponseBody::Page(Page { records, damaged, resume_after: go_on })),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn whatever_a_peer_answers_it_neither_panics_nor_asks_too_much(replies in vec(reply(), 1..60), keys in 0usize..12) {
        let mut asking = Asking::new(keys, Purpose::Both, 1 << 20);
        for reply in replies {
            while !asking.merges.is_empty() {
                asking.merged(Ok(()));
            }
            while let Some((_, keys)) = asking.reads.first() {
                let set_of = |key: &Key| asking.store.states.get(key).cloned();
                let state = |set: Bytes| Stored::State { digest: hash(&set), set };
                let states = keys.iter().map(|key| set_of(key).map_or(Stored::Absent, state)).collect();
                asking.read(Ok(states));
            }
            if asking.requests.is_empty() {
                break;
            }
            prop_assert!(asking.requests.len() <= 2 && asking.merges.len() <= 2);
            let fits = matches!(
                (&asking.requests[0].body, &reply),
                (SyncRequestBody::Tree { .. }, SyncResponseBody::Tree(_))
                    | (SyncRequestBody::Fetch { .. }, SyncResponseBody::Fetched(_))
                    | (SyncRequestBody::Push(_), SyncResponseBody::Pushed { .. })
                    | (SyncRequestBody::Page { .. }, SyncResponseBody::Page(_))
            );
            if fits {
                asking.reply(reply);
            }
        }
        let waits = !asking.requests.is_empty() || !asking.merges.is_empty() || !asking.reads.is_empty();
        prop_assert!(asking.comparison.is_finished() || waits);
        prop_assert_eq!(asking.comparison.is_finished(), asking.outcome.is_some());
    }
}
