//! Stale-disk quarantine: limits a node whose records may be older than what was collected since
//! (docs/internals/RING.md). An older state of a key that was deleted and collected would bring the key back. A
//! disk is *quarantined* if a new incarnation began on it while it had records of an earlier one.
//!
//! Such a disk is harmless as long as no *barrier* was passed since it was written, because everything that was
//! collected before was collected at this disk as well. So the node adopts no ring configuration whose last barrier
//! differs from the one that the disk knows.
//! - If there is such a configuration, the disk has to be emptied first ([`crate::start::Verdict::Outlived`]).
//! - If there is none, the disk is cleared from then on, and the node stores that. The proof is that a majority of
//!   the register, or every other member, knows no newer configuration. No round of collection can pass meanwhile,
//!   because this node makes no promise.
//!
//! A disk is never emptied because of the quarantine alone. If a whole cluster is restored from copies, no copy knows a
//! barrier that the others do not, and all data is kept.
//!
//! A node is also *quarantined* after a start until it knows whether its disk is an old copy. Until then it adopts no
//! unknown barrier either. Otherwise, if the disk turned out to be an old copy, the node could not tell any more what
//! that disk knew.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_ring::{NodeId, register::Value, ring_config::RingConfig};

use crate::{
    cluster::{NodeView, Peers},
    effect::StoreRequest,
    input::DriverContext,
    message::MaintenanceRequest,
    outbox::{Outbox, PendingIo, PendingRequest},
};

/// The key under which the store keeps which incarnation of the disk is cleared.
pub const CLEAR_KEY: &str = "clear";

/// How often members are asked which version they have adopted, in microseconds.
const REQUEST_INTERVAL_US: u64 = 200_000;
/// How long the node relies on the members' responses before it asks the register, and how often it asks then, in
/// microseconds.
const REGISTER_US: u64 = 2_000_000;

/// What is known about the age of the disk.
#[derive(Debug, Default)]
pub(crate) struct Quarantine {
    /// The incarnation began on a disk with records, and it is not yet known that no barrier was passed since these
    /// were written.
    suspect: bool,
    /// Whether it still has to be stored that the disk is cleared.
    unwritten: bool,
    /// A ring configuration beyond another barrier. It waits until it is known whether this disk is an old copy.
    withheld: Option<Value>,
    /// The versions that the other members have reported since this start.
    reported_versions: BTreeMap<NodeId, u64>,
    /// The newest version, as a majority of the register said since this start.
    newest: Option<u64>,
    next_request: u64,
    next_register: u64,
    to_be_emptied: bool,
}

impl Quarantine {
    /// The state after a start under `incarnation`. `empty` says that the disk had nothing. `kept` is the stored
    /// incarnation that was cleared.
    pub(crate) fn of(incarnation: u64, empty: bool, kept: Option<&Bytes>, now: u64) -> Quarantine {
        let clear = kept.is_some_and(|kept| kept[..] == incarnation.to_be_bytes());
        Quarantine {
            suspect: !empty && !clear,
            unwritten: empty && !clear,
            next_register: now.saturating_add(REGISTER_US),
            ..Quarantine::default()
        }
    }

    /// The ring configuration that waits to be adopted.
    pub(crate) fn withheld(&self) -> Option<RingConfig> {
        self.withheld.as_ref().and_then(|value| RingConfig::decode(value.payload()).ok())
    }

    /// A member has reported which version of the register it has adopted.
    pub(crate) fn on_report(&mut self, from: NodeId, version: u64) {
        self.reported_versions.insert(from, version);
    }

    /// The register has said that this version is the newest.
    pub(crate) fn on_newest(&mut self, version: u64) {
        self.newest = Some(version);
    }

    /// Whether the incarnation began on old records that are not cleared yet.
    pub(crate) fn is_suspect(&self) -> bool {
        self.suspect
    }

    /// Returns the withheld value. Call this once the disk is verified.
    pub(crate) fn take_withheld(&mut self) -> Option<Value> {
        self.withheld.take()
    }

    /// The other members of the newest ring of which this node has heard, whether it has adopted that ring or not.
    pub(crate) fn other_members(&self, node: &NodeView) -> Vec<NodeId> {
        let withheld = self.withheld();
        let ring_config = withheld.as_ref().unwrap_or(&node.ring_config);
        ring_config.ring().members().iter().map(|member| member.id).filter(|id| *id != node.me).collect()
    }

    /// Whether something was collected since this disk was written. Then it has to be emptied, and to begin a new
    /// incarnation.
    pub(crate) fn is_to_be_emptied(&self) -> bool {
        self.to_be_emptied
    }

    /// Whether this node may adopt a ring configuration with what is on its disk. If not, the configuration is kept for
    /// later, or the disk has to be emptied.
    pub(crate) fn may_adopt(&mut self, node: &NodeView, value: &Value, ring_config: &RingConfig) -> bool {
        if ring_config.last_barrier() == node.ring_config.last_barrier() || !node.quarantined {
            return !self.to_be_emptied;
        }
        if !node.verified {
            if self.withheld.as_ref().is_none_or(|withheld| value.is_newer(withheld)) {
                self.withheld = Some(value.clone());
            }
            return false;
        }
        // The records are of an earlier incarnation, and something was collected since.
        self.to_be_emptied = true;
        false
    }

    /// Tries to end the quarantine of a verified disk. Returns a ring configuration to propose for that.
    pub(crate) fn review(
        &mut self,
        node: &NodeView,
        peers: &Peers,
        context: &DriverContext<'_>,
        out: &mut Outbox,
    ) -> Option<RingConfig> {
        if self.suspect && !self.to_be_emptied {
            self.clear_if_current(node);
        }
        if self.unwritten {
            self.unwritten = false;
            let value = Bytes::copy_from_slice(&node.incarnation.to_be_bytes());
            out.store(PendingIo::Clear, StoreRequest::Put { key: CLEAR_KEY, value });
        }
        if self.suspect && !self.to_be_emptied {
            return self.find_newest(node, peers, context, out);
        }
        None
    }

    /// It is stored that this incarnation is cleared, or the write has failed.
    pub(crate) fn on_clear_stored(&mut self, is_durable: bool) {
        self.unwritten |= !is_durable;
    }

    /// Ends the quarantine if all other members, or else the register, have no newer version than this node.
    fn clear_if_current(&mut self, node: &NodeView) {
        let version = node.version;
        let has_nothing_newer =
            |id: &NodeId| self.reported_versions.get(id).is_some_and(|reported| *reported <= version);
        let members_agree = self.other_members(node).iter().all(has_nothing_newer);
        if members_agree || self.newest.is_some_and(|newest| newest <= version) {
            self.suspect = false;
            self.unwritten = true;
        }
    }

    /// Asks the members, and after a while the register. The latter is done by a change that writes the same
    /// configuration again.
    fn find_newest(
        &mut self,
        node: &NodeView,
        peers: &Peers,
        context: &DriverContext<'_>,
        out: &mut Outbox,
    ) -> Option<RingConfig> {
        let version = node.version;
        if context.now >= self.next_request {
            self.next_request = context.now.saturating_add(REQUEST_INTERVAL_US);
            for id in self.other_members(node) {
                if peers.reachable().contains(&id) && !out.is_open(id, PendingRequest::Report) {
                    out.request(id, PendingRequest::Report, MaintenanceRequest::Report { version });
                }
            }
        }

        let is_member = node.ring_config.ring().member(node.me).is_some();
        if is_member && !node.adopting && !node.proposing && context.now >= self.next_register {
            // The pause is random, so that several quarantined nodes do not keep preempting each other.
            self.next_register = context.now.saturating_add(REGISTER_US + context.random % REGISTER_US);
            return Some(node.ring_config.as_ref().clone());
        }
        None
    }
}
