//! What clients did and saw, and which write causally follows which. The checkers take this as the truth.
//!
//! Causality follows from what clients were shown, and not from what contexts claim. A write follows the writes whose
//! values or deletes were in the responses that gave its client the context, and everything that those follow.

use std::{
    collections::{BTreeMap, BinaryHeap},
    rc::Rc,
};

use bytes::Bytes;
use dynamo_version::{Actor, Dot, Timestamp};

/// The number of an attempt to write. The written value contains it.
pub type WriteId = u32;

/// The writes that a client has seen.
pub type Seen = Rc<[WriteId]>;

/// What a client knows about an attempt to write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteOutcome {
    /// There was no response, or one that says that the write may have happened.
    Unknown,
    /// The write was acknowledged.
    Acknowledged,
    /// The write was refused before anything was written.
    NotWritten,
}

/// An attempt to write.
#[derive(Debug, Clone)]
pub struct WriteRecord {
    /// The number of the client that has written.
    pub client: u8,
    /// The key's number in the run.
    pub key: u16,
    /// Whether it is a delete.
    pub delete: bool,
    /// The writes that the client had seen when it got its context.
    pub seen: Seen,
    /// When it was sent.
    pub began_us: u64,
    /// When the client got the response. None if it did not get one.
    pub ended_us: Option<u64>,
    /// What the client has learnt about the write.
    pub outcome: WriteOutcome,
    /// The version that was minted for it.
    pub minted: Option<Minted>,
    /// What the client could expect when the write began. See `check/availability.rs`.
    pub guarantee: Guarantee,
    /// The error that the client got.
    pub refused: Option<String>,
}

impl WriteRecord {
    pub(crate) fn is_acknowledged_before(&self, at_us: u64) -> bool {
        self.outcome == WriteOutcome::Acknowledged && self.ended_us.is_some_and(|ended_us| ended_us < at_us)
    }
}

/// The version that a write became.
#[derive(Debug, Clone, Copy)]
pub struct Minted {
    /// The version's dot.
    pub dot: Dot,
    /// The timestamp, which decides in last-write-wins buckets.
    pub timestamp: Timestamp,
    /// When it was minted.
    pub at_us: u64,
}

/// A tombstone that replicas may remove from now on.
#[derive(Debug, Clone, Copy)]
pub struct Collected {
    /// The delete's timestamp.
    pub timestamp: Timestamp,
    /// The delete's dot.
    pub dot: Dot,
    /// When the first replica was asked to remove it.
    pub at_us: u64,
}

/// What a client can expect of a write, given which nodes it can reach.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Guarantee {
    /// Nothing, because the network or the nodes are changing, or have just changed.
    None,
    /// The write succeeds: W nodes can be reached, and have been for a while.
    Succeeds,
    /// The write is refused at once: it is strict, and its replicas have been out of reach for a while.
    FailsAtOnce,
}

/// A read that was answered.
#[derive(Debug, Clone)]
pub struct ReadRecord {
    /// The number of the client that has read.
    pub client: u8,
    /// The key's number in the run.
    pub key: u16,
    /// When it was sent.
    pub began_us: u64,
    /// When it was answered.
    pub ended_us: u64,
    /// The writes whose values or deletes were found.
    pub found: Seen,
    /// Values that belong to no write of the key, as they were returned.
    pub strange: Vec<Bytes>,
}

/// What a backup has of a key.
#[derive(Debug, Clone)]
pub struct BackedUp {
    /// The key's number in the run.
    pub key: u16,
    /// When the backup began.
    pub began_us: u64,
    /// When it had read the key.
    pub ended_us: u64,
    /// The writes whose values it has.
    pub found: Vec<WriteId>,
    /// The writes for which it promises nothing, because too many of their copies may have been out of reach. Sorted.
    pub excused: Vec<WriteId>,
}

/// A key whose state a restore has replaced.
#[derive(Debug, Clone, Copy)]
pub struct Restored {
    /// The key's number in the run.
    pub key: u16,
    /// When the restore of the key began.
    pub began_us: u64,
    /// When it succeeded.
    pub ended_us: u64,
}

/// Two writes of a key that got the same dot.
#[derive(Debug)]
pub(crate) struct MintedTwice {
    pub key: u16,
    pub dot: Dot,
    pub first: WriteId,
    pub second: WriteId,
}

/// The history of a run.
#[derive(Debug, Default)]
pub struct History {
    /// All attempts, by number.
    pub writes: Vec<WriteRecord>,
    /// All answered reads.
    pub reads: Vec<ReadRecord>,
    /// All keys of all backups.
    pub backed_up: Vec<BackedUp>,
    /// All keys that were restored.
    pub restored: Vec<Restored>,
    dots: BTreeMap<(u16, Dot), WriteId>,
    pub(crate) minted_twice: Vec<MintedTwice>,
    /// Reads that were refused.
    pub failed_reads: u32,
    /// Tombstones that were confirmed for collection, by key.
    pub collected: BTreeMap<u16, Vec<Collected>>,
    /// With `one-fsync`: when a power failure first took a replica's unsynced copy of a write.
    pub lost_copies: BTreeMap<WriteId, u64>,
}

/// The value of a write. It begins with the write's number.
pub fn value_of(write: WriteId, bytes: u32) -> Bytes {
    let mut value = vec![b'.'; bytes as usize];
    value[..4].copy_from_slice(b"w:\0\0");
    value[4..8].copy_from_slice(&write.to_be_bytes());
    Bytes::from(value)
}

impl History {
    /// Whether fewer than W replicas may have the write at this time. It has to survive, but a strict read may miss it.
    pub fn has_lost_a_copy(&self, write: WriteId, at_us: u64) -> bool {
        self.lost_copies.get(&write).is_some_and(|lost_us| *lost_us <= at_us)
    }

    /// Records the beginning of an attempt to write. Returns its number.
    pub fn begin_write(&mut self, record: WriteRecord) -> WriteId {
        self.writes.push(record);
        (self.writes.len() - 1) as WriteId
    }

    /// An attempt by its number.
    pub fn write(&self, id: WriteId) -> &WriteRecord {
        &self.writes[id as usize]
    }

    /// Records the version that was minted for a write.
    pub fn minted(&mut self, id: WriteId, minted: Minted) {
        let key = self.write(id).key;
        if let Some(first) = self.dots.insert((key, minted.dot), id) {
            self.minted_twice.push(MintedTwice { key, dot: minted.dot, first, second: id });
        }
        // If it was minted twice, the first time counts.
        let before = self.writes[id as usize].minted.map_or(minted.at_us, |before| before.at_us);
        let record = &mut self.writes[id as usize];
        record.minted = Some(Minted { at_us: before, ..minted });
    }

    /// Records that a replica is asked to remove a tombstone.
    pub fn collects(&mut self, key: u16, collected: Collected) {
        let known = self.collected.entry(key).or_default();
        if !known.iter().any(|known| known.dot == collected.dot) {
            known.push(collected);
        }
    }

    /// The write that has this dot.
    pub fn write_of(&self, key: u16, dot: &Dot) -> Option<WriteId> {
        self.dots.get(&(key, *dot)).copied()
    }

    /// How many versions of a key were minted.
    pub fn versions(&self, key: u16) -> usize {
        let first = Actor { node: 0, incarnation: 0, key_epoch: 0 };
        let last = Actor { node: u128::MAX, incarnation: u64::MAX, key_epoch: u64::MAX };
        let range = (key, Dot { actor: first, counter: 0 })..=(key, Dot { actor: last, counter: u64::MAX });
        self.dots.range(range).count()
    }

    /// The write that a value belongs to, if it is one of this key.
    pub fn write_in(&self, key: u16, value: &[u8]) -> Option<WriteId> {
        let number = value.get(..8)?.strip_prefix(b"w:\0\0")?;
        let id = WriteId::from_be_bytes(number.try_into().ok()?);
        let known = self.writes.get(id as usize)?;
        (known.key == key && !known.delete && value[8..].iter().all(|byte| *byte == b'.')).then_some(id)
    }

    /// All writes that these causally follow, themselves included, sorted.
    pub fn past_of(&self, writes: &[WriteId]) -> Vec<WriteId> {
        self.past_from(writes, 0)
    }

    /// As [`History::past_of`], but only the writes from number `first` on. A write only follows writes with lower
    /// numbers.
    pub fn past_from(&self, writes: &[WriteId], first: WriteId) -> Vec<WriteId> {
        let mut past: Vec<WriteId> = Vec::new();
        // Takes the highest number first. All followers of a write are then done before it, and equal numbers are
        // adjacent.
        let mut heap = BinaryHeap::from(writes.to_vec());
        while let Some(next) = heap.pop() {
            if next < first {
                break;
            }
            if past.last() == Some(&next) {
                continue;
            }
            past.push(next);
            heap.extend(self.write(next).seen.iter().copied());
        }
        past.reverse();
        past
    }

    /// Whether `later` causally follows `earlier`, or is it.
    pub fn follows(&self, later: WriteId, earlier: WriteId) -> bool {
        self.past_from(&[later], earlier).first() == Some(&earlier)
    }

    /// Writes of each key, by number.
    pub fn by_key(&self, keys: u16) -> Vec<Vec<WriteId>> {
        let mut by_key = vec![Vec::new(); usize::from(keys)];
        for (id, write) in self.writes.iter().enumerate() {
            by_key[usize::from(write.key)].push(id as WriteId);
        }
        by_key
    }

    /// How many writes were acknowledged.
    pub fn acknowledged(&self) -> usize {
        self.writes.iter().filter(|write| write.outcome == WriteOutcome::Acknowledged).count()
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// A write of key 0 that has seen these writes.
    pub fn write(seen: &[WriteId]) -> WriteRecord {
        WriteRecord {
            client: 0,
            key: 0,
            delete: false,
            seen: seen.into(),
            began_us: 0,
            ended_us: None,
            outcome: WriteOutcome::Unknown,
            minted: None,
            guarantee: Guarantee::None,
            refused: None,
        }
    }

    /// A history of acknowledged writes of key 0. Each entry lists what the write has seen.
    pub fn history(writes: &[&[WriteId]]) -> History {
        let mut history = History::default();
        for (at, seen) in writes.iter().enumerate() {
            let began_us = at as u64 * 10;
            let ended_us = Some(at as u64 * 10 + 5);
            history.begin_write(WriteRecord { outcome: WriteOutcome::Acknowledged, began_us, ended_us, ..write(seen) });
        }
        history
    }

    #[test]
    fn the_past_is_transitive() {
        let history = history(&[&[], &[0], &[], &[1, 2], &[2]]);
        assert_eq!(history.past_of(&[3]), [0, 1, 2, 3]);
        assert_eq!(history.past_of(&[1, 4]), [0, 1, 2, 4]);
        assert!(history.follows(3, 0) && history.follows(3, 3));
        assert!(!history.follows(4, 0) && !history.follows(0, 3));
    }

    #[test]
    fn a_value_names_its_write_and_a_changed_one_none() {
        let history = history(&[&[], &[]]);
        let value = value_of(1, 16);
        assert_eq!(history.write_in(0, &value), Some(1));
        assert_eq!(history.write_in(1, &value), None, "of another key");
        assert_eq!(history.write_in(0, &value_of(2, 16)), None, "nobody wrote it");
        let mut changed = value.to_vec();
        changed[12] ^= 1;
        assert_eq!(history.write_in(0, &changed), None);
        assert_eq!(history.write_in(0, b"w:"), None);
    }
}
