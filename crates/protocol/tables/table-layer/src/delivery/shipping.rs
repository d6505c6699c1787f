//! Turns the entries of a log into shipments, and sends these to their targets.
//!
//! A *target* is a partition of an index, or a shard of a stream. A *shipment* is what one entry changes in one target.
//! The sender uses this module, and so does any node that delivers a log before a read or the end of a stream.

use std::collections::BTreeMap;

use dynamo_item::{
    Action, ConsumerKind, Key, Response, TableId,
    log::{Change, Entry, LogState, Shipment},
    partition_of,
};
use dynamo_ring::PartitionCount;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::access::{LogAccess, PAGE_BYTES};
use crate::{
    Backend, DatabaseError, TableSchema,
    backend::eventual,
    definition::{Consumer, Table},
    error::Result,
    streams::Stream,
    transactions::outlast_locks,
};

/// A write to a target ends with the position that reaches either of these.
const WRITE_SHIPMENTS: usize = 1024;
const WRITE_BYTES: usize = 1 << 20;
/// How many logs are drained at a time. Each may hold a page in memory.
const DRAINS_IN_FLIGHT: usize = 16;

/// A partition of the indexes, or a shard. A shard gets writes of its own, because it may be closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Target {
    pub partition: u16,
    shard: Option<u64>,
}

/// Shipments by target. Those of one consumer and one log are in order.
pub(crate) type ShipmentsByTarget = BTreeMap<Target, Vec<Shipment>>;

/// Makes the shipments of one log for one consumer.
pub(crate) struct Packer<'a, S> {
    pub table: &'a Table<S>,
    pub partitions: PartitionCount,
    pub consumer: Consumer,
    /// The log's partition.
    pub from: u16,
}

impl<S: TableSchema> Packer<'_, S> {
    /// What an entry means for the consumer, with the target of each shipment.
    pub fn pack(&self, position: u64, entry: &Entry) -> impl Iterator<Item = (Target, Shipment)> + use<S> {
        let shipments = match entry {
            _ if !self.consumer.id.is(ConsumerKind::Stream) => self.for_index(position, entry),
            // Only the other regions need a write that has changed nothing.
            Entry::Changed(change) if change.write_timestamp.is_some() && change.old == change.new => [None, None],
            Entry::Changed(change) => [Some(self.for_stream(position, change)), None],
            Entry::Copied { .. } | Entry::Listed { .. } => [None, None],
        };
        shipments.into_iter().flatten()
    }

    fn for_stream(&self, position: u64, change: &Change) -> (Target, Shipment) {
        let stream = &self.table.definition.streams[self.consumer.index];
        let shard = stream.shard_for(self.from);
        let target = Target { partition: shard.partition, shard: Some(shard.id) };
        (target, stream.record_of(change).ship(stream.table(), shard.id, self.from, position))
    }

    /// An item leaves its old key in the index, and enters its new one. These may lie in two targets.
    fn for_index(&self, position: u64, entry: &Entry) -> [Option<(Target, Shipment)>; 2] {
        let in_index = |value: &Option<_>| self.table.schema.index_entry(self.consumer.index, value.as_ref()?);
        let (old_key, put) = match entry {
            Entry::Changed(Change { old, new, .. }) => match (in_index(old), in_index(new)) {
                (old, new) if old == new => (None, None),
                (old, new) => (old.map(|(key, _)| key), new),
            },
            Entry::Copied { consumer, .. } if *consumer != self.consumer.id => (None, None),
            Entry::Listed { .. } => unreachable!("the reader makes a copy entry for each item"),
            Entry::Copied { value, suspect, .. } => (suspect.clone(), in_index(value)),
        };
        // A put replaces the entry under the same key anyway.
        let delete = old_key.filter(|old| put.as_ref().is_none_or(|(new, _)| old != new));
        let target = |key: &Key| Target { partition: partition_of(self.partitions, &key.partition_key), shard: None };
        let leaves = delete.as_ref().map(target);
        let enters = put.as_ref().map(|(key, _)| target(key));
        let shipment = |delete, put| Shipment { index: self.consumer.id, from: self.from, position, delete, put };
        match (leaves, enters) {
            (Some(leaves), Some(enters)) if leaves != enters => {
                [Some((leaves, shipment(delete, None))), Some((enters, shipment(None, put)))]
            }
            _ => [leaves.or(enters).map(|target| (target, shipment(delete, put))), None],
        }
    }
}

/// Sends shipments to a partition in as many writes as they need. Each write waits for the success of the one before,
/// because a target skips what is older than its position. Without shipments, this probes whether the target takes
/// writes.
pub(crate) async fn send(backend: &dyn Backend, target: u16, all: Vec<Shipment>, uses_reserve: bool) -> Result<()> {
    let mut rest = all.into_iter().peekable();
    loop {
        let mut shipments: Vec<Shipment> = Vec::with_capacity(rest.len().min(WRITE_SHIPMENTS));
        let mut bytes = 0;
        while let Some(shipment) = rest.next_if(|next| {
            let has_room = shipments.len() < WRITE_SHIPMENTS && bytes < WRITE_BYTES;
            // The shipments of one position must share a write, or the target would skip the later ones.
            has_room || shipments.last().is_some_and(|last| is_same_position(last, next))
        }) {
            bytes += shipment.bytes();
            shipments.push(shipment);
        }
        let request = eventual(target, TableId::CATALOG, Action::Deliver { shipments, uses_reserve });
        match backend.request(request).await? {
            Response::Delivered if rest.len() == 0 => return Ok(()),
            Response::Delivered => {}
            _ => return Err(DatabaseError::StrangeResponse),
        }
    }
}

fn is_same_position(one: &Shipment, other: &Shipment) -> bool {
    one.index == other.index && one.from == other.from && one.position == other.position
}

/// The position that all targets of a consumer have reached. `None` if the log has nothing for it.
fn stored_position(state: &LogState, consumer: Consumer) -> Option<u64> {
    match state.cursor(consumer.id) {
        Some(cursor) => Some(cursor.position),
        // The table was born with its log, and the leader has not stored the cursors yet.
        None if state.cursors.is_new && consumer.is_original => Some(0),
        None => None,
    }
}

/// The shipments for one page of a log's entries after a position, and the position that they reach.
async fn load<S: TableSchema>(
    backend: &dyn Backend,
    packer: &Packer<'_, S>,
    after: u64,
    last: u64,
) -> Result<(Vec<(Target, Shipment)>, u64)> {
    let log = LogAccess::via_leader(backend, packer.from, packer.table.id);
    let entries = log.entries(after, last, Some(packer.consumer.id), PAGE_BYTES).await?;
    let shipments = entries.list.iter().flat_map(|(position, entry)| packer.pack(*position, entry));
    Ok((shipments.collect(), entries.end))
}

/// What an index may lack of one log, for any node to send. Also returns whether that is all: it reads only one page.
pub(crate) async fn load_missing<S: TableSchema>(
    backend: &dyn Backend,
    table: &Table<S>,
    consumer: Consumer,
    from: u16,
) -> Result<(Vec<(Target, Shipment)>, bool)> {
    let state = LogAccess::via_leader(backend, from, table.id).state().await?;
    let Some(position) = stored_position(&state, consumer) else { return Ok((Vec::new(), false)) };
    let packer = Packer { table, partitions: backend.partitions(), consumer, from };
    let (shipments, end) = load(backend, &packer, position, state.head.last).await?;
    Ok((shipments, end >= state.head.last))
}

/// The entries of one log that a consumer may lack.
pub(crate) struct Backlog<'a, S> {
    packer: Packer<'a, S>,
    after: u64,
    last: u64,
}

impl<'a, S: TableSchema> Backlog<'a, S> {
    /// `None` if there are none. The consumer is known to have the entries up to `delivered`.
    pub async fn find(
        backend: &dyn Backend,
        table: &'a Table<S>,
        consumer: Consumer,
        from: u16,
        delivered: u64,
    ) -> Result<Option<Self>> {
        let state = LogAccess::via_leader(backend, from, table.id).state().await?;
        let packer = Packer { table, partitions: backend.partitions(), consumer, from };
        let last = state.head.last;
        let after = stored_position(&state, consumer).map(|stored| stored.max(delivered));
        Ok(after.filter(|after| *after < last).map(|after| Backlog { packer, after, last }))
    }

    /// Takes the shipments for the first page of them. `None` at the end.
    pub async fn next_page(&mut self, backend: &dyn Backend) -> Result<Option<Vec<(Target, Shipment)>>> {
        if self.after >= self.last {
            return Ok(None);
        }
        let (shipments, end) = load(backend, &self.packer, self.after, self.last).await?;
        self.after = end;
        Ok(Some(shipments))
    }
}

/// Delivers each acknowledged change to a stream. It may use the disks' reserve, because a table's deletion waits.
pub(crate) async fn drain<S: TableSchema>(backend: &dyn Backend, table: &Table<S>, stream: &Stream) -> Result<()> {
    let consumer =
        table.definition.consumers().find(|consumer| consumer.id == stream.table()).expect("it takes changes");
    let logs = stream::iter(0..backend.partitions().get()).map(|from| drain_log(backend, table, consumer, from as u16));
    logs.buffer_unordered(DRAINS_IN_FLIGHT).boxed().try_collect().await
}

async fn drain_log<S: TableSchema>(
    backend: &dyn Backend,
    table: &Table<S>,
    consumer: Consumer,
    from: u16,
) -> Result<()> {
    // A transaction is acknowledged also if an unlock has failed, and only the unlock logs its change.
    outlast_locks(backend, from, table.id).await?;
    let Some(mut backlog) = Backlog::find(backend, table, consumer, from, 0).await? else { return Ok(()) };
    while let Some(shipments) = backlog.next_page(backend).await? {
        // One shard takes all changes of a log.
        if let Some(&(Target { partition, .. }, _)) = shipments.first() {
            send(backend, partition, shipments.into_iter().map(|(_, shipment)| shipment).collect(), true).await?;
        }
    }
    Ok(())
}
