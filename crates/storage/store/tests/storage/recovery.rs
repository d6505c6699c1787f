//! Acknowledged writes are still there after a kill -9 of real processes at random moments, and after damage to files.
//!
//! The killed processes run this test binary with `DYNAMO_STORAGE_CHILD` set.

use std::{
    collections::BTreeSet,
    fs,
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::Stdio,
    sync::mpsc::{SyncSender, sync_channel},
};

use dynamo_store::{
    Completion, DIRECTORY_FORMAT, DataDir, Durability, Op, OpOutcome, Settings, Store, StoreError, disk_probe,
};
use dynamo_test_long::long;
use dynamo_test_support::{
    file_operations,
    processes::{child_argument, run_to_end, this_test},
    random::{SeededRng, seed},
};
use proptest::prelude::*;

use crate::support::*;

fn settings(durability: Durability) -> Settings {
    // With small buffers, flushes and the reuse of the log's segments happen during the test.
    Settings { durability, buffer_bytes: 1 << 20, ..small() }
}

fn durability(name: &str) -> Durability {
    match name {
        "fsync" => Durability::Fsync,
        "one-fsync" => Durability::OneFsync,
        _ => Durability::Interval { ms: 50 },
    }
}

/// The value of the n-th key. Its content can be checked. A third are so large that a converted store keeps them apart.
fn value(n: u64) -> String {
    format!("{n}:{}", "abcdefgh".repeat((n * 37 % 768) as usize))
}

struct Print(u64, SyncSender<()>);

impl Completion for Print {
    fn done(self, result: Result<OpOutcome, StoreError>) {
        result.unwrap();
        println!("\nack {}", self.0);
        let _ = self.1.send(());
    }
}

/// Runs in the process that is killed.
fn child_writes_until_killed(argument: &str) {
    let mut words = argument.splitn(3, ' ');
    let mode = durability(words.next().unwrap());
    let from: u64 = words.next().unwrap().parse().unwrap();
    let path = PathBuf::from(words.next().unwrap());
    let probe = disk_probe(&path);
    let (store, opened) =
        Store::<Print>::open_with_probe(DataDir::take(&path).unwrap(), settings(mode), ME, probe).unwrap();
    assert!(!opened.lost_tail);
    let (free, storage_keys) = sync_channel(32);
    (0..32).for_each(|_| free.send(()).unwrap());
    for n in from.. {
        storage_keys.recv().unwrap();
        let Op::Write { key, context, context_ts, payload, mode, wall_ms, hint_for, epoch, .. } =
            put(key(&n.to_string()), &value(n))
        else {
            unreachable!()
        };
        let op = Op::Write { key, context, context_ts, payload, mode, wall_ms, hint_for, epoch, sync: n % 3 == 0 };
        assert!(store.submit(op, Print(n, free.clone())).is_ok());
    }
}

/// Runs a child until it has acknowledged `count` writes, and kills it. Adds all writes that it acknowledged.
fn write_and_kill(path: &Path, durability: &str, from: u64, count: usize, acknowledged: &mut BTreeSet<u64>) {
    let mut child =
        this_test(format!("{durability} {from} {}", path.display())).stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut seen = 0;
    dynamo_test_support::processes::in_time(child.id(), || {
        for line in lines {
            let Some(n) = line.unwrap().strip_prefix("ack ").map(|n| n.parse().unwrap()) else { continue };
            acknowledged.insert(n);
            seen += 1;
            if seen == count {
                child.kill().unwrap();
            }
        }
    });
    assert!(seen >= count, "the child ended by itself after {seen} writes");
    child.wait().unwrap();
}

fn kill_at_random_moments(name: &str) {
    if let Some(argument) = child_argument() {
        return child_writes_until_killed(&argument);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut acknowledged = BTreeSet::new();
    let mut rng = SeededRng(seed());
    for _ in 0..3 {
        let from = acknowledged.last().map_or(0, |last| last + 1_000);
        let count = 1 + rng.index(2_499);
        write_and_kill(dir.path(), name, from, count, &mut acknowledged);
        let (store, opened) = open(dir.path(), settings(durability(name)));
        assert!(!opened.lost_tail, "{opened:?}");
        assert!(!opened.clean);
        for &n in &acknowledged {
            assert_eq!(stored(&store, &n.to_string()), [value(n)], "{name}: acknowledged and then killed");
        }
        assert!(store.counters().keys() >= acknowledged.len() as u64);
    }
}

#[long]
#[test]
fn kill_9_loses_nothing_acknowledged_with_fsync() {
    kill_at_random_moments("fsync");
}

#[test]
fn kill_9_loses_nothing_acknowledged_with_one_fsync() {
    kill_at_random_moments("one-fsync");
}

#[long]
#[test]
fn kill_9_loses_nothing_acknowledged_with_interval() {
    kill_at_random_moments("interval");
}

#[test]
fn the_high_water_file_becomes_durable_soon_after_a_write() {
    if let Some(dir) = child_argument() {
        let (store, _) = open(dir.as_ref(), small());
        applied(&store, put(key("k"), "v"));
        let steps = || fs::read_to_string(std::env::var("FILES_LOG").unwrap()).unwrap();
        let last_step = || steps().lines().rfind(|step| step.ends_with("/HIGHWATER")).map(str::to_owned);
        return until("it is synced", || last_step().is_some_and(|step| step.starts_with("sync ")));
    }
    let work = tempfile::tempdir().unwrap();
    let dir = work.path().join("data");
    let mut child = this_test(&dir);
    child.env("LD_PRELOAD", file_operations::library(work.path()));
    let output = run_to_end(child.env("FILES_IN", &dir).env("FILES_LOG", work.path().join("steps")));
    assert!(output.status.success(), "{output:?}");
}

struct Panicking;

impl Completion for Panicking {
    fn done(self, _: Result<OpOutcome, StoreError>) {
        panic!("an invariant is broken");
    }
}

#[test]
fn a_panic_in_a_thread_of_the_store_ends_the_process() {
    if let Some(dir) = child_argument() {
        let (store, _) = Store::<Panicking>::open(DataDir::take(dir).unwrap(), small(), ME).unwrap();
        assert!(store.submit(put(key("k"), "v"), Panicking).is_ok());
        return until("the process has ended", || false);
    }
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(run_to_end(&mut this_test(dir.path())).status.code(), Some(70));
    assert_eq!(stored(&open(dir.path(), small()).0, "k"), ["v"]);
}

#[test]
fn a_store_that_was_closed_in_order_needs_no_file_of_its_log() {
    let dir = tempfile::tempdir().unwrap();
    for (count, name) in (0..).zip(["engine/log", "engine/log/marker", "engine/log/3"]) {
        let (store, _) = open(dir.path(), small());
        applied(&store, put(key(&count.to_string()), &value(count)));
        store.close();
        drop(store);
        let path = dir.path().join(name);
        fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).unwrap();
        assert_eq!(examine(dir.path(), count + 1), Found::All, "without {name}");
    }
}

#[test]
fn a_first_opening_that_was_cut_short_can_be_repeated() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir_all(dir.path().join("engine/keyspaces/0")).unwrap();
    fs::write(dir.path().join("engine/0.jnl"), b"").unwrap();
    fs::write(dir.path().join("HIGHWATER"), b"").unwrap();
    fs::write(dir.path().join("FORMAT"), format!("dynamo storage {DIRECTORY_FORMAT}\n")).unwrap();
    let (store, opened) = open(dir.path(), small());
    assert!(opened.new && !opened.lost_tail);
    applied(&store, put(key("a"), "1"));
}

/// A copy of the data directory after `count` acknowledged writes, while the store is still open.
fn image(count: u64) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let copied = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path(), settings(Durability::Fsync));
    for n in 0..count {
        applied(&store, put(key(&n.to_string()), &value(n)));
    }
    until("it has flushed", || store.engine_stats().flushes_waiting == 0);
    copy(dir.path(), copied.path());
    copied
}

/// The segment of the log that has all batches of a small image.
fn log(dir: &Path) -> PathBuf {
    dir.join("engine/log/0")
}

/// A segment's bytes up to the last one that was written. The rest is zeroes.
fn written(segment: &Path) -> Vec<u8> {
    let mut bytes = fs::read(segment).unwrap();
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    bytes.truncate(end);
    bytes
}

#[derive(Debug, PartialEq)]
enum Found {
    /// The store opened without a complaint, and every record is there.
    All,
    /// The store reported a loss when it was opened.
    Notification,
    /// The store could not be opened, and the error names the directory.
    Refused,
    /// A read found the damage and reported it.
    ReadFailed,
}

/// Opens a damaged directory. Panics if anything is silently missing or wrong.
fn examine(dir: &Path, count: u64) -> Found {
    let opened = DataDir::take(dir)
        .and_then(|held| Store::<Notifier>::open_with_probe(held, settings(Durability::Fsync), ME, plenty));
    let (store, opened) = match opened {
        Ok(opened) => opened,
        Err(error) => {
            assert!(error.to_string().contains(dir.to_str().unwrap()), "{error}");
            return Found::Refused;
        }
    };
    let mut failed = false;
    for n in 0..count {
        match store.read_now(&request(key(&n.to_string()), &[])) {
            Ok(OpOutcome::State(Some(state))) => assert_eq!(values(&state), [value(n)], "a record that nobody wrote"),
            Ok(OpOutcome::State(None)) => assert!(opened.lost_tail, "record {n} is silently missing: {opened:?}"),
            Ok(other) => panic!("{other:?}"),
            Err(_) => failed = true,
        }
    }
    match (opened.lost_tail, failed) {
        (true, _) => Found::Notification,
        (false, true) => Found::ReadFailed,
        (false, false) => Found::All,
    }
}

#[long]
#[test]
fn a_log_cut_inside_what_was_synced_is_noticed() {
    let image = image(40);
    let bytes = written(&log(image.path()));
    let mut rng = SeededRng(seed());
    for _ in 0..12 {
        let dir = tempfile::tempdir().unwrap();
        copy(image.path(), dir.path());
        let cut = rng.index(bytes.len() - 1);
        fs::write(log(dir.path()), &bytes[..cut]).unwrap();
        assert_ne!(examine(dir.path(), 40), Found::All, "cut at {cut} of {}", bytes.len());
    }
}

#[long]
#[test]
fn an_unfinished_end_after_what_was_synced_costs_nothing() {
    let image = image(40);
    let mut bytes = written(&log(image.path()));
    // The last record may end with zeroes.
    bytes.resize(bytes.len() + 100, 0);
    // The beginning of a batch that was never finished: the log's first bytes again, with zeroes in the middle.
    let mut torn = bytes[..bytes.len() / 2].to_vec();
    torn[20..40].fill(0);
    for tail in [&b""[..], &b"\x01"[..], &torn[..], &[0xAB; 300], &[0; 100]] {
        let dir = tempfile::tempdir().unwrap();
        copy(image.path(), dir.path());
        fs::write(log(dir.path()), [&bytes[..], tail].concat()).unwrap();
        assert_eq!(examine(dir.path(), 40), Found::All, "after a tail of {} bytes", tail.len());
        assert_eq!(examine(dir.path(), 40), Found::All, "and it stays so");
    }
}

#[long]
#[test]
fn a_cut_file_of_any_kind_is_noticed_or_harmless() {
    let image = image(1_200);
    let mut all = Vec::new();
    files(image.path(), &mut all);
    for kind in ["1/tables", "2/tables", "2/blobs"] {
        assert!(all.iter().any(|path| path.to_str().unwrap().contains(kind)), "there are no {kind} to cut");
    }
    for path in all {
        let name = path.strip_prefix(image.path()).unwrap();
        if fs::metadata(&path).unwrap().len() == 0 {
            continue;
        }
        let dir = tempfile::tempdir().unwrap();
        copy(image.path(), dir.path());
        let length = fs::metadata(&path).unwrap().len();
        let keep = if name.starts_with("engine/log") { written(&path).len() as u64 / 2 } else { length / 2 };
        fs::OpenOptions::new().write(true).open(dir.path().join(name)).unwrap().set_len(keep).unwrap();
        let found = examine(dir.path(), 1_200);
        println!("{}: {found:?}", name.display());
        // Some files are not needed any more, such as an old manifest. Cutting them does no harm, as `examine` has
        // checked.
        let counts = ["tables", "blobs", "marker"].iter().any(|kind| name.to_str().unwrap().contains(kind));
        assert!(!counts || found != Found::All, "{} was cut from {length} to {keep} bytes", name.display());
    }
}

#[long]
#[test]
fn a_file_that_is_missing_is_noticed() {
    let image = image(1_200);
    let mut all = Vec::new();
    files(image.path(), &mut all);
    for path in all {
        let name = path.strip_prefix(image.path()).unwrap();
        if name.file_name().is_some_and(|name| name.eq_ignore_ascii_case("lock")) {
            continue;
        }
        let dir = tempfile::tempdir().unwrap();
        copy(image.path(), dir.path());
        fs::remove_file(dir.path().join(name)).unwrap();
        let found = examine(dir.path(), 1_200);
        println!("without {}: {found:?}", name.display());
    }
}

#[long]
#[test]
fn a_missing_tree_of_large_values_is_noticed() {
    let image = image(1_200);
    fs::remove_dir_all(image.path().join("engine/keyspaces/2")).unwrap();
    assert_eq!(examine(image.path(), 1_200), Found::Refused);
    fs::remove_file(image.path().join("engine/large-values")).unwrap();
    assert_eq!(examine(image.path(), 1_200), Found::Refused, "an empty one does not take its place");
}

#[long]
#[test]
fn a_damaged_large_value_is_a_damaged_record_that_can_be_mended() {
    let image = image(1_200);
    let blobs = fs::read_dir(image.path().join("engine/keyspaces/2/blobs")).unwrap();
    let blobs = blobs.map(|file| file.unwrap().path()).min().unwrap();
    let mut bytes = fs::read(&blobs).unwrap();
    bytes[100] ^= 1;
    fs::write(blobs, bytes).unwrap();
    let (store, _) = open(image.path(), small());
    let read = |n: u64| store.read_now(&request(key(&n.to_string()), &[]));
    let failed: Vec<_> = (0..1_200).filter_map(|n| read(n).err().map(|error| (n, error))).collect();
    let [(n, StoreError::Corrupt { record: Some(damaged), .. })] = &failed[..] else { panic!("{failed:?}") };
    run(&store, Op::Mend { key: damaged.clone() }).unwrap();
    applied(&store, put(damaged.clone(), &value(*n)));
    assert_eq!(stored(&store, &n.to_string()), [value(*n)]);
}

/// This is the state after an incomplete copy.
#[long]
#[test]
fn nothing_is_deleted_of_a_tree_that_lacks_its_manifest_where_the_high_water_file_is_missing_too() {
    for tree in ["engine/keyspaces/1", "engine/keyspaces/2"] {
        let image = image(1_200);
        let tree = image.path().join(tree);
        fs::remove_file(image.path().join("HIGHWATER")).unwrap();
        fs::remove_file(tree.join("current")).unwrap();
        let mut left = Vec::new();
        files(&tree, &mut left);
        assert_eq!(examine(image.path(), 1_200), Found::Refused);
        assert!(!left.is_empty() && left.iter().all(|file| file.exists()), "{left:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// Flipped bits anywhere in the log never lose or change records without an error.
    #[long]
    #[test]
    fn flipped_bits_in_the_log_are_noticed(flips in prop::collection::vec((0.0..1.0f64, 0u8..8), 1..3)) {
        static IMAGE: std::sync::OnceLock<tempfile::TempDir> = std::sync::OnceLock::new();
        let image = IMAGE.get_or_init(|| image(30));
        let dir = tempfile::tempdir().unwrap();
        copy(image.path(), dir.path());
        let mut bytes = written(&log(dir.path()));
        for (place, bit) in flips {
            let at = (bytes.len() as f64 * place) as usize;
            bytes[at] ^= 1 << bit;
        }
        fs::write(log(dir.path()), &bytes).unwrap();
        examine(dir.path(), 30);
    }
}

/// The high-water file may be seconds behind after a power cut.
#[test]
fn damage_in_the_middle_of_the_log_is_a_loss_whatever_the_high_water_file_says() {
    let early = image(0);
    let image = image(10);
    fs::copy(early.path().join("HIGHWATER"), image.path().join("HIGHWATER")).unwrap();
    let mut bytes = fs::read(log(image.path())).unwrap();
    bytes[written(&log(image.path())).len() / 2] ^= 1;
    fs::write(log(image.path()), bytes).unwrap();
    for _ in 0..2 {
        assert_eq!(examine(image.path(), 10), Found::Notification);
    }
}

#[long]
#[test]
fn a_loss_is_told_at_each_opening_until_the_node_says_that_it_knows() {
    let image = image(40);
    let bytes = written(&log(image.path()));
    fs::write(log(image.path()), &bytes[..bytes.len() / 2]).unwrap();
    let open = || {
        let held = DataDir::take(image.path()).unwrap();
        Store::<Notifier>::open_with_probe(held, settings(Durability::Fsync), ME, plenty).unwrap()
    };
    // The store is closed in order each time. The process may end before it has reacted to the loss.
    for _ in 0..2 {
        let (store, opened) = open();
        assert!(opened.lost_tail, "{opened:?}");
        run(&store, put(key("later"), "v")).unwrap();
        store.close();
    }
    let (store, opened) = open();
    assert!(opened.lost_tail);
    store.loss_is_known().unwrap();
    run(&store, put(key("later"), "w")).unwrap();
    store.close();
    let (store, opened) = open();
    assert!(!opened.lost_tail && opened.clean, "{opened:?}");
    store.close();
}
