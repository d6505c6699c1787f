//! Shared by the engine's tests: numbered keys, values, and the sizes of files.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use bytes::Bytes;
use dynamo_engine::{Batch, Engine, EngineReader, FjallEngine, FjallSettings, Scan, Space};
pub use dynamo_test_support::files::copy_folder as copy;
use rand::prelude::*;

pub const MIB: u64 = 1 << 20;

/// Waits until something is true. The timeout only turns a hang into a failure.
#[track_caller]
pub fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let since = Instant::now();
    while !holds() {
        assert!(since.elapsed() < Duration::from_secs(60), "{what}: not in time");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// A compressed engine with small buffers, so that its files and levels change during a test.
pub fn busy_engine(path: &Path) -> FjallEngine {
    let settings = FjallSettings { buffer_bytes: 1 << 20, compressed: true, ..FjallSettings::new(path) };
    FjallEngine::open(settings).unwrap()
}

/// The key of a number. Their order is the same.
pub fn storage_key(number: u32) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

/// Bytes that can't be compressed. They are the same for the same seed.
pub fn noise(seed: u64, length: usize) -> Bytes {
    let mut bytes = vec![0; length];
    StdRng::seed_from_u64(seed).fill_bytes(&mut bytes);
    bytes.into()
}

/// Commits changes of records, in batches of 200.
pub fn change(engine: &dyn Engine, changes: impl IntoIterator<Item = (u32, Option<Bytes>)>) {
    let changes: Vec<_> = changes.into_iter().collect();
    for changes in changes.chunks(200) {
        let mut batch = Batch::new();
        for (number, value) in changes {
            match value {
                Some(value) => batch.put(Space::Data, storage_key(*number), value.clone()),
                None => batch.delete(Space::Data, storage_key(*number)),
            }
        }
        engine.commit(batch).unwrap();
    }
}

pub fn assert_holds(engine: &dyn EngineReader, model: &BTreeMap<u32, Bytes>) {
    let expected: Vec<_> = model.iter().map(|(number, value)| (storage_key(*number), value.clone())).collect();
    assert!(engine.scan(first(usize::MAX)).unwrap().entries == expected, "the engine has other entries");
}

pub fn first(limit: usize) -> Scan<'static> {
    Scan { space: Space::Data, prefix: &[], after: None, until: None, limit, bytes_max: usize::MAX }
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
