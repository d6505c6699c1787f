//! Lets a reader deliver all that the logs hold for an index or a shard, whichever node has coordinated the writes.
//!
//! That costs a read of each log's head. The logs that are ahead are then read, and share their writes to a target.
//! What fails, or takes longer than the reader's `wait_ms`, is left to the sender. So the reader learns of no error.

use std::{future::ready, ops::Range};

use dynamo_item::stream::ShardState;
use futures_util::{StreamExt, future::select, stream};

use super::shipping::{Backlog, ShipmentsByTarget, send};
use crate::{
    Backend, TableSchema,
    backend::CONCURRENCY,
    definition::{Consumer, Table},
    error::Result,
    streams::{Shard, Stream},
};

/// How many logs it reads at a time.
const READS_IN_FLIGHT: usize = 8;
/// It sends when it has collected this much.
const SHIPMENTS_BYTES: usize = 1 << 20;

/// Brings a global index up to date.
pub async fn catch_up_index<S: TableSchema>(backend: &dyn Backend, table: &Table<S>, consumer: Consumer, wait_ms: u64) {
    catch_up(backend, table, consumer, 0..backend.partitions().get(), &[], wait_ms).await;
}

/// Brings a shard with this state up to date, if the table's definition has it as open.
pub async fn catch_up_shard<S: TableSchema>(
    backend: &dyn Backend,
    table: &Table<S>,
    (stream, shard, state): (&Stream, &Shard, &ShardState),
    wait_ms: u64,
) {
    let Some(consumer) = table.definition.consumers().find(|consumer| consumer.id == stream.table()) else { return };
    // The definition chooses the target, and another shard may lack the entries that this one has.
    if table.definition.streams[consumer.index].open_shards().any(|other| other.id == shard.id) {
        catch_up(backend, table, consumer, shard.sources.clone(), &state.sources, wait_ms).await;
    }
}

/// Delivers the logs of the partitions in `sources`. `delivered` has the positions that the consumer is known to have,
/// by ascending partitions. Cursors lag behind them.
async fn catch_up<S: TableSchema>(
    backend: &dyn Backend,
    table: &Table<S>,
    consumer: Consumer,
    sources: Range<u32>,
    delivered: &[(u16, u64)],
    wait_ms: u64,
) {
    let find = |from: u32| async move {
        let found = delivered.binary_search_by_key(&from, |(partition, _)| u32::from(*partition));
        let position = found.map_or(0, |index| delivered[index].1);
        Backlog::find(backend, table, consumer, from as u16, position).await.ok()?
    };
    let found = stream::iter(sources).map(find).buffer_unordered(CONCURRENCY).filter_map(ready).boxed();
    // A silent partition leaves half of the time for the others.
    let backlogs = found.take_until(backend.sleep(wait_ms / 2)).collect().await;
    select(Box::pin(deliver(backend, backlogs)), backend.sleep(wait_ms / 2)).await;
}

/// Stops at the first write that fails, because a target would skip that one after a later one.
async fn deliver<'a, S: TableSchema>(backend: &'a dyn Backend, backlogs: Vec<Backlog<'a, S>>) -> Result<()> {
    let next =
        move |mut backlog: Backlog<'a, S>| async move { Some((backlog.next_page(backend).await.ok()??, backlog)) };
    let logs = stream::iter(backlogs).map(move |backlog| stream::unfold(backlog, next).boxed()).boxed();
    let mut pages = logs.flatten_unordered(READS_IN_FLIGHT).boxed();
    loop {
        let mut by_target = ShipmentsByTarget::new();
        let mut bytes = 0;
        while bytes < SHIPMENTS_BYTES
            && let Some(page) = pages.next().await
        {
            for (target, shipment) in page {
                bytes += shipment.bytes();
                by_target.entry(target).or_default().push(shipment);
            }
        }
        for (target, shipments) in by_target {
            send(backend, target.partition, shipments, false).await?;
        }
        if bytes < SHIPMENTS_BYTES {
            return Ok(());
        }
    }
}
