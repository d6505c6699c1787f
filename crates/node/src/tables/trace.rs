//! Where a client's request to a table went, and how long it took: for its timeline, and for the log of slow requests.

use std::cell::Cell;

use dynamo_ring::NodeId;
use dynamo_table_replication::Attempts;
use dynamo_wire::v1::TimelineEvent;

use crate::{
    front::{Permit, SlowPart},
    local_node::LocalNode,
    maintenance,
};

tokio::task_local! {
    /// The requests of the call that this task runs. They pass through the table layer, which knows nothing of traces.
    static CALL_REQUESTS: Cell<CallRequests>;
}

/// A finished request.
#[derive(Clone, Copy)]
pub struct RequestTrace {
    /// The partition that the request goes to.
    pub partition: u16,
    /// From its arrival to its response.
    pub took_us: u64,
    pub(super) attempts: Option<Attempts>,
}

/// The requests that one call of the API has made.
#[derive(Clone, Copy, Default)]
pub struct CallRequests {
    pub count: usize,
    pub slowest: Option<RequestTrace>,
}

impl RequestTrace {
    /// Runs a call of the API. Returns its result, and the requests that it has made.
    pub async fn collect<T>(call: impl Future<Output = T>) -> (T, CallRequests) {
        CALL_REQUESTS.scope(Cell::default(), async { (call.await, CALL_REQUESTS.with(Cell::get)) }).await
    }

    /// Adds the request to the call that [`RequestTrace::collect`] runs. In a background task it does nothing.
    pub(super) fn report(self) {
        let _ = CALL_REQUESTS.try_with(|cell| {
            let mut requests = cell.get();
            requests.count += 1;
            if requests.slowest.is_none_or(|slowest| slowest.took_us <= self.took_us) {
                requests.slowest = Some(self);
            }
            cell.set(requests);
        });
    }

    /// Tells the permit, if the request may be the reason why its call is slow.
    pub fn note_if_slow(&self, permit: &Permit) {
        if permit.is_slow() {
            let late = Vec::from_iter(self.slowest_replica());
            permit.note_slow(SlowPart { partition: self.partition, took_us: self.took_us, late });
        }
    }

    /// The replica that has taken most of the time. That may be a leader that has waited for its followers.
    fn slowest_replica(&self) -> Option<NodeId> {
        let attempts = self.attempts?;
        let last_began_late = attempts.last_after_us > self.took_us / 2;
        Some(if last_began_late { attempts.first } else { attempts.last })
    }

    /// The events of the request. They show only the hop to a replica.
    pub fn timeline(&self, has_succeeded: bool, node: &LocalNode) -> Vec<TimelineEvent> {
        let mut events = Vec::new();
        let mut add = |at_us, kind: &str, replica: Option<NodeId>, note: &str| {
            let node = replica.map(|id| maintenance::name(&node.cluster.view().config, id)).unwrap_or_default();
            events.push(TimelineEvent { at_us, kind: kind.to_owned(), node, note: note.to_owned() });
        };
        if let Some(Attempts { first, last, last_after_us, count }) = self.attempts {
            add(0, "ask", Some(first), "is asked to serve the request");
            if count > 1 {
                add(last_after_us, "retry", Some(last), &format!("is asked in attempt {count}"));
            }
        }
        add(self.took_us, "answer", None, if has_succeeded { "the answer is ready" } else { "the request fails" });
        events
    }
}
