//! The ring-change driver: it leads a join, a leave or any other ring change from step to step. It polls the nodes that
//! take part, has the old replicas seal, and proposes the epoch switch.
//!
//! The first member that answers drives. Another node polls only while a user watches the change there.

use dynamo_ring::{NodeId, ring_config::RingConfig};

use crate::{
    cluster::{NodeView, Peers},
    message::MaintenanceRequest,
    outbox::{Outbox, PendingRequest},
    settings::Settings,
    topology::{
        handover::Handover,
        report::Report,
        step_tracker::{Decision, StepProgress, StepTracker},
    },
};

/// The ring-change driver of one node.
#[derive(Default)]
pub(crate) struct ChangeDriver {
    tracker: StepTracker,
    request_interval_us: u64,
    sealed_request_interval_us: u64,
    next_request: u64,
    watched_until: u64,
}

impl ChangeDriver {
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            request_interval_us: settings.request_interval_us,
            sealed_request_interval_us: settings.sealed_request_interval_us,
            ..Self::default()
        }
    }

    /// A user watches the step. Until that time this node asks the nodes that take part, even if another node drives
    /// the step.
    pub(crate) fn watch(&mut self, until: u64) {
        self.watched_until = self.watched_until.max(until);
    }

    /// A new step has begun, so the next poll is due at once.
    pub(crate) fn on_new_step(&mut self) {
        self.next_request = 0;
    }

    pub(crate) fn on_report(&mut self, from: NodeId, report: Report) {
        self.tracker.on_report(from, report);
    }

    /// How far the present step has come, from what the nodes reported. `None` if there is no step.
    pub(crate) fn progress(
        &self,
        node: &NodeView,
        peers: &Peers,
        handover: &Handover,
        name: impl Fn(NodeId) -> String,
    ) -> Option<StepProgress> {
        let step = handover.step()?;
        Some(self.tracker.progress(step, peers.needed(), &peers.alive(node.me), name))
    }

    /// Whether this node drives or watches a step now.
    pub(crate) fn is_active(&self, node: &NodeView, peers: &Peers, handover: &Handover, now: u64) -> bool {
        handover.step().is_some() && (peers.leads(node) || now < self.watched_until) && !node.adopting
    }

    /// Decides what the reports allow. Returns the decision, and the ring configuration to propose for it.
    pub(crate) fn decide(
        &mut self,
        node: &NodeView,
        peers: &Peers,
        handover: &Handover,
        now: u64,
    ) -> (Decision, Option<RingConfig>) {
        let Some(step) = handover.step() else { return (Decision::Wait, None) };
        // A node that only watches keeps its tracker current too, for the progress that it shows.
        let decision = self.tracker.decide(step, peers.needed(), &peers.alive(node.me), now);
        if !peers.leads(node) {
            return (Decision::Wait, None);
        }

        if decision == Decision::Seal && !handover.is_sealing() {
            // The others have to seal at once, because requests wait from the first seal on.
            self.next_request = 0;
        }
        let next = match decision {
            _ if node.proposing => None,
            Decision::SwitchEpoch => node.ring_config.switch_epoch(),
            Decision::Unseal => node.ring_config.unseal(),
            Decision::Wait | Decision::Seal => None,
        };
        (decision, next)
    }

    /// Asks the nodes that take part, if it is time.
    pub(crate) fn poll(
        &mut self,
        node: &NodeView,
        peers: &Peers,
        handover: &Handover,
        decision: &Decision,
        now: u64,
        out: &mut Outbox,
    ) {
        let Some(step) = handover.step() else { return };
        if now < self.next_request {
            return;
        }
        let version = step.version;
        let pause = if handover.is_sealing() { self.sealed_request_interval_us } else { self.request_interval_us };
        self.next_request = now.saturating_add(pause);
        for id in step.involved() {
            if id != node.me && peers.reachable().contains(&id) && !out.is_open(id, PendingRequest::Report) {
                let request = match decision {
                    Decision::Seal | Decision::SwitchEpoch => MaintenanceRequest::Seal { version },
                    Decision::Wait | Decision::Unseal => MaintenanceRequest::Report { version },
                };
                out.request(id, PendingRequest::Report, request);
            }
        }
    }
}
