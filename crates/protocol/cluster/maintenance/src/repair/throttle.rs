//! Makes background work yield to requests (§6.5). What this node moves for itself, and what it reads and merges for
//! others, comes out of one rate. A peer's controller does not see this node's clients, so each node looks after its
//! own.

use std::collections::{BTreeSet, VecDeque};

use dynamo_ring::NodeId;
use dynamo_transfer::{
    Class, Refused, Slices, SyncRequest, SyncRequestBody, SyncResponse as Compared, SyncResponseBody,
};

use crate::{
    cluster::NodeView,
    effect::Effect,
    message::MaintenanceResponse,
    outbox::Outbox,
    repair::jobs::{JobEffect, Jobs, Why},
    topology::handover::Handover,
};

/// How many requests of other nodes may wait for their turn. Further ones are refused, and asked again later.
const HELD_MAX: usize = 256;
/// How long a request waits, in microseconds. This is well below the time after which the asking node gives up.
const HELD_US: u64 = 3_500_000;
/// The smallest and largest piece that a comparison is granted at once, in bytes.
const PIECE_BYTES: (u64, u64) = (16 << 10, 32 << 10);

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
    place: usize,
    /// Classes whose share is used up. Requests that wait for another class are not held up behind them.
    spent: BTreeSet<Class>,
}

/// The waiting requests with their times of arrival, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Waiting(VecDeque<(u64, Incoming)>);

impl Waiting {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the request if it may be answered now. Otherwise it waits, or is refused.
    pub(crate) fn admit(
        &mut self,
        node: &NodeView,
        handover: &Handover,
        slices: &mut Slices,
        incoming: Incoming,
        now: u64,
        out: &mut Outbox,
    ) -> Option<Incoming> {
        // Steps down the tree cost next to nothing, and do not count as a demand. Other requests do not overtake those
        // that wait for the same share.
        let free =
            matches!(incoming.request.body, SyncRequestBody::Tree { .. }) || handover.has_sealed(incoming.partition());
        let class = handover.class_of(incoming.partition());
        let first = || self.0.iter().all(|(_, held)| handover.class_of(held.partition()) != class);
        if free || (first() && slices.take(class, 0, now)) {
            return Some(incoming);
        }
        if self.0.len() < HELD_MAX {
            self.0.push_back((now, incoming));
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
        slices: &mut Slices,
        pass: &mut Pass,
        now: u64,
        out: &mut Outbox,
    ) -> Option<Incoming> {
        loop {
            let (since, held) = self.0.get(pass.place)?;
            let class = handover.class_of(held.partition());
            if handover.has_sealed(held.partition()) || !pass.spent.contains(&class) && slices.take(class, 0, now) {
                return self.0.remove(pass.place).map(|(_, held)| held);
            }
            if now.saturating_sub(*since) > HELD_US {
                refuse(node, held, out);
                self.0.remove(pass.place);
            } else {
                pass.spent.insert(class);
                pass.place += 1;
            }
        }
    }
}

/// What a peer pushes counts like this node's own work.
pub(crate) fn charge_push(slices: &mut Slices, handover: &Handover, incoming: &Incoming, now: u64) {
    if let SyncRequestBody::Push(records) = &incoming.request.body {
        let bytes = records.iter().map(|record| record.bytes()).sum();
        slices.owe(handover.class_of(incoming.partition()), bytes, now);
    }
}

/// What was read for a peer counts like this node's own work. What the peer pushed was counted when it came.
pub(crate) fn charge_response(slices: &mut Slices, handover: &Handover, response: &Compared, now: u64) {
    let bytes: u64 = match &response.body {
        SyncResponseBody::Fetched(found) => found.iter().map(|stored| stored.set_bytes()).sum(),
        SyncResponseBody::Page(page) => page.records.iter().map(|record| record.bytes()).sum(),
        SyncResponseBody::Tree(_) | SyncResponseBody::Pushed { .. } | SyncResponseBody::Refused(_) => 0,
    };
    if bytes > 0 {
        slices.owe(handover.class_of(response.call.partition), bytes, now);
    }
}

/// Lets comparisons without budget move what their class may. Comparisons for which old replicas are sealed do not
/// wait, because clients do.
pub(crate) fn grant(slices: &mut Slices, jobs: &mut Jobs, sealing: bool, now: u64) -> Vec<JobEffect> {
    let hungry = jobs.hungry();
    if hungry.is_empty() {
        return Vec::new();
    }
    // A small part of what a second allows. Most partitions are small, and one must not hold up all others while it
    // is answered.
    let piece = (slices.state(now).rate_bytes_per_s / 32).clamp(PIECE_BYTES.0, PIECE_BYTES.1);
    let mut out = Vec::new();
    for (job, why) in hungry {
        let urgent = sealing && why == Why::Fill;
        if urgent {
            slices.owe(why.class(), piece, now);
        }
        if urgent || slices.take(why.class(), piece, now) {
            jobs.grant(job, piece, now, &mut out);
        }
    }
    out
}

fn refuse(node: &NodeView, incoming: &Incoming, out: &mut Outbox) {
    let epoch = node.ring_config.ring().epoch();
    let reply = SyncResponseBody::Refused(Refused::Busy);
    let response = MaintenanceResponse::Compare(Compared {
        call: incoming.request.call,
        epoch,
        sealed: false,
        whole: false,
        body: reply,
    });
    out.push(Effect::Response { call: incoming.call, response });
}
