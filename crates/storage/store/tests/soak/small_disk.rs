//! A real small file system fills up. The test mounts it in a user namespace of its own.

use std::{
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use dynamo_engine::{Batch, Engine, FjallEngine, FjallSettings, Pace, Space, SpaceBudget};
use dynamo_ring::Partition;
use dynamo_store::{
    CompactionPhase, DataDir, DiskState, Op, RecordKey, Settings, SpaceProbe, Store, StoreError, disk_probe,
};
use dynamo_test_support::processes::{child_argument, run_to_end, this_test};
use dynamo_version::Causality;

use crate::support::*;

/// Runs the rest of a test in a child process, which has a file system of this size.
fn on_a_disk_of(mib: u64, test: impl FnOnce(&Path)) {
    if let Some(argument) = child_argument() {
        test(argument.as_ref());
        return println!("small disk: passed");
    }
    let dir = tempfile::tempdir().unwrap();
    let script = format!("mount -t tmpfs -o size={mib}m tmpfs \"$0\" && exec \"$@\"");
    let child = this_test(dir.path());
    let mut unshare = Command::new("unshare");
    unshare.args(["-rm", "sh", "-c", &script]).arg(dir.path()).arg(child.get_program()).args(child.get_args());
    let output = run_to_end(unshare.envs(child.get_envs().map(|(name, value)| (name, value.unwrap()))));
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && text.contains("small disk: passed"), "{text}");
    println!("{text}");
}

fn free(disk: &Path) -> u64 {
    disk_probe(disk).free_bytes().unwrap()
}

fn record(partition: u16, number: u32) -> RecordKey {
    RecordKey::new(Partition(partition), b"bucket", &number.to_be_bytes(), None).unwrap()
}

/// Repeats operations while the disk is full. False if it stays full, because the store has nothing to compact.
fn is_taken(store: &Store<Notifier>, ops: &[Op]) -> bool {
    let mut idle = 0;
    until("a write is taken, or nothing is left to do", || {
        let notifications: Vec<_> = ops.iter().map(|op| submit(store, op.clone())).collect();
        match notifications.iter().try_for_each(|notifications| end_of(notifications).1.map(|_| ())) {
            Ok(()) => idle = -1,
            Err(StoreError::DiskFull) if store.compaction().phase == CompactionPhase::Idle => idle += 1,
            Err(StoreError::DiskFull) => idle = 0,
            Err(error) => panic!("{error}"),
        }
        !(0..300).contains(&idle)
    });
    idle < 0
}

/// Fills the disk with two sets of records, mixed 3:2. Deletes the smaller one, and overwrites the other.
fn fills_deletes_and_overwrites(disk: &Path, length: usize) {
    let size = free(disk);
    let reserve_bytes = 16 * MIB;
    let compaction_delay = Duration::from_millis(100);
    let settings = Settings { reserve_bytes, buffer_bytes: MIB, compaction_delay, ..small() };
    let (store, _) = Store::<Notifier>::open(DataDir::take(disk.join("data")).unwrap(), settings, ME).unwrap();
    assert!(store.compaction().is_compressed);
    let mut least_free = u64::MAX;
    let nth = |number: u32| record((number % 5) as u16, number.wrapping_mul(2_654_435_761));
    let test = || {
        let at_once = (256 << 10) / length as u32;
        let write = |numbers: &[u32], seed: u64| {
            let ops = numbers.iter().map(|number| set(nth(*number), seed + u64::from(*number), length));
            is_taken(&store, &ops.collect::<Vec<_>>())
        };
        let mut firsts = (0..).step_by(at_once as usize);
        let count = firsts.find(|first| !write(&Vec::from_iter(*first..first + at_once), 0)).unwrap();
        let full_mib = u64::from(count) * length as u64 / MIB;
        assert!(full_mib > size / MIB / 3, "{full_mib} MiB fill the disk");
        let smaller = [Partition(1), Partition(3)];
        run(&store, fence(&smaller, 9)).unwrap();
        let mut keys = u64::MAX;
        while std::mem::replace(&mut keys, store.counters().keys()) > keys {
            for partition in smaller {
                run(&store, Op::Forget { partition, epoch: 9, limit: 1_000 }).unwrap();
            }
        }
        until("the disk takes writes again", || store.counters().disk() == DiskState::Ok);
        let kept: Vec<_> = (0..count).filter(|number| number % 5 % 2 == 0).collect();
        for numbers in kept.chunks(at_once as usize) {
            let is_taken = write(numbers, count.into());
            assert!(is_taken, "{} are free, {} reserved", free(disk), store.counters().disk_reserved());
        }
        assert!(kept.iter().all(|number| state(&store, nth(*number)).is_some()));
        println!("{full_mib} MiB filled it; {:?}", store.compaction());
    };
    std::thread::scope(|scope| {
        let test = scope.spawn(test);
        while !test.is_finished() {
            store.allow_compaction(true);
            least_free = least_free.min(free(disk));
            std::thread::sleep(Duration::from_millis(2));
        }
    });
    assert!(least_free > MIB && store.compaction().failed == 0, "{:?}", store.compaction());
}

#[test]
fn a_full_disk_of_large_values_takes_writes_again_after_deletions() {
    on_a_disk_of(120, |disk| fills_deletes_and_overwrites(disk, 64 << 10));
}

#[test]
fn a_full_disk_of_small_values_takes_writes_again_after_deletions() {
    on_a_disk_of(80, |disk| fills_deletes_and_overwrites(disk, 3_500));
}

/// Stores a value of 2,000 bytes under each number.
fn batch_of(numbers: impl Iterator<Item = u32>, seed: u64) -> Batch {
    let mut batch = Batch::new();
    for number in numbers {
        batch.put(Space::Data, number.to_be_bytes().to_vec().into(), noise(seed + u64::from(number), 2_000));
    }
    batch
}

/// Something else has filled the disk.
#[test]
fn an_automatic_merge_that_has_no_room_stops_early_and_is_not_begun_again() {
    on_a_disk_of(200, |disk| {
        let settings = FjallSettings { buffer_bytes: MIB, compressed: true, ..FjallSettings::new(disk.join("data")) };
        let engine = FjallEngine::open(FjallSettings { floor_bytes: 8 * MIB, ..settings }).unwrap();
        for first in (0..20_000).step_by(200) {
            engine.commit(batch_of(first..first + 200, 0)).unwrap();
        }
        engine.compact(SpaceBudget::default(), |_| Pace::Rest(0)).unwrap();
        engine.shrink_log(0).unwrap();
        until("the old files are gone", || free(disk) > 150 * MIB);
        std::fs::write(disk.join("ballast"), vec![1; (free(disk) - 48 * MIB) as usize]).unwrap();
        // Each of these fills a buffer. The last ones may be refused.
        for first in 0..12 {
            let batch = batch_of((first..20_000).step_by(37), 1);
            let flushes = engine.files().flushes;
            let _ = engine.commit(batch);
            let has_flushed = || engine.files().flushes > flushes && engine.stats().flushes_waiting == 0;
            until("it has flushed", || has_flushed() || engine.check().is_err());
        }
        until("the merge has failed", || engine.check().is_err());
        assert!(free(disk) > 0 && engine.stray_bytes() > MIB);
        engine.reopen().unwrap();
        assert!(engine.space_needs().merge_bytes < 20 * MIB, "{:?}", engine.space_needs());
        engine.commit(batch_of(0..1, 2)).unwrap();
        engine.check().unwrap();
    });
}

#[test]
fn a_real_disk_that_fills_up_loses_nothing_acknowledged() {
    on_a_disk_of(64, |disk| {
        for (name, reserve) in [("reserve", 16 << 20), ("none", 0)] {
            fill(&disk.join(name), &disk.join("ballast"), reserve);
            std::fs::remove_dir_all(disk.join(name)).unwrap();
            println!("small disk: {name} done");
        }
    });
}

fn fill(data: &Path, ballast: &Path, reserve_bytes: u64) {
    std::fs::write(ballast, vec![1; 24 << 20]).unwrap();
    let settings = Settings { reserve_bytes, buffer_bytes: 1 << 20, ..small() };
    let directory = DataDir::take(data).unwrap();
    let (store, _) = Store::<Notifier>::open_with_probe(directory, settings.clone(), ME, disk_probe(data)).unwrap();
    let big = noisy_text(60_000);
    let mut acknowledged = Vec::new();
    let error = loop {
        let name = acknowledged.len().to_string();
        match run(&store, put(key(&name), &big)) {
            Ok(_) => acknowledged.push(name),
            Err(error) => break error,
        }
        assert!(acknowledged.len() < 5_000, "64 MiB hold no 300 MB");
    };
    println!("small disk: full after {} writes: {error}", acknowledged.len());
    assert!(acknowledged.len() > 20);
    for name in &acknowledged {
        assert_eq!(stored(&store, name), [&*big], "reads go on");
    }
    // Deletions go on until the disk refuses them, too. Their keys are long, so that this is soon. There may be none:
    // a flush can take the whole reserve.
    let mut deleted = Vec::new();
    loop {
        let name = format!("{:01000}", deleted.len());
        match run(&store, delete(key(&name), Causality::default())) {
            Ok(_) => deleted.push(name),
            Err(error) => break println!("small disk: {} deletions more: {error}", deleted.len()),
        }
        assert!(deleted.len() < 100_000, "64 MiB hold no 100 MB");
    }
    std::fs::remove_file(ballast).unwrap();
    let since = Instant::now();
    while let Err(error) = run(&store, put(key("after"), "space")) {
        assert!(since.elapsed() < Duration::from_secs(60), "no recovery: {error}");
        std::thread::sleep(Duration::from_millis(20));
    }
    acknowledged.iter().for_each(|name| assert_eq!(stored(&store, name), [&*big]));
    store.close();
    drop(store);
    let (store, opened) = open(data, settings);
    assert!(!opened.lost_tail, "{opened:?}");
    acknowledged.iter().for_each(|name| assert_eq!(stored(&store, name), [&*big]));
    assert!(deleted.iter().all(|name| state(&store, key(name)).is_some()));
    assert!(stored(&store, "after").contains(&"space".to_string()));
}
