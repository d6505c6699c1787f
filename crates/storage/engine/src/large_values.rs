//! Keeps large records in a second keyspace, whose compactions move only the keys. fjall writes the values once, into
//! blob files. A file's live values [are copied](super::blob_files) only when much of it is dead.
//!
//! Such a record leaves an empty value, its *stub*, among the other records. So one ordered read finds both kinds. If a
//! stub's value is missing or damaged, a read returns the stub. That is no valid record, so the store reports damage,
//! and the node mends the record from its replicas.
//!
//! A [flush](super::flush) writes this keyspace first, and the records second. In between, its frozen buffers hide all
//! keys that differ, and after a crash the log brings these buffers back. Both keyspaces count the flushes that they
//! share. A database whose counts show any other difference is not opened.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use fjall::{CompressionType, Database, Keyspace, KvSeparationOptions};
use parking_lot::Mutex;

use super::{
    EngineError, Space,
    blob_reader::Pointer,
    database::compressed_options,
    flush::{self, FLUSHED_KEY},
    presence, stored_settings,
    tree_files::TreeFiles,
};

const KEYSPACE: &str = "large-values";
/// The key of the count. It belongs to no space.
pub(super) const COUNT_KEY: [u8; 2] = [0, 1];
/// Smaller values would make too many keys: each rewrite of blob files rewrites the keys, too.
const LARGE_BYTES: usize = 4096;
/// A value of more bytes is huge.
pub(super) const HUGE_BYTES: usize = 2 << 20;
pub(super) const BLOB_FILE_BYTES: u64 = 32 << 20;
/// A blob file is rewritten when this share of it is dead. A higher share takes more space and saves writes.
pub(super) const DEAD_SHARE: f64 = 0.35;

/// Opens the keyspace, or creates it. An interrupted creation is repeated.
pub(super) fn open(database: &Database, folder: &Path) -> Result<Keyspace, EngineError> {
    let is_new = !presence::has_large_values(folder);
    if !is_new && !database.keyspace_exists(KEYSPACE) {
        return Err(EngineError::Damaged(format!("the engine's list of trees lacks {KEYSPACE:?}")));
    }
    let options = || {
        let blobs = KvSeparationOptions::default()
            .compression(CompressionType::Lz4)
            .file_target_size(BLOB_FILE_BYTES)
            .staleness_threshold(DEAD_SHARE as f32)
            .age_cutoff(stored_settings::NO_BLOB_FILES);
        compressed_options().with_kv_separation(Some(blobs))
    };
    let keyspace = database.keyspace(KEYSPACE, options)?;
    if is_new {
        // The file that says that the keyspace exists comes last, when the keyspace is durable.
        dynamo_files::sync_name(keyspace.path())?;
        flush::write_run(database, &keyspace, flush::outermost_keys(), std::iter::empty())?;
        presence::note_large_values(folder)?;
    }
    Ok(keyspace)
}

/// The files of the keyspace at one moment.
#[derive(Clone)]
pub(super) struct LargeFiles {
    pub tree: Arc<TreeFiles>,
    reads: Arc<Reads>,
}

/// What all reads of large values share.
#[derive(Default)]
struct Reads {
    /// Whether the last read of a record has found it here.
    was_last_large: AtomicBool,
    /// Held while a huge value is read. A store has dozens of reading threads while its disk is slow, and each read
    /// holds its value twice: compressed and whole.
    huge: Mutex<()>,
}

impl LargeFiles {
    pub(super) fn of(keyspace: &Keyspace) -> LargeFiles {
        LargeFiles { tree: Arc::new(TreeFiles::of(keyspace)), reads: Arc::default() }
    }

    /// Checks that the records have each flush of this keyspace, except perhaps the last one. Returns the newest batch
    /// of that one if they lack it.
    pub(super) fn unfinished_flush(&self, records: &TreeFiles) -> Result<Option<u64>, EngineError> {
        let count = self.tree.number(&COUNT_KEY)?;
        let expected = records.number(&COUNT_KEY)?;
        let flushed = self.tree.number(&FLUSHED_KEY)?;
        if count == expected {
            return Ok(None);
        }
        if count == expected + 1 && flushed > records.number(&FLUSHED_KEY)? {
            return Ok(Some(flushed));
        }
        let what = format!("the large values have {count} changes and their keys {expected}: files are missing or old");
        Err(EngineError::Damaged(what))
    }

    fn read(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let Some(entry) = self.tree.entry(key)? else { return Ok(None) };
        let is_huge = Pointer::of(&entry)?.is_some_and(|pointer| pointer.bytes as usize > HUGE_BYTES);
        let _one_at_a_time = if is_huge { Some(self.reads.huge.lock()) } else { None };
        self.tree.blobs.value_of(entry).map(Some)
    }

    /// The value of a stub.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.reads.was_last_large.store(true, Ordering::Relaxed);
        unless_damaged(self.read(key))
    }

    /// Looks here before the stub was read, if the last record was large. That saves a search in a store of large
    /// values. A value that is here has a stub, unless a buffer hides its key.
    pub(super) fn get_if_likely(&self, key: &[u8]) -> Option<Bytes> {
        if !self.reads.was_last_large.load(Ordering::Relaxed) {
            return None;
        }
        // After an error the caller reads the stub, and meets the error again.
        let value = self.read(key).ok().flatten();
        if value.is_none() {
            self.reads.was_last_large.store(false, Ordering::Relaxed);
        }
        value
    }

    /// What the changes of a flush mean for this keyspace.
    pub(super) fn changes_for(
        &self,
        changes: impl Iterator<Item = (Bytes, Option<Bytes>)>,
    ) -> Result<Vec<(Bytes, Option<Bytes>)>, EngineError> {
        let was_ever_written = self.tree.number(&COUNT_KEY)? > 0;
        let own = changes.filter_map(|(key, value)| {
            if is_large(&key, value.as_ref()) {
                return Some((key, value));
            }
            // An older large value must not outlive its stub. If the lookup fails, a needless tombstone does no harm.
            let has_older = was_ever_written && is_record(&key) && !matches!(self.tree.entry(&key), Ok(None));
            has_older.then_some((key, None))
        });
        Ok(own.collect())
    }
}

pub(super) fn is_record(key: &[u8]) -> bool {
    key[0] == Space::Data as u8
}

/// Whether the value goes into this keyspace, and leaves a stub.
pub(super) fn is_large(key: &[u8], value: Option<&Bytes>) -> bool {
    value.is_some_and(|value| value.len() >= LARGE_BYTES) && is_record(key)
}

/// Whether the value may stand for a large one. A caller may also have stored an empty value.
pub(super) fn may_be_stub(key: &[u8], stored: &[u8]) -> bool {
    stored.is_empty() && is_record(key)
}

/// Takes the result of reading a large value, and lets a damaged value count as missing.
pub(super) fn unless_damaged(read: Result<Option<Bytes>, EngineError>) -> Result<Option<Bytes>, EngineError> {
    match read {
        Err(EngineError::Damaged(what)) => {
            tracing::error!(what, "a large value is damaged. The node fetches it from its replicas: check this disk");
            Ok(None)
        }
        other => other,
    }
}
