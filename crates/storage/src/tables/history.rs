//! The latest changes of items: their keys, and what each has added to its leaf of the hash tree.
//!
//! A follower that has missed the last writes of a failed leader differs from the new leader in just these. Comparing
//! their leaves item by item would take seconds if a partition key is large. So the leader takes its latest changes off
//! its sums, until they equal the follower's. The keys of these changes are then all that differs.
//!
//! Nothing relies on this list being complete or right: with a missing or a wrong entry, the sums don't become equal.
//! It is kept in memory only.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

/// About 130,000 changes of items with short keys, which a node at full load makes in several seconds.
const BYTES_MAX: usize = 8 << 20;

#[derive(Default)]
pub(crate) struct History {
    /// Oldest first.
    changes: VecDeque<Changed>,
    /// Their keys, one behind the other.
    slots: VecDeque<u8>,
}

struct Changed {
    partition: u16,
    slot_bytes: u16,
    leaf: u32,
    added: u64,
}

impl History {
    pub fn push(&mut self, partition: u16, slot: &[u8], leaf: u32, added: u64) {
        while self.slots.len() + slot.len() + self.changes.len() * size_of::<Changed>() > BYTES_MAX
            && let Some(oldest) = self.changes.pop_front()
        {
            self.slots.drain(..usize::from(oldest.slot_bytes));
        }
        let Ok(slot_bytes) = u16::try_from(slot.len()) else { return };
        self.slots.extend(slot);
        self.changes.push_back(Changed { partition, slot_bytes, leaf, added });
    }

    /// The keys of the latest changes that have added exactly so much to each of these leaves, if there are such.
    pub fn explain(&self, partition: u16, mut added: BTreeMap<u32, u64>) -> Option<BTreeSet<Bytes>> {
        added.retain(|_, added| *added != 0);
        let (mut slots, mut end, mut changes) = (BTreeSet::new(), self.slots.len(), self.changes.iter());
        while !added.is_empty() {
            let change = changes.next_back()?;
            let start = end - usize::from(change.slot_bytes);
            if change.partition == partition
                && let Some(left) = added.get_mut(&change.leaf)
            {
                slots.insert(self.slots.range(start..end).copied().collect());
                *left = left.wrapping_sub(change.added);
                if *left == 0 {
                    added.remove(&change.leaf);
                }
            }
            end = start;
        }
        Some(slots)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn explain(history: &History, added: &[(u32, u64)]) -> Option<Vec<Bytes>> {
        history.explain(1, added.iter().copied().collect()).map(Vec::from_iter)
    }

    #[test]
    fn only_the_latest_changes_of_each_leaf_explain_a_difference() {
        let mut history = History::default();
        for (partition, slot, leaf, added) in [(1, "a", 7, 1), (1, "bb", 7, 10), (2, "c", 7, 5), (1, "d", 8, 100)] {
            history.push(partition, slot.as_bytes(), leaf, added);
        }
        assert_eq!(explain(&history, &[(7, 10), (9, 0)]).unwrap(), ["bb"]);
        assert_eq!(explain(&history, &[(7, 11), (8, 100)]).unwrap(), ["a", "bb", "d"]);
        assert_eq!(explain(&history, &[(7, 1)]), None);
        assert_eq!(explain(&history, &[(7, 10), (9, 3)]), None);
    }

    #[test]
    fn the_oldest_changes_are_forgotten() {
        let mut history = History::default();
        (0..1_000u32).for_each(|number| history.push(1, &number.to_be_bytes().repeat(4_000), number, 1));
        assert!(history.slots.len() <= BYTES_MAX);
        assert_eq!(explain(&history, &[(0, 1)]), None);
        assert_eq!(explain(&history, &[(600, 1)]).unwrap(), [600u32.to_be_bytes().repeat(4_000)]);
    }
}
