//! Tests of the monitor and of the verdict. The simulator's scenarios `grey-…` run both in whole clusters.

mod complaints;
mod verdicts;

use dynamo_gossip::{NodeInfo, Phase};
use dynamo_ring::{Member, NodeId, PartitionCount, Ring};

fn info(node: u128) -> NodeInfo {
    NodeInfo { id: NodeId(node), incarnation: 1, phase: Phase::Serving, protocol: 1, ..NodeInfo::default() }
}

/// The nodes are numbered from 0, and take turns among three zones.
fn ring(nodes: u128, n: u8) -> Ring {
    let member = |node| Member { id: NodeId(node), name: node.to_string(), zone: (node % 3).to_string(), weight: 1 };
    Ring::bootstrap(n, PartitionCount::try_from(16).unwrap(), (0..nodes).map(member).collect()).unwrap()
}
