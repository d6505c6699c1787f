//! Shares the node's table of buckets. Requests read it without a lock, and gossip keeps it up to date.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use arc_swap::ArcSwap;
use dynamo_bucket_requests::{
    Refused,
    buckets::{BucketSettings, BucketTable},
};

/// The current [`BucketTable`], and whether it is complete.
pub struct Buckets {
    table: ArcSwap<BucketTable>,
    complete: AtomicBool,
    is_behind: AtomicBool,
}

impl Default for Buckets {
    fn default() -> Self {
        Self {
            table: ArcSwap::from_pointee(BucketTable::new([])),
            complete: AtomicBool::new(false),
            is_behind: AtomicBool::new(false),
        }
    }
}

impl Buckets {
    /// Replaces the table by that of gossip.
    pub fn replace(&self, buckets: impl IntoIterator<Item = BucketSettings>) {
        self.table.store(Arc::new(BucketTable::new(buckets)));
    }

    /// Sets whether the table is complete. It is once a peer has had the same, or if there are no peers.
    pub fn set_complete(&self, complete: bool) {
        self.complete.store(complete, Ordering::Release);
    }

    /// Sets whether a peer has a newer ring configuration, and so perhaps a new bucket.
    pub fn set_behind(&self, is_behind: bool) {
        self.is_behind.store(is_behind, Ordering::Release);
    }

    /// Whether this node knows all buckets.
    pub fn are_complete(&self) -> bool {
        self.complete.load(Ordering::Acquire)
    }

    /// The flag is read first, so that an older table never passes for complete.
    fn with_table<T>(&self, read: impl FnOnce(&BucketTable, bool) -> T) -> T {
        let complete = self.are_complete();
        read(&self.table.load(), complete)
    }

    /// See [`BucketTable::get`].
    pub fn get(&self, name: &str) -> Result<Arc<BucketSettings>, Refused> {
        let is_behind = self.is_behind.load(Ordering::Acquire);
        self.with_table(|table, complete| table.get(name, complete && !is_behind))
    }

    /// See [`BucketTable::list`].
    pub fn list(&self) -> Vec<Arc<BucketSettings>> {
        self.table.load().list()
    }

    /// See [`BucketTable::all`].
    pub fn all(&self) -> Vec<Arc<BucketSettings>> {
        self.table.load().all().cloned().collect()
    }

    /// See [`BucketTable::replicas_needed`].
    pub fn replicas_needed(&self, n: u8) -> usize {
        self.with_table(|table, complete| table.replicas_needed(n, complete))
    }

    /// See [`BucketTable::quorum`].
    pub fn quorum(&self, n: u8) -> usize {
        self.with_table(|table, complete| table.quorum(n, complete))
    }
}
