//! Turns the entries of a log into shipments, and sends these to their *targets*: the partitions of the indexes.

use std::collections::BTreeMap;

use dynamo_item::{
    Action, Key, Response, TableId,
    log::{Entry, Shipment},
    partition_of,
};
use dynamo_ring::PartitionCount;

use super::access::{LogAccess, PAGE_BYTES, Way};
use crate::{
    Backend, DatabaseError, TableSchema,
    backend::eventual,
    definition::{Consumer, Table},
    error::Result,
};

/// A write to a target ends with the position that reaches either of these.
const WRITE_SHIPMENTS: usize = 1024;
const WRITE_BYTES: usize = 1 << 20;

/// Shipments by target. Those of one index and one log are in order.
pub(super) type Cargo = BTreeMap<u16, Vec<Shipment>>;

/// Makes the shipments of one log for one index.
pub(super) struct Packer<'a, S> {
    pub schema: &'a S,
    pub partitions: PartitionCount,
    pub consumer: Consumer,
    pub from: u16,
}

impl<S: TableSchema> Packer<'_, S> {
    /// What an entry changes in the index, with the target of each shipment.
    pub fn pack(&self, position: u64, entry: &Entry) -> impl Iterator<Item = (u16, Shipment)> + use<S> {
        let in_index = |value: &Option<_>| self.schema.index_entry(self.consumer.index, value.as_ref()?);
        let (old_key, put) = match entry {
            Entry::Changed { old, new, .. } => match (in_index(old), in_index(new)) {
                (old, new) if old == new => (None, None),
                (old, new) => (old.map(|(key, _)| key), new),
            },
            Entry::Copied { consumer, .. } if *consumer != self.consumer.id => (None, None),
            Entry::Listed { .. } => unreachable!("the reader makes a copy entry for each item"),
            Entry::Copied { value, suspect, .. } => (suspect.clone(), in_index(value)),
        };
        let delete = old_key.filter(|old| put.as_ref().is_none_or(|(new, _)| old != new));
        let target = |key: &Key| partition_of(self.partitions, &key.partition_key);
        let (leaves, enters) = (delete.as_ref().map(target), put.as_ref().map(|(key, _)| target(key)));
        let shipment = |delete, put| Shipment { index: self.consumer.id, from: self.from, position, delete, put };
        let shipments = match (leaves, enters) {
            (Some(leaves), Some(enters)) if leaves != enters => {
                [Some((leaves, shipment(delete, None))), Some((enters, shipment(None, put)))]
            }
            _ => [leaves.or(enters).map(|target| (target, shipment(delete, put))), None],
        };
        shipments.into_iter().flatten()
    }
}

/// Sends a write only when the one before has succeeded, because a target skips what is older than its position.
/// Without shipments it finds out whether the target takes writes.
pub(super) async fn send(backend: &dyn Backend, target: u16, all: Vec<Shipment>, uses_reserve: bool) -> Result<()> {
    let mut rest = all.into_iter().peekable();
    loop {
        let (mut shipments, mut bytes) = (Vec::with_capacity(rest.len().min(WRITE_SHIPMENTS)), 0);
        while let Some(shipment) = rest.next_if(|next| {
            let continues =
                |last: &Shipment| (last.index, last.from, last.position) == (next.index, next.from, next.position);
            shipments.len() < WRITE_SHIPMENTS && bytes < WRITE_BYTES || shipments.last().is_some_and(continues)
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

/// What an index may lack of one log, for any node to send. It begins at the stored cursor, which all targets have
/// reached. Also returns whether that is all: it reads only one page.
pub(super) async fn load_missing<S: TableSchema>(
    backend: &dyn Backend,
    table: &Table<S>,
    consumer: Consumer,
    from: u16,
) -> Result<(Vec<(u16, Shipment)>, bool)> {
    let log = LogAccess { way: Way::Asking(backend), partition: from, table: table.id };
    let state = log.state().await?;
    let position = state.cursor(consumer.id).map(|cursor| cursor.position);
    let Some(position) = position.or((state.cursors.is_new && consumer.is_original).then_some(0)) else {
        return Ok((Vec::new(), false));
    };
    let entries = log.entries(position, state.head.last, Some(consumer.id), PAGE_BYTES).await?;
    let packer = Packer { schema: &table.schema, partitions: backend.partitions(), consumer, from };
    let shipments = entries.list.iter().flat_map(|(position, entry)| packer.pack(*position, entry)).collect();
    Ok((shipments, entries.end >= state.head.last))
}
