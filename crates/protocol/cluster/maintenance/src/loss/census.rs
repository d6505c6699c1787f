//! A census: the members' reports about their disks in one round, and the losses that follow from them (RING.md,
//! "Possible losses"). It has no state.

use std::collections::BTreeMap;

use dynamo_item::{enum_codec, struct_codec};
use dynamo_ring::{NodeId, Partition, register::Voter, ring_config::RingConfig};

use super::ledger::{DiskId, Entry, Ledger};

/// Where a disk's data comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Provenance {
    /// The node is no member, or does not know yet whether it had another disk before.
    #[default]
    Unknown,
    /// The node has founded the cluster or joined it with this disk.
    Original,
    /// The disk replaces a member's earlier one, and may lack writes that the earlier one acknowledged.
    Refilling,
    /// It has them again, or a possible loss is recorded.
    Refilled,
}

enum_codec!(Provenance { 0 => Unknown, 1 => Original, 2 => Refilling, 3 => Refilled });

/// A node's response about its disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskReport {
    /// The register's version that the node has adopted.
    pub version: u64,
    /// The incarnation of its disk.
    pub incarnation: u64,
    /// The incarnation under which it answers as a voter. That is 0 for a first member's first disk.
    pub voter: u64,
    /// Where the disk's data comes from.
    pub provenance: Provenance,
    /// The incarnation of another disk of the asking node, if it remembers one.
    pub other_disk: Option<u64>,
    /// Whether the asking node and all other members have found that the answering node's disk is no old copy.
    pub noted: bool,
    /// The possible losses that the reporting node knows.
    pub ledger: Ledger,
}

struct_codec!(DiskReport { version, incarnation, voter, provenance, other_disk, noted, ledger });

impl DiskReport {
    fn is_intact(&self) -> bool {
        matches!(self.provenance, Provenance::Original | Provenance::Refilled)
    }
}

/// The reports of one round, with this node's own. All these disks existed when the round began.
pub(super) struct Census<'a> {
    pub config: &'a RingConfig,
    /// The voters of the register's value that has this configuration.
    pub voters: &'a [Voter],
    pub reports: &'a BTreeMap<NodeId, DiskReport>,
}

impl Census<'_> {
    /// Whether the ring configuration is recent enough to judge by. An emptied disk begins with the first one.
    pub fn is_current(&self, version: u64) -> bool {
        self.reports.values().all(|report| report.version <= version)
            && (self.reports.values().any(DiskReport::is_intact) || self.has_all_members())
    }

    fn has_all_members(&self) -> bool {
        self.config.ring().members().iter().all(|member| self.reports.contains_key(&member.id))
    }

    /// The default W.
    fn majority(&self) -> usize {
        self.config.ring().replicas() / 2 + 1
    }

    fn replicas(&self, partition: Partition) -> impl Iterator<Item = (NodeId, &DiskReport)> {
        let replicas = self.config.ring().preference_list(partition);
        replicas.into_iter().filter_map(|id| Some((id, self.reports.get(&id)?)))
    }

    /// Case 1: the refilling disks of a partition, if they are a majority. A write may then have reached no other
    /// replica.
    fn lost_replicas(&self, partition: Partition) -> Option<Vec<DiskId>> {
        let refilling = self.replicas(partition).filter(|(_, report)| report.provenance == Provenance::Refilling);
        let disks: Vec<DiskId> =
            refilling.map(|(node, report)| DiskId { node, incarnation: report.incarnation }).collect();
        (disks.len() >= self.majority()).then_some(disks)
    }

    /// Case 2: the replaced disks of all members that are not admitted, if half of the voters or more are among them.
    pub fn lost_voters(&self) -> Option<Vec<DiskId>> {
        let replacement = |recorded: &Voter| {
            let report = self.reports.get(&recorded.id)?;
            let replaced = matches!(report.provenance, Provenance::Refilling | Provenance::Refilled);
            (replaced && report.voter != recorded.incarnation)
                .then_some(DiskId { node: recorded.id, incarnation: report.incarnation })
        };
        if 2 * self.voters.iter().filter_map(replacement).count() < self.voters.len() {
            return None;
        }
        // A recovery needs the promise of each member, so it has to admit the disks of non-voters too.
        Some(self.config.member_disks().iter().filter_map(replacement).collect())
    }

    /// Whether most voters have answered from intact disks.
    pub fn has_intact_majority(&self) -> bool {
        let is_intact = |voter: &&Voter| {
            self.reports.get(&voter.id).is_some_and(|report| report.is_intact() && report.voter == voter.incarnation)
        };
        2 * self.voters.iter().filter(is_intact).count() > self.voters.len()
    }

    /// What the ledger has to record. The replicas in the `earlier` ring configurations count, too.
    pub fn findings<'a>(
        &'a self,
        earlier: impl Iterator<Item = &'a RingConfig>,
        now_ms: u64,
    ) -> BTreeMap<DiskId, Entry> {
        let mut found = BTreeMap::new();
        let blank = Entry { noticed_ms: now_ms, ..Entry::default() };
        for config in earlier.chain([self.config]) {
            let census = Census { config, ..*self };
            for partition in config.ring().partitions().iter() {
                for disk in census.lost_replicas(partition).into_iter().flatten() {
                    found.entry(disk).or_insert_with(|| blank.clone()).partitions.push(partition.0);
                }
            }
        }
        for disk in self.lost_voters().into_iter().flatten() {
            found.entry(disk).or_insert_with(|| blank.clone()).ring = true;
        }
        found
    }

    /// Whether each of a node's partitions is among the findings, or has an intact replica in every majority.
    pub fn settles(&self, node: NodeId) -> bool {
        let ring = self.config.ring();
        ring.partitions().iter().filter(|partition| ring.is_replica(*partition, node)).all(|partition| {
            let intact = self.replicas(partition).filter(|(_, report)| report.is_intact()).count();
            intact + self.majority() > ring.replicas() || self.lost_replicas(partition).is_some()
        })
    }

    /// The ring configuration in which the replaced disks vote, once their loss is accepted. All members must have the
    /// same version: then no remaining disk knows a newer one. `earlier` gives a node's incarnation before a given one.
    pub fn recovery(
        &self,
        version: u64,
        ledger: &Ledger,
        earlier: impl Fn(NodeId, u64) -> Option<u64>,
    ) -> Option<RingConfig> {
        let disks = self.lost_voters()?;
        let agreed = self.has_all_members() && self.reports.values().all(|report| report.version == version);
        if !agreed || !disks.iter().all(|disk| ledger.is_accepted(*disk)) {
            return None;
        }

        let mut config = self.config.clone();
        for DiskId { node, incarnation } in disks {
            config = config.admit(node, earlier(node, incarnation), self.reports[&node].voter).ok()?;
        }
        Some(config)
    }
}
