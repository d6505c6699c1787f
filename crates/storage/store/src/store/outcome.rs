//! The results of changes and reads, and the [`Completion`] by which a caller receives them.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_ring::Partition;
use dynamo_version::{Dot, Timestamp};

use crate::{
    error::StoreError,
    key::RecordKey,
    tables::{QuarantinedItem, TableOutcome},
};

/// The result of a write or merge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// Canonical encoding of the record's sibling set after the operation.
    pub set: Bytes,
    /// The digest of the record's state after the operation.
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
    /// partition holds no hint, and its number is the same in a later read, it held none in between.
    pub stored_counts: BTreeMap<Partition, u64>,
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
    /// The key under which the record is stored.
    pub key: RecordKey,
    /// Its state and digest. An error if this one record is damaged.
    pub state: Result<(Bytes, u64), StoreError>,
}

/// A record's state and digest. None if there is no record.
pub type RecordFound = Result<Option<(Bytes, u64)>, StoreError>;

/// The response to an [`Op`](super::Op) or a [`Read`](super::Read).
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
        /// The hints of this page.
        entries: Vec<HintEntry>,
        /// True if there are no more.
        end: bool,
    },
    /// `Read::Scan`.
    Scan {
        /// The records of this page.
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
pub trait Completion: Sized + Send + 'static {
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

    /// The same for all operations of a batch that wait for a sync. The calls of one shard come in its order.
    fn all_applied(ops: &[(Self, OpOutcome)]) {
        let _ = ops;
    }

    /// The operation is over. Called exactly once.
    fn done(self, result: Result<OpOutcome, StoreError>);

    /// The same for all operations of a batch, with the result of their sync.
    fn all_done(ops: Vec<(Self, OpOutcome)>, synced: &Result<(), StoreError>) {
        for (completion, outcome) in ops {
            completion.done(synced.clone().map(|()| outcome));
        }
    }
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
