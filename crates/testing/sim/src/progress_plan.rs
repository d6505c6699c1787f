//! What a run promises during its grey failures, as data. The checker `progress` holds the run to it.

use serde::{Deserialize, Serialize};

/// The least time after the clients' last calls in which the faults still last, so that those calls can end.
const TAIL_MS: u32 = 6_000;

/// The promises of a run, for the calls that begin at healthy nodes between `from_ms` and [`ProgressPlan::until_us`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProgressPlan {
    /// From when each call succeeds in time, milliseconds.
    pub from_ms: u32,
    /// From when no node is elected any more.
    pub stable_from_ms: u32,
    /// The time for a read that meets no write.
    pub read_ms: u32,
    /// The time for any other call.
    pub write_ms: u32,
    /// Whether a write may be throttled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub throttles: bool,
    /// The node that all others have to demote. No other may be demoted, and its own clients have no promise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sick: Option<u8>,
    /// The two nodes whose link all nodes have to name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bad_link: Option<(u8, u8)>,
}

impl ProgressPlan {
    /// The end of the promises, in a run that ends at `run_ms`.
    pub fn until_us(&self, run_ms: u32) -> u64 {
        u64::from(run_ms.saturating_sub(TAIL_MS.max(self.write_ms))) * 1000
    }
}
