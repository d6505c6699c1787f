//! The changes that a store takes: what each one needs of the disk, and when it counts as done.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_ring::{NodeId, Partition};
use dynamo_version::{Causality, Mode, Payload, SiblingSet, Size, Timestamp, Update};

use super::Durability;
use crate::{
    key::RecordKey,
    space::Room,
    tables::{TableOp, layout},
};

/// A change. Those of one [shard](Op::shard) are applied in the order in which they were submitted.
#[derive(Clone, Debug)]
pub enum Op {
    /// This node coordinates a write (§4.4). It mints a dot, and the new value replaces what `context` covers.
    Write {
        /// Which record.
        key: RecordKey,
        /// What the client had read.
        context: Causality,
        /// The latest timestamp that the client had read; the new one is later.
        context_ts: Timestamp,
        /// The value, or a tombstone.
        payload: Payload,
        /// The bucket's mode.
        mode: Mode,
        /// The coordinator's wall clock, milliseconds since the Unix epoch.
        wall_ms: u64,
        /// `Some`: this node is no replica of the key, and stores the write as a hint for that replica.
        hint_for: Option<NodeId>,
        /// The epoch of the ring that says that this node is a replica. If it is below the partition's fence, the write
        /// is refused with [`StoreError::Sealed`](crate::StoreError::Sealed). Hints are only refused below the
        /// watermark.
        epoch: u64,
        /// With [`Durability::OneFsync`](super::Durability): this replica's copy must be durable before it is
        /// acknowledged.
        sync: bool,
    },
    /// This node coordinates an update of a set, a map or a counter. Its result is that of a `Write`.
    Update {
        /// Which record.
        key: RecordKey,
        /// What to change.
        update: Box<Update>,
        /// The update must not grow the key beyond this.
        limit: Size,
        /// As in `Write`.
        wall_ms: u64,
        /// As in `Write`.
        hint_for: Option<NodeId>,
        /// As in `Write`.
        epoch: u64,
        /// As in `Write`.
        sync: bool,
    },
    /// Merges a state from another replica into the record: a replicated write, a read repair, or a delivered hint.
    Merge {
        /// Which record.
        key: RecordKey,
        /// Canonical encoding of a sibling set.
        set: Bytes,
        /// Its digest, as the sender computed it.
        digest: u64,
        /// The bucket's mode.
        mode: Mode,
        /// As in `Write`.
        hint_for: Option<NodeId>,
        /// As in `Write`.
        epoch: u64,
        /// As in `Write`.
        sync: bool,
    },
    /// Remembers that `target` misses the record that this node, itself a replica of the key, has. The hint is a note
    /// without a copy (§4.6).
    KeepHint {
        /// The replica that misses the record.
        target: NodeId,
        /// Which record.
        key: RecordKey,
    },
    /// Deletes a hint, unless it has changed since it was delivered.
    DropHint {
        /// The replica that has the record now.
        target: NodeId,
        /// Which record.
        key: RecordKey,
        /// The digest that the target has confirmed. 0 if there was nothing to deliver.
        digest: u64,
    },
    /// Raises the fences of partitions (§4.9): from now on this node, as their replica, only accepts requests of this
    /// ring epoch or a later one. A fence is never lowered. It takes effect at once, and the operation is done when it
    /// is durable. Everything that was applied before is then durable, too.
    Fence {
        /// Which partitions.
        partitions: Vec<Partition>,
        /// The lowest epoch that is still accepted.
        epoch: u64,
        /// The lowest epoch that is still accepted for anything: all partitions, and hints. 0 leaves it unchanged.
        watermark: u64,
    },
    /// Deletes records of a partition that this node has handed off (§4.9). Notes that refer to them become copies.
    ///
    /// Refused with [`StoreError::Serving`](crate::StoreError::Serving) unless the partition's fence is `epoch`. A node
    /// that becomes a replica again raises the fence before it accepts anything. So a deletion that is still under way
    /// can't remove the new records.
    Forget {
        /// Which partition.
        partition: Partition,
        /// The fence that was raised when the partition was handed off. Not 0.
        epoch: u64,
        /// At most about this many records.
        limit: usize,
    },
    /// Removes a tombstone for good. The record must have this digest, all its siblings must be tombstones, and this
    /// node must hold no hint for the key. The caller must know that no other node can bring back an older version.
    Collect {
        /// Which record.
        key: RecordKey,
        /// Digest of the state that all replicas have.
        digest: u64,
    },
    /// Removes actors that have no version left from a record's causal history, if the record has this digest. These
    /// are the actors that will never write again, or all if there are many ([`apply::pruned`](crate::apply::pruned)).
    Prune {
        /// Which record.
        key: RecordKey,
        /// Digest of the state that all replicas have.
        digest: u64,
        /// Nodes, each with an incarnation that is over.
        actors: Arc<[(u128, u64)]>,
    },
    /// Removes a record if it is damaged. Anti-entropy then sees that it is missing, and fetches it from another
    /// replica.
    Mend {
        /// Which record.
        key: RecordKey,
    },
    /// Rebuilds a partition's hash tree from the heads of its records. All other changes wait for it.
    Rebuild {
        /// Which partition.
        partition: Partition,
    },
    /// Changes the tables of a partition.
    Table(u16, TableOp),
    /// Sets or removes (`None`) a value of the node program. It is always durable before it is done.
    PutMeta {
        /// Any bytes.
        key: Bytes,
        /// The new value.
        value: Option<Bytes>,
    },
}

/// The records of a larger append are not read ahead. It is a purge or a restore, whose records lie side by side.
const APPEND_READS_MAX: usize = 200;
/// What a waiting operation takes beside its keys and values, roughly.
const OVERHEAD_BYTES: usize = 64;
/// A larger value of the node program must not use the end of the disk's reserve.
const BOOK_KEEPING_VALUE_BYTES_MAX: usize = 64 << 10;

impl Op {
    /// Which of so many shards applies it. The partitions of tables are dealt out. All other operations go to the first
    /// shard, because fences, hints and key epochs concern many partitions.
    pub fn shard(&self, shards: usize) -> usize {
        if let Op::Table(partition, _) = self { usize::from(*partition) % shards } else { 0 }
    }

    /// Whether it may take a key epoch.
    pub(crate) fn mints(&self) -> bool {
        matches!(self, Op::Write { .. } | Op::Update { .. })
    }

    /// The memory that the operation takes while it waits, roughly.
    pub(super) fn bytes(&self) -> usize {
        let payload = match self {
            Op::Write { key, payload, .. } => key.as_bytes().len() + payload.len(),
            Op::Update { key, update, .. } => key.as_bytes().len() + update.bytes(),
            Op::Merge { key, set, .. } => key.as_bytes().len() + set.len(),
            Op::KeepHint { key, .. } | Op::DropHint { key, .. } | Op::Collect { key, .. } | Op::Mend { key } => {
                key.as_bytes().len()
            }
            Op::Prune { key, actors, .. } => key.as_bytes().len() + size_of_val(&actors[..]),
            Op::Forget { .. } | Op::Rebuild { .. } => 0,
            Op::Table(_, op) => op.bytes(),
            Op::Fence { partitions, .. } => size_of_val(&partitions[..]),
            Op::PutMeta { key, value } => key.len() + value.as_ref().map_or(0, |value| value.len()),
        };
        payload + OVERHEAD_BYTES
    }

    /// Calls `visit` with the key of each record that a write will read, as far as they are known.
    pub(super) fn for_each_key_to_read(&self, mut visit: impl FnMut(Bytes)) {
        match self {
            Op::Write { key, hint_for: None, .. }
            | Op::Update { key, hint_for: None, .. }
            | Op::Merge { key, hint_for: None, .. } => {
                visit(key.as_bytes().clone());
            }
            Op::Table(partition, TableOp::Write { table, action, .. }) => {
                action.reads(*table, |table, key| visit(layout::storage_key(*partition, table, key)));
            }
            Op::Table(_, TableOp::Append { changes, replaced, .. })
                if replaced.0.is_empty() && changes.len() <= APPEND_READS_MAX =>
            {
                for change in changes {
                    visit(change.storage_key.clone());
                }
            }
            _ => {}
        }
    }

    /// The store refuses the operation if its disk has less room than this.
    pub fn room_needed(&self) -> Room {
        let is_deletion = |set: &Bytes| SiblingSet::decode(set.clone()).is_ok_and(|set| set.is_deleted());
        match self {
            // A note follows a write that the store has accepted.
            Op::Write { payload: Payload::Tombstone, .. } | Op::KeepHint { .. } => Room::Deletions,
            Op::Merge { set, .. } if is_deletion(set) => Room::Deletions,
            Op::Update { update, .. } if update.deletes() => Room::Deletions,
            Op::Write { .. } | Op::Update { .. } | Op::Merge { .. } => Room::Everything,
            Op::Table(_, op) => op.needs(),
            Op::PutMeta { value: Some(value), .. } if value.len() > BOOK_KEEPING_VALUE_BYTES_MAX => Room::Deletions,
            Op::PutMeta { .. } | Op::DropHint { .. } | Op::Fence { .. } | Op::Rebuild { .. } => Room::BookKeeping,
            Op::Forget { .. } | Op::Collect { .. } | Op::Prune { .. } | Op::Mend { .. } => Room::BookKeeping,
        }
    }

    /// Whether the operation counts as done only when it is durable.
    pub fn waits_for_sync(&self, durability: Durability) -> bool {
        match (self, durability) {
            // If a deletion is lost, the hint is delivered twice, which does no harm.
            (Op::DropHint { .. }, _) => false,
            // If a crash undoes one of these, the node notices it and does it again.
            (Op::Forget { .. } | Op::Collect { .. } | Op::Prune { .. } | Op::Mend { .. } | Op::Rebuild { .. }, _) => {
                false
            }
            (Op::PutMeta { .. } | Op::Fence { .. } | Op::Table(..), _) => true,
            (_, Durability::Fsync) => true,
            (_, Durability::Interval { .. }) => false,
            (Op::Write { sync, .. } | Op::Update { sync, .. } | Op::Merge { sync, .. }, Durability::OneFsync) => *sync,
            (Op::KeepHint { .. }, Durability::OneFsync) => false,
        }
    }
}
