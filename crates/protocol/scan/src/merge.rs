//! Collects the states that several nodes have of one range of keys. The range ends where the shortest response ends,
//! because later keys were not read at every node.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_store::RecordKey;
use dynamo_version::{Mode, SiblingSet};
use smallvec::SmallVec;

use crate::{Entry, Range};

/// The states that have arrived for a range.
pub(crate) struct Merge {
    pub range: Range,
    /// The bytes of all entries that have arrived.
    pub bytes: usize,
    keys: BTreeMap<Bytes, States>,
}

/// The different states of one key.
pub(crate) struct States {
    pub key: RecordKey,
    states: SmallVec<State, 1>,
}

struct State {
    digest: u64,
    set: SiblingSet,
}

impl Merge {
    pub fn new(range: Range) -> Self {
        Self { range, bytes: 0, keys: BTreeMap::new() }
    }

    /// Takes a response, whose sender has read up to `cut`. Returns the entries that have only the digest of an unknown
    /// state, or `None` if the response is invalid.
    pub fn add(&mut self, entries: Vec<Entry>, cut: Option<Bytes>) -> Option<Vec<Entry>> {
        if let Some(cut) = cut {
            // Without progress, the scan would never end.
            if cut <= self.range.after {
                return None;
            }
            if self.covers(&cut) {
                self.range.until = Some(cut);
            }
        }

        let mut to_fetch = Vec::new();
        for entry in entries {
            self.bytes += entry.key.len() + entry.set.len();
            if !self.lacks(&entry) {
                continue;
            }
            if entry.set.is_empty() {
                to_fetch.push(entry);
            } else {
                self.insert(entry)?;
            }
        }
        Some(to_fetch)
    }

    /// Returns `None` if the entry is damaged.
    fn insert(&mut self, Entry { key: encoded_key, digest, set }: Entry) -> Option<()> {
        if SiblingSet::digest(&set) != digest {
            return None;
        }
        let key = RecordKey::decode(&encoded_key).ok()?;
        let set = SiblingSet::decode(set).ok()?;
        let known = self.keys.entry(encoded_key).or_insert_with(|| States { key, states: SmallVec::new() });
        known.states.push(State { digest, set });
        Some(())
    }

    /// Whether the entry is in the range, and no node has sent its state yet.
    pub fn lacks(&self, entry: &Entry) -> bool {
        let has_state = |known: &States| known.states.iter().any(|state| state.digest == entry.digest);
        self.covers(&entry.key) && !self.keys.get(&entry.key).is_some_and(has_state)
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
        for state in &self.states {
            merged.merge(&state.set, mode);
        }
        merged
    }
}
