//! The node's background rate (BUCKETS.md, "Background work yields"). The driver reports what sets the rate. Work
//! outside of maintenance reports what it has moved, and gets its share back.

use dynamo_transfer::Class;

use super::Maintenance;

impl Maintenance {
    /// Reports the 99th percentile of the latency of clients' requests since the last call, in microseconds (§6.5).
    /// `None` if there were no requests.
    pub fn on_foreground(&mut self, p99_us: Option<u64>, now: u64) {
        self.budget.on_sample(p99_us, None, now);
    }

    /// Says how long a round trip to the most distant zone takes.
    pub fn on_distance(&mut self, round_trip_us: u64) {
        self.budget.on_distance(round_trip_us);
    }

    /// This many bytes of items were copied since the last call, and there are more to copy. Returns how many bytes may
    /// be copied in a second.
    pub fn items_moved(&mut self, bytes: u64, now: u64) -> u64 {
        self.budget.paced_items(Class::Transfers, bytes, now)
    }

    /// The same for handed-off items that were deleted.
    pub fn items_deleted(&mut self, bytes: u64, now: u64) -> u64 {
        self.budget.paced_items(Class::Forget, bytes, now)
    }

    /// Says how much this node stores, and how much the fullest member does. An empty disk is about to get as much.
    pub fn on_stored_bytes(&mut self, own: u64, fullest: u64, now: u64) {
        self.scrub.stored_bytes = own;
        self.budget.require(own.max(fullest) / crate::deadlines::REFILL_S, now);
    }

    /// Says whether the store's merges are late. Background work then nearly rests.
    pub fn on_merges(&mut self, are_late: bool, now: u64) {
        self.budget.on_merges(are_late, now);
    }

    /// What this node stores.
    pub fn stored_bytes(&self) -> u64 {
        self.scrub.stored_bytes
    }

    /// The scrubber of tables has read this many bytes, and found this many damaged items. Returns how many bytes both
    /// scrubbers may read in a second.
    pub fn items_scrubbed(&mut self, bytes: u64, damaged: u64, now: u64) -> u64 {
        self.scrub.damaged += damaged;
        self.budget.paced(Class::Scrub, bytes, now)
    }

    /// This many bytes of hints were delivered since the last call, and there are more to deliver. Returns how many
    /// bytes may be delivered in a second.
    pub fn hints_moved(&mut self, bytes: u64, now: u64) -> u64 {
        self.budget.paced(Class::Hints, bytes, now)
    }

    /// The same for the bytes that scans have read.
    pub fn scans_moved(&mut self, bytes: u64, now: u64) -> u64 {
        self.budget.paced(Class::Scans, bytes, now)
    }
}
