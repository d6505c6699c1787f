//! Keeps large records in a second keyspace, whose compactions move only the keys. fjall writes the values once, into
//! blob files. A file's live values [are copied](super::blob_files) only when much of it is dead.
//!
//! Such a record leaves an empty value, its *stub*, among the other records. So one ordered read finds both kinds. A
//! batch changes both keyspaces atomically. If a stub's value is missing or damaged, a read returns the stub. That is
//! no valid record, so the store reports damage, and the node mends the record from its replicas.
//!
//! The keyspaces are flushed at different times. So a damaged journal can take a batch from one and not from the other,
//! and the store's own count of commits would not show it. Both keyspaces count the batches that they share, and a
//! database whose counts differ is not opened.

use std::{
    path::Path,
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};

use bytes::Bytes;
use fjall::{CompressionType, Database, Keyspace, KvSeparationOptions, OwnedWriteBatch, UserValue};

use super::{
    EngineError, Space,
    database::{compressed_options, engine_error, flush},
    presence,
    read_permits::ReadPermits,
    stored_settings,
};

const KEYSPACE: &str = "large-values";
/// The key of the count. It belongs to no space. It is also the entry that lasts: fjall deletes a journal only if each
/// keyspace's files have an entry that is as new, and compactions remove tombstones.
const COUNT_KEY: [u8; 2] = [0, 1];
/// Smaller values would make too many keys: each rewrite of blob files rewrites the keys, too.
const LARGE_BYTES: usize = 4096;
pub(super) const BLOB_FILE_BYTES: u64 = 32 << 20;
/// A blob file is rewritten when this share of it is dead. A higher share takes more space and saves writes.
pub(super) const DEAD_SHARE: f64 = 0.35;

pub(super) struct LargeValues {
    pub keyspace: Keyspace,
    /// The batches that have changed this keyspace.
    batches: AtomicU64,
    /// Whether the last read of a record has found it here.
    was_last_read_large: AtomicBool,
    read_permits: ReadPermits,
}

impl LargeValues {
    /// Opens the keyspace, or creates it. An interrupted creation is repeated.
    pub(super) fn open(
        database: &Database,
        records: &Keyspace,
        folder: &Path,
        memtable_bytes: u64,
    ) -> Result<LargeValues, EngineError> {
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
            compressed_options(memtable_bytes).with_kv_separation(Some(blobs))
        };
        let keyspace = database.keyspace(KEYSPACE, options).map_err(engine_error)?;

        let batches = count_in(&keyspace)?;
        let expected = count_in(records)?;
        if batches != expected {
            return Err(EngineError::Damaged(format!(
                "the large values have {batches} batches and their keys {expected}: a journal is damaged or missing"
            )));
        }

        if is_new {
            // The file that says that the keyspace exists comes last, when the keyspace is durable.
            dynamo_files::sync_name(keyspace.path())?;
            flush(database, &keyspace)?;
            presence::note_large_values(folder)?;
        }
        Ok(LargeValues {
            keyspace,
            batches: AtomicU64::new(batches),
            was_last_read_large: AtomicBool::new(false),
            read_permits: ReadPermits::default(),
        })
    }

    fn read(&self, key: &[u8]) -> fjall::Result<Option<UserValue>> {
        let size = || self.keyspace.size_of(key).ok().flatten().map_or(0, |bytes| bytes as usize);
        self.read_permits.run(size, || self.keyspace.get(key))
    }

    /// The value of a stub.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.was_last_read_large.store(true, Ordering::Relaxed);
        unless_damaged(self.read(key))
    }

    /// Looks here before the stub was read, if the last record was large. That saves a search in a store of large
    /// values. A value that is here has a stub, because one batch changes both.
    pub(super) fn get_if_likely(&self, key: &[u8]) -> Option<Bytes> {
        if !self.was_last_read_large.load(Ordering::Relaxed) {
            return None;
        }
        // After an error the caller reads the stub, and meets the error again.
        let value = self.read(key).ok().flatten();
        if value.is_none() {
            self.was_last_read_large.store(false, Ordering::Relaxed);
        }
        value.map(Bytes::from)
    }

    /// Adds to a batch what the changes mean for this keyspace, and replaces their large values by stubs.
    pub(super) fn separate(&self, changes: &mut Vec<(Bytes, Option<Bytes>)>, batch: &mut OwnedWriteBatch) {
        assert!(batch.is_empty(), "only large values decide whether the batch counts");
        let batches_before = self.batches.load(Ordering::Relaxed);
        for (key, value) in changes.iter_mut().filter(|(key, _)| is_record(key)) {
            if let Some(large) = value.as_mut().filter(|value| value.len() >= LARGE_BYTES) {
                // This leaves the stub in `changes`.
                batch.insert(&self.keyspace, key.clone(), std::mem::take(large));
            } else if batches_before > 0 && self.keyspace.contains_key(&*key).unwrap_or(true) {
                // An older large value must not outlive its stub. If the lookup fails, a needless removal does no harm.
                batch.remove(&self.keyspace, key.clone());
            }
        }

        // Both keyspaces get the same count, so that an opening notices if one of them has lost the batch.
        if !batch.is_empty() {
            self.batches.store(batches_before + 1, Ordering::Relaxed);
            let count = Bytes::copy_from_slice(&(batches_before + 1).to_le_bytes());
            batch.insert(&self.keyspace, COUNT_KEY, count.clone());
            changes.push((Bytes::from_static(&COUNT_KEY), Some(count)));
        }
    }
}

fn count_in(keyspace: &Keyspace) -> Result<u64, EngineError> {
    let stored = keyspace.get(COUNT_KEY).map_err(engine_error)?;
    Ok(stored.and_then(|count| count.first_chunk().copied()).map_or(0, u64::from_le_bytes))
}

fn is_record(key: &[u8]) -> bool {
    key[0] == Space::Data as u8
}

/// Whether the value may stand for a large one. A caller may also have stored an empty value.
pub(super) fn may_be_stub(key: &[u8], stored: &[u8]) -> bool {
    stored.is_empty() && is_record(key)
}

/// Takes the result of reading a large value, and lets a damaged value count as missing.
pub(super) fn unless_damaged(read: fjall::Result<Option<UserValue>>) -> Result<Option<Bytes>, EngineError> {
    match read.map_err(engine_error) {
        Err(EngineError::Damaged(what)) => {
            tracing::error!(what, "a large value is damaged. The node fetches it from its replicas: check this disk");
            Ok(None)
        }
        other => other.map(|value| value.map(Bytes::from)),
    }
}
