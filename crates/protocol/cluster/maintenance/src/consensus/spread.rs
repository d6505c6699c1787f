//! Spreads chosen values: a node pushes the values that it made, and pulls those that its peers seem to have.

use dynamo_ring::{NodeId, register::Value};

use crate::{
    cluster::{NodeView, Peers},
    input::DriverContext,
    message::MaintenanceRequest,
    outbox::{Outbox, PendingRequest},
};

/// How often nodes that seem to have a newer value are asked for it, in microseconds.
const PULL_US: u64 = 100_000;

/// When this node pushes and pulls.
#[derive(Default)]
pub(crate) struct Spread {
    /// Whether this node made the newest value.
    made: bool,
    next_pull: u64,
}

impl Spread {
    /// A proposal of this node has ended.
    pub(crate) fn on_proposed(&mut self, chosen: bool) {
        self.made |= chosen;
    }

    /// If this node made the value, it tells all nodes that it can reach. Gossip reaches the others.
    pub(crate) fn push(&mut self, peers: &mut Peers, value: &Value, out: &mut Outbox) {
        if !self.made {
            return;
        }
        self.made = false;

        let behind = |id: &&NodeId| peers.versions().get(id).is_none_or(|version| *version < value.version());
        let to: Vec<_> = peers.reachable().iter().filter(behind).copied().collect();
        for id in to {
            peers.set_version(id, value.version());
            out.request(id, PendingRequest::Newer, MaintenanceRequest::Announce(value.clone()));
        }
    }

    /// Asks other nodes for newer values that they seem to know.
    pub(crate) fn pull(&mut self, node: &NodeView, peers: &Peers, context: &DriverContext<'_>, out: &mut Outbox) {
        if context.now < self.next_pull || node.adopting {
            return;
        }
        self.next_pull = context.now.saturating_add(PULL_US);
        let version = node.version;
        let newer = peers.versions().iter().filter(|(id, known)| **known > version && peers.reachable().contains(id));
        let Some((&from, _)) = newer.max_by_key(|(_, known)| **known) else { return };
        pull_from(from, version, out);
    }
}

/// Asks a node for a value newer than `version`, unless an exchange with that node is under way.
pub(crate) fn pull_from(from: NodeId, version: u64, out: &mut Outbox) {
    if !out.is_open(from, PendingRequest::Newer) {
        out.request(from, PendingRequest::Newer, MaintenanceRequest::Pull { version });
    }
}

/// Sends a value to a node, unless an exchange with that node is under way.
pub(crate) fn send_ring_to(to: NodeId, value: &Value, out: &mut Outbox) {
    if !out.is_open(to, PendingRequest::Newer) {
        out.request(to, PendingRequest::Newer, MaintenanceRequest::Announce(value.clone()));
    }
}
