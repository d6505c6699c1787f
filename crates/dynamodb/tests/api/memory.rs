//! A backend that keeps its items in memory. Tests set its clock and make its partitions fail.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_database::{DatabaseError, tasks::TaskBackend};
use dynamo_dynamodb::{Backend, BoxFuture, evaluate};
use dynamo_item::{
    Action, Ballot, Count, Draft, Error, IfDamaged, Item, Key, Leadership, PageSize, Query, Request, Response, Stamp,
    TableId,
};
use dynamo_ring::PartitionCount;
use parking_lot::Mutex;

pub const PARTITIONS: u16 = 64;
pub const START_SECONDS: u64 = 1_800_000_000;

#[derive(Default)]
pub struct Memory(pub Mutex<State>);

#[derive(Default)]
pub struct State {
    pub items: BTreeMap<(u16, TableId), BTreeMap<Key, Item>>,
    pub failing: BTreeMap<u16, Error>,
    pub requests: Vec<Request>,
    /// Served just before the next write.
    pub racing: Option<Request>,
    pub active: bool,
    pub is_read_only: bool,
    pub now_ms: u64,
    /// The ballot under which the node leads all partitions.
    pub ballot: Ballot,
    /// Counts the writes.
    counter: u64,
}

struct TableDraft<'a>(&'a mut BTreeMap<Key, Item>, Stamp);

impl Draft for TableDraft<'_> {
    type Failure = Error;

    fn stamp(&self) -> Stamp {
        self.1
    }

    fn get(&mut self, _: TableId, key: &Key, _: IfDamaged) -> Result<Option<Item>, Error> {
        Ok(self.0.get(key).cloned())
    }

    fn set(&mut self, _: TableId, key: &Key, item: Option<Item>) -> Result<(), Error> {
        self.0.remove(key);
        self.0.extend(item.map(|item| (key.clone(), item)));
        Ok(())
    }
}

impl State {
    fn serve(&mut self, request: Request) -> Result<Response, Error> {
        assert!(self.active && request.is_valid());
        if let Some(racing) = self.racing.take_if(|_| request.is_write()) {
            self.serve(racing).unwrap();
        }
        self.requests.push(request.clone());
        if self.is_read_only && request.is_write() {
            return Err(Error::DiskFull);
        }
        self.counter += u64::from(request.is_write());
        let Request { partition, table, action, .. } = request;
        if let Some(error) = self.failing.get(&partition) {
            return Err(*error);
        }
        let is_marked = table.marks().is_none() && self.items.contains_key(&(partition, table.drop_marker()));
        if is_marked && action != Action::Purge {
            return Err(Error::Dropped);
        }
        if matches!(action, Action::Count | Action::CountAll) {
            let tables = self.items.range((partition, TableId(0))..(partition + 1, TableId(0)));
            let tables = tables.filter(|((_, id), _)| action == Action::CountAll || *id == table);
            return Ok(Response::Counts(tables.map(|((_, id), items)| (*id, count(items))).collect()));
        }
        let mut items = self.items.remove(&(partition, table)).unwrap_or_default();
        let response = act(action, self.counter, &mut items);
        self.items.extend((!items.is_empty()).then_some(((partition, table), items)));
        Ok(response)
    }
}

fn count(items: &BTreeMap<Key, Item>) -> Count {
    Count { items: items.len() as u64, bytes: items.values().map(|item| item.value.len() as u64).sum() }
}

fn act(action: Action, sequence: u64, items: &mut BTreeMap<Key, Item>) -> Response {
    match action {
        Action::Get(key) => Response::Item(items.get(&key).cloned()),
        Action::Write { .. } | Action::WriteMany(_) => {
            let mut draft = TableDraft(items, Ballot::default().at(sequence));
            dynamo_item::write(&mut draft, TableId::CATALOG, &action, evaluate).unwrap()
        }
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
    let (mut items, mut bytes) = (Vec::new(), 0);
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
        Box::pin(async { self.0.lock().serve(request) })
    }

    fn activate(&self) -> BoxFuture<'_, Result<(), DatabaseError>> {
        self.0.lock().active = true;
        Box::pin(async { Ok(()) })
    }

    fn are_tables_active(&self) -> BoxFuture<'_, Result<bool, DatabaseError>> {
        Box::pin(async { Ok(self.0.lock().active) })
    }

    fn partitions(&self) -> PartitionCount {
        u32::from(PARTITIONS).try_into().unwrap()
    }

    fn now_ms(&self) -> u64 {
        self.0.lock().now_ms
    }

    fn wall_ms(&self) -> u64 {
        START_SECONDS * 1000 + self.now_ms()
    }

    fn random(&self) -> u64 {
        self.0.lock().counter << 3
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

    fn request_as_leader(&self, ballot: Ballot, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        assert_eq!(ballot, self.0.lock().ballot);
        self.request(request)
    }
}
