//! Counts those of the [`FAULT_BRANCHES`](crate::coverage::FAULT_BRANCHES) that no effect of a machine names. They are
//! recognised from a node's state. Nothing here changes a run.

use std::collections::BTreeSet;

use dynamo_maintenance::loss::{DiskReport, Provenance};
use dynamo_peer_link::Class;
use dynamo_ring::Partition;

use super::Node;
use crate::{
    coverage::cover,
    table_client::partition_of,
    world::{Kernel, View, index_of},
};

/// A request to a table fails after this time if most replicas seem to be down.
const MINORITY_US: u64 = 1_000_000;
/// But it does not for this long after its node's start.
const CONNECTING_US: u64 = 3_000_000;

impl Node {
    /// Counts a step that has enough seals only with this node's own. Called when the node requests seals.
    pub(super) fn count_own_seal(&self, kernel: &Kernel) {
        let Some(next) = self.view.ring_config.next_ring() else { return };
        let needs_own = |partition: Partition| {
            let replicas = self.view.replicas(partition);
            let moves = next.preference_list(partition).iter().any(|replica| !replicas.contains(&index_of(*replica)));
            let others = replicas.iter().filter(|replica| **replica != self.me && kernel.is_on(**replica));
            moves && replicas.contains(&self.me) && others.count() < self.needed()
        };
        if next.partitions().iter().any(needs_own) {
            cover!("ring.own_seal_needed");
        }
    }

    /// Counts a start on an empty disk, after a partition was handed over to the old one.
    pub(super) fn count_lost_handover(&self, kernel: &Kernel) {
        if !self.emptied {
            return;
        }
        let newest = kernel.newest();
        let Some(next) = newest.ring_config.next_ring() else { return };
        let gains = |partition| next.is_replica(partition, self.id()) && !newest.is_replica(partition, self.me);
        let mut handed_over = kernel.handed_over.iter().filter(|(_, epoch)| **epoch == newest.epoch());
        if handed_over.any(|(partition, _)| gains(Partition(*partition))) {
            cover!("ring.handed_to_lost_disk");
        }
    }

    /// Counts a request that waits at a new process because most replicas are not connected yet.
    pub(super) fn count_wait_for_peers(&self, kernel: &Kernel) {
        if kernel.now >= self.started_us + CONNECTING_US {
            return;
        }
        for request in kernel.table_clients.consistent_requests_at(self.me) {
            let has_waited = request.began_us >= self.started_us && kernel.now >= request.began_us + MINORITY_US;
            let replicas = self.view.replicas(Partition(partition_of(request.item, &self.shape)));
            let reached =
                replicas.iter().filter(|replica| **replica == self.me || self.is_open(**replica, Class::Foreground));
            if has_waited && 2 * reached.count() <= replicas.len() {
                cover!("table.waited_for_peers");
            }
        }
    }

    /// Counts a report of a peer that has missed this node's join. Called while this node reports a possible loss.
    pub(super) fn count_missed_join(&self, report: &DiskReport, kernel: &Kernel) {
        let is_behind = report.provenance == Provenance::Original && report.version < self.view.version;
        if !is_behind || !self.view.is_member(self.me) {
            return;
        }
        if kernel.views().any(|view| view.version == report.version && !view.ring_config.takes_from(self.id())) {
            cover!("loss.join_missed");
        }
    }

    /// Counts a lost partition that has moved. The node has just adopted the configuration that follows `before`.
    pub(super) fn count_moved_loss(&self, before: &View) {
        let Some(loss) = self.possible_loss().filter(|loss| loss.nodes.contains(&self.id())) else { return };
        let is_replaced =
            matches!(self.maintenance.machine().provenance(), Provenance::Refilling | Provenance::Refilled);
        let incarnation = self.maintenance.start.started.incarnation;
        let had_vote = before.ring_config.disk_of(self.id()).is_some_and(|voter| voter.incarnation == incarnation);
        if !is_replaced || had_vote || !before.ring_config.has_tables() {
            return;
        }
        let has_moved = |partition: Partition| {
            let old = BTreeSet::from_iter(before.replicas(partition));
            old.contains(&self.me) && old != BTreeSet::from_iter(self.view.replicas(partition))
        };
        if loss.partitions.iter().copied().map(Partition).any(has_moved) {
            cover!("loss.partition_moved");
            if self.maintenance.sealed_version == Some(before.version) {
                cover!("loss.sealed_partition_moved");
            }
        }
    }
}
