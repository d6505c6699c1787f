//! Answers queries about a shard's tables, and changes nothing. The [driver](crate::driver) joins the answers.

use dynamo_item::{Leadership, WallClock};
use dynamo_ring::Partition;

use super::Tables;
use crate::{replica::Replica, replica_group::ReplicaGroup};

/// A node keeps its history for this long after it has last seen a replica behind. It sees only some of them.
const HISTORY_US: u64 = 60_000_000;

/// A node's part in the tables, in partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Summary {
    /// Those that it leads.
    pub led: Vec<u16>,
    /// Those that it leads, and that another replica could take over. A node that stops waits until there are none.
    pub transferable: usize,
    /// Its own partitions in which it has not caught up since its start or since it missed writes.
    pub behind: usize,
    /// Of these, the ones that it tells its peers about: it has never been caught up, or not for some seconds.
    pub lagging: usize,
    /// Those that it is still copying as their future replica.
    pub arriving: usize,
    /// An estimate of the bytes that it has still to compare or copy to catch up, unless a history spares that.
    pub bytes_to_compare: u64,
    /// An estimate of the bytes that the scrubber's pass has still to read.
    pub bytes_to_scrub: u64,
    /// Whether the store should keep a long history, because a replica may be behind.
    pub needs_history: bool,
    /// Whether a write has waited for the store for half a second.
    pub is_store_slow: bool,
    /// Its own partitions in which it knows no leader.
    pub leaderless: usize,
    /// Its own partitions in which it last heard that the disk of a replica is full or failing.
    pub short_of_disks: usize,
    /// Those in which it has handed off items or stale undo records to delete.
    pub needs_cleanup: usize,
    /// How far this machine's wall clock is ahead of the cluster's time.
    pub clock_skew_ms: i64,
    /// For how long after a write the node has room for its idempotency record.
    pub retry_window_us: u64,
}

impl Tables {
    /// Adds this shard's part in the tables.
    pub fn summarize(&self, summary: &mut Summary) {
        let node = &self.node;
        if node.shard == 0 {
            summary.clock_skew_ms = node.clocks.skew_ms();
        }
        summary.bytes_to_scrub += self.scrubber.bytes_left;
        summary.retry_window_us = summary.retry_window_us.min(node.idempotency_records.window_us(node.now));
        summary.needs_history |= node.now < self.behind_at + HISTORY_US;
        summary.is_store_slow |= node.is_store_slow();
        for replica in self.replicas.values() {
            replica.summarize(summary, node);
        }
    }

    pub fn leaderships(&self) -> Vec<Leadership> {
        self.replicas.values().filter_map(Replica::leadership).collect()
    }

    pub fn leadership(&self, partition: u16) -> Option<Leadership> {
        self.replicas.get(&partition)?.leadership()
    }

    pub fn full_partitions(&self) -> Vec<u16> {
        self.replicas
            .iter()
            .filter(|(_, replica)| replica.leads_full_replicas(&self.node))
            .map(|(partition, _)| *partition)
            .collect()
    }

    pub fn is_full(&self, partition: u16) -> bool {
        let replicas = self.config.as_ref().map(|config| ReplicaGroup::new(config, None, Partition(partition)));
        replicas.is_some_and(|group| self.node.are_most_full(&group))
    }

    pub fn wall_clock(&self, now: u64) -> WallClock {
        self.node.clocks.read(now)
    }

    /// The partitions that the scrubber has read, while it is in a pass, and all that it has to read.
    pub fn scrubbed(&self) -> (Option<usize>, usize) {
        (self.scrubber.position().map(|at| self.replicas.range(..at).count()), self.replicas.len())
    }
}
