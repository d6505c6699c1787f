//! The compactions that a store starts by itself: they give space back, hold up nothing, and lose nothing.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use dynamo_ring::Partition;
use dynamo_store::{CompactionPhase, DataDir, Op, RecordKey, Settings, Store};
use dynamo_test_long::long;
use rand::prelude::*;

use crate::support::*;

fn record(partition: u16, number: u32) -> RecordKey {
    RecordKey::new(Partition(partition), b"bucket", &number.to_be_bytes(), None).unwrap()
}

fn open_with(path: &Path, free: &Arc<AtomicU64>) -> Store<Notifier> {
    let settings = Settings { compaction_delay: Duration::from_millis(10), buffer_bytes: 8 * MIB, ..small() };
    let free = free.clone();
    let probe = move || Ok(free.load(Ordering::SeqCst));
    Store::open_with_probe(DataDir::take(path).unwrap(), settings, ME, probe).unwrap().0
}

/// Stores 48 MiB in each of two partitions, and gives one of them up.
fn give_away_half(store: &Store<Notifier>) {
    let value = noisy_text(100_000);
    for number in 0..500 {
        (0..2).for_each(|partition| drop(applied(store, put(record(partition, number), &value))));
    }
    // The thread that notes the peak also reports what it needs, which grows with each write.
    for number in 0..2 {
        until("it has flushed", || store.engine_stats().flushes_waiting == 0);
        let before = store.compaction().needs_bytes;
        applied(store, put(record(0, number), "sibling"));
        until("the store has seen its peak", || store.compaction().needs_bytes != before);
    }
    run(store, fence(&[Partition(1)], 9)).unwrap();
    while store.counters().keys() > 500 {
        run(store, Op::Forget { partition: Partition(1), epoch: 9, limit: 1_000 }).unwrap();
    }
}

fn wait_for(store: &Store<Notifier>, phase: CompactionPhase) {
    until(&format!("{phase:?}"), || store.compaction().phase == phase);
}

#[long]
#[test]
fn a_store_that_has_shrunk_compacts_when_it_has_room_and_its_turn_even_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let free = Arc::new(AtomicU64::new(1 << 40));
    let store = open_with(dir.path(), &free);
    give_away_half(&store);
    wait_for(&store, CompactionPhase::Waiting);
    drop(store);

    free.store(20 * MIB, Ordering::SeqCst);
    let store = open_with(dir.path(), &free);
    wait_for(&store, CompactionPhase::NoRoom);
    assert!(store.compaction().needs_bytes > 20 * MIB);
    // A compaction runs on a disk that refuses writes.
    free.store(100 * MIB, Ordering::SeqCst);
    wait_for(&store, CompactionPhase::Waiting);
    assert!(bytes_in(dir.path()) > 70 * MIB);
    store.allow_compaction(true);
    until("it has compacted", || store.compaction().completed == 1);
    wait_for(&store, CompactionPhase::Idle);
    let status = store.compaction();
    assert!(status.reclaimed_bytes > 30 * MIB && status.failed == 0, "{status:?}");
    assert!(bytes_in(dir.path()) < 52 * MIB);
    assert!((0..500).all(|number| state(&store, record(0, number)).is_some()));
    until("the peak is forgotten", || !dir.path().join("PEAK").exists());
}

#[long]
#[test]
fn a_compaction_stops_when_the_disk_fills_up_and_runs_again_with_more_room() {
    let dir = tempfile::tempdir().unwrap();
    let free = Arc::new(AtomicU64::new(1 << 40));
    let store = open_with(dir.path(), &free);
    give_away_half(&store);
    wait_for(&store, CompactionPhase::Waiting);
    let holds_it_up = store.snapshot().unwrap();
    store.allow_compaction(true);
    wait_for(&store, CompactionPhase::Running);
    free.store(MIB, Ordering::SeqCst);
    until("it has stopped", || store.compaction().failed == 1);
    drop(holds_it_up);
    wait_for(&store, CompactionPhase::NoRoom);
    assert!((0..500).all(|number| state(&store, record(0, number)).is_some()));
    free.store(1 << 40, Ordering::SeqCst);
    wait_for(&store, CompactionPhase::Waiting);
    store.allow_compaction(true);
    until("it has compacted", || store.compaction().completed == 1);
    assert!(bytes_in(dir.path()) < 52 * MIB);
}

#[test]
fn a_store_without_writes_deletes_the_files_that_merges_have_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let settings = Settings { compaction_delay: Duration::from_millis(10), buffer_bytes: MIB, ..small() };
    let (store, _) = open(dir.path(), settings);
    // Each of these fills a memtable. Twelve files are merged with the one that the tree has from its start.
    let value = noisy_text(MIB as usize);
    for number in 0..13 {
        applied(&store, put(record(0, number), &value));
        until("it is flushed", || bytes_in(dir.path()) > (u64::from(number) + 1) * MIB);
    }
    let tables = || std::fs::read_dir(dir.path().join("engine/keyspaces/2/tables")).unwrap().count();
    until("only the merged files are left", || tables() <= 3);
}

#[long]
#[test]
fn overwritten_large_values_give_their_space_back_without_a_turn() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path(), Settings { buffer_bytes: MIB, ..small() });
    let mut random = StdRng::seed_from_u64(1);
    // 40 MiB are live. Nearly all files have some of that, so they stay unless they are rewritten.
    let mut turns = 0..;
    let mut overwrite = |count| {
        let write = |turn| submit(&store, set(key(&random.random_range(0..2_000).to_string()), turn, 20 << 10));
        let notifications: Vec<_> = turns.by_ref().take(count).map(write).collect();
        notifications.iter().for_each(|notifications| drop(end_of(notifications).1.unwrap()));
    };
    (0..200).for_each(|_| overwrite(50));
    let blobs = dir.path().join("engine/keyspaces/2/blobs");
    // A value counts as dead only after a merge, and fjall begins one only after a flush.
    until("stale files are rewritten", || {
        overwrite(1);
        bytes_in(&blobs) < 110 * MIB
    });
    assert_eq!(store.compaction().completed, 0);
}
