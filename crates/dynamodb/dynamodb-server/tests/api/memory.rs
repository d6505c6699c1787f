//! A backend that keeps its items in memory. Tests set its clock and make its partitions fail.

use std::{collections::BTreeMap, future::poll_fn, task::Poll};

use bytes::Bytes;
use dynamo_dynamodb_server::{Backend, BoxFuture, evaluate, is_deletion};
use dynamo_item::{
    Action, Ballot, Count, Draft, Error, IfDamaged, Item, Key, Leadership, LogPosition, PageSize, Query, Request,
    Response, TableId, WallClock,
    log::{self, Logged},
    transaction::{Locked, WriteTurns},
};
use dynamo_ring::PartitionCount;
use dynamo_table_layer::{DatabaseError, backend::Feature, streams::StreamLimits, tasks::TaskBackend};
use parking_lot::Mutex;

use crate::known_bad::KnownBad;

pub const PARTITIONS: u16 = 64;
pub const START_SECONDS: u64 = 1_800_000_000;

pub type Sabotage = (fn(&Request) -> bool, Error, bool);

#[derive(Default)]
pub struct Memory(pub Mutex<State>);

#[derive(Default)]
pub struct State {
    pub items: BTreeMap<(u16, TableId), BTreeMap<Key, Item>>,
    pub failing: BTreeMap<u16, Error>,
    pub requests: Vec<Request>,
    /// Served just before the next write.
    pub racing: Option<Request>,
    pub active: Option<Feature>,
    /// Whether the cluster fails to switch logs on.
    pub lacks_features: bool,
    pub losses: u64,
    pub awaits_acceptance: bool,
    pub log_bytes_max: Option<u64>,
    pub stream_limits: StreamLimits,
    /// A request for which this is true fails with this error. With the flag, it is served all the same.
    pub sabotage: Option<Sabotage>,
    pub known_bad: Option<KnownBad>,
    /// How long shipments travel.
    pub delivery_ms: u64,
    /// The logs that have grown since a test last looked.
    pub logged: Vec<Logged>,
    pub is_read_only: bool,
    /// Whether all disks are at their reserve.
    pub is_full: bool,
    pub is_strained: bool,
    pub now_ms: u64,
    /// How much time passes between two looks at the clock.
    pub step_ms: u64,
    /// The sleeps of no time.
    pub pauses: usize,
    /// How far the clocks are ahead, and whether they fail to agree.
    pub clock_error_ms: u64,
    pub is_disputed: bool,
    /// Whether a future waits for a later time.
    pub is_awaited: bool,
    /// The ballot under which the node leads all partitions.
    pub ballot: Ballot,
    turns: Mutex<WriteTurns>,
    /// Counts the writes.
    counter: u64,
    draws: u64,
}

struct MemoryDraft<'a> {
    state: &'a State,
    partition: u16,
    changes: BTreeMap<(TableId, Key), Option<Item>>,
}

impl Draft for MemoryDraft<'_> {
    type Failure = Error;

    fn position(&self) -> LogPosition {
        Ballot::default().at(self.state.counter)
    }

    fn clock(&self) -> WallClock {
        self.state.wall_clock()
    }

    fn count(&self, table: TableId) -> Count {
        let count = self.state.items.get(&(self.partition, table)).map(count).unwrap_or_default();
        self.state.known_bad.map_or(count, |variant| variant.count(table, count))
    }

    fn get(&mut self, table: TableId, key: &Key, _: IfDamaged) -> Result<Option<Item>, Error> {
        let stored = || self.state.items.get(&(self.partition, table))?.get(key).cloned();
        Ok(self.changes.get(&(table, key.clone())).cloned().unwrap_or_else(stored))
    }

    fn set(&mut self, table: TableId, key: &Key, item: Option<Item>) -> Result<(), Error> {
        self.changes.insert((table, key.clone()), item);
        Ok(())
    }

    fn with_turns<T>(&mut self, change: impl FnOnce(&mut WriteTurns) -> T) -> T {
        change(&mut self.state.turns.lock())
    }
}

impl State {
    fn wall_clock(&self) -> WallClock {
        let us = (START_SECONDS * 1000 + self.now_ms + self.clock_error_ms) * 1000;
        WallClock { is_agreed: !self.is_disputed, ..WallClock::certain(us) }
    }

    pub fn serve(&mut self, request: Request) -> Result<Response, Error> {
        match self.sabotage.filter(|(is_hit, ..)| is_hit(&request)) {
            Some((_, error, is_served)) => {
                if is_served {
                    self.serve_faithfully(request)?;
                }
                Err(error)
            }
            None => self.serve_faithfully(request),
        }
    }

    fn serve_faithfully(&mut self, mut request: Request) -> Result<Response, Error> {
        assert!(self.active.is_some() && request.is_valid());
        if let Some(racing) = self.racing.take_if(|_| request.is_write()) {
            self.serve(racing).unwrap();
        }
        self.requests.push(request.clone());
        if let Some(variant) = self.known_bad {
            variant.falsify(&mut request, self);
        }
        if request.is_write() && (self.is_read_only || self.is_full && !request.may_use_reserve(is_deletion)) {
            return Err(Error::DiskFull);
        }
        self.counter += u64::from(request.is_write());
        let Request { partition, table, action, consistent } = request;
        if let Action::FindEmpty(run) = action {
            let kinds = [table, table.drop_marker()].into_iter().chain(table.is_dynamodb().then(|| table.locks()));
            let has_any = |partition: u16| kinds.clone().any(|kind| self.items.contains_key(&(partition, kind)));
            let empty = run.iter().filter(|partition| !has_any(*partition) && !self.failing.contains_key(partition));
            return Ok(Response::Empty(empty.collect()));
        }
        if let Some(error) = self.failing.get(&partition) {
            return Err(*error);
        }
        let is_marked = table.marks().is_none() && self.items.contains_key(&(partition, table.drop_marker()));
        if is_marked && action != Action::Purge {
            return Err(Error::Dropped);
        }
        if let Some(search) = action.for_locks().filter(|_| consistent && table.is_dynamodb())
            && let Some(locks) = self.items.get_mut(&(partition, table.locks()))
            && let Response::Page { items, end } = act(search, locks)
        {
            let found = items.into_iter().map(|(key, record)| Locked::of(key, record).unwrap());
            let locks: Vec<_> = found.filter_map(|(lock, changes)| changes.then_some(lock)).collect();
            if !locks.is_empty() {
                return Ok(Response::Blocked { locks, is_all: end });
            }
        }
        let action = action.without_wrapper().clone();
        if matches!(action, Action::Count | Action::CountAll) {
            let tables = self.items.range((partition, TableId(0))..(partition + 1, TableId(0)));
            let tables = tables.filter(|((_, id), _)| action == Action::CountAll || *id == table);
            return Ok(Response::Counts(tables.map(|((_, id), items)| (*id, count(items))).collect()));
        }
        if action.is_write() && action != Action::Purge {
            return self.write(partition, table, &action);
        }
        let mut items = self.items.remove(&(partition, table)).unwrap_or_default();
        let response = act(action, &mut items);
        self.items.extend((!items.is_empty()).then_some(((partition, table), items)));
        Ok(response)
    }

    fn write(&mut self, partition: u16, table: TableId, action: &Action) -> Result<Response, Error> {
        let mut draft = MemoryDraft { state: self, partition, changes: BTreeMap::new() };
        let response = dynamo_item::write(&mut draft, table, action, evaluate)?;
        for ((table, key), item) in draft.changes {
            if table.is_log() && key == log::HEAD {
                assert!(self.active >= Some(Feature::Logs));
                let last = log::decode::<log::Head>(item.clone().unwrap()).unwrap().last;
                self.logged.push(Logged { partition, ballot: self.ballot, log: table, last });
            }
            let mut items = self.items.remove(&(partition, table)).unwrap_or_default();
            items.remove(&key);
            items.extend(item.map(|item| (key, item)));
            self.items.extend((!items.is_empty()).then_some(((partition, table), items)));
        }
        Ok(response)
    }
}

fn count(items: &BTreeMap<Key, Item>) -> Count {
    Count { items: items.len() as u64, bytes: items.values().map(|item| item.value.len() as u64).sum() }
}

fn act(action: Action, items: &mut BTreeMap<Key, Item>) -> Response {
    match action {
        Action::Get(key) => Response::Item(items.get(&key).cloned()),
        Action::Query(query) => range(&query, items),
        Action::Scan { after, size } => page(&mut items.iter().filter(|(key, _)| Some(*key) > after.as_ref()), size),
        _ => {
            items.pop_first();
            Response::Purged { left: !items.is_empty() }
        }
    }
}

fn range(query: &Query, items: &BTreeMap<Key, Item>) -> Response {
    let order = |key: &Key, item: &Item| match query.index {
        None => Some(key.sort_key.clone()),
        Some(index) => item.index_keys.iter().find(|key| key.index == index).map(|key| key.order.clone()),
    };
    let own = items.iter().filter(|(key, _)| key.partition_key == query.partition_key);
    let mut sorted: BTreeMap<Bytes, _> = own.filter_map(|(key, item)| Some((order(key, item)?, (key, item)))).collect();
    sorted.retain(|order, _| query.from <= order && query.until.as_ref().is_none_or(|until| order < until));
    let mut sorted = sorted.into_values();
    if query.backward { page(&mut sorted.rev(), query.size) } else { page(&mut sorted, query.size) }
}

/// Pages have at most 7 items, so that small tests need several.
fn page(found: &mut dyn Iterator<Item = (&Key, &Item)>, size: PageSize) -> Response {
    let mut items = Vec::new();
    let mut bytes = 0;
    for (key, item) in found {
        if items.len() >= size.items.clamp(1, 7) as usize || bytes >= size.bytes as usize {
            return Response::Page { items, end: false };
        }
        bytes += item.value.len();
        items.push((key.clone(), item.clone()));
    }
    Response::Page { items, end: true }
}

impl Backend for Memory {
    fn request(&self, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        let delay_ms = if matches!(request.action, Action::Deliver { .. }) { self.0.lock().delivery_ms } else { 0 };
        Box::pin(async move {
            self.sleep(delay_ms).await;
            self.0.lock().serve(request)
        })
    }

    fn activate(&self, feature: Feature) -> BoxFuture<'_, Result<(), DatabaseError>> {
        let mut state = self.0.lock();
        if state.lacks_features && feature >= Feature::Logs {
            return Box::pin(async { Err(DatabaseError::Inactive { why: "upgrade first".into(), is_final: true }) });
        }
        state.active = state.active.max(Some(feature));
        Box::pin(async { Ok(()) })
    }

    fn losses(&self) -> u64 {
        self.0.lock().losses
    }

    fn awaits_acceptance(&self) -> bool {
        self.0.lock().awaits_acceptance
    }

    fn sleep(&self, ms: u64) -> BoxFuture<'_, ()> {
        let until_ms = self.now_ms() + ms;
        self.0.lock().pauses += usize::from(ms == 0);
        Box::pin(poll_fn(move |context| {
            if self.now_ms() >= until_ms {
                return Poll::Ready(());
            }
            context.waker().wake_by_ref();
            self.0.lock().is_awaited = true;
            Poll::Pending
        }))
    }

    fn are_tables_active(&self) -> BoxFuture<'_, Result<bool, DatabaseError>> {
        Box::pin(async { Ok(self.0.lock().active.is_some()) })
    }

    fn partitions(&self) -> PartitionCount {
        u32::from(PARTITIONS).try_into().unwrap()
    }

    fn now_ms(&self) -> u64 {
        let mut state = self.0.lock();
        state.now_ms += state.step_ms;
        state.now_ms
    }

    fn wall_clock(&self) -> WallClock {
        self.0.lock().wall_clock()
    }

    fn is_full(&self, _: u16) -> bool {
        self.0.lock().is_full
    }

    fn stream_limits(&self) -> StreamLimits {
        self.0.lock().stream_limits
    }

    fn random(&self) -> u64 {
        let mut state = self.0.lock();
        state.draws += 1;
        (state.draws - 1) << 8
    }
}

impl TaskBackend for Memory {
    fn leaderships(&self) -> Vec<Leadership> {
        (0..PARTITIONS).filter_map(|partition| self.leadership(partition)).collect()
    }

    fn leadership(&self, partition: u16) -> Option<Leadership> {
        let state = self.0.lock();
        Some(Leadership { partition, chosen: state.ballot.at(state.counter) })
    }

    fn log_bytes_max(&self) -> u64 {
        self.0.lock().log_bytes_max.unwrap_or(u64::MAX)
    }

    fn bytes_per_s(&self) -> u64 {
        1 << 20
    }

    fn is_any_node_strained(&self) -> bool {
        self.0.lock().is_strained
    }

    fn full_partitions(&self) -> Vec<u16> {
        if self.0.lock().is_full { (0..PARTITIONS).collect() } else { Vec::new() }
    }

    fn request_as_leader(&self, ballot: Ballot, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        assert_eq!(ballot, self.0.lock().ballot);
        self.request(request)
    }
}
