//! Makes background work yield to requests (§6.5; BUCKETS.md, "Background work yields").
//!
//! What this node moves for itself, and what it reads and merges for peers, comes out of one rate. A peer does not see
//! this node's clients, so this node delays the peer's requests itself.

use std::collections::{BTreeSet, VecDeque};

use dynamo_ring::NodeId;
use dynamo_transfer::{BackgroundBudget, Class, Refused, SyncRequest, SyncRequestBody, SyncResponse, SyncResponseBody};

use crate::{
    cluster::NodeView,
    effect::Effect,
    message::MaintenanceResponse,
    outbox::Outbox,
    repair::jobs::{JobEffect, JobReason, Jobs},
    topology::handover::Handover,
};

/// How many requests of peers may wait. Further ones are refused, and the peers repeat them later.
const HELD_MAX: usize = 256;
/// How long a request waits, in microseconds. This is well below the time after which the asking node gives up.
const HELD_US: u64 = 3_500_000;
/// A comparison gets this fraction of a second's bytes at once, within these bounds. Most partitions are small, and a
/// large one must not hold up all others.
const GRANTS_PER_S: u64 = 32;
const GRANT_BYTES_MIN: u64 = 16 << 10;
const GRANT_BYTES_MAX: u64 = 32 << 10;

/// A request of a peer that compares a partition with this node.
#[derive(Debug)]
pub(crate) struct Incoming {
    pub from: NodeId,
    pub call: u64,
    pub request: SyncRequest,
}

impl Incoming {
    pub(crate) fn partition(&self) -> u16 {
        self.request.call.partition
    }
}

/// A pass over the waiting requests.
#[derive(Default)]
pub(crate) struct Pass {
    /// The index of the next request to look at.
    next: usize,
    /// Classes whose share is used up. Requests that wait for another class are not held up behind them.
    spent: BTreeSet<Class>,
}

/// The requests of peers that wait for their share of the rate.
#[derive(Debug, Default)]
pub(crate) struct PeerRequestQueue {
    /// The oldest first.
    queue: VecDeque<HeldRequest>,
}

#[derive(Debug)]
struct HeldRequest {
    since: u64,
    incoming: Incoming,
}

impl PeerRequestQueue {
    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Returns the request if it may be answered now. Otherwise it waits, or is refused.
    pub(crate) fn admit(
        &mut self,
        node: &NodeView,
        handover: &Handover,
        budget: &mut BackgroundBudget,
        incoming: Incoming,
        now: u64,
        out: &mut Outbox,
    ) -> Option<Incoming> {
        // Steps down the tree cost next to nothing, and clients wait for a sealed partition.
        let is_free =
            matches!(incoming.request.body, SyncRequestBody::Tree { .. }) || handover.has_sealed(incoming.partition());
        // Other requests do not overtake those that wait for the same share.
        let class = handover.class_of(incoming.partition());
        let is_first = || self.queue.iter().all(|held| handover.class_of(held.incoming.partition()) != class);
        if is_free || (is_first() && budget.take(class, 0, now)) {
            return Some(incoming);
        }

        if self.queue.len() < HELD_MAX {
            self.queue.push_back(HeldRequest { since: now, incoming });
        } else {
            refuse(node, &incoming, out);
        }
        None
    }

    /// The next waiting request that the shares allow. Refuses those on the way that have waited too long.
    pub(crate) fn next_ready(
        &mut self,
        node: &NodeView,
        handover: &Handover,
        budget: &mut BackgroundBudget,
        pass: &mut Pass,
        now: u64,
        out: &mut Outbox,
    ) -> Option<Incoming> {
        loop {
            let HeldRequest { since, incoming } = self.queue.get(pass.next)?;
            let class = handover.class_of(incoming.partition());
            if handover.has_sealed(incoming.partition()) || (!pass.spent.contains(&class) && budget.take(class, 0, now))
            {
                return self.queue.remove(pass.next).map(|held| held.incoming);
            }
            if now.saturating_sub(*since) > HELD_US {
                refuse(node, incoming, out);
                self.queue.remove(pass.next);
            } else {
                pass.spent.insert(class);
                pass.next += 1;
            }
        }
    }
}

/// What a peer pushes counts like this node's own work.
pub(crate) fn charge_push(budget: &mut BackgroundBudget, handover: &Handover, incoming: &Incoming, now: u64) {
    if let SyncRequestBody::Push(records) = &incoming.request.body {
        let bytes = records.iter().map(|record| record.bytes()).sum();
        budget.owe(handover.class_of(incoming.partition()), bytes, now);
    }
}

/// What was read for a peer counts like this node's own work. What the peer pushed was counted when it came.
pub(crate) fn charge_response(budget: &mut BackgroundBudget, handover: &Handover, response: &SyncResponse, now: u64) {
    let bytes: u64 = match &response.body {
        SyncResponseBody::Fetched(found) => found.iter().map(|stored| stored.set_bytes()).sum(),
        SyncResponseBody::Page(page) => page.records.iter().map(|record| record.bytes()).sum(),
        SyncResponseBody::Tree(_) | SyncResponseBody::Pushed { .. } | SyncResponseBody::Refused(_) => 0,
    };
    if bytes > 0 {
        budget.owe(handover.class_of(response.call.partition), bytes, now);
    }
}

/// Lets comparisons without budget move what their class may. Comparisons for which old replicas are sealed do not
/// wait, because clients do.
pub(crate) fn grant(budget: &mut BackgroundBudget, jobs: &mut Jobs, sealing: bool, now: u64) -> Vec<JobEffect> {
    let awaiting_grant = jobs.awaiting_grant();
    if awaiting_grant.is_empty() {
        return Vec::new();
    }
    let bytes = (budget.state(now).rate_bytes_per_s / GRANTS_PER_S).clamp(GRANT_BYTES_MIN, GRANT_BYTES_MAX);
    let mut out = Vec::new();
    for (job, reason) in awaiting_grant {
        let urgent = sealing && reason == JobReason::Fill;
        if urgent {
            budget.owe(reason.class(), bytes, now);
        }
        if urgent || budget.take(reason.class(), bytes, now) {
            jobs.grant(job, bytes, now, &mut out);
        }
    }
    out
}

fn refuse(node: &NodeView, incoming: &Incoming, out: &mut Outbox) {
    let epoch = node.ring_config.ring().epoch();
    let reply = SyncResponseBody::Refused(Refused::Busy);
    let response = MaintenanceResponse::Compare(SyncResponse {
        call: incoming.request.call,
        epoch,
        sealed: false,
        is_complete: false,
        body: reply,
    });
    out.push(Effect::Response { call: incoming.call, response });
}
