//! Reads the log of a table in one partition, and changes it. A read shows only chosen entries.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_item::{
    Action, Ballot, Error, Item, Key, PageSize, Query, Request, Response, TableId,
    codec::Codec,
    log::{self, CURSORS, Entry, GROUP, HEAD, LogAction, LogState},
};
use futures_util::future::BoxFuture;

use crate::{Backend, backend::ResponseExt, definition::Definition, error::Result, tasks::TaskBackend};

/// The size of one response, and of a usual page of entries.
pub(crate) const PAGE_BYTES: usize = 1 << 20;
/// A page has no more entries than one with entries of this size.
const ENTRY_BYTES_MIN: usize = 512;
/// A leader reads up to this many entries one by one. It has just written them, and a range would bypass its cache.
const GETS_MAX: u64 = 16;

/// How requests reach the partition.
#[derive(Clone, Copy)]
pub(crate) enum LogRoute<'a> {
    /// This node serves them, while it leads under the ballot.
    AsLeader(&'a dyn TaskBackend, Ballot),
    /// They go to the leader, and reads are consistent.
    ViaLeader(&'a dyn Backend),
}

/// The log of one table in one partition.
#[derive(Clone, Copy)]
pub(crate) struct LogAccess<'a> {
    pub route: LogRoute<'a>,
    pub partition: u16,
    pub table: TableId,
}

/// All entries of a range of positions that the log still has.
#[derive(Default)]
pub(crate) struct Entries {
    pub list: Vec<(u64, Entry)>,
    /// The range's last position.
    pub end: u64,
    pub bytes: usize,
    /// How many positions of the range have a record.
    pub records: u64,
}

impl<'a> LogAccess<'a> {
    pub fn via_leader(backend: &'a dyn Backend, partition: u16, table: TableId) -> Self {
        LogAccess { route: LogRoute::ViaLeader(backend), partition, table }
    }

    pub fn as_leader(backend: &'a dyn TaskBackend, ballot: Ballot, partition: u16, table: TableId) -> Self {
        LogAccess { route: LogRoute::AsLeader(backend, ballot), partition, table }
    }

    fn request(self, table: TableId, action: Action) -> BoxFuture<'a, Result<Response, Error>> {
        let request = Request { partition: self.partition, table, consistent: false, action };
        match self.route {
            LogRoute::AsLeader(backend, ballot) => backend.request_as_leader(ballot, request),
            LogRoute::ViaLeader(backend) => backend.request(Request { consistent: true, ..request }),
        }
    }

    fn query(self, from: Key, until: Option<Bytes>, items: u64) -> BoxFuture<'a, Result<Response, Error>> {
        let Key { partition_key, sort_key: from } = from;
        let size = PageSize { items: items as u32, bytes: PAGE_BYTES as u32 };
        let query = Query { partition_key, index: None, from, until, backward: false, size };
        self.request(self.table.log(), Action::Query(query))
    }

    /// The log's head and cursors.
    pub async fn state(self) -> Result<LogState> {
        let (records, _) = self.query(HEAD, None, log::EMPTY_RECORDS).await.page()?;
        let find = |wanted: Key| records.iter().find(|(key, _)| *key == wanted).map(|(_, record)| record.clone());
        Ok(LogState::of(self.table, find(HEAD), find(CURSORS))?)
    }

    pub async fn change(self, action: LogAction) -> Result<LogState> {
        self.request(self.table, Action::Log(Box::new(action))).await.log()
    }

    /// Deletes the entries that all cursors have passed in this state.
    pub async fn trim(self, mut state: LogState) -> Result<LogState> {
        // One write deletes only some entries. The first goal stays the limit, so that the loop ends on a busy log.
        let passed = state.passed();
        while state.cursors.trimmed < passed.min(state.passed()) {
            state = self.change(LogAction::Advance(Vec::new())).await?;
        }
        Ok(state)
    }

    /// Gives each consumer of the definition a cursor, unless it has one. Returns the log's state afterwards.
    pub async fn subscribe(self, definition: &Definition) -> Result<LogState> {
        let state = self.state().await?;
        if !state.cursors.is_new && definition.consumers().all(|consumer| state.cursor(consumer.id).is_some()) {
            return Ok(state);
        }
        let consumers = definition.consumers().map(|consumer| (consumer.id, consumer.is_original)).collect();
        self.change(LogAction::Subscribe(consumers)).await
    }

    /// One page of the entries after the position `after`, up to the chosen position `last`. The page ends soon after
    /// it has `bytes`. With `only`, it may leave out the entries for other consumers.
    ///
    /// An entry is missing if it is trimmed, and then all targets have it. Otherwise disks were lost, and the indexes
    /// are built again. So the reader passes over a gap.
    pub async fn entries(self, after: u64, last: u64, only: Option<TableId>, bytes: usize) -> Result<Entries> {
        let mut entries = Entries { end: after, ..Entries::default() };
        while entries.end < last && !entries.is_full(bytes) {
            let first = entries.end + 1;
            let (records, end) = self.records(first, last).await?;
            for (position, record) in records {
                entries.end = position;
                entries.bytes += record.value.len();
                entries.records += 1;
                match log::decode(record)? {
                    Entry::Listed { consumer, .. } if only.is_some_and(|only| only != consumer) => {}
                    Entry::Listed { consumer, keys } => {
                        self.add_copies(consumer, keys, &mut entries).await?;
                        if entries.is_full(bytes) {
                            return Ok(entries);
                        }
                    }
                    entry => entries.list.push((entries.end, entry)),
                }
            }
            entries.end = end;
        }
        Ok(entries)
    }

    /// The records of some positions from `first` on, and the last of these positions.
    async fn records(self, first: u64, last: u64) -> Result<(Vec<(u64, Item)>, u64)> {
        if last - first < GETS_MAX && matches!(self.route, LogRoute::AsLeader(..)) {
            let record = self.request(self.table.log(), Action::Get(log::entry_key(first))).await.item()?;
            return Ok((Vec::from_iter(record.map(|record| (first, record))), first));
        }
        // A query stays within one group of positions, because each group has its own partition key.
        let until = last.min(first - first % GROUP + GROUP - 1);
        let (page, is_all) = self.query(log::entry_key(first), Some((until + 1).encode()), GROUP).await.page()?;
        let records = page.into_iter().map(|(key, record)| Some((u64::decode(key.sort_key)?, record)));
        let records = records.collect::<Option<Vec<_>>>().ok_or(Error::NewerFormat)?;
        let end = match records.last() {
            Some((position, _)) if !is_all => *position,
            _ => until,
        };
        Ok((records, end))
    }

    /// Reads the values for an [`Entry::Listed`]. They are at least as new as the entry, because that is chosen.
    async fn add_copies(self, consumer: TableId, keys: Vec<Key>, entries: &mut Entries) -> Result<()> {
        // The keys were neighbours, so one scan finds most of them.
        let mut scanned = BTreeMap::new();
        if let [first, others @ ..] = &keys[..]
            && !others.is_empty()
        {
            let size = PageSize { items: others.len() as u32, bytes: PAGE_BYTES as u32 };
            let scan = Action::Scan { after: Some(first.clone()), size };
            let (items, _) = self.request(self.table, scan).await.page()?;
            scanned.extend(items);
        }
        for key in keys {
            let item = match scanned.remove(&key) {
                Some(item) => Some(item),
                None => self.request(self.table, Action::Get(key.clone())).await.item()?,
            };
            let value = item.map(|item| item.value);
            entries.bytes += value.as_ref().map_or(0, Bytes::len);
            entries.list.push((entries.end, Entry::Copied { consumer, key, value, suspect: None }));
        }
        Ok(())
    }
}

impl Entries {
    fn is_full(&self, bytes: usize) -> bool {
        self.list.len() >= bytes / ENTRY_BYTES_MIN || self.bytes >= bytes
    }
}
