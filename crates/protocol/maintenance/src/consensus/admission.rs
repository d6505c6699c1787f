//! Gives a vote back to a member whose disk was emptied.

use dynamo_ring::ring_config::RingConfig;

use crate::{cluster::NodeView, consensus::registry::Registry};

/// How often the node asks to be admitted, in microseconds.
const EVERY_US: u64 = 2_000_000;

/// When this node next asks to be admitted.
#[derive(Default)]
pub(crate) struct Admission {
    not_before: u64,
}

impl Admission {
    /// The ring configuration that admits this disk, if it is time to propose one. The node must be refilled first.
    pub(crate) fn proposal(
        &mut self,
        node: &NodeView,
        registry: &Registry,
        refilled: bool,
        now: u64,
    ) -> Option<RingConfig> {
        let ready = refilled && node.ring_config.change().is_none() && !node.proposing;
        let incarnation = registry.to_admit().filter(|_| ready && now >= self.not_before)?;
        self.not_before = now.saturating_add(EVERY_US);
        node.ring_config.admit(node.me, registry.first_incarnation(), incarnation).ok()
    }
}
