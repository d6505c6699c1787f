//! Shared by the store's tests: keys, operations, and a completion for which a test can wait.

pub mod counting;
pub mod tables;

use bytes::Bytes;
use dynamo_engine::{Engine, MemoryEngine};
use dynamo_merkle::Shape;
use dynamo_ring::{NodeId, Partition};
use dynamo_store::{
    Applied, Completion, Core, CoreSettings, DataDir, Identity, LEAF_NOTES, Op, OpOutcome, OpenFacts, Opened, Read,
    RecordKey, Settings, Store, StoreError,
};
pub use dynamo_test_support::files::copy_folder as copy;
use dynamo_version::{Causality, Mode, Payload, SiblingSet, Timestamp};
use rand::prelude::*;
use smallvec::SmallVec;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

pub const ME: Identity = Identity { node: 7, incarnation: 1 };
pub const OTHER: NodeId = NodeId(99);
pub const MIB: u64 = 1 << 20;

/// The calls that a completion got, in order.
#[derive(Debug)]
pub enum Notification {
    Applied(Applied),
    Done(Result<OpOutcome, StoreError>),
}

pub struct Notifier(pub Sender<Notification>);

impl Completion for Notifier {
    fn applied(&mut self, applied: &Applied) {
        let _ = self.0.send(Notification::Applied(applied.clone()));
    }

    fn done(self, result: Result<OpOutcome, StoreError>) {
        let _ = self.0.send(Notification::Done(result));
    }
}

/// Waits until an operation is done. The timeout only turns a hang into a failure.
pub fn end_of(notifications: &Receiver<Notification>) -> (Option<Applied>, Result<OpOutcome, StoreError>) {
    let mut applied = None;
    loop {
        match notifications.recv_timeout(Duration::from_secs(60)).expect("every completion is called") {
            Notification::Applied(one) => assert!(applied.replace(one).is_none(), "applied twice"),
            Notification::Done(result) => {
                assert!(notifications.recv().is_err(), "notified after the end");
                return (applied, result);
            }
        }
    }
}

/// Waits until something is true. The timeout only turns a hang into a failure.
#[track_caller]
pub fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let since = Instant::now();
    while !holds() {
        assert!(since.elapsed() < Duration::from_secs(60), "{what}: not in time");
        std::thread::sleep(Duration::from_millis(5));
    }
}

pub fn submit(store: &Store<Notifier>, op: Op) -> Receiver<Notification> {
    let (notifier, notifications) = channel();
    let mut notifier = Notifier(notifier);
    loop {
        match store.submit(op.clone(), notifier) {
            Ok(()) => return notifications,
            Err((back, _)) => {
                notifier = back;
                std::thread::yield_now();
            }
        }
    }
}

pub fn run(store: &Store<Notifier>, op: Op) -> Result<OpOutcome, StoreError> {
    end_of(&submit(store, op)).1
}

pub fn applied(store: &Store<Notifier>, op: Op) -> Applied {
    match run(store, op).unwrap() {
        OpOutcome::Applied(applied) => applied,
        other => panic!("{other:?}"),
    }
}

pub fn key(name: &str) -> RecordKey {
    RecordKey::new(Partition(name.bytes().map(u16::from).sum::<u16>() % 8), b"cart", name.as_bytes(), None).unwrap()
}

pub fn put(key: RecordKey, value: &str) -> Op {
    put_over(key, value, Causality::default())
}

pub fn put_over(key: RecordKey, value: &str, context: Causality) -> Op {
    write(key, context, Payload::Value(Bytes::copy_from_slice(value.as_bytes())))
}

pub fn delete(key: RecordKey, context: Causality) -> Op {
    write(key, context, Payload::Tombstone)
}

fn write(key: RecordKey, context: Causality, payload: Payload) -> Op {
    Op::Write {
        key,
        context,
        context_ts: Timestamp::default(),
        payload,
        mode: Mode::Siblings,
        wall_ms: 1_000,
        hint_for: None,
        epoch: 0,
        sync: true,
    }
}

/// Replaces the record with a value that can't be compressed. A later write needs a higher seed.
pub fn set(key: RecordKey, seed: u64, length: usize) -> Op {
    Op::Write {
        key,
        context: Causality::default(),
        context_ts: Timestamp::default(),
        payload: Payload::Value(noise(seed, length)),
        mode: Mode::LastWriteWins,
        wall_ms: 1_000 + seed,
        hint_for: None,
        epoch: 0,
        sync: true,
    }
}

pub fn hinted(op: Op, target: NodeId) -> Op {
    match op {
        Op::Write { key, context, context_ts, payload, mode, wall_ms, epoch, sync, .. } => {
            Op::Write { key, context, context_ts, payload, mode, wall_ms, epoch, sync, hint_for: Some(target) }
        }
        Op::Merge { key, set, digest, mode, epoch, sync, .. } => {
            Op::Merge { key, set, digest, mode, epoch, sync, hint_for: Some(target) }
        }
        other => panic!("{other:?}"),
    }
}

pub fn merge(key: RecordKey, state: &(Bytes, u64)) -> Op {
    Op::Merge { key, set: state.0.clone(), digest: state.1, mode: Mode::Siblings, hint_for: None, epoch: 0, sync: true }
}

pub fn fence(partitions: &[Partition], epoch: u64) -> Op {
    Op::Fence { partitions: partitions.to_vec(), epoch, watermark: 0 }
}

pub fn request(key: RecordKey, hints: &[NodeId]) -> Read {
    Read::State { key, hints: SmallVec::from(hints), mode: Mode::Siblings, epoch: 0, digest_only: false }
}

/// Reads a record from the store, and checks that the response from memory is the same.
pub fn state(store: &Store<Notifier>, key: RecordKey) -> Option<(Bytes, u64)> {
    let peer_request = request(key, &[]);
    let at_hand = store.read_from_memory(&peer_request).map(|response| state_in(response.unwrap()));
    let found = state_in(store.read_now(&peer_request).unwrap());
    assert!(at_hand.is_none_or(|at_hand| at_hand == found));
    found
}

pub fn state_in(response: OpOutcome) -> Option<(Bytes, u64)> {
    match response {
        OpOutcome::State(state) => state,
        other => panic!("{other:?}"),
    }
}

pub fn set_of(state: &(Bytes, u64)) -> SiblingSet {
    SiblingSet::decode(state.0.clone()).unwrap()
}

/// The live values of a state, sorted.
pub fn values(state: &(Bytes, u64)) -> Vec<String> {
    let set = set_of(state);
    let mut values: Vec<_> = set
        .siblings()
        .iter()
        .filter_map(|sibling| match &sibling.payload {
            Payload::Value(value) => Some(String::from_utf8_lossy(value).into_owned()),
            _ => None,
        })
        .collect();
    values.sort();
    values
}

pub fn stored(store: &Store<Notifier>, name: &str) -> Vec<String> {
    state(store, key(name)).map(|state| values(&state)).unwrap_or_default()
}

pub fn plenty() -> std::io::Result<u64> {
    Ok(1 << 40)
}

pub fn small() -> Settings {
    Settings { cache_bytes: 4 << 20, ..Settings::default() }
}

pub fn open(path: &Path, settings: Settings) -> (Store<Notifier>, Opened) {
    Store::open_with_probe(DataDir::take(path).unwrap(), settings, ME, plenty).unwrap()
}

pub fn in_memory(engine: &MemoryEngine, settings: Settings) -> (Store<Notifier>, Opened) {
    Store::in_memory(engine.clone(), settings, ME, plenty).unwrap()
}

pub fn open_core(engine: Arc<dyn Engine>) -> Core {
    let tree_shape = Shape::default();
    let settings =
        CoreSettings { identity: ME, hints_bytes_max: 0, siblings_max: 1, tree_shape, leaf_notes: LEAF_NOTES };
    Core::open(engine, settings, OpenFacts::NoFile).unwrap().0
}

/// Runs a test on a store over each engine.
pub fn on_both(settings: Settings, test: impl Fn(&Store<Notifier>)) {
    let (store, _) = in_memory(&MemoryEngine::new(), settings.clone());
    test(&store);
    store.close();
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path(), settings);
    test(&store);
    store.close();
}

/// Bytes that can't be compressed. They are the same for the same seed.
pub fn noise(seed: u64, length: usize) -> Bytes {
    let mut bytes = vec![0; length];
    StdRng::seed_from_u64(seed).fill_bytes(&mut bytes);
    bytes.into()
}

/// The same as text.
pub fn noisy_text(length: usize) -> String {
    noise(0, length).iter().map(|byte| char::from(b'!' + byte % 90)).collect()
}

pub fn files(of: &Path, into: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(of).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() { files(&path, into) } else { into.push(path) }
    }
}

/// The bytes of all files below a folder, without the log.
pub fn bytes_in(folder: &Path) -> u64 {
    let mut all = Vec::new();
    files(folder, &mut all);
    all.retain(|path| !path.parent().unwrap().ends_with("log"));
    all.iter().filter_map(|path| path.metadata().ok()).map(|file| file.len()).sum()
}
