//! Finds the positions up to which a stream has all acknowledged writes. It needs a response of each partition.

use dynamo_item::Error;

use super::{Phase, ShardName, Stream, shards};
use crate::{
    Backend, DatabaseError, TableSchema, catalog::Catalog, definition::Table, delivery::shipping::drain, error::Result,
};

/// The last position of each open shard of a table's stream, after all earlier writes were delivered. `None` if that
/// stream is not enabled.
pub async fn watermark<S: TableSchema>(
    catalog: &Catalog<S>,
    backend: &dyn Backend,
    table_name: &str,
    stream_id: u64,
) -> Result<Option<Vec<(ShardName, u64)>>> {
    let Some(table) = catalog.read(backend, table_name).await? else { return Ok(None) };
    let Some(stream) = enabled(&table, stream_id) else { return Ok(None) };
    match drain(backend, &table, stream).await {
        Err(DatabaseError::Request(Error::ShardClosed)) => return Err(DatabaseError::Contended),
        drained => drained?,
    }

    // Other nodes may have delivered to children that the first definition lacks.
    let Some(table) = catalog.read(backend, table_name).await? else { return Ok(None) };
    let Some(stream) = enabled(&table, stream_id) else { return Ok(None) };
    let mut ends = Vec::new();
    for shard in Vec::from_iter(stream.open_shards()) {
        let state = shards::state(backend, stream, shard).await?.ok_or(DatabaseError::Contended)?;
        ends.push((shard.name, state.last));
    }

    // After a possible loss the stream may lack records, and is about to be replaced.
    if stream.is_settled(backend.losses()) { Ok(Some(ends)) } else { Err(DatabaseError::Contended) }
}

fn enabled<S>(table: &Table<S>, stream_id: u64) -> Option<&Stream> {
    table.definition.streams.iter().find(|stream| stream.id == stream_id && stream.phase == Phase::Enabled)
}
