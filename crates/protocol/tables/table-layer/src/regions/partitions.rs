//! The requests to partitions with which a node answers the [calls](super::calls) about items.

use std::sync::atomic::{AtomicUsize, Ordering};

use dynamo_item::{
    Action, Item, Key, PageSize, Read, Request, Response, TableId,
    log::{Change, Entry},
    partition_of,
    region::{RegionStep, Round, RoundResponse, Version},
};
use futures_util::{StreamExt, TryStreamExt, stream};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::calls::{Listed, MissingEntries, Run};
use crate::{
    Backend, DatabaseError,
    backend::{CONCURRENCY, ResponseExt},
    delivery::access::{LogAccess, LogRoute, PAGE_BYTES},
    error::Result,
    streams::approximate_now_ms,
    tasks::TaskBackend,
    transactions::{lock_times_us, outlast_locks},
};

const PAGE: PageSize = PageSize { items: 1024, bytes: 256 << 10 };
/// A response begins to read no further log once it has this much.
const RESPONSE_BYTES: usize = 2 << 20;
const READS_IN_FLIGHT: usize = 8;

pub(super) fn step_request(partition: u16, table: TableId, step: RegionStep) -> Request {
    Request { partition, table, consistent: true, action: Action::Region(Box::new(step)) }
}

/// A consistent read that waits for no lock. The lock's write gets an entry of its own.
pub(super) fn read_request(partition: u16, table: TableId, action: Action) -> Request {
    let action = Action::PastLocks(Box::new(Read::new(action).expect("it is a read")));
    Request { partition, table, consistent: true, action }
}

/// Makes a round, and deletes the entries that all cursors have passed. Also returns the round's closed timestamp.
pub async fn round(
    backend: &dyn Backend,
    table: TableId,
    partition: u16,
    round: Round,
) -> Result<(RoundResponse, u64)> {
    // A lock's write needs the lock's time as its write timestamp. A lock that comes after this read is newer than the
    // closed timestamp.
    let (oldest_us, _) = lock_times_us(backend, partition, table).await?;
    let closed_timestamp_us = round.closed_timestamp_us.min(oldest_us.saturating_sub(1));
    let round = Round { closed_timestamp_us, ..round };
    let Response::RoundResponse(response) =
        backend.request(step_request(partition, table, RegionStep::Round(round))).await?
    else {
        return Err(DatabaseError::StrangeResponse);
    };
    // A failure only leaves the entries for the next time.
    LogAccess::via_leader(backend, partition, table).trim(response.state.clone()).await.ok();
    Ok((*response, closed_timestamp_us))
}

/// See [`LocalCall::OutlastLocks`](super::calls::LocalCall::OutlastLocks).
pub async fn last_after_locks(backend: &dyn Backend, table: TableId, partition: u16) -> Result<u64> {
    outlast_locks(backend, partition, table).await?;
    Ok(LogAccess::via_leader(backend, partition, table).state().await?.head.last)
}

/// See [`LocalCall::Read`](super::calls::LocalCall::Read).
pub async fn read(backend: &dyn TaskBackend, wanted: Vec<MissingEntries>) -> Vec<Option<Run>> {
    let response_bytes = &AtomicUsize::new(0);
    let read = |wanted: MissingEntries| async move {
        if response_bytes.load(Ordering::Relaxed) >= RESPONSE_BYTES {
            return None;
        }
        let as_leader = match backend.leadership(wanted.partition) {
            Some(leadership) => {
                read_run(backend, LogRoute::AsLeader(backend, leadership.chosen.ballot), wanted).await.ok()
            }
            None => None,
        };
        // A gap may only mean that this node leads no more, and lacks the last entries.
        let run = match as_leader.filter(|run| !run.has_gap) {
            Some(run) => run,
            None => run_or_skip(backend, wanted).await.ok()?,
        };
        response_bytes.fetch_add(run.versions.iter().map(Version::bytes).sum(), Ordering::Relaxed);
        Some(run)
    };
    stream::iter(wanted).map(read).buffered(READS_IN_FLIGHT).boxed().collect().await
}

/// Reads a run through the partition's leader. It passes over a gap whose entries another replicator has sent.
async fn run_or_skip(backend: &dyn Backend, wanted: MissingEntries) -> Result<Run> {
    let run = read_run(backend, LogRoute::ViaLeader(backend), wanted).await?;
    if !run.has_gap {
        return Ok(run);
    }
    let state = LogAccess::via_leader(backend, wanted.partition, wanted.table).state().await?;
    match state.cursor(wanted.link) {
        Some(cursor) if cursor.position > wanted.after => Ok(Run { last: cursor.position, ..Run::default() }),
        _ => Ok(run),
    }
}

/// This region's own writes in one page of the wanted entries.
async fn read_run(backend: &dyn Backend, route: LogRoute<'_>, wanted: MissingEntries) -> Result<Run> {
    let MissingEntries { table, partition, link, after, last, noted, skips_noted } = wanted;
    // Entries up to the noted position are from before this generation. The copy covers them, so a gap does no harm.
    let is_noted = after < noted;
    if is_noted && skips_noted {
        return Ok(Run { last: noted, ..Run::default() });
    }
    let until = if is_noted { last.min(noted) } else { last };
    let entries = LogAccess { route, partition, table }.entries(after, until, Some(link), PAGE_BYTES).await?;
    if !is_noted && entries.records < entries.end - after {
        return Ok(Run { last: after, has_gap: true, ..Run::default() });
    }

    let mut run = Run { last: entries.end, ..Run::default() };
    for (_, entry) in entries.list {
        // A received write has no write timestamp in its entry, so no link sends it on (REGIONS.md, rule 2,
        // "Receiving").
        let Entry::Changed(Change { key, new: value, write_timestamp: Some(write_timestamp), time_us, .. }) = entry
        else {
            continue;
        };
        if run.versions.is_empty() && time_us > 0 {
            run.age_ms = approximate_now_ms(backend).saturating_sub(time_us / 1000);
        }
        if is_noted {
            run.versions.extend(present(backend, table, partition, key).await?);
        } else {
            run.versions.push(Version { key, write_timestamp, value });
        }
    }
    Ok(run)
}

/// An item, or its tombstone.
pub(super) async fn present(
    backend: &dyn Backend,
    table: TableId,
    partition: u16,
    key: Key,
) -> Result<Option<Version>> {
    let get = |table| backend.request(read_request(partition, table, Action::Get(key.clone())));
    if let Some(item) = get(table).await.item()? {
        return Ok(Some(Version::of_item(key, item)));
    }
    let record = get(table.tombstones()).await.item()?;
    Ok(record.map(|record| Version::of_tombstone(key, record)).transpose()?)
}

/// See [`LocalCall::Scan`](super::calls::LocalCall::Scan).
pub async fn scan(
    backend: &dyn Backend,
    (table, partition): (TableId, u16),
    of_tombstones: bool,
    after: Option<Key>,
) -> Result<(Vec<Version>, bool)> {
    let table = if of_tombstones { table.tombstones() } else { table };
    let (records, end) =
        backend.request(read_request(partition, table, Action::Scan { after, size: PAGE })).await.page()?;
    let version = |(key, record)| {
        if of_tombstones { Version::of_tombstone(key, record) } else { Ok(Version::of_item(key, record)) }
    };
    Ok((records.into_iter().map(version).collect::<Result<_, _>>()?, end))
}

fn digest(item: &Item) -> u64 {
    // An item from before the table had regions counts as written at 1.
    xxh3_64_with_seed(&item.value, item.write_timestamp_us.max(1))
}

/// See [`Inspection::List`](super::calls::Inspection::List). A page goes on through small partitions.
pub async fn list(backend: &dyn Backend, table: TableId, from: (u16, Option<Key>)) -> Result<Listed> {
    let mut digests = Vec::new();
    let mut next = Some(from);
    while digests.len() < PAGE.items as usize / 2
        && let Some((partition, after)) = next.take()
    {
        let scan = read_request(partition, table, Action::Scan { after, size: PAGE });
        let (items, end) = backend.request(scan).await.page()?;
        if !end && let Some((key, _)) = items.last() {
            next = Some((partition, Some(key.clone())));
        } else if u32::from(partition) + 1 < backend.partitions().get() {
            next = Some((partition + 1, None));
        }
        digests.extend(items.into_iter().map(|(key, item)| (key, digest(&item))));
    }
    Ok((digests, next))
}

/// See [`Inspection::Lookup`](super::calls::Inspection::Lookup).
pub async fn lookup(backend: &dyn Backend, table: TableId, keys: Vec<Key>) -> Result<Vec<Option<u64>>> {
    let get = |key: Key| async move {
        let request = read_request(partition_of(backend.partitions(), &key.partition_key), table, Action::Get(key));
        Ok(backend.request(request).await.item()?.as_ref().map(digest))
    };
    stream::iter(keys).map(get).buffered(CONCURRENCY).boxed().try_collect().await
}
