//! The status of each node.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A node, as the other nodes and Kubernetes see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeStatus {
    /// The name of the node and of its pod.
    #[schemars(length(max = 63))]
    pub name: String,
    /// Its id in the ring, a UUID derived from the names of the cluster and the node. A new disk does not change it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 36))]
    pub id: Option<String>,
    /// Its zone.
    #[schemars(length(max = 63))]
    pub zone: String,
    /// The Kubernetes node that its pod is on.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub kubernetes_node: Option<String>,
    /// `Starting`, `Joining`, `Serving`, `Suspect` (some nodes do not reach it), `Down`, `Leaving` or `Left`.
    pub state: NodeState,
    /// How many tokens it has in the ring, one for each partition that it owns.
    #[serde(default)]
    pub tokens: u32,
    /// The incarnation of its disk. This number never decreases.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = 9_007_199_254_740_991u64))]
    pub incarnation: Option<u64>,
    /// How many hints it holds for other nodes, rounded up to a power of ten. 0 when there are none.
    #[serde(default)]
    #[schemars(range(max = 9_007_199_254_740_991u64))]
    pub hints_about: u64,
    /// Copies of partitions that it is receiving.
    #[serde(default)]
    pub receiving: u32,
    /// `Ok`, `Full` (the node refuses writes and still serves reads) or `Failing`.
    #[serde(default)]
    pub disk: DiskState,
    /// How full its volume is, in steps of five percent.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = 100))]
    pub disk_used_percent: Option<u32>,
    /// The image that its pod runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    pub image: Option<String>,
}

/// What a node is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum NodeState {
    /// Its pod is there and does not serve yet.
    Starting,
    /// It gets its part of the ring.
    Joining,
    /// It serves.
    Serving,
    /// Some nodes do not reach it.
    Suspect,
    /// No node reaches it.
    Down,
    /// It hands over what it has.
    Leaving,
    /// It has nothing that is needed any more.
    Left,
}

/// The state of a volume, as its node reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize, JsonSchema)]
pub enum DiskState {
    /// It reads and writes.
    #[default]
    Ok,
    /// It has no room.
    Full,
    /// It fails.
    Failing,
}

impl NodeStatus {
    /// Rounds a number of hints for the status.
    pub fn about(hints: u64) -> u64 {
        /// The largest integer that all readers of JSON keep exactly.
        const JSON_INTEGER_MAX: u64 = 1 << 53;
        if hints == 0 {
            return 0;
        }
        let mut power = 1u64;
        while power < hints && power * 10 < JSON_INTEGER_MAX {
            power *= 10;
        }
        power
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hints_are_rounded_up_so_that_none_are_told_from_some() {
        for (hints, about) in
            [(0, 0), (1, 1), (2, 10), (10, 10), (11, 100), (99_999, 100_000), (u64::MAX, 1_000_000_000_000_000)]
        {
            assert_eq!(NodeStatus::about(hints), about, "{hints}");
        }
    }
}
