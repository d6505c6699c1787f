//! Collects the states that several nodes have of one range of keys. The range ends where the shortest answer ends.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_store::RecordKey;
use dynamo_version::{Mode, SiblingSet};
use smallvec::SmallVec;

use crate::{Entry, Range};

pub(crate) struct Merge {
    pub range: Range,
    /// The bytes of all entries that have arrived.
    pub bytes: usize,
    keys: BTreeMap<Bytes, States>,
}

/// The different states of one key, each with its digest.
pub(crate) struct States {
    pub key: RecordKey,
    sets: SmallVec<[(u64, SiblingSet); 1]>,
}

impl Merge {
    pub fn new(range: Range) -> Self {
        Self { range, bytes: 0, keys: BTreeMap::new() }
    }

    /// Takes a response. Returns its entries that have only a digest, or `None` if the response is invalid.
    pub fn add(&mut self, entries: Vec<Entry>, cut: Option<Bytes>) -> Option<Vec<Entry>> {
        match cut {
            // The scan would never end.
            Some(cut) if cut <= self.range.after => return None,
            Some(cut) if self.covers(&cut) => self.range.until = Some(cut),
            _ => {}
        }
        let mut listed = Vec::new();
        for entry in entries {
            self.bytes += entry.key.len() + entry.set.len();
            if !self.lacks(&entry) {
                continue;
            }
            if entry.set.is_empty() { listed.push(entry) } else { self.insert(entry)? }
        }
        Some(listed)
    }

    fn insert(&mut self, Entry { key: encoded, digest, set }: Entry) -> Option<()> {
        if SiblingSet::digest(&set) != digest {
            return None;
        }
        let key = RecordKey::decode(&encoded).ok()?;
        let set = SiblingSet::decode(set).ok()?;
        self.keys.entry(encoded).or_insert_with(|| States { key, sets: SmallVec::new() }).sets.push((digest, set));
        Some(())
    }

    /// Whether the entry is in the range, and no node has sent its state yet.
    pub fn lacks(&self, entry: &Entry) -> bool {
        let has = |states: &States| states.sets.iter().any(|(digest, _)| *digest == entry.digest);
        self.covers(&entry.key) && !self.keys.get(&entry.key).is_some_and(has)
    }

    fn covers(&self, key: &Bytes) -> bool {
        *key > self.range.after && self.range.until.as_ref().is_none_or(|until| key <= until)
    }

    /// The keys of the range, in order.
    pub fn states(&self) -> impl Iterator<Item = &States> {
        self.keys.values().take_while(|states| self.covers(states.key.as_bytes()))
    }
}

impl States {
    pub fn merged(&self, mode: Mode) -> SiblingSet {
        let mut merged = SiblingSet::new();
        for (_, set) in &self.sets {
            merged.merge(set, mode);
        }
        merged
    }
}
