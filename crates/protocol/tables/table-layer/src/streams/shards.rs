//! Reads the records of a shard, and replaces shards by their children (CHANGE-LOG.md, "Streams", rules 1 and 2).
//!
//! A shard numbers its records by *position*. The records of one write share a *chunk*, which is one item under the
//! position of its last record. [Tasks](crate::tasks) decide when a shard is closed or trimmed.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use dynamo_item::{
    Action, Error, Key, PageSize, Query, Request, Response, TableId,
    codec::Codec,
    log::decode,
    stream::{Chunk, Record, ShardAction, ShardState, chunk_key, state_key},
};

use super::{Phase, Shard, ShardEnd, ShardName, Stream, late_now_ms};
use crate::{
    Backend, DatabaseError, TableSchema, backend::ResponseExt, catalog::Catalog, definition::Table, error::Result,
};

/// The most open shards of a stream.
const OPEN_MAX: usize = 16;

async fn request(backend: &dyn Backend, table: TableId, shard: &Shard, action: Action) -> Result<Response, Error> {
    backend.request(Request { partition: shard.partition, table, consistent: true, action }).await
}

pub(crate) async fn change(
    backend: &dyn Backend,
    stream: TableId,
    shard: &Shard,
    change: ShardAction,
) -> Result<Option<ShardState>> {
    match request(backend, stream, shard, Action::Shard { id: shard.id, change }).await? {
        Response::Shard(state) => Ok(state.map(|state| *state)),
        _ => Err(DatabaseError::StrangeResponse),
    }
}

/// The newest state of a shard. `None` if all its records are deleted.
pub async fn state(backend: &dyn Backend, stream: &Stream, shard: &Shard) -> Result<Option<ShardState>> {
    let record = request(backend, stream.table(), shard, Action::Get(state_key(shard.id))).await.item()?;
    Ok(record.map(decode).transpose()?)
}

/// Some chunks from the one with this position on, each with its last position. Empty if that one is trimmed.
pub(crate) async fn chunks(
    backend: &dyn Backend,
    stream: &Stream,
    shard: &Shard,
    position: u64,
    size: PageSize,
) -> Result<Vec<(u64, Chunk)>> {
    let Key { partition_key, sort_key: from } = chunk_key(shard.id, position);
    let query = Query { partition_key, index: None, from, until: None, backward: false, size };
    let (items, _) = request(backend, stream.table(), shard, Action::Query(query)).await.page()?;
    let decode_chunk =
        |(key, record): (Key, _)| Ok((u64::decode(key.sort_key).ok_or(Error::NewerFormat)?, decode(record)?));
    let mut chunks: Vec<(u64, Chunk)> = items.into_iter().map(decode_chunk).collect::<Result<_, Error>>()?;
    // The first chunk begins after the position, so the position is trimmed.
    if chunks.first().is_some_and(|(last, chunk)| last - position >= chunk.records.len() as u64) {
        chunks.clear();
    }
    Ok(chunks)
}

/// The first records of a range of positions that the shard has reached. They end before `size` is exceeded, but
/// there is one at least. `None` if the first one is trimmed.
pub async fn records(
    backend: &dyn Backend,
    stream: &Stream,
    shard: &Shard,
    positions: Range<u64>,
    size: PageSize,
) -> Result<Option<Vec<Record>>> {
    let mut records = Vec::new();
    let mut bytes_left = size.bytes;
    let mut next = positions.start;
    let end = positions.end.min(positions.start + u64::from(size.items));
    while next < end {
        let page = PageSize { items: (end - next) as u32, bytes: bytes_left };
        let chunks = chunks(backend, stream, shard, next, page).await?;
        if chunks.is_empty() {
            return Ok((!records.is_empty()).then_some(records));
        }
        for (last, chunk) in chunks {
            let first = last + 1 - chunk.records.len() as u64;
            for (position, record) in (first..end).zip(chunk.records) {
                if position != next {
                    continue;
                }
                if record.len() > bytes_left as usize && !records.is_empty() {
                    return Ok(Some(records));
                }
                next += 1;
                bytes_left = bytes_left.saturating_sub(record.len() as u32);
                records.push(Record::decode(record).ok_or(Error::NewerFormat)?);
            }
        }
    }
    Ok(Some(records))
}

/// The position after which the shard's records from a time on begin.
pub async fn position_before(
    backend: &dyn Backend,
    stream: &Stream,
    shard: &Shard,
    state: &ShardState,
    time_us: u64,
) -> Result<u64> {
    // A binary search over the chunks. Both bounds lie between two chunks. The chunks up to `low` are older than the
    // time, and those after `high` are not.
    let mut low = state.trimmed;
    let mut high = state.last;
    let mut first_newer_records = Vec::new();
    while low < high {
        let middle = low + 1 + (high - low) / 2;
        match chunks(backend, stream, shard, middle, PageSize { items: 1, bytes: 1 }).await?.pop() {
            Some((last, chunk)) if chunk.time_us >= time_us => {
                high = last - chunk.records.len() as u64;
                first_newer_records = chunk.records;
            }
            Some((last, _)) => low = last,
            // The chunk was trimmed meanwhile.
            None => low = middle,
        }
    }
    // A chunk has the time at which the shard took it, so its first records may still be older.
    let older = first_newer_records.into_iter().map_while(Record::decode).take_while(|record| record.time_us < time_us);
    Ok(high + older.count() as u64)
}

/// Stores a new shard in a random partition. It has the entries of the logs up to `positions` already.
pub(super) async fn create(
    backend: &dyn Backend,
    stream: TableId,
    name: ShardName,
    sources: Range<u32>,
    positions: Vec<(u16, u64)>,
) -> Result<Shard> {
    let partition = ((backend.random() >> 8) % u64::from(backend.partitions().get())) as u16;
    let shard = Shard { id: backend.random(), name, parent: None, partition, sources, end: None };
    change(backend, stream, &shard, ShardAction::Create(positions)).await?;
    Ok(shard)
}

/// Closes an open shard, and gives it one child or two. Or it closes all shards of an idle stream, and joins them.
pub(crate) async fn roll_over<S: TableSchema>(
    catalog: &Catalog<S>,
    backend: &dyn Backend,
    table: &Table<S>,
    stream: &Stream,
    parents: &[&Shard],
) -> Result<Option<Arc<Table<S>>>> {
    // The parents are closed before a child exists. Otherwise both could take an entry.
    let mut positions = BTreeMap::new();
    let mut states = Vec::new();
    for parent in parents {
        // Only a loss of disks takes an open shard away, and then the whole stream is replaced.
        let state = change(backend, stream.table(), parent, ShardAction::Close).await?.ok_or(Error::ShardClosed)?;
        for (partition, position) in &state.sources {
            let highest: &mut u64 = positions.entry(*partition).or_default();
            *highest = (*highest).max(*position);
        }
        states.push(state);
    }

    let now_ms = late_now_ms(backend);
    let ranges = match (parents, &states[..]) {
        ([parent], [state]) => ranges_of_children(backend, stream, parent, state.bytes, now_ms),
        // A child names only one parent, so a reader would not wait for the records of the others.
        _ if states.iter().any(|state| state.last > 0) => return catalog.read(backend, &table.name).await,
        _ => std::iter::once(0..backend.partitions().get()).collect(),
    };
    let mut children = Vec::new();
    let positions = Vec::from_iter(positions);
    for sources in ranges {
        let child = create(backend, stream.table(), parents[0].name, sources, positions.clone()).await?;
        children.push(Shard { parent: Some(parents[0].name), ..child });
    }

    let ends = Vec::from_iter(parents.iter().zip(&states).map(|(parent, state)| (parent.id, state.last)));
    let edit = |streams: &mut Vec<Stream>| {
        for stored in streams {
            if stored.id == stream.id && stored.phase < Phase::Closing {
                publish(stored, &ends, &children, now_ms);
            }
        }
    };
    let Some(newest) = catalog.change_streams(backend, table, &edit).await? else { return Ok(None) };
    remove_unlisted(backend, stream, &children, &newest).await;
    Ok(Some(newest))
}

/// Removes the children that the catalog has not taken. They will never be listed.
async fn remove_unlisted<S>(backend: &dyn Backend, stream: &Stream, children: &[Shard], newest: &Table<S>) {
    for child in children {
        let is_listed =
            newest.definition.streams.iter().flat_map(|stream| &stream.shards).any(|shard| shard.id == child.id);
        if !is_listed {
            // A failure leaves only the child's state, until the stream goes.
            change(backend, stream.table(), child, ShardAction::Close).await.ok();
            change(backend, stream.table(), child, ShardAction::Remove).await.ok();
        }
    }
}

/// The source partitions of a shard's children: two halves if the shard has grown fast, and otherwise all for one.
fn ranges_of_children(
    backend: &dyn Backend,
    stream: &Stream,
    parent: &Shard,
    bytes: u64,
    now_ms: u64,
) -> Vec<Range<u32>> {
    let bytes_per_s = bytes.saturating_mul(1000) / now_ms.saturating_sub(parent.name.created_ms).max(1);
    let is_busy = bytes_per_s > backend.stream_limits().split_bytes_per_s && stream.open_shards().count() < OPEN_MAX;
    let Range { start, end } = parent.sources;
    let middle = if is_busy { start.midpoint(end) } else { end };
    [start..middle, middle..end].into_iter().filter(|range| !range.is_empty()).collect()
}

/// Lists the ends and the children at once, unless another node has given one of the parents its children. `ends` has
/// each parent's id and last position.
fn publish(stream: &mut Stream, ends: &[(u64, u64)], children: &[Shard], at_ms: u64) {
    let open = Vec::from_iter(stream.open_shards().map(|shard| shard.id));
    if !ends.iter().all(|(id, _)| open.contains(id)) || open.len() + children.len() > OPEN_MAX + ends.len() {
        return;
    }

    let sources = |stream: &Stream| stream.open_shards().map(|shard| shard.sources.len()).sum::<usize>();
    let sources_before = sources(stream);
    for shard in &mut stream.shards {
        if let Some(&(_, last)) = ends.iter().find(|(id, _)| *id == shard.id) {
            shard.end.get_or_insert(ShardEnd { last, at_ms });
        }
    }
    for child in children {
        let newest = stream.shards.last().expect("the parent is listed").name;
        let name = ShardName { created_ms: at_ms.max(newest.created_ms + 1), number: newest.number + 1 };
        stream.shards.push(Shard { name, ..child.clone() });
    }
    assert_eq!(sources(stream), sources_before, "the children take exactly the partitions of their parents");
}
