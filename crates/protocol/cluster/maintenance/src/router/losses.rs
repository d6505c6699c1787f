//! Connects the watch for losses with the other parts, and with the driver.

use std::sync::Arc;

use dynamo_ring::NodeId;

use super::{Maintenance, wiring::OWN_REQUEST};
use crate::{
    consensus::{registry::RegistryEffect, spread},
    effect::{Effect, Effects},
    input::DriverContext,
    loss::{DiskFacts, DiskReport, PossibleLoss, Provenance},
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
        let is_known = self.losses.members_have_ledger(&self.peers)?;
        Some(if is_known { Verdict::Forgotten } else { Verdict::Pending })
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

    /// False while a replaced disk may still use the ring of the copy from which it began. It must not serve tables
    /// then: their writes would go to former replicas.
    pub fn knows_its_ring(&self) -> bool {
        self.losses.knows_its_ring()
    }

    /// Says that a connection to a peer has ended, so that it may come back on another disk.
    pub fn distrust(&mut self, peer: NodeId) {
        self.losses.distrust(peer);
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

    /// Answers a peer's request about this node's disk.
    pub(super) fn report_disk(&mut self, from: NodeId, call: u64, theirs: &DiskReport) {
        let node = self.view();
        let has_records = self.completeness.refilling() == 0;
        let facts = DiskFacts { registry: &self.registry, rollback: &self.rollback, has_records };
        let report = self.losses.on_request(&node, &facts, from, theirs, &mut self.outbox);
        self.outbox.push(Effect::Response {
            call,
            response: report.map_or(MaintenanceResponse::Unable, MaintenanceResponse::Disk),
        });
    }

    /// A peer has reported on its disk, or will not.
    pub(super) fn on_disk_report(
        &mut self,
        from: NodeId,
        report: Option<DiskReport>,
        out: &mut Vec<RegistryEffect>,
        context: &DriverContext<'_>,
    ) {
        if let Some(earlier) = report.as_ref().and_then(|report| report.other_disk) {
            self.registry.on_earlier_disk(earlier, out);
        }
        let is_behind = report.as_ref().is_some_and(|report| report.version < self.version());
        self.losses.on_response(from, report);
        // Only lost disks may have known that this node has joined. Then no member asks it for its ring.
        if is_behind && self.losses.open().is_some() {
            spread::send_ring_to(from, self.registry.known(), &mut self.outbox);
        }
        self.watch_for_losses(context);
    }

    /// Continues the watch, and proposes a recovery of the register if one is due.
    pub(super) fn watch_for_losses(&mut self, context: &DriverContext<'_>) {
        let node = self.view();
        let has_records = self.completeness.refilling() == 0;
        if self.quarantine.is_to_be_emptied() {
            self.losses.on_outlived(&node, context.now, &mut self.outbox);
        }
        let facts = DiskFacts { registry: &self.registry, rollback: &self.rollback, has_records };
        if let Some(recovered) = self.losses.on_time(&node, &self.peers, &facts, context.now, &mut self.outbox) {
            let recovered = self.founded_if_due(recovered, context);
            let mut out = Vec::new();
            self.registry.recover(OWN_REQUEST, recovered, context.now, &mut out);
            self.carry_out_registry(out, context);
        }
    }
}
