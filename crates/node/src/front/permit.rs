//! The proof that a call was admitted. It collects what becomes of the call, and reports that when the call has ended.

use std::{borrow::Cow, sync::Arc};

use dynamo_admission::{
    Caller, Cost, Demand, Direction, Intent, Kind, Limit, LimitId, QueuePermit, Reservation, Rights,
};
use dynamo_dynamodb_server::{CallOutcome, LimitKind, Meter, PageReport, TableLimits};
use parking_lot::Mutex;
use smallvec::SmallVec;

use super::{
    ListenerKind, Principal, Refusal, RequestIds, SlowPart,
    audit::{Entry, Event},
    slow_log::SlowCall,
    usage::ThrottleReason,
};
use crate::local_node::LocalNode;

/// The bytes that half a capacity unit stands for, in a read and in a write.
const READ_BYTES_PER_HALF_UNIT: usize = 4 << 10;
const WRITTEN_BYTES_PER_HALF_UNIT: usize = 512;

/// The [`Notes::began_us`] of a call that the queue has refused. Such a call has no latency.
const NEVER_BEGUN: u64 = u64::MAX;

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

/// What becomes known about a call while it runs.
#[derive(Default)]
struct Notes {
    /// Its bucket or its tables. Most names need no allocation.
    dataset: SmallVec<u8, 32>,
    /// When the call arrived, or [`NEVER_BEGUN`].
    began_us: u64,
    /// Its part of the window. A call without cost has none.
    queue_permit: Option<QueuePermit>,
    /// How long it has waited for that.
    waited_us: u64,
    cost: Cost,
    /// The units that the call has reserved from limits, until they are settled.
    reservation: Reservation,
    ids: Option<RequestIds>,
    /// The halves of capacity units that a DynamoDB call has used.
    half_units: Option<u32>,
    page: Option<PageReport>,
    /// Its slowest request, if the call is slow.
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

    /// Takes the tables that the call has really used. The listener's preview of the name could be misled.
    fn set_dataset_of(&mut self, CallOutcome { tables, report, .. }: &CallOutcome) {
        self.dataset = match (&report.denied, &report.managed[..], &tables[..]) {
            (Some(table), ..) => table.as_bytes().into(),
            (None, [], [table]) => table.as_bytes().into(),
            (None, [], []) => return,
            (None, [], tables) => tables.join(",").as_bytes().into(),
            (None, managed, _) => managed.join(",").as_bytes().into(),
        };
    }

    /// Takes what the audit log says about the call.
    fn set_result_of(&mut self, CallOutcome { result, report, .. }: &CallOutcome) {
        let result = match result {
            Ok(_) => report.failed_part.unwrap_or("ok"),
            Err(error) => error.name(),
        };
        self.result = Some(result.into());
        if report.failed_part.is_some() {
            self.detail = "a part of the batch has failed; the others may have run".to_owned();
        }
        if report.is_audited {
            self.event = Some(Event::Data);
        } else if report.denied.is_some() {
            self.event = Some(Event::Denied);
        }
        if !report.denial.is_empty() {
            self.detail = format!("{} {}", report.denial, self.detail).trim_end().to_owned();
        }
    }
}

/// The work that a DynamoDB call has made, judged by its requests, its capacity units and its filter.
fn cost_of(outcome: &CallOutcome, requests: usize) -> Cost {
    let half_units = |direction| -> usize {
        let usages = outcome.report.usage.iter().filter(|usage| usage.direction == direction);
        usages.map(|usage| usage.halves as usize).sum()
    };
    let read_bytes = half_units(Direction::Read) * READ_BYTES_PER_HALF_UNIT;
    let written_bytes = half_units(Direction::Write) * WRITTEN_BYTES_PER_HALF_UNIT;
    let filter_ms = outcome.report.page.as_ref().map_or(0, |page| page.filter_ms);
    Cost::of(requests, read_bytes, written_bytes).with_busy_ms(filter_ms)
}

impl Permit {
    pub(super) fn new(node: &Arc<LocalNode>, principal: &Arc<Principal>, intent: &Intent<'_>) -> Self {
        let admitted_us = node.clock.now_us();
        let notes = Notes {
            dataset: intent.dataset.as_bytes().into(),
            began_us: admitted_us,
            cost: intent.cost,
            event: (intent.kind == Kind::Change).then_some(Event::Change),
            ..Notes::default()
        };
        Self(Arc::new(Admitted {
            node: node.clone(),
            principal: principal.clone(),
            operation: intent.operation,
            kind: intent.kind,
            admitted_us,
            notes: Mutex::new(notes),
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

    /// The call has got its part of the window. The permit returns that when the call ends.
    pub(super) fn hold_queue_permit(&self, queue_permit: QueuePermit, now_us: u64) {
        let mut notes = self.0.notes.lock();
        assert!(notes.queue_permit.is_none(), "a call is admitted once");
        notes.queue_permit = Some(queue_permit);
        notes.waited_us = now_us.saturating_sub(self.0.admitted_us);
    }

    /// What keeps the limits of a DynamoDB call, if it can meet any.
    pub fn meter(&self) -> Option<&dyn Meter> {
        let is_limited = self.0.principal.caller.is_limited() || self.table_limits() != TableLimits::Ignore;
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

    /// The call has made a session. `detail` names it.
    pub(super) fn note_session(&self, detail: String) {
        let mut notes = self.0.notes.lock();
        notes.event = Some(Event::Session);
        notes.detail = detail;
        notes.result = Some("ok".into());
    }

    /// The call was refused after its caller was known.
    pub(super) fn note_denial(&self, detail: String, error: &'static str) {
        let mut notes = self.0.notes.lock();
        notes.event = Some(Event::Denied);
        notes.detail = detail;
        notes.result = Some(error.into());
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
    pub fn note_outcome(&self, outcome: &CallOutcome, requests: usize) {
        let front = &self.0.node.front;
        let caller = &self.0.principal.caller;
        let report = &outcome.report;

        let mut notes = self.0.notes.lock();
        notes.set_dataset_of(outcome);
        notes.set_result_of(outcome);
        notes.cost = cost_of(outcome, requests);
        notes.half_units = Some(report.usage.iter().map(|usage| usage.halves).sum());
        notes.page.clone_from(&report.page);
        let reservation = std::mem::take(&mut notes.reservation);
        drop(notes);

        // The call has reserved an estimate from its limits. Only now are its units known.
        if !reservation.is_empty() {
            self.with_limits(|limits, now_us| limits.settle(now_us, reservation, caller, &report.usage));
        }
        for usage in &report.usage {
            front.usage.used(caller, usage);
        }
        if let Some((table, kind)) = &report.exceeded {
            let reason = if *kind == LimitKind::Key { ThrottleReason::KeyLimit } else { ThrottleReason::TableLimit };
            front.usage.throttled(caller, table, reason);
        }
    }

    /// The queue has refused the call while it waited.
    pub(super) fn note_refusal(&self, refusal: &Refusal) {
        let node = &self.0.node;
        let mut notes = self.0.notes.lock();
        assert!(notes.queue_permit.is_none(), "a refused call has not begun");
        if matches!(refusal, Refusal::Overloaded) {
            // Only a name that exists gets a label.
            let name = notes.dataset();
            let now_ms = node.clock.now_us() / 1000;
            let exists = node.buckets.get(name).is_ok() || node.tables.database.catalog.cached(name, now_ms).is_some();
            let label = if exists { name } else { "(none)" };
            node.front.usage.throttled(&self.0.principal.caller, label, ThrottleReason::Overload);
        }
        // The metric counts it, so the slow log need not.
        notes.began_us = NEVER_BEGUN;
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

    /// Changes the limits, and wakes the reporting task if the peers should learn of that early.
    fn with_limits<T>(&self, change: impl FnOnce(&mut dynamo_admission::Limits, u64) -> T) -> T {
        let front = &self.0.node.front;
        let now_us = self.0.node.clock.now_us();
        let mut limits = front.limits.lock();
        let was_urgent = limits.is_urgent();
        let result = change(&mut limits, now_us);
        if limits.is_urgent() && !was_urgent {
            front.report_due.notify_one();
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
        caller.units(direction).map(|units| Limit { id: LimitId::of_caller(caller, direction), units })
    }

    fn grant_limit(&self, direction: Direction) -> Option<Limit> {
        let caller = &self.0.principal.caller;
        Some(Limit { units: caller.units_of_grant(direction)?, id: LimitId::of_grant(caller, direction)? })
    }

    fn take(&self, demands: &[(Limit, Demand)]) -> Result<(), usize> {
        let reservation = &mut self.0.notes.lock().reservation;
        self.with_limits(|limits, now_us| limits.take(now_us, demands, reservation))
    }
}

impl Drop for Admitted {
    /// The call has ended. This is the one place that reports it.
    fn drop(&mut self) {
        let node = &self.node;
        let principal = &*self.principal;
        let operation = self.operation;
        let notes = self.notes.get_mut();
        let now_us = node.clock.now_us();

        if let Some(queue_permit) = notes.queue_permit.take() {
            node.front.queue.finish(now_us, queue_permit, notes.cost);
        }

        // Other calls wait by design, so only their requests can be slow.
        let is_timed = principal.listener == ListenerKind::DynamoDb || self.kind.is_data();
        let call_us = if is_timed { now_us.saturating_sub(notes.began_us) } else { 0 };
        if self.kind.is_data() && notes.began_us != NEVER_BEGUN {
            node.metrics.traffic.ended(call_us);
        }

        let part = notes.slow.as_deref();
        let ids = notes.ids.as_ref();
        let took_us = call_us.max(part.map_or(0, |part| part.took_us));
        if took_us >= node.requests.settings.slow_us {
            let call = SlowCall {
                operation,
                caller: principal.caller.name(),
                dataset: notes.dataset(),
                took_us,
                waited_us: notes.waited_us,
                half_units: notes.half_units,
                page: notes.page.as_ref(),
                part,
                ids,
            };
            node.front.slow_log.note(node, &call);
        }

        if let Some(event) = notes.event {
            let entry = Entry {
                event,
                principal,
                operation,
                dataset: notes.dataset(),
                detail: &notes.detail,
                result: notes.result.as_deref().unwrap_or("unknown"),
                request_id: ids.and_then(|ids| ids.request.to_str().ok()),
            };
            node.front.audit.note(now_us, &entry);
        }
    }
}
