//! The changes of a batch that is being planned. Its later operations read them in place of the engine's values.

use bytes::Bytes;
use dynamo_engine::{Change, Space};
use hashbrown::{HashTable, hash_table::Entry};
use xxhash_rust::xxh3::xxh3_64;

pub(super) struct Overlay {
    /// One for each key, in the order of their first changes.
    changes: Vec<Change>,
    /// The hash of each key, and the index of its change.
    indexes: HashTable<(u64, usize)>,
}

impl Overlay {
    pub fn with_capacity(changes: usize) -> Overlay {
        Overlay { changes: Vec::with_capacity(2 * changes + 2), indexes: HashTable::with_capacity(changes) }
    }

    /// The new value of a key, if the batch changes it. `Some(None)` is a removal.
    pub fn get(&self, space: Space, key: &[u8]) -> Option<&Option<Bytes>> {
        let is_wanted = |&(_, index): &(u64, usize)| is_of(&self.changes[index], space, key);
        self.indexes.find(xxh3_64(key), is_wanted).map(|&(_, index)| &self.changes[index].value)
    }

    /// Sets or removes a key. An earlier change goes with its key, which may share the memory of its value.
    pub fn set(&mut self, space: Space, key: Bytes, value: Option<Bytes>) {
        let hash = xxh3_64(&key);
        let is_wanted = |&(_, index): &(u64, usize)| is_of(&self.changes[index], space, &key);
        match self.indexes.entry(hash, is_wanted, |&(hash, _)| hash) {
            Entry::Occupied(earlier) => self.changes[earlier.get().1] = Change { space, key, value },
            Entry::Vacant(free) => {
                free.insert((hash, self.changes.len()));
                self.changes.push(Change { space, key, value });
            }
        }
    }

    pub fn changes(&self) -> &[Change] {
        &self.changes
    }

    pub fn into_changes(self) -> Vec<Change> {
        self.changes
    }
}

fn is_of(change: &Change, space: Space, key: &[u8]) -> bool {
    change.space == space && change.key == key
}
