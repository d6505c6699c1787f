//! The limits and intervals of maintenance.

use dynamo_merkle::Shape;
use dynamo_transfer::{BudgetSettings, ComparisonSettings, ResponderSettings, ScheduleSettings};

/// The driver ends a request without a response after this time, in microseconds.
pub const CALL_TIMEOUT_US: u64 = 5_000_000;

/// The limits of background work that a node's configuration can set (§6.5).
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The rate that background work always gets.
    pub rate_min_bytes_per_s: u64,
    /// The rate that it never exceeds.
    pub rate_max_bytes_per_s: u64,
    /// The target for the 99th percentile of the requests' latency, in milliseconds.
    pub p99_target_ms: u64,
    /// How far background work may raise that latency, in percent of its value without such work.
    pub p99_bearable_percent: u32,
    /// How often replicas compare.
    pub compare_ms: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            rate_min_bytes_per_s: 1 << 20,
            rate_max_bytes_per_s: 128 << 20,
            p99_target_ms: 50,
            p99_bearable_percent: 125,
            compare_ms: 1000,
        }
    }
}

/// All settings of maintenance.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// For comparisons that this node begins.
    pub comparison: ComparisonSettings,
    /// For comparisons that this node answers.
    pub responder: ResponderSettings,
    /// The most comparisons at once.
    pub jobs_max: usize,
    /// The most comparisons at once with one peer.
    pub jobs_per_peer_max: usize,
    /// How often replicas compare.
    pub schedule: ScheduleSettings,
    /// How much may be moved in the background.
    pub budget: BudgetSettings,
    /// How many records of a handed-off partition are deleted at once.
    pub forget_max: usize,
    /// How often the nodes that take part in a step are asked, in microseconds.
    pub request_interval_us: u64,
    /// The same while old replicas are sealed.
    pub sealed_request_interval_us: u64,
    /// The shortest time between two collections of tombstones, in microseconds. 0 means never to collect.
    pub collect_every_us: u64,
}

impl Settings {
    /// The settings of a node whose hash trees have this shape.
    pub fn new(shape: Shape, limits: Limits, collect_every_us: u64) -> Settings {
        let comparison = ComparisonSettings::new(dynamo_store::tree_hash, shape);
        let responder = ResponderSettings {
            exchange: comparison.exchange,
            jobs_max: 256,
            jobs_per_peer_max: 64,
            bytes_max: 2 << 20,
        };
        Settings {
            comparison,
            responder,
            jobs_max: 8,
            jobs_per_peer_max: 4,
            schedule: ScheduleSettings {
                interval_us: limits.compare_ms * 1000,
                parallel: 4,
                reply_timeout_us: CALL_TIMEOUT_US,
                backoff_min_us: 500_000,
                backoff_max_us: 60_000_000,
            },
            budget: BudgetSettings {
                p99_target_us: limits.p99_target_ms * 1000,
                bearable_percent: limits.p99_bearable_percent,
                window_us: 500_000,
                rate_min_bytes_per_s: limits.rate_min_bytes_per_s,
                rate_max_bytes_per_s: limits.rate_max_bytes_per_s.max(limits.rate_min_bytes_per_s),
                increase_bytes_per_s: 1 << 20,
                decrease_to_percent: 50,
                busy_permille_max: 1000,
                burst_bytes: 2560 << 10,
                // One for each `dynamo_transfer::Class`, in its order.
                weights: [4, 4, 2, 1, 1, 3],
            },
            forget_max: 64,
            request_interval_us: 200_000,
            sealed_request_interval_us: 20_000,
            collect_every_us,
        }
    }
}
