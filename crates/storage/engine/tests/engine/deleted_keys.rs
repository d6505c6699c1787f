//! Reads that meet many deleted keys: they give up in time, learn where the gaps are, and never miss a key by that.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::atomic::{AtomicU32, Ordering},
};

use bytes::Bytes;
use dynamo_engine::{Engine, EngineReader, FjallEngine, FjallSettings, Page, ReadEffort, Scan};
use dynamo_test_long::long;
use rand::prelude::*;

use crate::support::*;

fn value() -> Option<Bytes> {
    Some(Bytes::from_static(b"value"))
}

/// A merge would remove some of the tombstones that a test counts.
fn engine_without_merges(path: &Path) -> FjallEngine {
    FjallEngine::open(FjallSettings { buffer_bytes: 64 << 20, compressed: true, ..FjallSettings::new(path) }).unwrap()
}

fn numbers(page: &Page) -> Vec<u32> {
    page.entries.iter().map(|(key, _)| u32::from_be_bytes(key[..].try_into().unwrap())).collect()
}

/// Reads as the store's threads do. Also returns the number of long attempts.
fn patiently(read: impl Fn() -> Page) -> (Page, usize) {
    let efforts = [ReadEffort::Short].into_iter().chain([ReadEffort::Long; 1_000]);
    efforts.enumerate().find_map(|(long, effort)| Some((effort.attempt(&read)?, long))).expect("attempts get further")
}

fn read(engine: &dyn EngineReader, scan: Scan<'_>, from: &[u8], backward: bool) -> Page {
    engine.range(scan, from, backward).unwrap_or_default()
}

#[long]
#[test]
fn the_head_of_a_queue_takes_several_bounded_attempts_once_and_is_a_short_read_from_then_on() {
    for backward in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let engine = engine_without_merges(dir.path());
        let at = |place: u32| if backward { 200_000 - place } else { place };
        change(&engine, (0..100_000).map(|place| (at(place), value())));
        engine.settle().unwrap();
        let head = || patiently(|| read(&engine, first(1), &[], backward));
        assert_eq!(head().1, 0);
        change(&engine, (0..90_000).map(|place| (at(place), None)));
        let (page, attempts) = head();
        assert_eq!((numbers(&page), page.end), (vec![at(90_000)], false));
        assert!(attempts >= 4, "{attempts} attempts passed 90,000 deleted keys");
        assert_eq!(head(), (page, 0));

        let mut long_reads = 0;
        for place in 90_000..93_000 {
            let (page, attempts) = head();
            assert_eq!((numbers(&page), attempts <= 1), (vec![at(place)], true));
            long_reads += attempts;
            change(&engine, [(at(place), None), (at(place + 10_000), value())]);
        }
        assert!((1..100).contains(&long_reads), "{long_reads} of 3,000 reads of a moving queue were long");

        change(&engine, [(at(40_000), value())]);
        assert_eq!(numbers(&head().0), [at(40_000)], "a key in the gap is found");
        change(&engine, [(at(40_000), None)]);
        assert_eq!(numbers(&head().0), [at(93_000)]);
    }
}

#[long]
#[test]
fn a_page_with_many_deleted_keys_between_its_entries_is_a_long_read_and_one_with_few_is_short() {
    let dir = tempfile::tempdir().unwrap();
    let engine = engine_without_merges(dir.path());
    change(&engine, (0..20_000).map(|number| (number, value())));
    engine.settle().unwrap();
    for (kept, is_long) in [(2, false), (50, true)] {
        change(&engine, (0..20_000).filter(|number| number % kept > 0).map(|number| (number, None)));
        let (page, attempts) = patiently(|| read(&engine, first(usize::MAX), &[], false));
        assert_eq!((page.entries.len() as u32, page.end, attempts > 0), (20_000 / kept, true, is_long));
    }
}

#[test]
fn a_snapshot_from_before_the_deletions_has_their_keys() {
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    change(&engine, (0..2_000).map(|number| (number, value())));
    engine.settle().unwrap();
    let before = engine.snapshot(b"").unwrap();
    change(&engine, (0..1_999).map(|number| (number, None)));
    assert_eq!(numbers(&patiently(|| read(&engine, first(1), &[], false)).0), [1_999]);
    assert_eq!(numbers(&read(&*before, first(1), &[], false)), [0]);
    assert_eq!(numbers(&ReadEffort::Long.attempt(|| read(&*before, first(1), &[], false)).unwrap()), [0]);
}

/// The writer stores keys in descending order, in the range that the reader is noting as empty.
#[long]
#[test]
fn a_key_that_is_stored_while_its_gap_is_being_found_is_not_hidden() {
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    for round in 0..20 {
        change(&engine, (0..10_000).map(|number| (number, None)));
        let lowest = AtomicU32::new(10_000);
        change(&engine, [(10_000, value())]);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for number in (0..10_000).rev().step_by(500) {
                    std::thread::sleep(std::time::Duration::from_micros(round * 20));
                    change(&engine, [(number, value())]);
                    lowest.store(number, Ordering::SeqCst);
                }
            });
            while let stored @ 500.. = lowest.load(Ordering::SeqCst) {
                let found = numbers(&patiently(|| read(&engine, first(1), &[], false)).0);
                assert!(found[0] <= stored, "{stored} was stored, and the first key is {found:?}");
            }
        });
        assert_eq!(patiently(|| read(&engine, first(99), &[], false)).0.entries.len(), 21);
    }
}

#[long]
#[test]
fn any_read_agrees_with_a_map_whatever_was_deleted_and_stored_again() {
    const KEYS: u32 = 6_000;
    let seed = dynamo_test_support::random::seed();
    let mut random = StdRng::seed_from_u64(seed);
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    let mut model = BTreeMap::new();
    for turn in 0..300 {
        let from = random.random_range(0..KEYS);
        let step = *[1, 1, 3, 400].choose(&mut random).unwrap();
        let length = random.random_range(0..2_000);
        let value = [None, None, Some(0), Some(30), Some(5_000)].choose(&mut random).unwrap();
        let step = if *value == Some(5_000) { 40 } else { step };
        let value = value.map(|length| noise(turn, length));
        let changes = (from..KEYS.min(from + length)).step_by(step).map(|number| (number, value.clone()));
        change(&engine, changes.clone());
        for (number, value) in changes {
            model.remove(&number);
            model.extend(value.map(|value| (number, value)));
        }
        for _ in 0..5 {
            let from = random.random_range(0..KEYS) / 500 * 500;
            let until = random.random_range(1..KEYS + 999);
            let limit = *[1, 7, 500].choose(&mut random).unwrap();
            let backward = random.random();
            let within =
                model.range(from..until.max(from)).map(|(number, value)| (storage_key(*number), value.clone()));
            let mut entries: Vec<_> = if backward { within.rev().collect() } else { within.collect() };
            let end = entries.len() <= limit;
            entries.truncate(limit);
            let until = storage_key(until);
            let scan = Scan { until: Some(&until), ..first(limit) };
            let (page, _) = patiently(|| read(&engine, scan.clone(), &storage_key(from), backward));
            assert!(page == Page { entries, end }, "seed {seed}, turn {turn}");
        }
    }
}
