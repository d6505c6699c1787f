//! Divides the keys of the write buffers into *lanes*. Each lane has its own lock and its own small maps. So a search
//! is short, and threads that commit to different partitions fill the buffers side by side.
//!
//! Lanes are only in memory. A thread that needs several lanes locks them in ascending order.

use std::ops::Range;

use crate::Space;

/// All batches change some book-keeping. So these lanes come first, and a commit unlocks them first.
const META_LANES: usize = 4;
const HINTS_LANE: usize = META_LANES;
const FIRST_PARTITION_LANE: usize = HINTS_LANE + 1;
pub(super) const LANES: usize = FIRST_PARTITION_LANE + 256;

pub(super) fn lane_of(space: Space, key: &[u8]) -> usize {
    let byte = |at: usize| usize::from(key.get(at).copied().unwrap_or(0));
    match space {
        Space::Meta => byte(0) % META_LANES,
        Space::Hints => HINTS_LANE,
        // These keys begin with their partition, as two big-endian bytes.
        Space::Data | Space::Indexes | Space::Trees => FIRST_PARTITION_LANE + byte(1),
    }
}

/// The lanes that may have keys with this prefix.
pub(super) fn lanes_of(space: Space, prefix: &[u8]) -> Range<usize> {
    match space {
        Space::Meta if prefix.is_empty() => 0..META_LANES,
        Space::Data | Space::Indexes | Space::Trees if prefix.len() < 2 => FIRST_PARTITION_LANE..LANES,
        _ => lane_of(space, prefix)..lane_of(space, prefix) + 1,
    }
}
