//! Reads the log of a table in one partition, and changes it. A read shows only chosen entries.

use bytes::Bytes;
use dynamo_item::{
    Action, Ballot, Error, Key, PageSize, Query, Request, Response, TableId,
    codec::Codec,
    log::{self, CURSORS, Entry, GROUP, HEAD, LogAction, LogState},
};
use futures_util::{StreamExt, future::BoxFuture, stream};

use crate::{
    Backend,
    backend::{CONCURRENCY, ResponseExt},
    definition::Definition,
    error::Result,
    tasks::TaskBackend,
};

/// A page ends with the group of entries that reaches either of these.
const PAGE_ENTRIES: usize = 2048;
const PAGE_BYTES: usize = 1 << 20;

/// How requests reach the partition.
#[derive(Clone, Copy)]
pub(crate) enum Way<'a> {
    /// This node serves them, while it leads under the ballot.
    Leading(&'a dyn TaskBackend, Ballot),
    /// They go to the leader, and reads are consistent.
    Asking(&'a dyn Backend),
}

#[derive(Clone, Copy)]
pub(crate) struct LogAccess<'a> {
    pub way: Way<'a>,
    pub partition: u16,
    pub table: TableId,
}

/// All entries of a range of positions that the log still has.
#[derive(Default)]
pub(super) struct Entries {
    pub list: Vec<(u64, Entry)>,
    /// The range's last position.
    pub end: u64,
    pub bytes: usize,
}

impl<'a> LogAccess<'a> {
    fn request(self, table: TableId, action: Action) -> BoxFuture<'a, Result<Response, Error>> {
        let request = Request { partition: self.partition, table, consistent: false, action };
        match self.way {
            Way::Leading(backend, ballot) => backend.request_as_leader(ballot, request),
            Way::Asking(backend) => backend.request(Request { consistent: true, ..request }),
        }
    }

    fn query(self, from: Key, until: Option<Bytes>, items: u64) -> BoxFuture<'a, Result<Response, Error>> {
        let (Key { partition_key, sort_key: from }, backward) = (from, false);
        let size = PageSize { items: items as u32, bytes: PAGE_BYTES as u32 };
        self.request(self.table.log(), Action::Query(Query { partition_key, index: None, from, until, backward, size }))
    }

    pub async fn state(self) -> Result<LogState> {
        let (records, _) = self.query(HEAD, None, log::EMPTY_RECORDS).await.page()?;
        let find = |wanted: Key| records.iter().find(|(key, _)| *key == wanted).map(|(_, record)| record.clone());
        Ok(LogState::of(self.table, find(HEAD), find(CURSORS))?)
    }

    pub async fn change(self, action: LogAction) -> Result<LogState> {
        self.request(self.table, Action::Log(Box::new(action))).await.log()
    }

    /// The state, in which each index of the definition has a cursor.
    pub async fn subscribe(self, definition: &Definition) -> Result<LogState> {
        let state = self.state().await?;
        if !state.cursors.is_new && definition.consumers().all(|consumer| state.cursor(consumer.id).is_some()) {
            return Ok(state);
        }
        let consumers = definition.consumers().map(|consumer| (consumer.id, consumer.is_original)).collect();
        self.change(LogAction::Subscribe(consumers)).await
    }

    /// The first entries behind a position, up to a chosen one. With `only`, it may leave out those for other
    /// consumers.
    ///
    /// An entry is missing if it is trimmed, and then all targets have it. Otherwise disks were lost, and the indexes
    /// are built again. So the reader passes over a gap.
    pub(super) async fn entries(self, after: u64, last: u64, only: Option<TableId>) -> Result<Entries> {
        let mut entries = Entries { end: after, ..Entries::default() };
        while entries.end < last && !entries.is_full() {
            let first = entries.end + 1;
            let upto = last.min(first - first % GROUP + GROUP - 1);
            let (records, is_all) = self.query(log::entry_key(first), Some((upto + 1).encode()), GROUP).await.page()?;
            for (key, record) in records {
                entries.end = u64::decode(key.sort_key).ok_or(Error::NewerFormat)?;
                entries.bytes += record.value.len();
                match log::decode(record)? {
                    Entry::Listed { consumer, .. } if only.is_some_and(|only| only != consumer) => {}
                    Entry::Listed { consumer, keys } => {
                        self.add_copies(consumer, keys, &mut entries).await?;
                        if entries.is_full() {
                            return Ok(entries);
                        }
                    }
                    entry => entries.list.push((entries.end, entry)),
                }
            }
            if is_all {
                entries.end = upto;
            }
        }
        Ok(entries)
    }

    /// Reads the values for an [`Entry::Listed`]. They are at least as new as the entry, because that is chosen.
    async fn add_copies(self, consumer: TableId, keys: Vec<Key>, entries: &mut Entries) -> Result<()> {
        let read = |key: Key| async move { (self.request(self.table, Action::Get(key.clone())).await, key) };
        let mut responses = stream::iter(keys).map(read).buffer_unordered(CONCURRENCY).boxed();
        while let Some((response, key)) = responses.next().await {
            let value = response.item()?.map(|item| item.value);
            entries.bytes += value.as_ref().map_or(0, Bytes::len);
            entries.list.push((entries.end, Entry::Copied { consumer, key, value, suspect: None }));
        }
        Ok(())
    }
}

impl Entries {
    fn is_full(&self) -> bool {
        self.list.len() >= PAGE_ENTRIES || self.bytes >= PAGE_BYTES
    }
}
