//! Writes the frozen write buffers into sorted files: one new run in level 0 of each tree that they change.
//!
//! The run of the records comes last, and names the newest batch in it. So a flush counts completely or not at all, and
//! an opening knows from which batch on it needs the log.
//!
//! This uses the calls with which lsm-tree flushes its own memtables. fjall's ingestion would write files whose filters
//! are not kept in memory, and let a hundred times as many lookups pass.

use std::{collections::BTreeMap, sync::atomic::Ordering};

use bytes::Bytes;
use fjall::{AbstractTree, Database, Keyspace};
use lsm_tree::{InternalValue, SeqNo, ValueType};

use super::{
    EngineError, Flush, Space, compaction,
    database::{LEVEL_0_RUNS_MAX, OpenDatabase, POLL_INTERVAL},
    large_values::{self, COUNT_KEY},
};

/// A key below all spaces. It belongs to none of them, so no read finds it.
const LOWEST_KEY: [u8; 1] = [0];
/// The same above all spaces.
const HIGHEST_KEY: [u8; 1] = [0xff];
/// Its value names the log's record of the newest batch in a tree. It belongs to no space either.
pub(super) const FLUSHED_KEY: [u8; 1] = [0xfe];

/// Entries whose keys belong to no space.
pub(super) type OwnKeys = BTreeMap<&'static [u8], Bytes>;

/// A file with these spans all keys. [`super::steps`] needs that.
pub(super) fn outermost_keys() -> OwnKeys {
    OwnKeys::from([(&LOWEST_KEY[..], Bytes::new()), (&HIGHEST_KEY[..], Bytes::new())])
}

fn number(value: u64) -> Bytes {
    Bytes::copy_from_slice(&value.to_le_bytes())
}

/// Adds a run to level 0, durably. `changes` are in the order of their keys.
pub(super) fn write_run(
    database: &Database,
    keyspace: &Keyspace,
    mut own_keys: OwnKeys,
    changes: impl Iterator<Item = (Bytes, Option<Bytes>)>,
) -> Result<(), EngineError> {
    let above_spaces = own_keys.split_off(&[Space::ALL[0] as u8][..]);
    let as_changes = |keys: OwnKeys| keys.into_iter().map(|(key, value)| (Bytes::from_static(key), Some(value)));
    let sequence = database.supervisor.seqno.next();
    let entries = as_changes(own_keys).chain(changes).chain(as_changes(above_spaces)).map(|(key, value)| {
        let kind = if value.is_some() { ValueType::Value } else { ValueType::Tombstone };
        Ok(InternalValue::from_components(key, value.unwrap_or_default(), sequence, kind))
    });
    let (tables, blob_files) = keyspace.tree.flush_to_tables(entries)?.expect("lsm-tree writes each stream");
    Ok(keyspace.tree.register_tables(&tables, blob_files.as_deref(), None, &[], SeqNo::MAX)?)
}

impl OpenDatabase {
    /// Flushes the frozen buffers.
    pub(super) fn flush_frozen(&self) -> Result<(), EngineError> {
        self.wait_for_level_0()?;
        let _flushing = self.flushing.lock();
        self.write_frozen(None)
    }

    /// Flushes all buffers. The keyspace gets a new run even if they are empty, and that spans all keys.
    pub(super) fn flush(&self, keyspace: &Keyspace) -> Result<(), EngineError> {
        self.flush_with(keyspace, outermost_keys())
    }

    /// The same with these keys in the keyspace's run.
    pub(super) fn flush_with(&self, keyspace: &Keyspace, keys: OwnKeys) -> Result<(), EngineError> {
        self.wait_for_level_0()?;
        self.write_all(Some((keyspace, keys)))
    }

    /// Flushes all buffers, however full level 0 is.
    pub(super) fn empty_buffers(&self) -> Result<(), EngineError> {
        self.write_all(None)
    }

    fn write_all(&self, more_keys: Option<(&Keyspace, OwnKeys)>) -> Result<(), EngineError> {
        let _flushing = self.flushing.lock();
        while !self.write_path.freeze()? {
            self.write_frozen(None)?;
        }
        self.write_frozen(more_keys)
    }

    /// The caller holds `flushing`. After an error the database takes no more commits.
    fn write_frozen(&self, more_keys: Option<(&Keyspace, OwnKeys)>) -> Result<(), EngineError> {
        self.check()?;
        self.failing_on_error(|| {
            let flush = self.write_path.begin_flush()?;
            let mut for_records = OwnKeys::new();
            let mut for_large = OwnKeys::new();
            if let Some((keyspace, keys)) = more_keys {
                *(if *keyspace == self.records { &mut for_records } else { &mut for_large }) = keys;
            }
            for_records.extend(self.write_large_values(&flush, for_large)?);
            self.write_records(&flush, for_records)?;
            self.write_path.end_flush(flush);
            Ok(())
        })?;
        self.flushes.fetch_add(1, Ordering::Release);
        self.workers.on_flushed();
        Ok(())
    }

    /// Returns the count that the records have to store, if theirs differs now.
    fn write_large_values(&self, flush: &Flush, mut own_keys: OwnKeys) -> Result<OwnKeys, EngineError> {
        let files = self.write_path.files();
        let (Some(keyspace), Some(large)) = (&self.large_values, &files.large) else { return Ok(OwnKeys::new()) };
        let count_of_records = files.records.number(&COUNT_KEY)?;
        // After a crash within a flush, this is one ahead already.
        let mut count = large.tree.number(&COUNT_KEY)?;

        let changes = large.changes_for(flush.changes())?;
        if let Some(last) = flush.last().filter(|_| !changes.is_empty()) {
            count = count_of_records + 1;
            own_keys.extend([(&COUNT_KEY[..], number(count)), (&FLUSHED_KEY[..], last.encode())]);
        }
        drop(files);
        if !own_keys.is_empty() {
            self.add_run(keyspace, own_keys, changes.into_iter())?;
        }
        Ok(OwnKeys::from_iter((count != count_of_records).then(|| (&COUNT_KEY[..], number(count)))))
    }

    fn write_records(&self, flush: &Flush, mut own_keys: OwnKeys) -> Result<(), EngineError> {
        own_keys.extend(flush.last().map(|last| (&FLUSHED_KEY[..], last.encode())));
        if own_keys.is_empty() {
            return Ok(());
        }
        if self.write_path.files().records.tables().next().is_none() {
            // With these the last level spans all keys, so a step can bring each file into it.
            own_keys.extend(outermost_keys());
        }
        let has_stubs = self.large_values.is_some();
        let changes = flush.changes().map(|(key, value)| {
            if has_stubs && large_values::is_large(&key, value.as_ref()) {
                (key, Some(Bytes::new()))
            } else {
                (key, value)
            }
        });
        self.add_run(&self.records, own_keys, changes)
    }

    fn add_run(
        &self,
        keyspace: &Keyspace,
        own_keys: OwnKeys,
        changes: impl Iterator<Item = (Bytes, Option<Bytes>)>,
    ) -> Result<(), EngineError> {
        write_run(&self.database, keyspace, own_keys, changes)?;
        self.publish(keyspace);
        self.workers.look_for_merges(keyspace);
        Ok(())
    }

    /// Waits while merges are behind. Each run of level 0 costs every read a lookup.
    fn wait_for_level_0(&self) -> Result<(), EngineError> {
        while let Some(keyspace) = self.keyspaces().find(|keyspace| keyspace.tree.l0_run_count() > LEVEL_0_RUNS_MAX) {
            self.check()?;
            if self.merges.is_closing.load(Ordering::Acquire) {
                return Err(EngineError::GaveUp);
            }
            // Only a flush makes the merging threads look. If the levels were busy then, no merge would come any more.
            self.merge_automatically(keyspace)?;
            compaction::relieve_level_0(self, keyspace)?;
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}
