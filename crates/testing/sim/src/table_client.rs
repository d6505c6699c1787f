//! The clients of the table: turns planned requests into real ones, and their results into a history.
//!
//! A client sits on its coordinator's host. So the history has the shortest times that any client could see.
//!
//! A number, the *caller*, names each attempt. It is the index of the request in the history, plus [`RETRY_CALLER`]
//! for each retry.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_history::tables::{Command, Operation, TableCallOutcome, Value};
use dynamo_item::{
    Action, Condition, Error, Invocation, Key, LogPosition, Mutation, PageSize, Query, Request, Response, TableId,
};

use crate::{
    check::{Progress, atomic},
    coverage::cover,
    rng::{Purpose, Rng},
    table_plan::{RequestKind, Retries, TableRequest},
    world::{EPOCH_MS, Event, Kernel, Shape, say},
};

/// The name of the table.
pub const TABLE: &str = "table";
/// The time for a whole request, as in a real node.
pub const DEADLINE_US: u64 = 5_000_000;
/// Few partitions have items, so that requests meet.
const PARTITIONS_USED: u16 = 4;
/// The caller of each transfer. Nothing waits for its response: the checker looks at the disks.
const TRANSFER_CALLER: u64 = 1 << 60;
/// A write is left out while its item has this many open ones at its coordinator, or in all. This bounds the checker's
/// search.
const OPEN_WRITES_PER_NODE_MAX: usize = 2;
const OPEN_WRITES_MAX: usize = 7;

/// What each retry adds to the caller of a write.
const RETRY_CALLER: u64 = 1 << 32;
const RETRIES_MAX: u64 = 2;
/// The share of responses that a retrying client does not get.
const LOST_RESPONSES_PERMILLE: u32 = 30;
/// The share of additions whose first attempt arrives after its retry.
const LATE_PERMILLE: u32 = 30;
/// Marks the arrival of such an attempt.
const LATE_CALLER: u64 = 1 << 40;

/// What the clients have done and seen.
pub struct TableClients {
    pub history: Vec<Operation>,
    /// The unanswered requests, by their index in the history.
    open: BTreeMap<usize, TableRequest>,
    /// The version and value that each item had in its last response.
    seen: BTreeMap<u16, (LogPosition, i64)>,
    /// The writes that may be repeated, by the caller of their last attempt.
    repeatable: BTreeMap<u64, Request>,
    /// The first attempts that are held back, by their caller.
    held: BTreeMap<u64, Request>,
    /// The indexes of all writes that may be repeated in the history.
    retried: BTreeSet<usize>,
    /// The indexes of the earlier attempts that may count by themselves.
    repeats: Vec<usize>,
    rng: Rng,
}

impl TableClients {
    pub fn new(seed: u64) -> Self {
        Self {
            history: Vec::new(),
            open: BTreeMap::new(),
            seen: BTreeMap::new(),
            repeatable: BTreeMap::new(),
            held: BTreeMap::new(),
            retried: BTreeSet::new(),
            repeats: Vec::new(),
            rng: Rng::new(seed, Purpose::Tables, 1),
        }
    }

    /// The numbers of successful writes and reads.
    pub fn successes(&self) -> (u64, u64) {
        let done = || self.history.iter().filter(|operation| matches!(operation.outcome, TableCallOutcome::Done(_)));
        let writes = done().filter(|operation| operation.command.is_write()).count();
        (writes as u64, (done().count() - writes) as u64)
    }

    /// The unanswered requests of a coordinator that need a majority.
    pub fn consistent_requests_at(&self, node: u8) -> impl Iterator<Item = &Operation> {
        let open = self.open.iter().filter(move |(_, planned)| planned.via == node);
        open.map(|(at, _)| &self.history[*at]).filter(|operation| operation.command != Command::EventualGet)
    }

    /// Whether the item has too many open writes for another one.
    fn is_crowded(&self, planned: &TableRequest, now: u64) -> bool {
        let counts = |operation: &Operation| {
            operation.item == planned.item && operation.command.is_write() && operation.ended_us > now
        };
        let is_open_here =
            |(at, request): &(&usize, &TableRequest)| request.via == planned.via && counts(&self.history[**at]);
        self.open.iter().filter(is_open_here).count() >= OPEN_WRITES_PER_NODE_MAX
            || self.open_writes(planned.item, now) >= OPEN_WRITES_MAX
    }

    fn open_writes(&self, item: u16, now: u64) -> usize {
        let open = self.open.keys().chain(&self.repeats).map(|at| &self.history[*at]);
        open.filter(|operation| operation.item == item && operation.command.is_write() && operation.ended_us > now)
            .count()
    }

    /// The request as the checker sees it, and as the node does.
    fn compose(&mut self, planned: &TableRequest) -> (Command, Action) {
        let key = key_of(planned.item);
        let number = self.rng.below(1 << 48) as i64;
        let seen = self.seen.get(&planned.item);
        let unchanged = seen.map_or(Condition::Absent, |(version, _)| Condition::Version(*version));
        let set_if = |value| Command::SetIf { expected: seen.map(|(_, number)| *number), value };
        let put = |condition| Mutation::Put { condition, value: number.to_string().into() };
        let (command, mutation) = match planned.what {
            RequestKind::Get => return (Command::Get, Action::Get(key)),
            RequestKind::EventualGet => return (Command::EventualGet, Action::Get(key)),
            RequestKind::Query => return (Command::Get, query(key)),
            RequestKind::EventualQuery => return (Command::EventualGet, query(key)),
            RequestKind::Put => (Command::Set(Some(number)), put(Condition::Always)),
            RequestKind::PutIf => (set_if(Some(number)), put(unchanged)),
            RequestKind::Add => (Command::Add(number), Mutation::Add(number)),
            RequestKind::Delete => (Command::Set(None), Mutation::Delete(Condition::Always)),
            RequestKind::DeleteIf => (set_if(None), Mutation::Delete(unchanged)),
            RequestKind::Transfer => unreachable!("a transfer is no part of the history"),
        };
        (command, Action::Write { key, mutation })
    }

    /// What a response means for the checker. The client remembers the item's version for its next conditional write.
    fn outcome_of(&mut self, operation: Operation, response: Response) -> TableCallOutcome {
        let (version, value) = match (response, operation.command) {
            (Response::Item(item), _) => item.map(|item| (item.version, number_in(&item.value))).unzip(),
            (Response::Page { items, .. }, _) => {
                let find = |item| -> Value {
                    items.iter().find(|(key, _)| *key == key_of(item)).map(|(_, item)| number_in(&item.value))
                };

                // A query also reads the other item of its partition key.
                let item = operation.item ^ 1;
                self.history.push(Operation { item, outcome: TableCallOutcome::Done(find(item)), ..operation });
                return TableCallOutcome::Done(find(operation.item));
            }
            (Response::Written { applied: false, .. }, _) => {
                cover!("table.condition_failed");
                return TableCallOutcome::ConditionFailed;
            }
            (Response::Written { version, .. }, Command::Set(value) | Command::SetIf { value, .. }) => (version, value),
            (Response::Written { version, response, .. }, _) => (version, Some(number_in(&response))),
            (response, command) => panic!("{response:?} answers {command:?}"),
        };
        // Only a known-bad variant gives the default version.
        match version.filter(|version| *version != LogPosition::default()).zip(value) {
            Some(seen) => self.seen.insert(operation.item, seen),
            None => self.seen.remove(&operation.item),
        };
        TableCallOutcome::Done(value)
    }
}

pub fn key_of(item: u16) -> Key {
    Key { partition_key: format!("pair-{}", item / 2).into(), sort_key: format!("item-{item}").into() }
}

fn query(Key { partition_key, .. }: Key) -> Action {
    let size = PageSize { items: u32::MAX, bytes: u32::MAX };
    Action::Query(Query { partition_key, index: None, from: Bytes::new(), until: None, backward: false, size })
}

pub fn number_in(value: &[u8]) -> i64 {
    String::from_utf8_lossy(value).parse().expect("clients write only numbers")
}

/// The partition of an item. Behind the plan's items comes one for each partition, which the end of the run writes.
pub fn partition_of(item: u16, shape: &Shape) -> u16 {
    let items = shape.plan.table.as_ref().map_or(0, |table| table.items);
    if item >= items {
        return item - items;
    }
    // The pairs of items take turns among a few partitions, which are spread evenly over the ring.
    let stride = shape.plan.cluster.partitions as u16 / PARTITIONS_USED;
    item / 2 % PARTITIONS_USED * stride
}

impl Kernel {
    /// Records the beginning of a request. Until it is answered, it counts as one whose coordinator was lost.
    pub fn table_request(&mut self, planned: TableRequest) -> Option<(u64, Request)> {
        let clients = &mut self.table_clients;
        let now = self.now;
        let item = planned.item;
        if planned.what == RequestKind::Transfer {
            return Some((TRANSFER_CALLER, atomic::transfer(partition_of(item, &self.shape), &mut clients.rng)));
        }
        let (command, action) = clients.compose(&planned);
        if command.is_write() && clients.is_crowded(&planned, now) {
            return None;
        }

        let caller = clients.history.len();
        let partition = partition_of(item, &self.shape);
        let outcome = TableCallOutcome::Unknown;
        let ended_us = now + DEADLINE_US;
        clients.history.push(Operation { item, command, outcome, began_us: now, ended_us });
        clients.open.insert(caller, planned);
        say!(self, "node-{} begins request {caller} to item-{item} in p{partition}: {command:?}", planned.via);

        let table = TableId::of_bucket(TABLE);
        let consistent = command != Command::EventualGet;
        let request = Request { partition, table, consistent, action };
        if !command.is_write() || self.retries().is_none() {
            return Some((caller as u64, request));
        }

        self.table_clients.retried.insert(caller);
        let (caller, request) = self.table_attempt(caller as u64, request);
        // The retry of an addition always writes, so it leaves an idempotency record.
        let may_be_late = matches!(command, Command::Add(_)) && self.retries() == Some(Retries::Once);
        if !may_be_late || !self.table_clients.rng.permille(LATE_PERMILLE) {
            return Some((caller, request));
        }
        self.table_clients.held.insert(caller, request);
        let delay_us = DEADLINE_US + self.table_clients.rng.below(10_000_000);
        self.after(delay_us, Event::TableRetry(caller + LATE_CALLER));
        None
    }

    /// No client repeats a write after the plan's end.
    fn retries(&self) -> Option<Retries> {
        let plan = &self.shape.plan;
        if self.now >= plan.run_us() {
            return None;
        }
        plan.table.as_ref()?.retries
    }

    /// Makes a write repeatable: gives it its idempotency key, and schedules its retry.
    fn table_attempt(&mut self, caller: u64, request: Request) -> (u64, Request) {
        self.table_clients.repeatable.insert(caller, request.clone());
        // Without a response, the client repeats the write at its deadline.
        self.after(DEADLINE_US, Event::TableRetry(caller));
        let signed_s = (EPOCH_MS / 1000 + self.now / 1_000_000) as u32;
        let invocation = Invocation::new((caller % RETRY_CALLER).into(), caller >= RETRY_CALLER, signed_s);
        (caller, request.once(invocation))
    }

    /// The next attempt of a write, unless this one has had its response or was repeated already.
    pub fn table_retry(&mut self, attempt: u64) -> Option<(u64, Request)> {
        if let Some(caller) = attempt.checked_sub(LATE_CALLER) {
            return self.late_attempt(caller);
        }
        if attempt / RETRY_CALLER >= RETRIES_MAX {
            return None;
        }
        let retries = self.retries()?;
        let clients = &mut self.table_clients;
        let request = clients.repeatable.remove(&attempt)?;
        let at = (attempt % RETRY_CALLER) as usize;

        // The earlier attempt may take effect by itself, so it stays in the history as a write of unknown outcome.
        if retries == Retries::AtLeastOnce {
            if clients.open_writes(clients.history[at].item, self.now) >= OPEN_WRITES_MAX {
                return None;
            }
            clients.repeats.push(clients.history.len());
            clients.history.push(clients.history[at]);
        }
        clients.history[at].ended_us = self.now + DEADLINE_US;
        say!(self, "a client repeats request {at}");
        Some(self.table_attempt(attempt + RETRY_CALLER, request))
    }

    /// A first attempt that was held back reaches a node.
    fn late_attempt(&mut self, caller: u64) -> Option<(u64, Request)> {
        self.retries()?;
        let clients = &mut self.table_clients;
        let request = clients.held.remove(&caller)?;
        if clients.open.contains_key(&(caller as usize)) {
            clients.history[caller as usize].ended_us = self.now + DEADLINE_US;
        }
        say!(self, "the first attempt of request {caller} arrives late");
        Some((caller, request))
    }

    /// Whether a retrying client takes this result for the end of its write.
    fn ends_attempts(&mut self, caller: u64, result: &Result<Response, Error>) -> bool {
        let is_running = self.retries().is_some();
        let clients = &mut self.table_clients;
        if !clients.repeatable.contains_key(&caller) {
            return false;
        }
        let is_open = match result {
            Ok(_) => is_running && clients.rng.permille(LOST_RESPONSES_PERMILLE),
            Err(error) => *error == Error::MayBeWritten || caller >= RETRY_CALLER,
        };
        if is_open {
            let pause_us = clients.rng.below(1_500_000);
            self.after(pause_us, Event::TableRetry(caller));
        } else {
            clients.repeatable.remove(&caller);
        }
        !is_open
    }

    /// Records a request's result.
    pub fn table_reply(&mut self, caller: u64, result: Result<Response, Error>) {
        if caller == TRANSFER_CALLER {
            if result.is_ok() {
                cover!("table.transferred_amount");
            }
            return;
        }
        let at = (caller % RETRY_CALLER) as usize;
        if self.table_clients.retried.contains(&at) && !self.ends_attempts(caller, &result) {
            return say!(self, "request {at} stays open after {result:?}");
        }
        let clients = &mut self.table_clients;
        let error = result.as_ref().err().copied();
        let planned = clients.open.remove(&at).expect("each request gets one reply");
        let mut operation = Operation { ended_us: self.now, ..clients.history[at] };
        operation.outcome = match result {
            Ok(response) => clients.outcome_of(operation, response),
            Err(Error::MayBeWritten) => TableCallOutcome::Unknown,
            Err(_) => TableCallOutcome::Refused,
        };
        clients.history[at] = operation;

        if let Some(what) = Progress::on_table_result(&self.shape.plan, &planned, &operation, &clients.history) {
            self.report_violation("progress", what);
        }

        let node = planned.via;
        let item = planned.item;
        let Some(error) = error else {
            return say!(self, "node-{node} answers request {caller} to item-{item}: {:?}", operation.outcome);
        };
        say!(self, "node-{node} fails request {caller} to item-{item}: {error:?}");
        match error {
            Error::MayBeWritten => cover!("table.may_be_written"),
            Error::NoMajority | Error::TimedOut => cover!("table.no_majority"),
            Error::DiskFull => cover!("table.disk_full"),
            _ => {}
        }
        if planned.must_succeed {
            self.report_violation("availability", format!("item-{item}: node-{node} answers {error:?} to {operation}"));
        }
    }
}
