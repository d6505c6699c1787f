//! The end of a leave. Collection of tombstones waits for a node that has left, until the register releases it
//! (BUCKETS.md, "Tombstones"). The node proposes that itself, once it holds no records and no hints.

use dynamo_merkle::Tree;
use dynamo_ring::{Partition, ring_config::RingConfig};

use crate::{
    cluster::NodeView,
    effect::{StoreDone, StoreRequest},
    input::{DriverContext, with_tree},
    outbox::{Outbox, PendingIo},
    topology::handed_off::HandedOffPartitions,
};

/// How often a node that left asks to be released, in microseconds.
const RELEASE_US: u64 = 1_000_000;

/// When this node next asks to be released.
#[derive(Default)]
pub(crate) struct Release {
    next_release: u64,
}

impl Release {
    /// A node that left, and holds nothing for others any more, asks to be released.
    pub(crate) fn ask_to_be_released(
        &mut self,
        node: &NodeView,
        handed_off: &HandedOffPartitions,
        context: &DriverContext<'_>,
        out: &mut Outbox,
    ) {
        if context.now >= self.next_release && may_be_released(node, handed_off, context) {
            self.next_release = context.now.saturating_add(RELEASE_US);
            out.store(PendingIo::Release, StoreRequest::Hinted);
        }
    }
}

/// The store has said which hints it holds. Returns the ring configuration that releases this node, if it holds none.
pub(crate) fn proposal(
    node: &NodeView,
    handed_off: &HandedOffPartitions,
    done: &StoreDone,
    context: &DriverContext<'_>,
) -> Option<RingConfig> {
    let nothing = matches!(done, StoreDone::Hinted { held, .. } if held.is_empty());
    if nothing && may_be_released(node, handed_off, context) { node.ring_config.release(&[node.me]) } else { None }
}

fn may_be_released(node: &NodeView, handed_off: &HandedOffPartitions, context: &DriverContext<'_>) -> bool {
    let ring_config = &node.ring_config;
    let empty = |partition: Partition| with_tree(context.trees, partition.0, |tree: &Tree| tree.root() == 0);
    ring_config.leavers().contains(&node.me)
        && ring_config.change().is_none()
        && !node.adopting
        && !node.proposing
        && handed_off.is_empty()
        && ring_config.ring().partitions().iter().all(empty)
}
