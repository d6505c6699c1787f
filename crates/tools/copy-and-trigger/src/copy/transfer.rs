//! Brings items to the target: all of them in the scan, and later those whose keys wait.
//!
//! Keys wait in *rounds*. New ones join the open round, and only closed rounds are refreshed, one after the other. So
//! no two writes of one key are under way at once, and a key that changes during its refresh is read again.

use std::cell::Cell;

use dynamo_dynamodb_client::{
    BATCH_ITEMS, Result, Rule,
    host::Host,
    json::{delete_request, put_request},
    retry::LOST_WRITE_MS,
    stream::StreamReader,
};
use futures_util::{StreamExt, TryStreamExt, future::try_join_all, stream};

use super::{
    Run, TableCopy, compare,
    end::Pages,
    items::ItemKey,
    state::{KeySpace, SpaceKind, damaged},
    writer::{queue_rechecks, write},
};
use crate::host::Entry;

/// How many batches each segment of the scan writes at once, and how many the refreshing.
const SCAN_BATCHES: usize = 4;
const REFRESH_BATCHES: usize = 16;
const PAGE_KEYS: usize = 4 * REFRESH_BATCHES * BATCH_ITEMS;
const ROUND_PAUSE_MS: u64 = 100;

/// The keys that wait for their refresh.
pub(super) struct Queue<'a> {
    host: &'a dyn Host,
    keys: KeySpace<'a>,
    open_round: Cell<u64>,
    /// The rounds below this one are refreshed.
    oldest_round: Cell<u64>,
    /// The target seems to have the changes before this time.
    complete_ms: Cell<u64>,
    /// Until then, writes of an earlier run may still arrive at the target.
    settled_ms: u64,
    /// While this is set, no round begins.
    is_paused: Cell<bool>,
}

impl<'a> Queue<'a> {
    pub fn open(run: &'a Run, table: &str, is_resumed: bool) -> Result<Self> {
        let keys = KeySpace::new(&*run.folder, SpaceKind::Waiting, table);
        // The keys of earlier runs count as closed rounds, so the open one lies behind the last of them.
        let mut open_round = 0_u64;
        while let Some(entry) = keys.page(&open_round.to_be_bytes(), 1)?.first() {
            open_round = round_of(entry)? + 1;
        }
        let awaits_lost_writes = is_resumed && run.host.keeps(Rule::LostWriteIsAwaited);
        Ok(Self {
            host: &*run.host,
            keys,
            open_round: Cell::new(open_round),
            oldest_round: Cell::new(0),
            complete_ms: Cell::new(0),
            settled_ms: if awaits_lost_writes { run.began_ms + LOST_WRITE_MS } else { 0 },
            is_paused: Cell::new(false),
        })
    }

    /// Lets a key be read again. Within a round, it waits only once.
    pub fn add(&self, key: &ItemKey) -> Result<()> {
        self.keys.put(&in_round(self.open_round.get(), key), &key.json_bytes())
    }

    pub fn complete_ms(&self) -> u64 {
        self.complete_ms.get()
    }

    /// Waits until the keys that wait now are refreshed.
    pub async fn until_refreshed(&self) {
        let round = self.open_round.get();
        self.host.until(|| self.oldest_round.get() > round).await;
    }

    /// Returns when no write is under way. None begins until [`Queue::resume`].
    pub async fn pause(&self) {
        self.is_paused.set(true);
        self.host.until(|| self.oldest_round.get() == self.open_round.get()).await;
    }

    pub fn resume(&self) {
        self.is_paused.set(false);
    }
}

fn in_round(round: u64, key: &ItemKey) -> Vec<u8> {
    [&round.to_be_bytes()[..], &key.bytes].concat()
}

fn round_of(entry: &Entry) -> Result<u64> {
    entry.key.first_chunk().map(|bytes| u64::from_be_bytes(*bytes)).ok_or_else(damaged)
}

/// Copies all items that it has not copied yet.
pub(super) async fn scan(table: &TableCopy<'_>) -> Result<()> {
    let segments = table.state().segments.clone();
    let copy = async |number: usize| {
        let mut pages = Pages::new(&table.name, &segments, number);
        while let Some(items) = table.run.source.scan(&mut pages).await? {
            let count = items.len() as u64;
            let batches = stream::iter(items).map(put_request).chunks(BATCH_ITEMS).map(Ok);
            batches.try_for_each_concurrent(SCAN_BATCHES, |batch| write(table, batch)).await?;
            let mut state = table.state.borrow_mut();
            state.segments[number] = pages.progress.clone();
            state.scanned += count;
        }
        Ok(())
    };
    try_join_all((0..segments.len()).map(copy)).await?;
    Ok(())
}

/// Refreshes round after round. It begins after the scan, whose writes may be older.
pub(super) async fn refresh(table: &TableCopy<'_>) -> Result<!> {
    let queue = &table.queue;
    queue.host.until(|| table.is_scanned()).await;
    queue.host.sleep_until(queue.settled_ms).await;
    loop {
        queue.host.until(|| !queue.is_paused.get()).await;
        queue_rechecks(table)?;
        // The target has the changes up to this time once the round that closes now is refreshed.
        let complete_ms = table.reader.as_ref().map_or(0, StreamReader::complete_ms);
        queue.open_round.update(|round| round + 1);
        refresh_closed_rounds(table).await?;
        queue.oldest_round.set(queue.open_round.get());
        queue.complete_ms.set(complete_ms);
        queue.host.sleep(ROUND_PAUSE_MS).await;
    }
}

async fn refresh_closed_rounds(table: &TableCopy<'_>) -> Result<()> {
    let queue = &table.queue;
    let closed_ms = queue.host.wall_ms();
    let mut after = queue.oldest_round.get().to_be_bytes().to_vec();
    loop {
        if let Some(late_writes) = &table.late_writes {
            late_writes.until_clear(closed_ms).await;
        }
        let page = queue.keys.page(&after, PAGE_KEYS)?;
        let round = page.first().map(round_of).transpose()?;
        let Some(round) = round.filter(|round| *round < queue.open_round.get()) else { return Ok(()) };
        let key_of = |entry: &Entry| Some(ItemKey::decode(entry.key.strip_prefix(&round.to_be_bytes())?, &entry.value));
        let keys = page.iter().map_while(key_of).collect::<Result<Vec<_>>>()?;
        let batches = stream::iter(keys.chunks(BATCH_ITEMS)).map(Ok);
        batches.try_for_each_concurrent(REFRESH_BATCHES, |batch| refresh_batch(table, round, batch)).await?;
        after = in_round(round, keys.last().expect("the page begins with this round"));
    }
}

async fn refresh_batch(table: &TableCopy<'_>, round: u64, keys: &[ItemKey]) -> Result<()> {
    assert!(round < table.queue.open_round.get(), "only a closed round is refreshed");
    assert!(table.is_scanned(), "a write of the scan could overwrite a refresh");
    table.writer.before_refresh(keys)?;
    let items = table.items.read(&table.run.source, &table.name, keys).await?;
    let exists = Vec::from_iter(items.iter().map(Option::is_some));
    let is_due = match &table.late_writes {
        Some(late_writes) => late_writes.before_writing(table, keys, &items).await?,
        None => vec![true; keys.len()],
    };
    let mut requests = Vec::new();
    for (at, item) in items.into_iter().enumerate().filter(|(at, _)| is_due[*at]) {
        requests.push(item.map_or_else(|| delete_request(&keys[at].json), put_request));
    }
    let written = requests.len() as u64;
    write(table, requests).await?;
    for (key, exists) in keys.iter().zip(exists) {
        // In this order, so that a crash between both only repeats the refresh.
        compare::note_refresh(table, key, exists)?;
        table.queue.keys.remove(&in_round(round, key))?;
    }
    table.state.borrow_mut().refreshed += written;
    Ok(())
}
