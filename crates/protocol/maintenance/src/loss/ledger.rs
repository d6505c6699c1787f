//! The ledger: the disks whose loss may have cost acknowledged writes, and whether an administrator has accepted that.
//!
//! Each node stores a ledger, and two ledgers merge in any order. So a loss is recorded and accepted without the ring's
//! register, which may have lost its majority with the same disks.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_item::{codec::Codec, struct_codec};
use dynamo_ring::NodeId;

/// A node, and an incarnation of its disk.
pub(super) type DiskId = (NodeId, u64);

/// What may be lost with one disk. An accepted entry keeps only its time.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Entry {
    pub noticed_ms: u64,
    pub partitions: Vec<u16>,
    /// Whether the ring's register has lost its majority.
    pub ring: bool,
    pub accepted: bool,
}

struct_codec!(Entry { noticed_ms, partitions, ring, accepted });

/// All disks that were part of a possible loss. An entry names the disk that replaced the lost one, or the old copy.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Ledger(BTreeMap<DiskId, Entry>);

/// All entries of a ledger that are not accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PossibleLoss {
    /// Its name. It changes when another disk is lost, so an acceptance covers only what the administrator has seen.
    pub id: String,
    /// When the last of its disks was noticed, in milliseconds since the Unix epoch. Later writes are not affected.
    pub noticed_ms: u64,
    /// The nodes whose disks were lost or rolled back.
    pub nodes: BTreeSet<NodeId>,
    /// The partitions in which acknowledged writes may be missing.
    pub partitions: BTreeSet<u16>,
    /// Whether the ring can't change until the loss is accepted.
    pub ring: bool,
}

impl Ledger {
    /// Adds to a disk's entry. Returns whether that was news.
    pub(super) fn add(&mut self, disk: DiskId, news: &Entry) -> bool {
        let before = self.0.get(&disk);
        let known = before.unwrap_or(news);
        let accepted = known.accepted || news.accepted;
        let partitions = known.partitions.iter().chain(&news.partitions).copied().filter(|_| !accepted);
        let merged = Entry {
            noticed_ms: known.noticed_ms.min(news.noticed_ms),
            partitions: BTreeSet::from_iter(partitions).into_iter().collect(),
            ring: (known.ring || news.ring) && !accepted,
            accepted,
        };
        let changed = before != Some(&merged);
        self.0.insert(disk, merged);
        changed
    }

    /// Gives a disk the partitions of an earlier one, unless these are accepted.
    pub(super) fn prolong(&mut self, earlier: DiskId, disk: DiskId, noticed_ms: u64) {
        if let Some(entry) = self.0.get(&earlier).filter(|entry| !entry.accepted) {
            self.add(disk, &Entry { noticed_ms, partitions: entry.partitions.clone(), ..Entry::default() });
        }
    }

    /// Takes everything from another ledger. Returns whether that was news.
    pub(super) fn merge(&mut self, other: &Ledger) -> bool {
        other.0.iter().fold(false, |changed, (disk, entry)| self.add(*disk, entry) | changed)
    }

    pub(super) fn is_accepted(&self, disk: DiskId) -> bool {
        self.0.get(&disk).is_some_and(|entry| entry.accepted)
    }

    pub(super) fn accepted(&self) -> u64 {
        self.0.values().filter(|entry| entry.accepted).count() as u64
    }

    pub(super) fn accept_all(&mut self) {
        for entry in self.0.values_mut() {
            *entry = Entry { noticed_ms: entry.noticed_ms, accepted: true, ..Entry::default() };
        }
    }

    /// The loss that is not accepted, if there is one.
    pub fn open(&self) -> Option<PossibleLoss> {
        let open = || self.0.iter().filter(|(_, entry)| !entry.accepted);
        let noticed_ms = open().map(|(_, entry)| entry.noticed_ms).max()?;
        let disks: Vec<DiskId> = open().map(|(disk, _)| *disk).collect();
        Some(PossibleLoss {
            id: format!("loss-{:08x}", dynamo_ring::Position::of(&disks.encode()).0 as u32),
            noticed_ms,
            nodes: disks.iter().map(|(node, _)| *node).collect(),
            partitions: open().flat_map(|(_, entry)| &entry.partitions).copied().collect(),
            ring: open().any(|(_, entry)| entry.ring),
        })
    }
}

impl Codec for Ledger {
    fn put(&self, out: &mut Vec<u8>) {
        Vec::from_iter(self.0.clone()).put(out);
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        Vec::<(DiskId, Entry)>::take(input).map(|entries| Ledger(entries.into_iter().collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ledger(node: u128, noticed_ms: u64, partitions: &[u16]) -> Ledger {
        let mut ledger = Ledger::default();
        ledger.add((NodeId(node), 7), &Entry { noticed_ms, partitions: partitions.to_vec(), ..Entry::default() });
        ledger
    }

    #[test]
    fn two_findings_merge_to_all_partitions_and_the_first_time() {
        let (mut one, mut other) = (ledger(1, 20, &[3, 1]), ledger(1, 10, &[2]));
        assert!(one.merge(&other) && other.merge(&one) && !one.merge(&other));
        assert_eq!(one, other);
        let loss = Ledger::decode(one.encode()).unwrap().open().unwrap();
        assert_eq!((loss.noticed_ms, loss.partitions), (10, BTreeSet::from([1, 2, 3])));
    }

    #[test]
    fn an_acceptance_survives_a_late_finding_and_covers_no_other_disk() {
        let mut accepted = ledger(1, 10, &[1]);
        let id = accepted.open().unwrap().id;
        accepted.accept_all();
        assert!(!accepted.merge(&ledger(1, 10, &[1, 2])) && accepted.open().is_none());
        assert!(accepted.merge(&ledger(2, 30, &[4])));
        let next = accepted.open().unwrap();
        assert_ne!(next.id, id);
        assert_eq!((next.noticed_ms, next.partitions), (30, BTreeSet::from([4])));
    }
}
