//! Answers queries about a node's tables, for its status, its metrics and its background tasks. A query holds up the
//! requests of one shard at a time.

use std::sync::atomic::Ordering;

use dynamo_item::{Leadership, WallClock};

use super::Driver;
use crate::{Summary, router::Tables};

impl<Caller, ReplyPermit> Driver<Caller, ReplyPermit> {
    fn of_each<T>(&self, query: impl Fn(&Tables) -> T) -> impl Iterator<Item = T> {
        self.shards.iter().map(move |shard| query(&shard.lock().machine))
    }

    /// The time until the next [`Driver::on_time`].
    pub fn tick_us(&self) -> u64 {
        self.of_each(Tables::tick_us).min().expect("a node has a shard")
    }

    /// The number of unfinished requests of clients.
    pub fn in_flight(&self) -> usize {
        self.in_flight.load(Ordering::Relaxed)
    }

    /// The number of requests of peers that have no response yet.
    pub fn open_peer_requests(&self) -> usize {
        self.shards.iter().map(|shard| shard.lock().open_peer_requests()).sum()
    }

    /// This node's part in the tables.
    pub fn summary(&self) -> Summary {
        let mut summary = Summary { retry_window_us: u64::MAX, ..Summary::default() };
        for shard in &self.shards {
            shard.lock().machine.summarize(&mut summary);
        }
        summary.led.sort_unstable();
        summary
    }

    /// The partitions that this node leads and serves, in ascending order.
    pub fn leaderships(&self) -> Vec<Leadership> {
        let mut all = Vec::from_iter(self.of_each(Tables::leaderships).flatten());
        all.sort_unstable_by_key(|leadership| leadership.partition);
        all
    }

    /// This node's leadership of one partition, if it leads and serves that.
    pub fn leadership(&self, partition: u16) -> Option<Leadership> {
        self.shard(partition.into()).lock().machine.leadership(partition)
    }

    /// The partitions that this node leads, and that take only deletions because most of their replicas' disks are
    /// full.
    pub fn full_partitions(&self) -> Vec<u16> {
        self.of_each(Tables::full_partitions).flatten().collect()
    }

    /// Whether most replicas of any partition have full disks. This node knows only the disks of its neighbours.
    pub fn is_full(&self, partition: u16) -> bool {
        self.shard(partition.into()).lock().machine.is_full(partition)
    }

    /// The cluster's time. Only it dates and expires data.
    pub fn wall_clock(&self, now: u64) -> WallClock {
        self.shards[0].lock().machine.wall_clock(now)
    }

    /// While the scrubber is in a pass: the partitions that it has read, and all that it has to read.
    pub fn scrubbed(&self) -> Option<(usize, usize)> {
        let mut is_in_pass = false;
        let mut read = 0;
        let mut all = 0;
        for (read_in_shard, replicas) in self.of_each(Tables::scrubbed) {
            is_in_pass |= read_in_shard.is_some();
            read += read_in_shard.unwrap_or(replicas);
            all += replicas;
        }
        is_in_pass.then_some((read, all))
    }
}
