//! Merges on a disk with little room: none takes more than there is, and deleted data gives its space back.
//!
//! These tests count the engine's files against a pretended size. The suite `soak` has real small disks.

use std::{
    collections::BTreeMap,
    ops::Range,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use dynamo_engine::{Compacted, Engine, FjallEngine, FjallSettings, Pace, SpaceBudget};
use dynamo_test_long::long;

use crate::support::*;

/// Compacts with so much free space, and checks that it is never used up.
fn compact_within(engine: &FjallEngine, folder: &Path, room: u64) -> Compacted {
    until("it has flushed", || engine.stats().flushes_waiting == 0);
    let size = bytes_in(folder) + room;
    let most = Arc::new(AtomicU64::new(0));
    let folder = folder.to_owned();
    let seen = most.clone();
    let free = move || {
        let used = bytes_in(&folder);
        seen.fetch_max(used, Ordering::SeqCst);
        size.saturating_sub(used)
    };
    let floor_bytes = MIB / 2;
    let reserve_bytes = size;
    let allowance = SpaceBudget { free: Box::new(free.clone()), floor_bytes, reserve_bytes, ..SpaceBudget::default() };
    let compacted = engine.compact(allowance, move |_| if free() > 0 { Pace::Rest(0) } else { Pace::Stop }).unwrap();
    assert!(most.load(Ordering::SeqCst) < size);
    compacted
}

/// 40 MiB, written in an order that is not that of the keys.
fn filled(engine: &FjallEngine, length: usize) -> BTreeMap<u32, Bytes> {
    let numbers = (0..(40 * MIB) as u32 / length as u32).map(|number| number.wrapping_mul(2_654_435_761));
    let values: Vec<_> = numbers.map(|number| (number, noise(number.into(), length))).collect();
    // Buffers that wait for their flush become one file, which would take more room to rewrite.
    for some in values.chunks(200) {
        change(engine, some.iter().map(|(number, value)| (*number, Some(value.clone()))));
        until("it has flushed", || engine.stats().flushes_waiting == 0);
    }
    values.into_iter().collect()
}

fn delete_two_of_five(engine: &FjallEngine, model: &mut BTreeMap<u32, Bytes>) {
    change(engine, model.extract_if(.., |number, _| number % 5 < 2).map(|(number, _)| (number, None)));
}

#[long]
#[test]
fn large_values_give_their_space_back_a_few_files_at_a_time() {
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    let mut model = filled(&engine, 5_000);
    engine.compact(SpaceBudget::default(), |_| Pace::Rest(0)).unwrap();
    delete_two_of_five(&engine, &mut model);
    assert_eq!(compact_within(&engine, dir.path(), 5 * MIB), Compacted::Fully);
    assert!(bytes_in(dir.path()) < 28 * MIB, "{}", bytes_in(dir.path()));
    engine.reopen().unwrap();
    assert_holds(&engine, &model);
}

#[long]
#[test]
fn small_values_give_their_space_back_in_steps() {
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    let mut model = filled(&engine, 2_000);
    engine.compact(SpaceBudget::default(), |_| Pace::Rest(0)).unwrap();
    let before = bytes_in(dir.path());
    change(&engine, model.iter().step_by(20).map(|(number, value)| (*number, Some(value.clone()))));
    let Compacted::Partly { needs_bytes } = compact_within(&engine, dir.path(), 10 * MIB) else { panic!("no room") };
    assert!(needs_bytes > 39 * MIB, "all values are in one file");
    // These steps write smaller files.
    assert_eq!(compact_within(&engine, dir.path(), 60 * MIB), Compacted::Fully);
    assert!(bytes_in(dir.path()) < before + MIB);

    delete_two_of_five(&engine, &mut model);
    // A step takes at least one block of tombstones, and these short keys fill only a few.
    assert_eq!(compact_within(&engine, dir.path(), 12 * MIB), Compacted::Fully);
    assert!(bytes_in(dir.path()) < 27 * MIB, "{}", bytes_in(dir.path()));
    engine.reopen().unwrap();
    assert_holds(&engine, &model);
}

#[long]
#[test]
fn a_barrier_keeps_the_merges_of_fjall_away_from_the_data_below_it() {
    let dir = tempfile::tempdir().unwrap();
    let engine = FjallEngine::open(FjallSettings::new(dir.path())).unwrap();
    let value = noise(0, 100_000);
    change(&engine, (0..2_600).map(|number| (number, Some(value.clone()))));
    engine.compact(SpaceBudget::default(), |_| Pace::Rest(0)).unwrap();
    drop(engine);
    let engine = FjallEngine::open(FjallSettings { buffer_bytes: MIB, ..FjallSettings::new(dir.path()) }).unwrap();
    assert!(engine.space_needs().merge_bytes > 240 * MIB);
    until("the lid is on", || engine.keep_merges_small(10 * MIB).is_ok() && engine.space_needs().merge_bytes < MIB);
    let mut large = Vec::new();
    files(dir.path(), &mut large);
    large.retain(|file| {
        file.parent().unwrap().ends_with("tables") && file.metadata().is_ok_and(|file| file.len() > 50 * MIB)
    });
    // These are more buffers than level 0 takes.
    for first in 0..30 {
        let flushes = engine.files().flushes;
        change(&engine, (first..2_600).step_by(200).map(|number| (number, Some(value.clone()))));
        until("it is flushed", || engine.files().flushes > flushes && engine.stats().flushes_waiting == 0);
    }
    assert!(large.len() >= 3 && large.iter().all(|file| file.exists()), "{large:?}");
}

#[test]
fn a_merge_leaves_room_for_a_flush_and_for_the_automatic_merge_that_is_near() {
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    let write = |numbers: Range<u32>, length| change(&engine, numbers.map(|n| (n, Some(noise(n.into(), length)))));
    // Half of a blob file is dead, but the compaction leaves it.
    write(0..10, 50_000);
    engine.empty_log().unwrap();
    change(&engine, (0..5).map(|number| (number, None)));
    engine.compact(SpaceBudget { dead_share: 1.0, ..SpaceBudget::default() }, |_| Pace::Rest(0)).unwrap();
    let is_rewritten_within = |room: u64| {
        let allowance = SpaceBudget { free: Box::new(move || room), ..SpaceBudget::default() };
        engine.rewrite_blob_files(allowance, |_| Pace::Rest(0)).unwrap();
        engine.files().dead_blob_bytes == 0
    };

    write(100..350, 2_000);
    assert!(!is_rewritten_within(MIB / 2), "250 KB would be moved, and 500 KB wait for a flush");
    for _ in 0..10 {
        write(100..350, 2_000);
        engine.empty_log().unwrap();
    }
    assert!(engine.space_needs().is_merge_near);
    assert!(!is_rewritten_within(4 * MIB), "level 0 has 5 MB");
    assert!(is_rewritten_within(6 * MIB));
}

fn share_of_blob_files_that_fjall_rewrites(folder: &Path) -> f32 {
    let database = fjall::Database::builder(folder).open().unwrap();
    let keyspace = database.keyspace("large-values", || unreachable!("it exists")).unwrap();
    keyspace.config.kv_separation_opts.as_ref().unwrap().age_cutoff
}

#[test]
fn fjall_rewrites_no_blob_files_for_us() {
    let dir = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        busy_engine(dir.path()).close();
        assert!(share_of_blob_files_that_fjall_rewrites(dir.path()) < 1e-9);
    }
}
