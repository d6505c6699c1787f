//! Reads items for clients: one item, a range of a partition key or of a local index, or a page of a table.

use bytes::Bytes;
use dynamo_engine::{EngineReader, Page, Scan, Space};
use dynamo_item::{Action, Error, Item, Key, PAGE_BYTES_MAX, PageSize, Query, Request, Response, transaction::Locked};

use super::{Failure, decode_item, layout};
use crate::live::Live;

/// Entries of an index to read at a time.
const INDEX_PAGE: usize = 128;

pub(super) fn serve(engine: &dyn EngineReader, live: &Live, request: &Request) -> Result<Response, Failure> {
    let Request { partition, table, .. } = *request;
    match request.action.without_wrapper() {
        Action::Get(key) => get(engine, &layout::storage_key(partition, table, key)).map(Response::Item),
        Action::Query(query) => {
            let collection = layout::in_collection(partition, table, &query.partition_key, &[]);
            match query.index {
                // From a snapshot, so that an item whose index key changes meanwhile is found exactly once.
                Some(index) => by_index(&*snapshot(live, partition)?, &collection, index, query),
                None => {
                    let (limit, bytes_max) = bounds(query.size);
                    items_of(QueryRange::new(Space::Data, collection, query).next_page(engine, limit, bytes_max)?)
                }
            }
        }
        Action::Scan { after, size } => {
            let prefix = &layout::table_prefix(partition, table);
            let after = after.as_ref().map(|key| layout::storage_key(partition, table, key));
            let after = after.as_deref();
            let (limit, bytes_max) = bounds(*size);
            items_of(engine.scan(Scan { space: Space::Data, prefix, after, until: None, limit, bytes_max })?)
        }
        Action::Count => {
            let count = live.tables.lock(partition).counts.get(&table).copied();
            Ok(Response::Counts(count.map(|count| (table, count)).into_iter().collect()))
        }
        Action::CountAll => Ok(Response::Counts(live.tables.lock(partition).counts.clone().into_iter().collect())),
        _ => Err(Error::Invalid.into()),
    }
}

/// As [`serve`], but a consistent read looks for locks first. It is blocked by those that may change an item.
pub(super) fn serve_unless_locked(
    engine: &dyn EngineReader,
    live: &Live,
    request: &Request,
) -> Result<Response, Failure> {
    let action_on_locks = if live.tables.may_block(request) { request.action.for_locks() } else { None };
    let Some(action) = action_on_locks else { return serve(engine, live, request) };

    // Both reads use one snapshot. The cache of records may still have an item whose lock has just left the engine.
    let view = &*snapshot(live, request.partition)?;
    let locks_request = Request { table: request.table.locks(), action, ..*request };
    if let Response::Page { items, end } = serve(view, live, &locks_request)? {
        let mut locks = Vec::new();
        for (key, item) in items {
            let (lock, may_change_item) = Locked::of(key, item)?;
            if may_change_item {
                locks.push(lock);
            }
        }
        // If the page has not all locks, one of the others may block the read.
        if !locks.is_empty() || !end {
            return Ok(Response::Blocked { locks, is_all: end });
        }
    }
    serve(view, live, request)
}

fn snapshot(live: &Live, partition: u16) -> Result<Box<dyn EngineReader>, Failure> {
    Ok(live.engine.snapshot(&layout::partition_prefix(partition))?)
}

/// The most items and bytes in a page.
fn bounds(size: PageSize) -> (usize, usize) {
    (size.items.max(1) as usize, size.bytes.clamp(1, PAGE_BYTES_MAX) as usize)
}

fn get(engine: &dyn EngineReader, storage_key: &Bytes) -> Result<Option<Item>, Failure> {
    engine.get(Space::Data, storage_key)?.map(|stored| item_of(storage_key, stored)).transpose()
}

fn item_of(storage_key: &Bytes, stored: Bytes) -> Result<Item, Failure> {
    Ok(Item::from_record(decode_item(storage_key, stored)?.body)?)
}

fn items_of(page: Page) -> Result<Response, Failure> {
    let mut items = Vec::with_capacity(page.entries.len());
    for (storage_key, stored) in page.entries {
        let item = item_of(&storage_key, stored)?;
        items.push((layout::key_of(&storage_key).ok_or(Failure::Damaged(storage_key))?, item));
    }
    Ok(Response::Page { items, end: page.end })
}

/// Serves a query of a local index: reads its entries in order, and the item of each.
fn by_index(view: &dyn EngineReader, collection: &[u8], index: u8, query: &Query) -> Result<Response, Failure> {
    let (limit, bytes_max) = bounds(query.size);
    let mut range = QueryRange::new(Space::Indexes, [collection, &[index]].concat().into(), query);
    let mut items = Vec::new();
    let mut bytes = 0;
    loop {
        let page = range.next_page(view, INDEX_PAGE.min(limit + 1), usize::MAX)?;
        for (entry, sort_key) in page.entries {
            if items.len() >= limit || bytes >= bytes_max {
                return Ok(Response::Page { items, end: false });
            }
            let storage_key = Bytes::from([collection, &sort_key].concat());
            let order = &entry[collection.len() + 1..];
            // The entries of a damaged record stay behind when it is replaced.
            let has_entry = |item: &Item| item.index_keys.iter().any(|key| key.index == index && key.order == order);
            if let Some(item) = get(view, &storage_key)?.filter(has_entry) {
                bytes += storage_key.len() + item.value.len();
                items.push((Key { partition_key: query.partition_key.clone(), sort_key }, item));
            }
        }
        if page.end {
            return Ok(Response::Page { items, end: true });
        }
    }
}

/// What is left of a query's range of keys.
struct QueryRange {
    space: Space,
    prefix: Bytes,
    from: Bytes,
    until: Option<Bytes>,
    backward: bool,
}

impl QueryRange {
    fn new(space: Space, prefix: Bytes, query: &Query) -> QueryRange {
        let key = |bound: &Bytes| Bytes::from([&prefix[..], bound].concat());
        let from = key(&query.from);
        let until = query.until.as_ref().map(key);
        QueryRange { space, prefix, from, until, backward: query.backward }
    }

    fn next_page(&mut self, engine: &dyn EngineReader, limit: usize, bytes_max: usize) -> Result<Page, Failure> {
        let space = self.space;
        let until = self.until.as_deref();
        let scan = Scan { space, prefix: &self.prefix, after: None, until, limit, bytes_max };
        let page = engine.range(scan, &self.from, self.backward)?;
        match page.resume_after() {
            Some(last) if self.backward => self.until = Some(last.clone()),
            Some(last) => self.from = [last, &[0][..]].concat().into(),
            None => {}
        }
        Ok(page)
    }
}
