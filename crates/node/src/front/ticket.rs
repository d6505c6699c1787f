//! The proof that a call was admitted. It collects what becomes of the call, and reports that when the call has ended.

use std::sync::Arc;

use dynamo_admission::{Caller, Intent, Kind, Rights};
use dynamo_wire::DEFAULT_BUCKET;
use parking_lot::Mutex;

use super::{Door, RequestIds, SlowPart, Visitor, slow_log::SlowCall};
use crate::local_node::LocalNode;

/// The call has ended when the last clone is dropped. Each of its requests holds one until it is answered, so a client
/// that leaves does not end its call.
#[derive(Clone)]
pub struct Ticket(Arc<Admitted>);

struct Admitted {
    node: Arc<LocalNode>,
    visitor: Arc<Visitor>,
    notes: Mutex<Notes>,
}

struct Notes {
    operation: &'static str,
    kind: Kind,
    /// Its bucket or its tables.
    dataset: Box<str>,
    began_us: u64,
    ids: Option<RequestIds>,
    slow: Option<Box<SlowPart>>,
}

impl Ticket {
    pub(super) fn new(node: &Arc<LocalNode>, visitor: &Arc<Visitor>, intent: &Intent<'_>) -> Self {
        let &Intent { operation, kind, dataset, .. } = intent;
        let notes =
            Notes { operation, kind, dataset: dataset.into(), began_us: node.clock.now_us(), ids: None, slow: None };
        Self(Arc::new(Admitted { node: node.clone(), visitor: visitor.clone(), notes: Mutex::new(notes) }))
    }

    /// For work that a door has admitted earlier, or on another node: a forwarded write, or the rest of a deletion.
    pub fn of_node(node: &Arc<LocalNode>, operation: &'static str, kind: Kind, dataset: &str) -> Self {
        let visitor = Visitor::new(Caller::new("node", Arc::new(Rights::all())), None, Door::Inside);
        Self::new(node, &visitor, &Intent { operation, kind, needs: None, dataset })
    }

    pub fn visitor(&self) -> &Arc<Visitor> {
        &self.0.visitor
    }

    /// Names the call's bucket or tables, if the door has not known them.
    pub fn note_dataset(&self, dataset: &str) {
        let mut notes = self.0.notes.lock();
        if *notes.dataset != *dataset {
            notes.dataset = dataset.into();
        }
    }

    /// For a call over HTTP: when its headers arrived, and what its client knows it by.
    pub(super) fn note_arrival(&self, began_us: u64, ids: RequestIds) {
        let mut notes = self.0.notes.lock();
        (notes.began_us, notes.ids) = (began_us, Some(ids));
    }

    /// Whether the call has taken long so far.
    pub fn is_slow(&self) -> bool {
        let node = &self.0.node;
        node.clock.now_us() - self.0.notes.lock().began_us >= node.requests.settings.slow_us
    }

    /// Notes a request of the call that took long. The slowest one stays.
    #[cold]
    pub fn note_slow(&self, part: SlowPart) {
        let slow = &mut self.0.notes.lock().slow;
        if slow.as_ref().is_none_or(|slowest| slowest.took_us < part.took_us) {
            *slow = Some(Box::new(part));
        }
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        let (node, notes) = (&self.node, self.notes.get_mut());
        let (is_api, part) = (self.visitor.door == Door::DynamoDb, notes.slow.as_deref());
        // Other calls wait by design, so only their requests can be slow.
        let is_timed = is_api || notes.kind.is_data();
        let took_us = if is_timed { node.clock.now_us() - notes.began_us } else { 0 };
        let took_us = took_us.max(part.map_or(0, |part| part.took_us));
        if took_us >= node.requests.settings.slow_us {
            let dataset = if notes.dataset.is_empty() && !is_api { DEFAULT_BUCKET } else { &notes.dataset };
            let (operation, caller, ids) = (notes.operation, self.visitor.caller.name(), notes.ids.as_ref());
            node.front.slow_log.note(node, &SlowCall { operation, caller, dataset, took_us, part, ids });
        }
    }
}
