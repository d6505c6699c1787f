//! The ledger: the disks whose loss may have cost acknowledged writes, and whether an administrator has accepted that.
//!
//! Each node stores a ledger, and two ledgers merge in any order. So a loss is recorded and accepted without the ring's
//! register, which may have lost its majority with the same disks.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_item::{codec::Codec, struct_codec};
use dynamo_ring::NodeId;

/// One incarnation of a node's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DiskId {
    pub node: NodeId,
    /// A further loss on the same disk has its time here instead.
    pub incarnation: u64,
}

struct_codec!(DiskId { node, incarnation });

/// What may be lost with one disk.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Entry {
    pub noticed_ms: u64,
    /// The partitions that are not accepted.
    pub partitions: Vec<u16>,
    /// Whether the ring's register has lost its majority, and that is not accepted.
    pub ring: bool,
    /// The partitions that are accepted, if the disk's loss is. Others may be found later, and are a new loss.
    pub accepted: Option<Vec<u16>>,
}

struct_codec!(Entry { noticed_ms, partitions, ring, accepted });

impl Entry {
    fn is_open(&self) -> bool {
        self.accepted.is_none() || !self.partitions.is_empty()
    }
}

/// All disks that were part of a possible loss. An entry names the disk that replaced the lost one, or the old copy.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Ledger(BTreeMap<DiskId, Entry>);

/// All entries of a ledger that are not accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PossibleLoss {
    /// Its name. It changes with its disks and partitions, so an acceptance covers only what was seen.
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
    /// Adds to a disk's entry. Returns whether that has changed anything.
    pub(super) fn add(&mut self, disk: DiskId, update: &Entry) -> bool {
        let before = self.0.get(&disk);
        let known = before.unwrap_or(update);
        let is_accepted = known.accepted.is_some() || update.accepted.is_some();
        let accepted = BTreeSet::from_iter(known.accepted.iter().chain(&update.accepted).flatten().copied());
        let partitions = BTreeSet::from_iter(known.partitions.iter().chain(&update.partitions).copied());
        // Each field merges in a way that does not depend on the order, and an accepted partition stays accepted.
        let merged = Entry {
            noticed_ms: known.noticed_ms.min(update.noticed_ms),
            partitions: partitions.difference(&accepted).copied().collect(),
            ring: (known.ring || update.ring) && !is_accepted,
            accepted: is_accepted.then(|| accepted.into_iter().collect()),
        };
        let changed = before != Some(&merged);
        self.0.insert(disk, merged);
        changed
    }

    /// Gives a disk the partitions of an earlier one, unless these are accepted.
    pub(super) fn prolong(&mut self, earlier: DiskId, disk: DiskId, noticed_ms: u64) {
        if let Some(entry) = self.0.get(&earlier).filter(|entry| entry.is_open()) {
            self.add(disk, &Entry { noticed_ms, partitions: entry.partitions.clone(), ..Entry::default() });
        }
    }

    /// Takes everything from another ledger. Returns whether that has changed anything.
    pub(super) fn merge(&mut self, other: &Ledger) -> bool {
        let mut changed = false;
        for (disk, entry) in &other.0 {
            changed |= self.add(*disk, entry);
        }
        changed
    }

    /// A disk's partitions, accepted or not.
    pub(super) fn partitions(&self, disk: DiskId) -> impl Iterator<Item = u16> {
        let entry = self.0.get(&disk).into_iter();
        entry.flat_map(|entry| entry.partitions.iter().chain(entry.accepted.iter().flatten())).copied()
    }

    pub(super) fn is_accepted(&self, disk: DiskId) -> bool {
        self.0.get(&disk).is_some_and(|entry| entry.accepted.is_some())
    }

    /// A number that grows with each acceptance.
    pub(super) fn accepted(&self) -> u64 {
        self.0.values().flat_map(|entry| &entry.accepted).map(|partitions| 1 + partitions.len() as u64).sum()
    }

    /// The partitions of all entries together, accepted or not.
    pub(super) fn extent(&self) -> u64 {
        self.0.values().map(|entry| (entry.partitions.len() + entry.accepted.as_ref().map_or(0, Vec::len)) as u64).sum()
    }

    pub(super) fn accept_all(&mut self) {
        for (disk, entry) in self.0.clone() {
            self.add(disk, &Entry { accepted: Some(entry.partitions.clone()), ..entry });
        }
    }

    /// The loss that is not accepted, if there is one.
    pub fn open(&self) -> Option<PossibleLoss> {
        let open = || self.0.iter().filter(|(_, entry)| entry.is_open());
        let noticed_ms = open().map(|(_, entry)| entry.noticed_ms).max()?;
        let disks: Vec<DiskId> = open().map(|(disk, _)| *disk).collect();
        let partitions: BTreeSet<u16> = open().flat_map(|(_, entry)| &entry.partitions).copied().collect();
        let nodes = disks.iter().map(|disk| disk.node).collect();
        // The name is a hash of all that the administrator sees.
        let seen = (disks, Vec::from_iter(partitions.clone())).encode();
        Some(PossibleLoss {
            id: format!("loss-{:08x}", dynamo_ring::Position::of(&seen).0 as u32),
            noticed_ms,
            nodes,
            partitions,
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
        ledger.add(
            DiskId { node: NodeId(node), incarnation: 7 },
            &Entry { noticed_ms, partitions: partitions.to_vec(), ..Entry::default() },
        );
        ledger
    }

    #[test]
    fn two_findings_merge_to_all_partitions_and_the_first_time() {
        let mut one = ledger(1, 20, &[3, 1]);
        let mut other = ledger(1, 10, &[2]);
        assert!(one.merge(&other) && other.merge(&one) && !one.merge(&other));
        assert_eq!(one, other);
        let loss = Ledger::decode(one.encode()).unwrap().open().unwrap();
        assert_eq!((loss.noticed_ms, loss.partitions), (10, BTreeSet::from([1, 2, 3])));
    }

    #[test]
    fn an_acceptance_survives_a_late_finding_and_covers_no_other_partition_or_disk() {
        let mut accepted = ledger(1, 10, &[1]);
        let id = accepted.open().unwrap().id;
        assert_ne!(ledger(1, 10, &[1, 2]).open().unwrap().id, id);
        accepted.accept_all();
        assert!(!accepted.merge(&ledger(1, 10, &[1])) && accepted.open().is_none());
        assert!(accepted.merge(&ledger(1, 10, &[1, 2])));
        assert_eq!(accepted.open().unwrap().partitions, BTreeSet::from([2]));
        let before = accepted.accepted();
        accepted.accept_all();
        assert!(accepted.accepted() > before && accepted.open().is_none());
        assert!(accepted.merge(&ledger(2, 30, &[4])));
        let next = accepted.open().unwrap();
        assert_ne!(next.id, id);
        assert_eq!((next.noticed_ms, next.partitions), (30, BTreeSet::from([4])));
    }
}
