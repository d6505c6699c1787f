//! Closes the copy that a rejoin replaces, and later finds the items in which it differs from the new one (REGIONS.md,
//! rule 10, "Splits").

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_item::{
    Key, TableId, enum_codec,
    region::{Generation, Round, Version},
    struct_codec,
};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::{
    FormerCopy, SplitCause,
    partitions::{present, round, scan},
};
use crate::{Backend, backend::CONCURRENCY, error::Result, transactions::outlast_locks};

/// A page ends with the item that reaches this size. A small tombstone can stand for a large item.
const PAGE_BYTES: usize = 1 << 20;

/// How an item of a former copy differs from the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DifferenceKind {
    /// This region has written it last, and the write has not reached the others.
    Newer,
    /// The others lack it. They may have deleted it, or may never have got it.
    Missing,
    /// The others have another value or a deletion, and nothing shows that this one is later.
    Replaced,
    /// This region has deleted it last, and the others still have it.
    Deleted,
}

/// An item that differs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// How.
    pub kind: DifferenceKind,
    /// As the former copy stores it. For [`DifferenceKind::Deleted`], as the table does.
    pub value: Bytes,
}

/// Where a page of differences begins. Each partition has first its items, and then its tombstones.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FormerCursor {
    /// The partitions before this one are done.
    pub partition: u16,
    /// Whether its items are done.
    pub of_tombstones: bool,
    /// The page begins after this key.
    pub after: Option<Key>,
}

/// A page of differences. It may be empty although more follow.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Differences {
    /// In no order.
    pub list: Vec<Difference>,
    /// The items and tombstones of the former copy that the page covers.
    pub read: u64,
    /// Their size.
    pub read_bytes: u64,
    /// `None` after the last page.
    pub next: Option<FormerCursor>,
}

enum_codec!(DifferenceKind { 1 => Newer, 2 => Missing, 3 => Replaced, 4 => Deleted });
struct_codec!(Difference { kind, value });
struct_codec!(FormerCursor { partition, of_tombstones, after });
struct_codec!(Differences { list, read, read_bytes, next });

/// Ends all writes to a table, also those of nodes with an old definition. Returns the highest generation among its
/// partitions. If that is not the given one, a partition is still open.
pub async fn close(backend: &dyn Backend, table: TableId, generation: Generation) -> Result<Generation> {
    let close_one = |partition: u16| async move {
        let closing = Round { generation, closes: true, ..Round::default() };
        let (response, _) = round(backend, table, partition, closing).await?;
        if response.has_locks {
            outlast_locks(backend, partition, table).await?;
        }
        Ok(response.found.generation)
    };
    let partitions = Vec::from_iter(backend.partitions().iter().map(|partition| partition.0));
    let found: Result<Vec<_>> =
        stream::iter(partitions).map(close_one).buffer_unordered(CONCURRENCY).boxed().try_collect().await;
    Ok(found?.into_iter().fold(generation, Generation::max))
}

/// Compares one page of a former copy with the table.
pub async fn differences(
    backend: &dyn Backend,
    table: TableId,
    former: FormerCopy,
    FormerCursor { partition, of_tombstones, after }: FormerCursor,
) -> Result<Differences> {
    let (versions, is_end) = scan(backend, (TableId(former.id), partition), of_tombstones, after.clone()).await?;
    let count = versions.len() as u64;

    // Most items are on the same page of the table, which spares their look-ups.
    let (nearby, _) = scan(backend, (table, partition), of_tombstones, after).await?;
    let nearby = &BTreeMap::from_iter(nearby.into_iter().map(|version| (version.key.clone(), version)));
    let pair = |old: Version| async move {
        let current = match nearby.get(&old.key) {
            Some(current) => Ok(Some(current.clone())),
            None => present(backend, table, partition, old.key.clone()).await,
        };
        current.map(|current| (old, current))
    };
    let mut pairs = stream::iter(versions).map(pair).buffered(CONCURRENCY).boxed();

    let mut page = Differences::default();
    let mut last = None;
    let mut bytes = 0;
    while bytes < PAGE_BYTES
        && let Some((old, current)) = pairs.try_next().await?
    {
        page.read += 1;
        page.read_bytes += old.bytes() as u64;
        last = Some(old.key.clone());
        if let Some(difference) = judge(former, old, current, backend.closed_timestamp_us()) {
            bytes += difference.value.len();
            page.list.push(difference);
        }
    }

    let is_last_partition = u32::from(partition) + 1 == backend.partitions().get();
    page.next = if last.is_some() && (!is_end || page.read < count) {
        Some(FormerCursor { partition, of_tombstones, after: last })
    } else if !of_tombstones {
        Some(FormerCursor { partition, of_tombstones: true, after: None })
    } else if !is_last_partition {
        Some(FormerCursor { partition: partition + 1, ..FormerCursor::default() })
    } else {
        None
    };
    Ok(page)
}

/// How the former copy's version of an item differs from the table's, if it does.
///
/// All regions still have the tombstones after `closed_timestamp_us`. It is 0 while the node does not know the time.
fn judge(former: FormerCopy, old: Version, current: Option<Version>, closed_timestamp_us: u64) -> Option<Difference> {
    if old.value.as_ref() == current.as_ref().and_then(|current| current.value.as_ref()) {
        return None;
    }

    let is_after_split = old.write_timestamp.us >= former.since_ms * 1000;
    // The write timestamp of a restored item is the time of the restore, if it has one.
    let is_dated = is_after_split || former.cause != SplitCause::Restored;
    let is_newer = match &current {
        Some(current) => is_dated && old.write_timestamp.us > current.write_timestamp.us,
        // If the others had deleted a write after the closed timestamp, they would still have the tombstone.
        None => is_after_split || (is_dated && closed_timestamp_us > 0 && old.write_timestamp.us > closed_timestamp_us),
    };
    let (kind, value) = match (old.value, current) {
        (Some(value), _) if is_newer => (DifferenceKind::Newer, value),
        (Some(value), None) => (DifferenceKind::Missing, value),
        (Some(value), Some(_)) => (DifferenceKind::Replaced, value),
        (None, Some(Version { value: Some(value), .. })) if is_newer => (DifferenceKind::Deleted, value),
        (None, _) => return None,
    };
    Some(Difference { kind, value })
}
