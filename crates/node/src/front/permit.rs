//! The proof that a call was admitted. It collects what becomes of the call, and reports that when the call has ended.

use std::{borrow::Cow, sync::Arc};

use dynamo_admission::{Caller, Cost, Demand, Direction, Intent, Kind, Limit, LimitId, Rights, Seat, Tab};
use dynamo_dynamodb_server::{CallOutcome, LimitKind, Meter, TableLimits};
use parking_lot::Mutex;
use smallvec::SmallVec;

use super::{
    ListenerKind, Principal, Refusal, RequestIds, SlowPart,
    audit::{Entry, Event},
    slow_log::SlowCall,
};
use crate::local_node::LocalNode;

/// The call has ended when the last clone is dropped. Each of its requests holds one until it is answered, so a client
/// that leaves does not end its call.
#[derive(Clone)]
pub struct Permit(Arc<Admitted>);

struct Admitted {
    node: Arc<LocalNode>,
    principal: Arc<Principal>,
    operation: &'static str,
    kind: Kind,
    admitted_us: u64,
    notes: Mutex<Notes>,
}

#[derive(Default)]
struct Notes {
    /// Its bucket or its tables. Most names need no allocation.
    dataset: SmallVec<[u8; 32]>,
    began_us: u64,
    /// Its part of the window, and how long it has waited for that.
    seat: Option<(Seat, u64)>,
    cost: Cost,
    tab: Tab,
    ids: Option<RequestIds>,
    slow: Option<Box<SlowPart>>,
    /// What the audit log takes it for. `None` gives no line.
    event: Option<Event>,
    detail: String,
    result: Option<Cow<'static, str>>,
}

impl Notes {
    fn dataset(&self) -> &str {
        std::str::from_utf8(&self.dataset).unwrap_or_default()
    }
}

impl Permit {
    pub(super) fn new(node: &Arc<LocalNode>, principal: &Arc<Principal>, intent: &Intent<'_>) -> Self {
        let (&Intent { operation, kind, cost, .. }, admitted_us) = (intent, node.clock.now_us());
        let dataset = intent.dataset.as_bytes().into();
        let event = (kind == Kind::Change).then_some(Event::Change);
        let notes = Mutex::new(Notes { dataset, began_us: admitted_us, cost, event, ..Notes::default() });
        Self(Arc::new(Admitted {
            node: node.clone(),
            principal: principal.clone(),
            operation,
            kind,
            admitted_us,
            notes,
        }))
    }

    /// For work that a listener has admitted earlier, or on another node: a forwarded write, or the rest of a deletion.
    pub fn of_node(node: &Arc<LocalNode>, operation: &'static str, kind: Kind, dataset: &str) -> Self {
        let principal = Principal::new(Caller::new("node", Arc::new(Rights::all())), None, ListenerKind::Inside);
        Self::new(node, &principal, &Intent::new(operation, kind, dataset))
    }

    pub fn principal(&self) -> &Arc<Principal> {
        &self.0.principal
    }

    pub(super) fn node(&self) -> &LocalNode {
        &self.0.node
    }

    pub(super) fn admitted_us(&self) -> u64 {
        self.0.admitted_us
    }

    pub(super) fn take_seat(&self, seat: Seat, now_us: u64) {
        self.0.notes.lock().seat = Some((seat, now_us.saturating_sub(self.0.admitted_us)));
    }

    /// What keeps the limits of a DynamoDB call, if it can meet any.
    pub fn meter(&self) -> Option<&dyn Meter> {
        let is_limited = self.0.principal.caller.units != [None; 2] || self.table_limits() != TableLimits::Ignore;
        is_limited.then_some(self)
    }

    /// Names the call's bucket or tables, if the listener has not known them.
    pub fn note_dataset(&self, dataset: &str) {
        self.0.notes.lock().dataset = dataset.as_bytes().into();
    }

    /// The call reads or writes many records of this dataset.
    pub fn note_bulk(&self, dataset: &str) {
        if self.0.kind == Kind::Bulk {
            self.note_dataset(dataset);
            self.0.notes.lock().event = Some(Event::Bulk);
        }
    }

    /// Says what a change is about, for the audit log. It must have no value of an item, and no secret.
    pub fn note_change(&self, detail: String) {
        let mut notes = self.0.notes.lock();
        notes.event = Some(Event::Change);
        notes.detail = detail;
    }

    /// The call has found nothing to change, so the audit log leaves it out.
    pub fn note_unchanged(&self) {
        self.0.notes.lock().event = None;
    }

    /// `ok`, or the name of the error. Without this, the audit log calls the result unknown.
    pub fn note_result(&self, result: impl Into<Cow<'static, str>>) {
        self.0.notes.lock().result = Some(result.into());
    }

    /// A get has found so many bytes.
    pub fn note_read(&self, bytes: usize) {
        self.0.notes.lock().cost = Cost::of(1, bytes, 0);
    }

    /// A call of the DynamoDB API has run, with so many requests to partitions.
    pub fn note_outcome(&self, CallOutcome { result, tables, report }: &CallOutcome, requests: usize) {
        let front = &self.0.node.front;
        let caller = &self.0.principal.caller;
        let mut notes = self.0.notes.lock();
        // The listener's preview of the name could be misled.
        match (&report.denied, &report.managed[..], &tables[..]) {
            (Some(table), ..) => notes.dataset = table.as_bytes().into(),
            (None, [], [table]) => notes.dataset = table.as_bytes().into(),
            (None, [], []) => {}
            (None, [], tables) => notes.dataset = tables.join(",").as_bytes().into(),
            (None, managed, _) => notes.dataset = managed.join(",").as_bytes().into(),
        }
        let bytes = |direction, bytes_of_half| {
            let usage = report.usage.iter().filter(|usage| usage.direction == direction);
            usage.map(|usage| usage.halves as usize * bytes_of_half).sum()
        };
        notes.cost = Cost::of(requests, bytes(Direction::Read, 4 << 10), bytes(Direction::Write, 512));
        notes.result =
            Some(result.as_ref().map_or_else(|error| error.name(), |_| report.failed_part.unwrap_or("ok")).into());
        if report.failed_part.is_some() {
            notes.detail = "a part of the batch has failed; the others may have run".to_owned();
        }
        match (report.denied.is_some(), report.is_audited) {
            (true, false) => notes.event = Some(Event::Denied),
            (_, true) => notes.event = Some(Event::Data),
            (false, false) => {}
        }
        let tab = std::mem::take(&mut notes.tab);
        drop(notes);
        if !tab.is_empty() {
            self.with_limits(|limits, now_us| limits.settle(now_us, tab, caller, &report.usage));
        }
        report.usage.iter().for_each(|usage| front.usage.used(caller, usage));
        if let Some((table, kind)) = &report.exceeded {
            front.usage.throttled(caller, table, if *kind == LimitKind::Key { "key" } else { "table" });
        }
    }

    pub(super) fn note_refusal(&self, refusal: &Refusal) {
        let node = &self.0.node;
        let mut notes = self.0.notes.lock();
        if matches!(refusal, Refusal::Overloaded) {
            // Only a name that exists gets a label.
            let name = notes.dataset();
            let now_ms = node.clock.now_us() / 1000;
            let exists = node.buckets.get(name).is_ok() || node.tables.database.catalog.cached(name, now_ms).is_some();
            node.front.usage.throttled(&self.0.principal.caller, if exists { name } else { "(none)" }, "overload");
        }
        // The metric counts it, so the slow log need not.
        notes.began_us = u64::MAX;
    }

    /// For a call over HTTP: when its headers arrived, and what its client knows it by.
    pub(super) fn note_arrival(&self, began_us: u64, ids: RequestIds) {
        let mut notes = self.0.notes.lock();
        notes.began_us = began_us;
        notes.ids = Some(ids);
    }

    /// Whether the call has taken long so far.
    pub fn is_slow(&self) -> bool {
        let node = &self.0.node;
        node.clock.now_us().saturating_sub(self.0.notes.lock().began_us) >= node.requests.settings.slow_us
    }

    /// Notes a request of the call that took long. The slowest one stays.
    #[cold]
    pub fn note_slow(&self, part: SlowPart) {
        let slow = &mut self.0.notes.lock().slow;
        if slow.as_ref().is_none_or(|slowest| slowest.took_us < part.took_us) {
            *slow = Some(Box::new(part));
        }
    }

    fn with_limits<T>(&self, change: impl FnOnce(&mut dynamo_admission::Limits, u64) -> T) -> T {
        let front = &self.0.node.front;
        let now_us = self.0.node.clock.now_us();
        let mut limits = front.limits.lock();
        let was_urgent = limits.is_urgent();
        let result = change(&mut limits, now_us);
        if limits.is_urgent() && !was_urgent {
            front.has_news.notify_one();
        }
        result
    }
}

impl Meter for Permit {
    fn table_limits(&self) -> TableLimits {
        self.0.node.front.table_limits
    }

    fn key_limit(&self, direction: Direction) -> Option<Limit> {
        let caller = &self.0.principal.caller;
        caller.units[direction as usize].map(|units| Limit { id: LimitId::of_caller(caller, direction), units })
    }

    fn take(&self, demands: &[(Limit, Demand)]) -> Result<(), usize> {
        let tab = &mut self.0.notes.lock().tab;
        self.with_limits(|limits, now_us| limits.take(now_us, demands, tab))
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        let node = &self.node;
        let principal = &*self.principal;
        let operation = self.operation;
        let notes = self.notes.get_mut();
        let now_us = node.clock.now_us();
        let (seat, waited_us) = notes.seat.take().unzip();
        seat.into_iter().for_each(|seat| node.front.queue.finish(now_us, seat, notes.cost));
        // Other calls wait by design, so only their requests can be slow.
        let is_timed = principal.listener == ListenerKind::DynamoDb || self.kind.is_data();
        let part = notes.slow.as_deref();
        let ids = notes.ids.as_ref();
        let took_us = if is_timed { now_us.saturating_sub(notes.began_us) } else { 0 };
        if self.kind.is_data() && notes.began_us != u64::MAX {
            node.metrics.traffic.ended(took_us);
        }
        let took_us = took_us.max(part.map_or(0, |part| part.took_us));
        if took_us >= node.requests.settings.slow_us {
            let caller = principal.caller.name();
            let dataset = notes.dataset();
            let waited_us = waited_us.unwrap_or(0);
            node.front.slow_log.note(node, &SlowCall { operation, caller, dataset, took_us, waited_us, part, ids });
        }
        if let Some(event) = notes.event {
            let dataset = notes.dataset();
            let detail = &notes.detail;
            let result = notes.result.as_deref().unwrap_or("unknown");
            let request_id = ids.and_then(|ids| ids.request.to_str().ok());
            node.front.audit.note(now_us, &Entry { event, principal, operation, dataset, detail, result, request_id });
        }
    }
}
