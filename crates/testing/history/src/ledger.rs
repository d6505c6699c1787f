//! Remembers the acknowledged writes of each key, to find lost ones later. It is for loads that overwrite keys at
//! full speed: unlike a [`History`](crate::History), it takes constant memory for each key, and checks only the end.
//!
//! Each write has a timestamp, which is a sequence number. Timestamps rise in the order in which writes begin. If one
//! write had ended before another began, the later one wins. If both were under way at once, either may win.
//!
//! So an acknowledged write sets its key's watermark: the oldest write of the key that was under way when it began.
//! Every write below the watermark had ended before the acknowledged write began. If only such a write is found later,
//! the acknowledged one is lost.
//!
//! A failed write may become visible at any time, so it counts as under way for ever.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

/// The state of one key.
#[derive(Debug, Default, Clone)]
struct Entry {
    /// If all timestamps that are found are below this, a write was lost. 0: no write was acknowledged.
    watermark: u64,
    /// The timestamps of writes without a response, oldest first.
    under_way: Vec<u64>,
}

/// The state of all keys. A lock is held for a few instructions, and two clients rarely write the same key at once.
#[derive(Debug)]
pub struct Ledger {
    timestamps: AtomicU64,
    entries: Vec<Mutex<Entry>>,
}

/// A write that has begun.
#[derive(Debug)]
pub struct Write {
    key: u64,
    timestamp: u64,
    watermark: u64,
}

impl Write {
    /// The timestamp with which the value begins.
    pub fn timestamp(&self) -> u64 {
        self.timestamp
    }
}

/// What is wrong with a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// The key has no value.
    Absent,
    /// Every write that was found had ended before the acknowledged write began.
    Older,
    /// A value does not belong to this key.
    Foreign,
}

impl Ledger {
    /// Nothing was written yet.
    pub fn new(keys: u64) -> Self {
        Self { timestamps: AtomicU64::new(0), entries: (0..keys).map(|_| Mutex::default()).collect() }
    }

    /// The number of keys.
    pub fn keys(&self) -> u64 {
        self.entries.len() as u64
    }

    /// Call this before a write is sent.
    pub fn begin(&self, key: u64) -> Write {
        let mut entry = self.entries[key as usize].lock();
        // Taken under the lock, so that the entry's timestamps are in order.
        let timestamp = self.timestamps.fetch_add(1, Ordering::Relaxed) + 1;
        entry.under_way.push(timestamp);
        Write { key, timestamp, watermark: entry.under_way[0] }
    }

    /// Call this when the store has acknowledged the write.
    pub fn acknowledged(&self, write: Write) {
        let mut entry = self.entries[write.key as usize].lock();
        entry.under_way.retain(|timestamp| *timestamp != write.timestamp);
        entry.watermark = entry.watermark.max(write.watermark);
    }

    /// Whether any write of this key was acknowledged.
    pub fn has(&self, key: u64) -> bool {
        self.entries[key as usize].lock().watermark > 0
    }

    /// Checks the siblings that were found for a key. Each is given by its timestamp, or by `None` if it is no value of
    /// this key.
    ///
    /// # Errors
    /// An acknowledged write is lost.
    pub fn judge(&self, key: u64, found: impl IntoIterator<Item = Option<u64>>) -> Result<(), Fault> {
        let watermark = self.entries[key as usize].lock().watermark;
        if watermark == 0 {
            return Ok(());
        }
        let timestamps: Option<Vec<u64>> = found.into_iter().collect();
        match timestamps.ok_or(Fault::Foreign)?.into_iter().max() {
            None => Err(Fault::Absent),
            Some(newest) if newest < watermark => Err(Fault::Older),
            Some(_) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_acknowledged_last_has_to_be_there() {
        let ledger = Ledger::new(2);
        assert_eq!(ledger.judge(0, []), Ok(()), "nothing was acknowledged");
        let first = ledger.begin(0);
        let old = Some(first.timestamp());
        ledger.acknowledged(first);
        assert!(ledger.has(0) && !ledger.has(1));
        assert_eq!(ledger.judge(0, [old]), Ok(()));
        let second = ledger.begin(0);
        let new = Some(second.timestamp());
        assert_eq!(ledger.judge(0, [old]), Ok(()), "the second has no answer yet");
        ledger.acknowledged(second);
        assert_eq!(ledger.judge(0, [new]), Ok(()));
        assert_eq!(ledger.judge(0, [new, old]), Ok(()), "a sibling too many is no loss");
        assert_eq!(ledger.judge(0, [old]), Err(Fault::Older));
        assert_eq!(ledger.judge(0, []), Err(Fault::Absent));
        assert_eq!(ledger.judge(0, [None]), Err(Fault::Foreign));
    }

    #[test]
    fn of_two_that_were_under_way_at_once_either_may_have_won() {
        let ledger = Ledger::new(1);
        let before = ledger.begin(0);
        let one = ledger.begin(0);
        let other = ledger.begin(0);
        let old = Some(before.timestamp());
        let first = Some(one.timestamp());
        let second = Some(other.timestamp());
        ledger.acknowledged(before);
        ledger.acknowledged(other);
        ledger.acknowledged(one);
        for found in [old, first, second] {
            assert_eq!(ledger.judge(0, [found]), Ok(()), "they all overlapped");
        }
        let last = ledger.begin(0);
        let newest = Some(last.timestamp());
        ledger.acknowledged(last);
        assert_eq!(ledger.judge(0, [first, second]), Err(Fault::Older));
        assert_eq!(ledger.judge(0, [newest]), Ok(()));
    }

    #[test]
    fn a_write_in_doubt_may_become_visible_at_any_time() {
        let ledger = Ledger::new(1);
        let sure = ledger.begin(0);
        let oldest = Some(sure.timestamp());
        ledger.acknowledged(sure);
        let doubtful = ledger.begin(0);
        let surprise = Some(doubtful.timestamp());
        let later = ledger.begin(0);
        ledger.acknowledged(later);
        assert_eq!(ledger.judge(0, [surprise]), Ok(()), "it came after the last one");
        assert_eq!(ledger.judge(0, [oldest]), Err(Fault::Older));
    }
}
