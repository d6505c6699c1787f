//! The part of a plan about a copy or a trigger. What its story does in detail follows from the plan's seed.

use serde::{Deserialize, Serialize};

/// A copy or a trigger beside the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConsumerPlan {
    /// Whether it is a copy or a trigger.
    pub story: Story,
    /// When the application stops writing, milliseconds.
    pub stop_ms: u32,
    /// Whether the application's table lies behind the model of AWS.
    pub old_is_aws: bool,
    /// Whether the table to which it moves lies behind the model of AWS.
    pub new_is_aws: bool,
    /// Of a thousand writes of a copy, how many lose their connection, and arrive late.
    pub lost_writes: u32,
    /// Whether shards stay open for hours, as they do in real life. Otherwise they roll over many times in a run.
    #[serde(default)]
    pub has_long_shards: bool,
    /// Whether the last writes come after a lull. The copy then has no other work that an outage could hold up.
    #[serde(default)]
    pub has_lull: bool,
}

/// What runs beside the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Story {
    /// A move with its cut, and perhaps its way back.
    Copy,
    /// Two processes of a trigger.
    Trigger,
}
