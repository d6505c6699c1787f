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
    static TRIPS: Cell<(usize, Option<Trip>)>;
}

/// A finished request.
#[derive(Clone, Copy)]
pub struct Trip {
    /// Its partition.
    pub partition: u16,
    /// From its arrival to its response.
    pub took_us: u64,
    pub(super) attempts: Option<Attempts>,
}

impl Trip {
    /// Runs a call of the API. Also returns the number of its requests, and the slowest one.
    pub async fn count<T>(call: impl Future<Output = T>) -> (T, (usize, Option<Trip>)) {
        TRIPS.scope(Cell::default(), async { (call.await, TRIPS.with(Cell::get)) }).await
    }

    /// Tells [`Trip::count`], if that runs the present task.
    pub(super) fn report(self) {
        let add = |(number, slowest): (usize, Option<Trip>)| {
            (number + 1, slowest.filter(|trip| trip.took_us > self.took_us).or(Some(self)))
        };
        let _ = TRIPS.try_with(|trips| trips.update(add));
    }

    /// Tells the permit, if the request may be the reason why its call is slow.
    pub fn note_if_slow(&self, permit: &Permit) {
        if permit.is_slow() {
            let late = Vec::from_iter(self.late());
            permit.note_slow(SlowPart { partition: self.partition, took_us: self.took_us, late });
        }
    }

    /// The replica that has taken most of the time. That may be a leader that has waited for its followers.
    fn late(&self) -> Option<NodeId> {
        self.attempts
            .map(|attempts| if attempts.last_after_us > self.took_us / 2 { attempts.first } else { attempts.last })
    }

    /// It shows only the hop to a replica.
    pub fn timeline(&self, has_succeeded: bool, node: &LocalNode) -> Vec<TimelineEvent> {
        let mut events = Vec::new();
        let mut add = |at_us, kind: &str, about: Option<NodeId>, note: &str| {
            let node = about.map(|id| maintenance::name(&node.cluster.view().config, id)).unwrap_or_default();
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
