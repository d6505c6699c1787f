//! Compactions give space back, hold up neither reads nor writes, and lose nothing.

use std::{
    cell::Cell,
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use dynamo_engine::{Engine, EngineError, EngineReader, FjallEngine, FjallSettings, Pace, Space, SpaceBudget};
use dynamo_test_long::long;
use rand::prelude::*;

use crate::support::*;

/// Stores 20 MiB in files of 1.25 MiB, and deletes three of four values.
fn mostly_deleted(engine: &FjallEngine, length: usize) -> BTreeMap<u32, Bytes> {
    let in_file = (5 * MIB / 4).div_ceil(length as u64) as u32;
    let numbers = 0..16 * in_file;
    for first in numbers.clone().step_by(in_file as usize) {
        let before = engine.files().flushes;
        change(engine, (first..first + in_file).map(|number| (number, Some(noise(number.into(), length)))));
        until("they are flushed", || engine.files().flushes > before && engine.stats().flushes_waiting == 0);
    }
    change(engine, numbers.clone().filter(|number| number % 4 > 0).map(|number| (number, None)));
    numbers.step_by(4).map(|number| (number, noise(number.into(), length))).collect()
}

#[long]
#[test]
fn a_compaction_gives_back_the_space_of_small_and_of_large_values() {
    for (length, most) in [(1_000, 6 * MIB), (5_000, 7 * MIB)] {
        let dir = tempfile::tempdir().unwrap();
        let engine = busy_engine(dir.path());
        let kept = mostly_deleted(&engine, length);
        engine.compact(SpaceBudget::default(), |_| Pace::Rest(0)).unwrap();
        // An automatic merge may have done the work, and may not have deleted its old files yet.
        until("only the 5 MiB that were kept are left", || (5 * MIB..most).contains(&bytes_in(dir.path())));
        assert_holds(&engine, &kept);
        engine.reopen().unwrap();
        assert_holds(&engine, &kept);
    }
}

#[long]
#[test]
fn the_progress_of_a_compaction_counts_the_deletions_that_were_not_flushed() {
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    mostly_deleted(&engine, 2_000);
    let (sender, shown) = std::sync::mpsc::channel();
    engine
        .compact(SpaceBudget::default(), move |percent| sender.send(percent).map_or(Pace::Stop, |()| Pace::Rest(0)))
        .unwrap();
    let highest = shown.try_iter().max();
    assert!(highest > Some(50), "{highest:?}");
}

/// 40 buffers are more than level 0 takes.
#[long]
#[test]
fn writes_go_on_while_any_merge_is_paused() {
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    let mut model: BTreeMap<u32, Bytes> = (0..300_000).map(|number| (number, noise(number.into(), 20))).collect();
    change(&engine, model.iter().map(|(number, value)| (*number, Some(value.clone()))));
    engine.compact(SpaceBudget::default(), |_| Pace::Rest(0)).unwrap();
    let is_paused = Arc::new(AtomicBool::new(false));
    let has_written = Arc::new(AtomicBool::new(false));
    std::thread::scope(|scope| {
        let pauses = is_paused.clone();
        let goes_on = has_written.clone();
        let pace = move |percent| {
            pauses.fetch_or(percent > 0, Ordering::SeqCst);
            if percent > 0 && !goes_on.load(Ordering::SeqCst) { Pace::Pause } else { Pace::Rest(0) }
        };
        let compaction = scope.spawn(|| engine.compact(SpaceBudget::default(), pace));
        until("the merge into the last level is paused", || is_paused.load(Ordering::SeqCst));
        for number in (0..40_000).map(|number| number * 7) {
            model.insert(number, noise(1, 1_000));
        }
        change(&engine, (0..40_000).map(|number| (number * 7, Some(noise(1, 1_000)))));
        has_written.store(true, Ordering::SeqCst);
        compaction.join().unwrap().unwrap();
    });
    assert_holds(&engine, &model);
}

#[long]
#[test]
fn merges_count_as_late_before_a_commit_has_to_wait_for_them() {
    let dir = tempfile::tempdir().unwrap();
    let engine = FjallEngine::open(FjallSettings::new(dir.path())).unwrap();
    let flush = |engine: &FjallEngine, keys: u32| {
        change(engine, (0..keys).map(|number| (number, Some(noise(number.into(), 20)))));
        engine.settle().unwrap();
    };
    flush(&engine, 2);
    flush(&engine, 300_000);
    let held = engine.clone();
    let was_late = Arc::new(AtomicBool::new(false));
    let is_late = was_late.clone();
    let hold_first_merge = move |percent| {
        while percent > 0 && !is_late.load(Ordering::SeqCst) {
            std::thread::scope(|scope| _ = scope.spawn(|| flush(&held, 2)));
            is_late.store(held.are_merges_late(), Ordering::SeqCst);
            assert_eq!(held.are_merges_late(), held.files().by_level[0] > 17);
        }
        Pace::Rest(0)
    };
    engine.compact(SpaceBudget::default(), hold_first_merge).unwrap();
    engine.settle().unwrap();
    assert!(was_late.load(Ordering::SeqCst) && !engine.are_merges_late());
}

#[long]
#[test]
fn a_compaction_that_is_stopped_loses_nothing_and_a_reload_deletes_its_files() {
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    let model: BTreeMap<u32, Bytes> = (0..300_000).map(|number| (number, noise(number.into(), 50))).collect();
    change(&engine, model.iter().map(|(number, value)| (*number, Some(value.clone()))));
    engine.compact(SpaceBudget::default(), |_| Pace::Rest(0)).unwrap();
    // An automatic merge may still hold replaced files.
    engine.reload().unwrap();
    let before = bytes_in(dir.path());
    let stopped =
        engine.compact(SpaceBudget::default(), |percent| if percent < 20 { Pace::Rest(0) } else { Pace::Stop });
    assert!(matches!(stopped, Err(EngineError::GaveUp)), "{stopped:?}");
    let after = bytes_in(dir.path());
    assert!(after > before + MIB, "{before} bytes have become {after}");
    engine.reload().unwrap();
    assert!(bytes_in(dir.path()) < before + MIB);
    assert_holds(&engine, &model);
}

#[long]
#[test]
fn a_compaction_waits_for_a_snapshot_and_ends_when_the_engine_is_opened_again() {
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    let kept = mostly_deleted(&engine, 5_000);
    let snapshot = engine.snapshot(b"").unwrap();
    let asked = Arc::new(AtomicU64::new(0));
    std::thread::scope(|scope| {
        let counts = asked.clone();
        let pace = move |_| Pace::Rest(counts.fetch_add(1, Ordering::SeqCst).min(1) as u32);
        let compaction = scope.spawn(|| engine.compact(SpaceBudget::default(), pace));
        until("it waits", || asked.load(Ordering::SeqCst) > 5);
        assert_holds(&*snapshot, &kept);
        engine.reopen().unwrap();
        assert!(matches!(compaction.join().unwrap(), Err(EngineError::GaveUp)));
    });
    assert_holds(&engine, &kept);
}

/// Values change between small and large, while fjall and the engine both compact.
#[long]
#[test]
fn every_read_has_the_last_write_while_compactions_run() {
    let seed = dynamo_test_support::random::seed();
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    let mut random = StdRng::seed_from_u64(seed);
    let mut model = BTreeMap::new();
    let compactions = AtomicU64::new(0);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let turn = Cell::new(0);
            while turn.replace(turn.get() + 1) < 20_000 || compactions.load(Ordering::SeqCst) < 3 {
                let number = random.random_range(0..1_500);
                let found = engine.get(Space::Data, &storage_key(number)).unwrap();
                assert!(found == model.remove(&number), "seed {seed}");
                let length = [None, Some(0), Some(2_000), Some(4_096), Some(9_000)].choose(&mut random).unwrap();
                let value = length.map(|length| noise(turn.get(), length));
                change(&engine, [(number, value.clone())]);
                model.extend(value.map(|value| (number, value)));
            }
        });
        while !writer.is_finished() {
            engine.compact(SpaceBudget::default(), |_| Pace::Rest(0)).unwrap();
            compactions.fetch_add(1, Ordering::SeqCst);
        }
    });
    engine.reopen().unwrap();
    assert_holds(&engine, &model);
}

/// A value that changes between small and large is never seen as its stub.
#[long]
#[test]
fn a_reader_beside_the_writer_always_finds_a_whole_value() {
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    let write =
        |turn: u32| change(&engine, (0..20).map(|number| (number, Some(noise(0, 9 + turn as usize % 2 * 5_000)))));
    write(0);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| (1..1_000).for_each(write));
        while !writer.is_finished() {
            assert!(!engine.get(Space::Data, &storage_key(19)).unwrap().unwrap().is_empty());
            let entries = engine.scan(first(99)).unwrap().entries;
            assert!(entries.iter().all(|(_, value)| !value.is_empty() && *value == entries[0].1));
        }
    });
}
