//! Finds out how far a read can go before it has passed many deleted keys.
//!
//! fjall's iterators skip tombstones silently, and can't be interrupted. So a read goes through its
//! range in windows. This module finds a window's end by looking into the memtables, and into the files that have
//! tombstones. It only chooses the end: what the read returns does not depend on it.

use std::{
    collections::VecDeque,
    ops::Range,
    sync::{Arc, Weak},
};

use bytes::Bytes;
use fjall::{AbstractTree, Keyspace};
use lsm_tree::{InternalValue, Memtable, SeqNo, UserKey, ValueType};
use parking_lot::Mutex;

use super::gaps::successor;

/// A file with fewer tombstones is not looked into.
const TOMBSTONES_MIN: u64 = 32;
/// The active memtable, and those that may wait for a flush.
const MEMTABLES: usize = 4;

/// A window ends where one memtable, or one run of files, reaches one of these limits.
#[derive(Clone, Copy)]
pub(super) struct WindowLimits {
    /// Tombstones, and older versions of a key.
    pub dead: usize,
    /// Other entries.
    pub live: usize,
    /// The bytes of those.
    pub bytes: usize,
}

/// The latest memtables, newest first. fjall gives out only the active one.
#[derive(Default)]
pub(super) struct RecentMemtables(Mutex<VecDeque<Weak<Memtable>>>);

impl RecentMemtables {
    /// Call it before each commit.
    pub(super) fn remember_active(&self, keyspace: &Keyspace) {
        let active = Arc::downgrade(&keyspace.tree.active_memtable());
        let mut known = self.0.lock();
        if known.front().is_none_or(|newest| !newest.ptr_eq(&active)) {
            known.truncate(MEMTABLES - 1);
            known.push_front(active);
        }
    }

    fn unflushed(&self, keyspace: &Keyspace) -> Vec<Arc<Memtable>> {
        let active = keyspace.tree.active_memtable();
        let sealed = keyspace.sealed_memtable_count();
        let known = self.0.lock();
        let older = known.iter().filter_map(Weak::upgrade).filter(|older| older.id() != active.id());
        older.take(sealed).chain([active.clone()]).collect()
    }
}

/// The part of a range that a read passes next.
pub(super) struct ScanWindow {
    pub keys: Range<Bytes>,
    /// The entries that were looked at.
    pub entries: usize,
    backward: bool,
}

impl ScanWindow {
    /// The whole range, which must not be empty.
    pub(super) fn whole(keys: Range<Bytes>, backward: bool) -> ScanWindow {
        ScanWindow { keys, entries: 0, backward }
    }

    /// Shortens it to the limits. At least one key stays in it.
    pub(super) fn shorten(&mut self, keyspace: &Keyspace, memtables: &RecentMemtables, limits: WindowLimits) {
        let version = keyspace.tree.current_version();
        // The last level has the most keys for its range. It ends the window early, which saves work in the others.
        for level in (0..version.level_count()).rev().filter_map(|level| version.level(level)) {
            for run in level.iter() {
                let Some((first, last)) = run.range_overlap_indexes(&self.keys) else { continue };
                let keys = UserKey::from(self.keys.start.clone())..UserKey::from(self.keys.end.clone());
                let files = run[first..=last].iter().filter(|file| file.tombstone_count() >= TOMBSTONES_MIN);
                // The read itself reports a damaged file.
                self.shorten_by(files.flat_map(|file| file.range(keys.clone())).map(Result::ok), limits);
            }
        }
        for memtable in memtables.unflushed(keyspace) {
            let first_of = |key: &Bytes| InternalValue::from_components(key.clone(), [], SeqNo::MAX, ValueType::Value);
            let entries = memtable.items.range(first_of(&self.keys.start).key..first_of(&self.keys.end).key);
            let entries = entries.map(|entry| InternalValue { key: entry.key().clone(), value: entry.value().clone() });
            self.shorten_by(entries.map(Some), limits);
        }
    }

    /// Ends the window at the entry with which one source reaches a limit. `None` is an entry that can't be read.
    fn shorten_by(
        &mut self,
        mut entries: impl DoubleEndedIterator<Item = Option<InternalValue>>,
        mut left: WindowLimits,
    ) {
        let mut previous_key: Option<UserKey> = None;
        while let Some(entry) = if self.backward { entries.next_back() } else { entries.next() }.flatten() {
            self.entries += 1;
            // The window ends one entry after the limit on bytes. That entry shows whether the page is the last one.
            let has_bytes = left.bytes > 0;
            if entry.is_tombstone() || previous_key.as_ref() == Some(&entry.key.user_key) {
                left.dead -= 1;
            } else {
                left.live -= 1;
                left.bytes = left.bytes.saturating_sub(entry.key.user_key.len() + entry.value.len());
            }
            let key = previous_key.insert(entry.key.user_key);
            if left.dead == 0 || left.live == 0 || !has_bytes {
                if self.backward {
                    self.keys.start = Bytes::copy_from_slice(key);
                } else {
                    self.keys.end = successor(key);
                }
                return;
            }
        }
    }
}
