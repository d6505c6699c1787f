//! The operations and requests that a store takes, and its responses.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use dynamo_ring::{NodeId, Partition};
use dynamo_version::{Causality, Dot, Mode, Payload, SiblingSet, Size, Timestamp, Update};
use smallvec::SmallVec;

use super::Durability;
use crate::{
    error::StoreError,
    key::RecordKey,
    reads::RangeRead,
    space::Room,
    tables::{QuarantinedItem, TableOp, TableOutcome, TableRead, layout},
};

/// A change. All changes go through one thread, in the order in which they were submitted.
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
        /// is refused with [`StoreError::Sealed`]. Hints are only refused below the watermark.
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
    /// Refused with [`StoreError::Serving`] unless the partition's fence is `epoch`. A node that becomes a replica
    /// again raises the fence before it accepts anything. So a deletion that is still under way can't remove the new
    /// records.
    Forget {
        /// Which partition.
        partition: Partition,
        /// The fence that was raised when the partition was handed-off. Not 0.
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

/// A larger write is a purge or a restore, whose records lie side by side.
const APPEND_READS_MAX: usize = 200;

impl Op {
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
        payload + 64
    }

    /// Calls `found` with the key of each record that a write will read, as far as they are known.
    pub(super) fn reads(&self, mut found: impl FnMut(Bytes)) {
        match self {
            Op::Write { key, hint_for: None, .. }
            | Op::Update { key, hint_for: None, .. }
            | Op::Merge { key, hint_for: None, .. } => {
                found(key.as_bytes().clone());
            }
            Op::Table(partition, TableOp::Write { table, action, .. }) => {
                action.reads(*table, |table, key| found(layout::storage_key(*partition, table, key)));
            }
            Op::Table(_, TableOp::Append { changes, .. }) if changes.len() <= APPEND_READS_MAX => {
                changes.iter().for_each(|change| found(change.storage_key.clone()));
            }
            _ => {}
        }
    }

    /// The store refuses the operation if its disk has less room than this.
    pub fn needs(&self) -> Room {
        let is_deletion = |set: &Bytes| SiblingSet::decode(set.clone()).is_ok_and(|set| set.is_deleted());
        match self {
            // A note follows a write that the store has accepted.
            Op::Write { payload: Payload::Tombstone, .. } | Op::KeepHint { .. } => Room::Deletions,
            Op::Merge { set, .. } if is_deletion(set) => Room::Deletions,
            Op::Update { update, .. } if update.deletes() => Room::Deletions,
            Op::Write { .. } | Op::Update { .. } | Op::Merge { .. } => Room::Everything,
            Op::Table(_, op) => op.needs(),
            Op::PutMeta { value: Some(value), .. } if value.len() > 64 << 10 => Room::Deletions,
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

/// A request. Any reading thread answers it, from the state at some moment after it was submitted.
#[derive(Clone, Debug)]
pub enum Read {
    /// The state of a record.
    State {
        /// Which record.
        key: RecordKey,
        /// The nodes whose hints are merged into the response, if this node is no replica of the key. The node's own
        /// record is always read, too.
        hints: SmallVec<[NodeId; 2]>,
        /// The mode in which the states are merged.
        mode: Mode,
        /// As in [`Op::Write`]. `u64::MAX` if this node is not asked as a replica.
        epoch: u64,
        /// Return only the digest, without the set. The checksum is verified all the same.
        digest_only: bool,
    },
    /// A page of the hints for a target, in key order.
    HintPage {
        /// The node that the hint is for.
        target: NodeId,
        /// Begin after this key. Pass the last one of the page before.
        after: Option<RecordKey>,
        /// At most this many.
        limit: usize,
    },
    /// The state that a hint delivers. For a note, this is the node's own record.
    Hint {
        /// The node that the hint is for.
        target: NodeId,
        /// Which record.
        key: RecordKey,
    },
    /// A page of a partition's records, in key order.
    Scan {
        /// Which partition.
        partition: Partition,
        /// Begin after this key.
        after: Option<RecordKey>,
        /// At most this many records.
        limit: usize,
        /// Stop after the record that reaches this many bytes.
        bytes_max: usize,
    },
    /// The records and hints in a range of a partition's keys.
    Range(Box<RangeRead>),
    /// The keys and digests of the records in one leaf of a partition's hash tree, in key order.
    Leaf {
        /// Which partition.
        partition: Partition,
        /// Which leaf.
        leaf: u32,
        /// Only keys greater than this. Any bytes are valid.
        after: Option<Bytes>,
        /// At most this many. At least 1 is read.
        entries_max: usize,
        /// Stop after the key that reaches this many bytes of keys.
        bytes_max: usize,
    },
    /// Several records by their keys.
    Records {
        /// Which.
        keys: Vec<RecordKey>,
        /// Stop after the record that reaches this many bytes.
        bytes_max: usize,
    },
    /// Whether this node holds any hint for keys of a partition.
    HintsOf {
        /// Which partition.
        partition: Partition,
    },
    /// The digests of several records. Each record is read and checked completely.
    Digests {
        /// Which.
        keys: Vec<RecordKey>,
    },
    /// The partitions for whose keys this node holds hints, and how many hints it has stored in this run. See
    /// [`Hinted`].
    Hinted,
    /// A request about the tables of a partition.
    Table(u16, Box<TableRead>),
    /// A page of the items that were set aside.
    Quarantine {
        /// Begin after the item with this [`Quarantine::meta_key`].
        after: Option<Bytes>,
    },
    /// A value set by `PutMeta`.
    Meta {
        /// Its key.
        key: Bytes,
    },
}

/// The result of a write or merge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// Canonical encoding of the record's sibling set after the operation.
    pub set: Bytes,
    /// Its digest.
    pub digest: u64,
    /// The dot minted by a write.
    pub dot: Option<Dot>,
    /// The timestamp of the write. A client that has read the write has read up to this time.
    pub timestamp: Timestamp,
    /// Siblings in the set, tombstones included.
    pub siblings: usize,
    /// After a write: how many different values a reader gets. 0 after a merge.
    pub values: usize,
    /// False if a merge brought nothing new.
    pub changed: bool,
}

/// The hints that a node holds, by the partition of their keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hinted {
    /// How many hints were stored in this run for keys of each partition. Partitions without any are left out. If a
    /// partition holds no hint, and its number is the same at a later look, it held none in between.
    pub kept: BTreeMap<Partition, u64>,
    /// The partitions for whose keys hints are held. Read after the numbers.
    pub held: BTreeSet<Partition>,
}

/// A hint in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HintEntry {
    /// Which record.
    pub key: RecordKey,
    /// The digest of the state that it delivers. 0 for a note, which delivers the node's own record.
    pub digest: u64,
    /// Bytes held for it, key included.
    pub bytes: u32,
}

/// A record in a scan.
#[derive(Clone, Debug)]
pub struct ScanEntry {
    /// Its key.
    pub key: RecordKey,
    /// Its state and digest. An error if this one record is damaged.
    pub state: Result<(Bytes, u64), StoreError>,
}

/// A record's state and digest. None if there is no record.
pub type RecordFound = Result<Option<(Bytes, u64)>, StoreError>;

/// The response to an [`Op`] or a [`Read`].
#[derive(Clone, Debug)]
pub enum OpOutcome {
    /// `Write` and `Merge`: the operation was applied, and is as durable as requested. [`Completion::applied`] got the
    /// same.
    Applied(Applied),
    /// `KeepHint`: the hint is stored.
    HintKept,
    /// `DropHint`: whether the hint was deleted. It was not if it has changed since it was delivered.
    HintDropped(bool),
    /// `Fence`: the fences are in force, and durable.
    Fenced,
    /// `Forget`.
    Forgot {
        /// There are more records to delete.
        left: bool,
    },
    /// `Collect`: whether the tombstone was removed. It was not if the record has changed or has a hint.
    Collected(bool),
    /// `Prune`: whether the record changed. It did not if it has another digest, or no such actors.
    Pruned(bool),
    /// `Mend`: whether the record was damaged, and was removed.
    Mended(bool),
    /// `Rebuild`.
    Rebuilt {
        /// Leaves that did not match the records.
        changed_leaves: u32,
    },
    /// `PutMeta`: durable.
    MetaSet,
    /// `Read::State` and `Read::Hint`: the encoded set and its digest. `None` if there is no such record or hint. With
    /// `digest_only` the set is empty.
    State(Option<(Bytes, u64)>),
    /// `Read::HintPage`.
    Hints {
        /// The hints.
        entries: Vec<HintEntry>,
        /// True if there are no more.
        end: bool,
    },
    /// `Read::Scan`.
    Scan {
        /// The records.
        entries: Vec<ScanEntry>,
        /// True if there are no more.
        end: bool,
    },
    /// `Read::Range`.
    Range {
        /// The hints for each target in key order, then the records.
        entries: Vec<ScanEntry>,
        /// The last key that the entries cover, if the limit on bytes ended the range early.
        cut: Option<Bytes>,
    },
    /// `Read::Leaf`.
    Leaf {
        /// Encoded keys, and the digests of their states.
        entries: Vec<(Bytes, u64)>,
        /// True if there are no more in the leaf.
        end: bool,
    },
    /// `Read::Records`, in the order of the request. Fewer if the limit on bytes was reached.
    Records(Vec<(RecordKey, RecordFound)>),
    /// `Read::HintsOf`.
    HintsOf(bool),
    /// `Read::Digests`, in the order of the request. `None` if a record is missing or damaged.
    Digests(Vec<Option<u64>>),
    /// `Read::Hinted`.
    Hinted(Hinted),
    /// `Op::Table` and `Read::Table`.
    Table(Box<TableOutcome>),
    /// `Read::Quarantine`. Empty if there are no more.
    Quarantine(Vec<QuarantinedItem>),
    /// `Read::Meta`.
    Meta(Option<Bytes>),
}

/// Receives the result of an operation. One value per operation moves through the store's queues, without an
/// allocation or a virtual call.
///
/// The store calls it on its own threads, so it must not block: let it send to a channel, or wake a task.
pub trait Completion: Send + 'static {
    /// A write or a merge is about to make a state of this size. Returns whether the caller has memory for it.
    /// Otherwise the operation fails with [`StoreError::NoMemory`].
    fn reserve(&mut self, bytes: usize) -> bool {
        let _ = bytes;
        true
    }

    /// The operating system has the new state. It survives the end of this process, and may be sent to other replicas
    /// while this disk still syncs. Called at most once, before `done`, and only for writes and merges.
    fn applied(&mut self, applied: &Applied) {
        let _ = applied;
    }

    /// The same for an [`Op::Table`]. The calls come in the order of the operations.
    fn table_applied(&mut self, outcome: &TableOutcome) {
        let _ = outcome;
    }

    /// The operation is over. Called exactly once.
    fn done(self, result: Result<OpOutcome, StoreError>);
}

/// Why the store did not take an operation. Nothing was done: try again later, or ask another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Busy {
    /// The queue is full.
    #[error("the node's storage queue is full: nothing was done; try again")]
    Full,
    /// The store is closing.
    #[error("the node's storage is closing: nothing was done; try another node")]
    Closed,
}
