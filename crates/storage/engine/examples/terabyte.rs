//! Measures the engine in a model of a large store: how long a read waits, how many files it has, and what it writes.
//!
//! ```text
//! cargo run --release --example terabyte -- FOLDER GB [--no-drains]
//! ```
//!
//! All sizes are divided by 2,048, so the model has as many files as the real store. Put FOLDER into memory, because
//! the model syncs as often as a terabyte would. `--no-drains` leaves all merges to fjall.
#![expect(clippy::print_stdout, reason = "it prints its results")]

use std::{
    sync::atomic::{AtomicU64, Ordering},
    thread::{scope, sleep},
    time::{Duration, Instant},
};

use bytes::Bytes;
use dynamo_engine::{Batch, Engine, EngineReader, FjallEngine, FjallSettings, Pace, Space, SpaceBudget};
use rand::{RngExt, SeedableRng, rngs::StdRng};

const SCALE: u64 = 2048;
const TABLE_BYTES: u64 = (64 << 20) / SCALE;
const VALUE_BYTES: u64 = 500;
/// One batch stands for a memtable of 32 MiB.
const BATCH_KEYS: usize = (TABLE_BYTES / 2 / VALUE_BYTES) as usize;

struct Model {
    engine: FjallEngine,
    drains: bool,
    most_files: AtomicU64,
}

impl Model {
    /// The writes wait for the merges. In the model, they would otherwise come thousands of times too fast.
    fn write(&self, keys: &[u64], value: Option<&Bytes>) {
        for keys in keys.chunks(if value.is_some() { BATCH_KEYS } else { 8 * BATCH_KEYS }) {
            let mut batch = Batch::new();
            batch.put(Space::Meta, "totals".into(), Bytes::new());
            for key in std::collections::BTreeSet::from_iter(keys) {
                let key = Bytes::copy_from_slice(&key.to_be_bytes());
                match value {
                    Some(value) => batch.put(Space::Data, key, value.clone()),
                    None => batch.delete(Space::Data, key),
                }
            }
            self.engine.commit(batch).expect("the disk works");
            self.engine.settle().expect("the disk works");
            while self.drains && self.engine.drain(SpaceBudget::default(), |_| Pace::Rest(0)).expect("the disk works") {
            }
            assert_eq!(self.engine.overlaps(), 0, "a level below level 0 has several runs");
            self.most_files.fetch_max(self.files(), Ordering::Relaxed);
        }
    }

    fn files(&self) -> u64 {
        self.engine.files().by_level.iter().sum::<usize>() as u64
    }

    /// Reads a key each millisecond meanwhile, and prints one row.
    fn measure(&self, name: &str, keys: usize, work: impl FnOnce() + Send) {
        let written_before = self.engine.merged_entries();
        let mut longest = Duration::ZERO;
        self.most_files.store(self.files(), Ordering::Relaxed);
        scope(|scope| {
            let working = scope.spawn(work);
            while !working.is_finished() {
                let began = Instant::now();
                self.engine.get(Space::Data, &0u64.to_be_bytes()).expect("the disk works");
                longest = longest.max(began.elapsed());
                sleep(Duration::from_millis(1));
            }
        });
        let files = self.engine.files();
        println!(
            "| {name} | {} | {} | {:.1} | {} | {:?} |",
            longest.as_millis(),
            self.most_files.load(Ordering::Relaxed),
            (self.engine.merged_entries() - written_before) as f64 / keys as f64,
            files.table_bytes * SCALE / 1_000_000_000,
            files.by_level
        );
    }
}

fn main() {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [folder, gigabytes, flags @ ..] = &arguments[..] else { panic!("usage: terabyte FOLDER GB [--no-drains]") };
    let keys = gigabytes.parse::<u64>().expect("GB is a number") * 1_000_000_000 / SCALE / VALUE_BYTES;
    let folder = tempfile::tempdir_in(folder).expect("FOLDER exists");
    let settings = FjallSettings::new(folder.path());
    let settings = FjallSettings { table_bytes: TABLE_BYTES, ..settings };
    let engine = FjallEngine::open(settings).expect("the disk works");
    let model = Model { engine, drains: flags != ["--no-drains"], most_files: AtomicU64::new(0) };
    let value = Bytes::from(vec![7; VALUE_BYTES as usize]);
    let mut rng = StdRng::seed_from_u64(1);

    println!("| work | longest read, ms | most files | rewrites of an item | GB afterwards | files by level |");
    println!("| --- | ---: | ---: | ---: | ---: | --- |");
    let ascending = Vec::from_iter(0..keys);
    model.measure("fill in key order", ascending.len(), || model.write(&ascending, Some(&value)));
    for name in ["overwrite half at random", "the same again"] {
        let random = Vec::from_iter((0..keys / 2).map(|_| rng.random_range(0..keys)));
        model.measure(name, random.len(), || model.write(&random, Some(&value)));
    }
    // A table is one range in each of a node's eight partitions.
    let table = Vec::from_iter((0..keys).filter(|key| key * 32 / keys % 4 == 1));
    model.measure("delete a quarter, and compact", table.len(), || {
        model.write(&table, None);
        model.engine.compact(SpaceBudget::default(), |_| Pace::Rest(0)).expect("the disk works");
    });
    model.measure("restore that quarter", table.len(), || model.write(&table, Some(&value)));
}
