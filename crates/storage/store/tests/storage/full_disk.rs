//! A full disk: the store refuses writes with a clear error, still reads, and recovers when there is space again.
//!
//! These tests pretend that the disk is full. The suite `soak` has one with a real small file system.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use dynamo_engine::MemoryEngine;
use dynamo_store::{Completion, DataDir, DiskState, Op, Settings, Store, StoreError};
use dynamo_version::Causality;

use crate::support::*;

fn settings() -> Settings {
    Settings { reserve_bytes: 1_000_000, buffer_bytes: 1 << 20, ..small() }
}

fn wait_for<C: Completion>(store: &Store<C>, state: DiskState) {
    until(&format!("the disk is {state:?}"), || store.counters().disk() == state);
}

fn refused(store: &Store<Notifier>, op: Op) -> bool {
    matches!(run(store, op), Err(StoreError::DiskFull))
}

fn goes_full_and_recovers(store: &Store<Notifier>, free: &AtomicU64) {
    wait_for(store, DiskState::Ok);
    let one = applied(store, put(key("before"), "1"));
    let old = applied(store, put(key("old"), "1"));
    applied(store, hinted(put(key("hint"), "1"), OTHER));
    free.store(999_999, Ordering::Relaxed);
    wait_for(store, DiskState::Full);
    assert!(refused(store, put(key("a"), "1")));
    assert!(refused(store, merge(key("a"), &(one.set.clone(), one.digest))));
    let gone = applied(store, delete(key("old"), set_of(&(old.set, old.digest)).causality().clone()));
    applied(store, merge(key("elsewhere"), &(gone.set, gone.digest)));
    run(store, Op::KeepHint { target: OTHER, key: key("old") }).unwrap();
    assert!(stored(store, "old").is_empty(), "deletions use the reserve");
    free.store(124_999, Ordering::Relaxed);
    until("the end of the reserve is kept", || refused(store, delete(key("none"), Causality::default())));
    assert_eq!(stored(store, "before"), ["1"], "reads go on");
    run(store, Op::PutMeta { key: "ring".into(), value: Some("small".into()) }).unwrap();
    run(store, Op::DropHint { target: OTHER, key: key("hint"), digest: 0 }).unwrap();
    free.store(1_050_000, Ordering::Relaxed);
    std::thread::sleep(Duration::from_millis(300));
    assert_eq!(store.counters().disk(), DiskState::Full, "just above the reserve is not yet enough");
    free.store(2_000_000, Ordering::Relaxed);
    wait_for(store, DiskState::Ok);
    applied(store, put(key("a"), "after"));
    assert_eq!(stored(store, "a"), ["after"]);
}

#[test]
fn writes_stop_under_the_reserve_and_resume_by_themselves() {
    let free = Arc::new(AtomicU64::new(u64::MAX / 2));
    let probe = |free: &Arc<AtomicU64>| {
        let free = free.clone();
        move || Ok(free.load(Ordering::Relaxed))
    };
    let (store, _) = Store::in_memory(MemoryEngine::new(), settings(), ME, probe(&free)).unwrap();
    goes_full_and_recovers(&store, &free);
    let dir = tempfile::tempdir().unwrap();
    let free = Arc::new(AtomicU64::new(u64::MAX / 2));
    let (store, _) = Store::open_with_probe(DataDir::take(dir.path()).unwrap(), settings(), ME, probe(&free)).unwrap();
    goes_full_and_recovers(&store, &free);
    store.close();
    let (_, opened) = open(dir.path(), settings());
    assert!(opened.clean);
}

#[test]
fn an_engine_that_ran_out_of_space_is_opened_again_in_place() {
    let engine = MemoryEngine::new();
    let free = Arc::new(AtomicU64::new(u64::MAX / 2));
    let probe = {
        let free = free.clone();
        move || Ok(free.load(Ordering::Relaxed))
    };
    let (store, _) = Store::in_memory(engine.clone(), settings(), ME, probe).unwrap();
    applied(&store, put(key("before"), "1"));
    let keys = store.counters().keys();
    engine.set_capacity(Some(0));
    // The engine got the write, and may complete it when there is space again. So the error must not say that nothing
    // changed.
    let error = run(&store, put(key("a"), "1")).unwrap_err();
    assert!(matches!(error, StoreError::InDoubt(_)) && error.to_string().contains("no space left"), "{error}");
    free.store(0, Ordering::Relaxed);
    wait_for(&store, DiskState::Full);
    assert_eq!(stored(&store, "before"), ["1"]);
    assert_eq!(store.counters().keys(), keys, "nothing of the refused write is counted");
    engine.set_capacity(None);
    free.store(u64::MAX / 2, Ordering::Relaxed);
    wait_for(&store, DiskState::Ok);
    applied(&store, put(key("a"), "2"));
    assert_eq!(stored(&store, "a"), ["2"]);
    assert_eq!(store.counters().keys(), keys + 1);
}

#[test]
fn a_store_without_writes_notices_that_a_thread_of_its_engine_has_died_and_recovers() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path(), settings());
    let blobs = dir.path().join("engine/keyspaces/2/blobs");
    std::fs::remove_dir(&blobs).unwrap();
    std::fs::write(&blobs, "in the way of each flush").unwrap();
    let memtable = "v".repeat(1 << 20);
    applied(&store, put(key("last"), &memtable));
    wait_for(&store, DiskState::Failing);
    std::fs::remove_file(&blobs).unwrap();
    wait_for(&store, DiskState::Ok);
    assert!(stored(&store, "last") == [memtable]);
}
