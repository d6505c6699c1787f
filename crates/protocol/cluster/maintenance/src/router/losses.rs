//! Connects the watch for losses with the other parts, and with the driver.

use std::sync::Arc;

use dynamo_ring::NodeId;

use super::{Maintenance, wiring::OWN_REQUEST};
use crate::{
    effect::{Effect, Effects},
    input::DriverContext,
    loss::{DiskReport, PossibleLoss, Provenance, Witnesses},
    message::MaintenanceResponse,
    start::Verdict,
};

impl Maintenance {
    /// The possible loss that no administrator has accepted yet.
    pub fn possible_loss(&self) -> Option<&Arc<PossibleLoss>> {
        self.losses.open()
    }

    /// A number that grows with each accepted loss. It is 0 before the first one.
    pub fn accepted_losses(&self) -> u64 {
        self.losses.accepted()
    }

    /// A number that grows with each possible loss of a partition's writes, accepted or not. It is 0 before the first.
    pub fn extent_of_losses(&self) -> u64 {
        self.losses.extent()
    }

    /// Whether each peer that answers knows the same about losses as this node.
    pub fn losses_are_spread(&self) -> bool {
        self.losses.is_spread(&self.peers)
    }

    /// The verdict on a disk that a recovery has forgotten. It waits until the members know what is lost with it.
    pub(crate) fn verdict_if_forgotten(&self) -> Option<Verdict> {
        let is_told = self.losses.has_told_members(&self.peers)?;
        Some(if is_told { Verdict::Forgotten } else { Verdict::Pending })
    }

    /// Where the data of this node's disk comes from.
    pub fn provenance(&self) -> Provenance {
        self.losses.provenance()
    }

    /// The other members that may run on old copies of their disks, for all that this node knows.
    pub fn doubted(&self) -> impl Iterator<Item = NodeId> {
        let members = self.ring_config().ring().members().iter().map(|member| member.id);
        members.filter(|id| *id != self.me && self.losses.doubts(*id))
    }

    /// False while a replaced disk may still go by the ring of the copy from which it began. It must not serve tables
    /// then: their writes would go to former replicas.
    pub fn knows_its_ring(&self) -> bool {
        self.losses.knows_its_ring()
    }

    /// Says that a connection to a peer has ended, so that it may come back on another disk.
    pub fn doubt(&mut self, peer: NodeId) {
        self.losses.doubt(peer);
    }

    /// Accepts the possible loss with this name. [`Effect::Done`] tells the result. It succeeds if there is no loss.
    pub fn accept_loss(&mut self, request: u64, id: &str, effects: &mut Effects) {
        self.losses.accept(request, id, &mut self.outbox);
        self.outbox.flush(effects);
    }

    /// Says whether this node has the items of all its partitions, under the present ring configuration.
    pub fn on_items(&mut self, has_items: bool) {
        self.losses.on_items(has_items);
    }

    pub(super) fn report_disk(&mut self, from: NodeId, call: u64, theirs: &DiskReport) {
        let node = self.view();
        let has_records = self.completeness.refilling() == 0;
        let witnesses = Witnesses { registry: &self.registry, rollback: &self.rollback, has_records };
        let report = self.losses.on_request(&node, &witnesses, (from, theirs), &mut self.outbox);
        self.outbox.push(Effect::Response {
            call,
            response: report.map_or(MaintenanceResponse::Unable, MaintenanceResponse::Disk),
        });
    }

    pub(super) fn watch_for_losses(&mut self, at: &DriverContext<'_>) {
        let node = self.view();
        let has_records = self.completeness.refilling() == 0;
        if self.quarantine.is_to_be_emptied() {
            self.losses.on_outlived(&node, at.now, &mut self.outbox);
        }
        let witnesses = Witnesses { registry: &self.registry, rollback: &self.rollback, has_records };
        if let Some(recovered) = self.losses.on_time(&node, &self.peers, &witnesses, at.now, &mut self.outbox) {
            let recovered = self.founded_if_due(recovered, at);
            let mut out = Vec::new();
            self.registry.recover(OWN_REQUEST, recovered, at.now, &mut out);
            self.registered(out, at);
        }
    }
}
