//! A large store keeps few files, and loses nothing by the merges that see to it. Tiny files stand for large ones.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::process::ExitStatusExt,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use dynamo_engine::{Compacted, Engine, FjallEngine, FjallSettings, Pace, SpaceBudget};
use dynamo_test_long::long;
use dynamo_test_support::processes::{child_argument, run_to_end, this_test};
use lsm_tree::compaction::MoveDown;
use rand::prelude::*;

use crate::support::*;

const TABLE_BYTES: u64 = 16 << 10;
const VALUE_BYTES: usize = 500;
const KEYS_IN_FILE: u32 = 32;

struct Model {
    engine: FjallEngine,
    expected: BTreeMap<u32, Bytes>,
    writes: u64,
}

/// These tests make thousands of syncs.
fn folder() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").unwrap()
}

fn engine_in(folder: &Path) -> FjallEngine {
    FjallEngine::open(FjallSettings { table_bytes: TABLE_BYTES, ..FjallSettings::new(folder) }).unwrap()
}

fn drain(engine: &FjallEngine) {
    while engine.drain(SpaceBudget::default(), |_| Pace::Rest(0)).unwrap() {}
}

fn compact(engine: &FjallEngine) {
    assert_eq!(engine.compact(SpaceBudget::default(), |_| Pace::Rest(0)).unwrap(), Compacted::Fully);
}

fn file_count(engine: &FjallEngine) -> usize {
    engine.files().by_level.iter().sum()
}

fn random_keys(files: u32, among_files: u32) -> Vec<u32> {
    let mut keys = Vec::from_iter(0..among_files * KEYS_IN_FILE);
    keys.shuffle(&mut StdRng::seed_from_u64(files.into()));
    keys[..(files * KEYS_IN_FILE) as usize].to_vec()
}

impl Model {
    fn new(folder: &Path) -> Model {
        Model { engine: engine_in(folder), expected: BTreeMap::new(), writes: 0 }
    }

    /// Each flush also has the highest key, as a node's flushes have its book-keeping.
    fn write(&mut self, keys: impl IntoIterator<Item = u32>, after_flush: impl Fn(&FjallEngine)) {
        for keys in Vec::from_iter(keys).chunks(KEYS_IN_FILE as usize) {
            self.writes += 1;
            let changes = keys.iter().chain([&u32::MAX]).map(|key| (*key, noise(self.writes, VALUE_BYTES)));
            self.expected.extend(changes.clone());
            change(&self.engine, changes.map(|(key, value)| (key, Some(value))));
            self.engine.settle().unwrap();
            after_flush(&self.engine);
            assert_eq!(self.engine.overlaps(), 0, "{:?}", self.engine.files());
        }
    }

    fn delete(&mut self, which: impl Fn(u32) -> bool) {
        change(&self.engine, self.expected.extract_if(.., |key, _| which(*key)).map(|(key, _)| (key, None)));
    }

    fn assert_compact(&self) {
        assert_eq!(self.engine.overlaps(), 0);
        let live = (self.expected.len() * VALUE_BYTES) as u64;
        assert!(self.engine.files().table_bytes < live / 5 * 6, "{:?} for {live} bytes", self.engine.files());
        assert_holds(&self.engine, &self.expected);
    }
}

#[long]
#[test]
fn files_stay_few_while_a_store_is_filled_overwritten_and_emptied() {
    let folder = folder();
    let mut model = Model::new(folder.path());
    let drain_and_count = |engine: &FjallEngine| {
        drain(engine);
        assert!(file_count(engine) < 900, "{:?}", engine.files());
    };
    model.write(0..2_000 * KEYS_IN_FILE, drain_and_count);
    model.write(random_keys(700, 2_000), drain_and_count);
    model.delete(|key| key / 2_000 % 3 == 0);
    compact(&model.engine);
    model.assert_compact();
    model.delete(|key| key % 16 > 0);
    compact(&model.engine);
    model.assert_compact();
}

#[test]
fn a_level_whose_files_overlap_is_merged_before_any_step() {
    for merge in [drain, compact] {
        let folder = folder();
        let mut model = Model::new(folder.path());
        model.write(0..KEYS_IN_FILE, compact);
        model.write(1..KEYS_IN_FILE / 2, |_| ());
        model.engine.close();
        {
            let database = fjall::Database::builder(folder.path()).open().unwrap();
            let tree = database.keyspace("records", Default::default).unwrap().tree.clone();
            fjall::AbstractTree::compact(&tree, Arc::new(MoveDown(0, 6)), 0).unwrap();
        }

        let engine = engine_in(folder.path());
        assert!(engine.overlaps() == 1 && engine.needs_drains(), "{:?}", engine.files());
        merge(&engine);
        assert_eq!(engine.overlaps(), 1, "the level was found once");
        engine.reload().unwrap();
        assert_eq!(engine.overlaps(), 0);
        assert_holds(&engine, &model.expected);
    }
}

#[test]
fn an_older_store_gets_filters_and_indexes_in_small_blocks_below_its_highest_level() {
    let folder = folder();
    engine_in(folder.path()).close();
    FjallEngine::open(FjallSettings { compressed: true, ..FjallSettings::new(folder.path()) }).unwrap().close();
    let database = fjall::Database::builder(folder.path()).open().unwrap();
    let options = &database.keyspace("records", Default::default).unwrap().config;
    for policy in [&options.filter_block_partitioning_policy, &options.index_block_partitioning_policy] {
        assert_eq!(policy[..], [false, false, true]);
    }
}

/// As a restore of 4 GiB beside a light load, on a node with 1 GiB of memory.
#[long]
#[test]
fn early_steps_spare_a_fill_in_key_order_over_a_quarter_of_its_rewrites() {
    const KEYS: u32 = 128_000;
    let rewrites = |after_flush: fn(&FjallEngine)| {
        let folder = folder();
        let settings = FjallSettings { table_bytes: 1 << 20, ..FjallSettings::new(folder.path()) };
        let engine = FjallEngine::open(settings).unwrap();
        let mut random = StdRng::seed_from_u64(0);
        let mut expected = BTreeMap::new();
        for first in (0..KEYS).step_by(160) {
            let scattered = [0, random.random_range(0..KEYS), random.random_range(0..KEYS), u32::MAX];
            let value = noise(first.into(), VALUE_BYTES);
            let changes = (first..first + 160).chain(scattered).map(|key| (key, value.clone()));
            let changes = BTreeMap::from_iter(changes);
            change(&engine, changes.iter().map(|(key, value)| (*key, Some(value.clone()))));
            expected.extend(changes);
            engine.settle().unwrap();
            after_flush(&engine);
        }
        assert_holds(&engine, &expected);
        engine.merged_entries()
    };
    let with = rewrites(drain);
    let without = rewrites(|_| ());
    assert!(with < without / 4 * 3, "{with} and {without}");
}

/// As the purge of a table by three leaders of unequal speed, beside a light load.
#[long]
#[test]
fn the_markers_of_a_long_deletion_in_key_order_come_down_before_it_ends() {
    const KEYS: u32 = 256 * 1_800;
    let folder = folder();
    let engine =
        FjallEngine::open(FjallSettings { table_bytes: 1 << 20, ..FjallSettings::new(folder.path()) }).unwrap();
    let mut random = StdRng::seed_from_u64(0);
    let mut expected = BTreeMap::new();
    let mut flush = |keys: &[u32], is_deletion: bool| {
        let scattered = [0, random.random_range(0..KEYS), random.random_range(0..KEYS), u32::MAX];
        let changes = keys.iter().map(|key| (*key, !is_deletion)).chain(scattered.map(|key| (key, true)));
        let changes = BTreeMap::from_iter(changes.map(|(key, stays)| (key, stays.then(|| noise(key.into(), 140)))));
        change(&engine, changes.clone());
        expected.extend(changes);
        engine.settle().unwrap();
        drain(&engine);
    };
    let mut keys = Vec::from_iter(0..KEYS);
    keys.chunks(3_000).for_each(|keys| flush(keys, false));
    let full = engine.files().table_bytes;
    keys.sort_by_key(|key| key * (9 + key / 1_800 % 3));
    keys[..KEYS as usize / 4 * 3].chunks(2_000).for_each(|keys| flush(keys, true));
    assert!(engine.files().table_bytes < full / 2, "{:?} of {full} bytes", engine.files());
    assert_holds(&engine, &expected.into_iter().filter_map(|(key, value)| Some((key, value?))).collect());
}

#[long]
#[test]
fn two_drains_a_compaction_and_writes_run_at_once() {
    let folder = folder();
    let mut model = Model::new(folder.path());
    model.write(0..1_000 * KEYS_IN_FILE, drain);
    let engine = model.engine.clone();
    let has_written = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for work in [drain, drain, compact] {
            let engine = &engine;
            let has_written = &has_written;
            scope.spawn(move || {
                while !has_written.load(Ordering::Relaxed) {
                    work(engine);
                    std::thread::sleep(std::time::Duration::from_millis(5));
                }
            });
        }
        for round in 0..5 {
            model.write(random_keys(150 + round, 1_000), |_| ());
            model.delete(|key| key % 20 == round);
        }
        has_written.store(true, Ordering::Relaxed);
    });
    assert_holds(&engine, &model.expected);
    engine.reopen().unwrap();
    assert_holds(&engine, &model.expected);
}

#[long]
#[test]
fn no_step_of_a_drain_begins_without_room() {
    let folder = folder();
    let mut model = Model::new(folder.path());
    model.write(random_keys(450, 450), |_| ());
    let before = model.engine.merged_entries();
    let full = || SpaceBudget { free: Box::new(|| 0), ..SpaceBudget::default() };
    while model.engine.drain(full(), |_| Pace::Rest(0)).unwrap() {}
    assert!(matches!(model.engine.compact(full(), |_| Pace::Rest(0)), Ok(Compacted::Partly { .. })));
    assert!(model.engine.merged_entries() - before < 30 * u64::from(KEYS_IN_FILE), "only fjall may merge its flushes");
}

/// Without drains, the files are those of release 0.4.0.
#[long]
#[test]
fn an_old_store_gets_large_files_and_a_kill_on_the_way_loses_nothing() {
    if let Some(argument) = child_argument() {
        return compact(&engine_in(argument.as_ref()));
    }
    let original = folder();
    let mut model = Model::new(original.path());
    model.write(0..900 * KEYS_IN_FILE, |_| ());
    model.write(random_keys(60, 900), |_| ());
    assert!(file_count(&model.engine) > 700, "{:?}", model.engine.files());
    // The first merges differ most from each other.
    let some = |steps| (1..=12).map(|part| steps * part * part / 150).collect();
    let files = convert_with_kills(&model, original.path(), some);
    assert!(files < 450, "{files}");
}

#[long]
#[test]
fn the_smallest_large_tree_survives_kills_all_through_its_first_compaction() {
    if let Some(argument) = child_argument() {
        let engine =
            FjallEngine::open(FjallSettings { table_bytes: 4, ..FjallSettings::new(Path::new(&argument)) }).unwrap();
        assert!(engine.needs_drains());
        return compact(&engine);
    }
    let original = folder();
    let mut model = Model::new(original.path());
    model.write(0..6, compact);
    model.write([1, 4], |_| ());
    model.delete(|key| key == 2);
    assert!(convert_with_kills(&model, original.path(), |steps| (1..steps).step_by(13).collect()) > 2);
}

#[long]
#[test]
fn a_kill_in_an_early_step_loses_nothing_and_brings_nothing_back() {
    if let Some(argument) = child_argument() {
        let engine = engine_in(argument.as_ref());
        // No early step begins while fjall looks for a merge, as it does after opening.
        while !engine.drain(SpaceBudget::default(), |_| Pace::Rest(0)).unwrap() {
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        return assert!(engine.merged_entries() > 0);
    }
    let original = folder();
    let mut model = Model::new(original.path());
    model.write(0..60 * KEYS_IN_FILE, drain);
    let has_early_step = |file: u32| {
        model.delete(|key| key < 20 * file);
        model.write((60 + file) * KEYS_IN_FILE..(61 + file) * KEYS_IN_FILE, |_| ());
        file > 12 && model.engine.files().by_level[0] < 3 && model.engine.needs_drains()
    };
    assert!((0..200).any(has_early_step), "{:?}", model.engine.files());
    convert_with_kills(&model, original.path(), |steps| (1..steps).step_by(steps / 20).collect());
}

/// Runs the test's child on copies of the store: to its end, and up to chosen steps. Returns the files in the end.
fn convert_with_kills(model: &Model, original: &Path, choose: fn(usize) -> Vec<usize>) -> usize {
    model.engine.reopen().unwrap();
    model.engine.close();

    let work = tempfile::tempdir().unwrap();
    let library = dynamo_test_support::file_operations::library(work.path());
    let log = work.path().join("log");
    // If the child has come to its end: its steps, and the files.
    let convert_until = |step: usize| {
        let folder = folder();
        let path = folder.path().join("engine");
        copy(original, &path);
        fs::write(&log, "").unwrap();
        let mut child = this_test(&path);
        child.env("LD_PRELOAD", &library).env("FILES_IN", &path).env("FILES_LOG", &log);
        let output = run_to_end(child.env("FILES_STOP_AT", step.to_string()));
        let was_killed = output.status.signal() == Some(9);
        assert!(was_killed || output.status.success(), "the child has failed without a kill: {output:?}");
        let engine = engine_in(&path);
        assert_holds(&engine, &model.expected);
        let steps = fs::read_to_string(&log).unwrap().lines().filter(|line| !line.starts_with("sync ")).count();
        (!was_killed).then(|| (steps, file_count(&engine)))
    };
    let (mut steps, files) = convert_until(0).unwrap();
    let mut kills = 0;
    while let Some(&step) = choose(steps).get(kills) {
        match convert_until(step) {
            None => kills += 1,
            // Threads of fjall make some runs longer than others.
            Some((fewer, _)) => steps = fewer,
        }
    }
    assert!(kills >= 10, "{kills} kills in {steps} steps");
    files
}
