//! The limits and intervals of maintenance.

use dynamo_transfer::{AnsweringSettings, ComparisonSettings, ScheduleSettings, SliceSettings};

/// Settings of a keeper.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// For comparisons that this node begins.
    pub comparison: ComparisonSettings,
    /// For comparisons that this node answers.
    pub answering: AnsweringSettings,
    /// The most comparisons at once.
    pub jobs_max: usize,
    /// The most comparisons at once with one peer.
    pub jobs_per_peer_max: usize,
    /// How often homes compare.
    pub schedule: ScheduleSettings,
    /// How much may be moved in the background.
    pub slices: SliceSettings,
    /// How many records of a surrendered partition are deleted at once.
    pub forget_max: usize,
    /// How often the nodes that take part in a step are asked, in microseconds.
    pub ask_us: u64,
    /// The same while old homes are sealed.
    pub ask_sealed_us: u64,
    /// The shortest time between two collections of tombstones, in microseconds. 0 means never to collect.
    pub collect_every_us: u64,
}
