//! The streams of tables. docs/internals/CHANGE-LOG.md has the rules.
//!
//! A stream is a consumer of its table's logs, so the [sender](crate::delivery) delivers the changes to its shards.
//!
//! | module | subject |
//! | --- | --- |
//! | `definition` | what the catalog stores about a stream |
//! | `phases` | begins a stream, and ends it without losing a change |
//! | `shards` | reads a shard's records, and replaces shards by their children |
//! | `watermark` | the positions up to which a stream has all acknowledged writes |
//! | `ended` | the streams that have ended, and can still be read |
//!
//! Two [tasks](crate::tasks) close shards, and delete old records and old streams.

mod definition;
pub mod ended;
mod phases;
pub mod shards;
mod watermark;

pub use self::{
    definition::{Phase, Shard, ShardEnd, ShardName, Stream, View},
    phases::{prepare, settle},
    watermark::watermark,
};
use crate::Backend;

/// When a shard is closed, and how long its records stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreamLimits {
    /// A shard with records is closed at this age.
    pub shard_ms: u64,
    /// Or at this size.
    pub shard_bytes: u64,
    /// A shard that has grown faster than this gets two children.
    pub split_bytes_per_s: u64,
    /// How long records stay, and streams that have ended.
    pub retention_ms: u64,
    /// How long they stay at least. Below `retention_ms`, it lets records go early to free a full disk.
    pub retention_min_ms: u64,
}

impl Default for StreamLimits {
    fn default() -> Self {
        const HOUR_MS: u64 = 60 * 60 * 1000;
        Self {
            shard_ms: 4 * HOUR_MS,
            shard_bytes: 4 << 30,
            split_bytes_per_s: 2_000_000,
            retention_ms: 24 * HOUR_MS,
            // The longest retention that can be set.
            retention_min_ms: 7 * 24 * HOUR_MS,
        }
    }
}

impl StreamLimits {
    /// Whether an administrator has allowed records to go before their time.
    pub fn may_drop_early(&self) -> bool {
        self.retention_min_ms < self.retention_ms
    }
}

/// Whether the deletion of an item would only move it into a stream on full disks. It would use up the reserve, which
/// the deletions need that do free the disks.
pub fn blocks_deletions(backend: &dyn Backend, stream: &Stream) -> bool {
    stream.view.has_old_image()
        && !backend.stream_limits().may_drop_early()
        && stream.open_shards().any(|shard| backend.is_full(shard.partition))
}

/// The time for names and for ages whose error does no harm.
pub fn approximate_now_ms(backend: &dyn Backend) -> u64 {
    backend.wall_clock().us / 1000
}

/// The time for a thing that will be deleted for its age.
pub(crate) fn late_now_ms(backend: &dyn Backend) -> u64 {
    backend.wall_clock().late_us / 1000
}
