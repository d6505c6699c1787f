//! Measures what the hash trees add to a write: CPU time of the applying thread, over the engine in memory and over
//! files.
//!
//! `cargo run --release -p dynamo-store --example tree_cost`
//!
//! The column "without" has the same writes, stored as hints for another node. They need the same read, merge,
//! encoding and commit under a key that is 16 bytes longer, but change no leaf. This runs on Linux only, because it
//! reads the thread's CPU time.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a program for developers may end by a failed write")]

use std::sync::Arc;

use bytes::Bytes;
use dynamo_engine::{Engine, FjallEngine, FjallSettings, MemoryEngine};
use dynamo_merkle::Shape;
use dynamo_ring::{NodeId, Partition};
use dynamo_store::{Core, CoreSettings, Identity, LEAF_NOTES, Op, OpenFacts, RecordKey};
use dynamo_version::{Mode, Payload, SiblingSet, Timestamp};

const KEYS: u32 = 100_000;
const PARTITIONS: u32 = 256;

fn main() {
    for (depth, batch) in [(3, 1), (3, 16), (3, 256), (2, 16), (2, 256)] {
        let shape = Shape::new(depth).expect("a depth in range");
        for on_disk in [false, true] {
            let figure = |hint_for| {
                let dir = tempfile::tempdir().expect("a folder for files");
                let engine: Arc<dyn Engine> = if on_disk {
                    Arc::new(FjallEngine::open(FjallSettings::new(dir.path())).expect("a new engine"))
                } else {
                    Arc::new(MemoryEngine::new())
                };
                micros_per_write(engine, shape, batch, hint_for)
            };
            let with = figure(None);
            let without = figure(Some(NodeId(9)));
            let engine = if on_disk { "files" } else { "memory" };
            println!(
                "{engine}, depth {depth}, batches of {batch}: {with:.2} us a write with trees, {without:.2} us without"
            );
        }
    }
}

/// Creates each key and then replaces it. Only the replacement is measured.
fn micros_per_write(engine: Arc<dyn Engine>, tree_shape: Shape, batch: u32, hint_for: Option<NodeId>) -> f64 {
    let identity = Identity { node: 1, incarnation: 1 };
    let settings =
        CoreSettings { identity, hints_bytes_max: u64::MAX, siblings_max: 9, tree_shape, leaf_notes: LEAF_NOTES };
    let (mut core, _) = Core::open(engine, settings, OpenFacts::NoFile).expect("a new engine");
    let mut spent = 0;
    for round in 0..2 {
        for from in (0..KEYS).step_by(batch as usize) {
            let keys = from..(from + batch).min(KEYS);
            let ops = keys.map(|n| write(n.wrapping_mul(48_271) % KEYS, round, hint_for)).collect();
            let began = cpu_ns();
            let results = core.apply(ops);
            if round > 0 {
                spent += cpu_ns() - began;
            }
            assert!(results.iter().all(Result::is_ok));
            if from % 4_096 < batch {
                core.sync().expect("a healthy engine");
            }
        }
    }
    spent as f64 / f64::from(KEYS) / 1e3
}

/// Uses last write wins, so that a record does not grow, whatever its writers have read.
fn write(n: u32, round: u64, hint_for: Option<NodeId>) -> Op {
    let key = RecordKey::new(Partition((n % PARTITIONS) as u16), b"cart", format!("user:{n:07}").as_bytes(), None);
    Op::Write {
        key: key.expect("a short key"),
        context: SiblingSet::new().causality().clone(),
        context_ts: Timestamp::default(),
        payload: Payload::Value(Bytes::from(vec![round as u8; 100])),
        mode: Mode::LastWriteWins,
        wall_ms: 1_700_000_000_000 + round,
        hint_for,
        epoch: 0,
        sync: false,
    }
}

fn cpu_ns() -> u64 {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux tells the time on the CPU");
    text.split(' ').next().and_then(|first| first.parse().ok()).expect("nanoseconds first")
}
