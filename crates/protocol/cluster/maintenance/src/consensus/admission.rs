//! Gives a vote back to a member, or to a joining node, whose disk was emptied. A voter is one incarnation of a disk,
//! so a change of the register has to admit the new one (RING.md, "The register").

use dynamo_ring::ring_config::RingConfig;

use crate::{cluster::NodeView, consensus::registry::Registry};

/// How often the node asks to be admitted, in microseconds.
const EVERY_US: u64 = 2_000_000;
/// How long it waits to see a majority of intact voters, in microseconds.
const INTACT_WAIT_US: u64 = 5_000_000;

/// When this node next asks to be admitted.
#[derive(Default)]
pub(crate) struct Admission {
    not_before: u64,
    /// When this disk was first ready to be admitted.
    ready_since: Option<u64>,
}

impl Admission {
    /// The ring configuration that admits this disk, if it is time to propose one. The node must be refilled first.
    /// It does not wait for the end of a ring change, whose next ring may have no majority without this vote.
    pub(crate) fn proposal(
        &mut self,
        node: &NodeView,
        registry: &Registry,
        refilled: bool,
        voters_are_intact: bool,
        now: u64,
    ) -> Option<RingConfig> {
        if !refilled || node.proposing || now < self.not_before {
            return None;
        }
        let admitted = match registry.to_admit() {
            Some(incarnation) => {
                // The other voters may be emptied founders, which have not heard yet what this node has heard. Their
                // votes end in a moment, but an admission would stay. The wait has an end, because no founder is known
                // to be intact while another one has never started. Only a cluster without `cluster.founded_ms` relies
                // on this wait: with it, emptied founders have no votes while a founder remembers their first disks.
                let ready_since = *self.ready_since.get_or_insert(now);
                if !voters_are_intact && now < ready_since.saturating_add(INTACT_WAIT_US) {
                    return None;
                }
                node.ring_config.admit(node.me, registry.first_incarnation(), incarnation).ok()
            }
            None => node.ring_config.with_joiner(node.me, node.incarnation),
        }?;
        self.not_before = now.saturating_add(EVERY_US);
        Some(admitted)
    }
}
