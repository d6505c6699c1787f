//! Sorted keys on disk, with little memory however many they are.

use std::path::Path;

use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode, config::FilterPolicy};

/// The size of the cache, and of each memtable. Writes wait while four of these are not flushed.
const MEMORY_BYTES: u64 = 4 << 20;

/// A database with one keyspace. That has no filters, because it is mostly read in order.
pub struct Keys {
    pub space: Keyspace,
    pub database: Database,
}

impl Keys {
    pub fn open(path: &Path) -> fjall::Result<Self> {
        let builder = Database::builder(path).cache_size(MEMORY_BYTES).worker_threads(1).manual_journal_persist(true);
        let database = builder.max_journaling_size(64 << 20).open()?;
        let options = KeyspaceCreateOptions::default().filter_policy(FilterPolicy::disabled());
        let space = database.keyspace("keys", || options.max_memtable_size(u64::MAX).manual_journal_persist(true))?;
        Ok(Self { space, database })
    }

    /// Stores a key, or removes it.
    pub fn set(&self, key: Vec<u8>, value: Option<&[u8]>) -> fjall::Result<()> {
        match value {
            Some(value) => self.space.insert(key, value)?,
            None => self.space.remove(key)?,
        }
        self.seal_if_full()
    }

    /// Has to follow each write.
    ///
    /// fjall would ask its worker to seal a full memtable, once for each write. A lone worker can then block on its own
    /// full queue, and the memtable grows without end.
    pub fn seal_if_full(&self) -> fjall::Result<()> {
        if self.database.write_buffer_size() > MEMORY_BYTES * (1 + self.space.sealed_memtable_count() as u64) {
            // A flushed memtable must not be ahead of the journal, whose older values a restart would replay.
            self.database.persist(PersistMode::SyncData)?;
            self.space.rotate_memtable()?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_stays_bounded_while_keys_come_faster_than_they_are_merged() {
        let folder = tempfile::tempdir().unwrap();
        let keys = Keys::open(folder.path()).unwrap();
        for number in 0..150_000_u64 {
            keys.set(number.reverse_bits().to_be_bytes().into(), Some(&[7; 256])).unwrap();
            assert!(keys.database.write_buffer_size() < 6 * MEMORY_BYTES, "at key {number}");
        }
        assert_eq!(keys.space.len().unwrap(), 150_000);
    }
}
