//! Shows a node's possible loss to the checker and to administrators.

use std::sync::Arc;

use dynamo_maintenance::loss::{PossibleLoss, Provenance};
use dynamo_node_drivers::maintenance::AdminRequest;
use dynamo_store::{OpOutcome, Read};

use super::Node;
use crate::{
    check::check_report,
    coverage::cover,
    known_bad::KnownBad,
    table_client::number_in,
    world::{Kernel, say},
};

/// Maintenance reports the result of an acceptance under this number.
pub const ACCEPT_REQUEST: u64 = 1 << 60;
/// Without any fault, a disk is refilled and has its vote in this time, microseconds.
const REFILL_US: u64 = 10_000_000;

impl Node {
    pub fn possible_loss(&self) -> Option<&Arc<PossibleLoss>> {
        self.maintenance.machine().possible_loss()
    }

    /// Accepts the loss that this node reports. Returns whether there is one.
    pub fn accept_loss(&mut self, kernel: &mut Kernel) -> bool {
        if kernel.known_bad == Some(KnownBad::LossUnreported) {
            return false;
        }
        let Some(loss) = self.possible_loss().cloned() else { return false };
        cover!("loss.accepted");
        say!(kernel, "an administrator accepts at node-{}: {loss:?}", self.me);
        kernel.losses.accepted(&loss);
        self.administer(ACCEPT_REQUEST, AdminRequest::AcceptLoss(loss.id.clone()), kernel);
        true
    }

    /// Tells the checker what this node's disk does and reports.
    pub(super) fn notify_loss_checker(&mut self, kernel: &mut Kernel) {
        if self.maintenance.machine().is_verified() {
            kernel.losses.serves(self.me, self.maintenance.start.started.incarnation);
        }
        if kernel.losses.is_lost(self.me) && self.has_recovered_from_loss(kernel) {
            kernel.losses.refilled(self.me);
        }
        if kernel.known_bad != Some(KnownBad::LossUnreported) {
            self.check_new_report(kernel);
        }
    }

    /// Whether the node's lost disk no longer excuses anything: it is refilled, it should be by now, or the ring does
    /// not need it.
    fn has_recovered_from_loss(&self, kernel: &Kernel) -> bool {
        if self.view.version != kernel.newest().version {
            return false;
        }
        let machine = self.maintenance.machine();
        let is_refilled =
            machine.provenance() != Provenance::Unknown && self.partitions_to_fill() == 0 && machine.may_vote();
        let had_time = kernel.losses.is_calm() && kernel.calm_for(REFILL_US);
        is_refilled || had_time || !self.view.ring_config.takes_from(self.id())
    }

    /// Gives the node's possible loss to the checker, if it has changed.
    fn check_new_report(&mut self, kernel: &mut Kernel) {
        if self.maintenance.reported_loss.as_ref() == self.possible_loss() {
            return;
        }
        self.maintenance.reported_loss = self.possible_loss().cloned();
        say!(kernel, "node-{} reports {:?}", self.me, self.maintenance.reported_loss);

        let Some(loss) = self.possible_loss() else { return };
        if kernel.losses.extends_accepted(loss) && self.maintenance.machine().accepted_losses() > 0 {
            cover!("loss.found_after_acceptance");
        }
        check_report(kernel, self.me, loss);
    }

    /// The numbers in the items that this node has set aside.
    pub fn quarantine(&self) -> Vec<i64> {
        let mut numbers = Vec::new();
        let mut after = None;
        while let Ok(OpOutcome::Quarantine(items)) = self.read_now(&Read::Quarantine { after })
            && let Some(last) = items.last()
        {
            after = Some(last.meta_key.clone());
            let of_buckets = items.iter().flat_map(|item| &item.found).filter(|(table, ..)| table.is_bucket());
            numbers.extend(of_buckets.map(|(.., item)| number_in(&item.value)));
        }
        numbers
    }
}
