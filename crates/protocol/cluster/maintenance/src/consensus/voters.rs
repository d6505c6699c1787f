//! Chooses the voters of each value that this node proposes (RING.md, "Voters").
//!
//! The first value and a recovered one have all members as voters. Any change may name others, and the first member
//! makes an empty change if none comes. The rule itself is [`RingConfig::balanced_voters`].

use dynamo_ring::{register::Voter, ring_config::RingConfig};

use crate::cluster::{NodeView, Peers};

/// The time between two proposals on one version, in microseconds. It is longer than a proposal takes to fail.
const RETRY_US: u64 = 15_000_000;

/// Whether the members' releases know that a member may have no vote. Release 0.5 obeys the voters of a value, but
/// counts members when it looks for a lost majority.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum VoterSupport {
    /// Some member was not heard of yet, and the others know it.
    #[default]
    Unknown,
    /// A member does not know it.
    Lacking,
    /// All members know it.
    Complete,
}

/// What this node needs to choose voters.
#[derive(Default)]
pub(crate) struct VoterChoice {
    support: VoterSupport,
    /// The version on which this node has last proposed other voters.
    tried_version: u64,
    retry_at: u64,
}

impl VoterChoice {
    pub(crate) fn set_support(&mut self, support: VoterSupport) {
        self.support = support;
    }

    /// The voters of a value with the configuration `next`, which is to follow the node's.
    pub(crate) fn voters(&self, node: &NodeView, next: &RingConfig) -> Vec<Voter> {
        let balances = match self.support {
            VoterSupport::Complete => true,
            VoterSupport::Lacking => false,
            // A node that starts while a zone is lost never hears of that zone, and must not give it its votes back.
            VoterSupport::Unknown => node.known.voters() == node.ring_config.balanced_voters(),
        };
        if balances { next.balanced_voters() } else { next.member_disks() }
    }

    /// The present configuration, if it is time to propose it again with other voters.
    pub(crate) fn proposal(&mut self, node: &NodeView, peers: &Peers, now: u64) -> Option<RingConfig> {
        let config = &node.ring_config;
        // The next step of a ring change chooses the voters anyway.
        let is_busy = node.proposing || node.adopting || config.change().is_some();
        let has_tried = self.tried_version == node.version && now < self.retry_at;
        if is_busy || has_tried || !peers.leads(node) || self.voters(node, config) == node.known.voters() {
            return None;
        }

        // A proposal without a majority would hold up this node's other ones.
        let answers = |id| id == node.me || peers.reachable().contains(&id);
        let is_ahead = peers.versions().values().any(|version| *version > node.version);
        if is_ahead || !config.ring().members().iter().all(|member| answers(member.id)) {
            return None;
        }
        self.tried_version = node.version;
        self.retry_at = now.saturating_add(RETRY_US);
        Some(RingConfig::clone(config))
    }
}
