//! Translates what maintenance asks of its store into the operations of `dynamo_store`, and their results back.
//!
//! A [`Task`] is one thing that maintenance asked for. The driver submits its [`StoreOperation`] operations in their
//! order and gives the task the result of each, in any order. After the last one the task says what to tell
//! maintenance.
//!
//! This module does not submit operations, does not wait, and does not know buckets.

mod responses;

use std::sync::Arc;

use bytes::Bytes;
use dynamo_ring::Partition;
use dynamo_store::{Op, OpOutcome, Read, RecordKey, StoreError};
use dynamo_transfer::{MergeRefusal, Record};
use dynamo_version::Mode;

use crate::{StoreDone, StoreRequest, tombstones::Item};

/// The most records in one page, whatever their bytes.
const PAGE_MAX: usize = 4096;

/// The key under which the store keeps a value of maintenance.
pub fn meta_key(key: &str) -> Bytes {
    Bytes::from(format!("keeper/{key}"))
}

/// An operation of the store.
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "made and taken apart in one step")]
pub enum StoreOperation {
    /// A change.
    Op(Op),
    /// A read.
    Read(Read),
}

/// One thing that maintenance asked for. It may take several operations of the store.
#[derive(Debug)]
pub struct Task {
    kind: TaskKind,
    /// The operations that have not finished.
    left: usize,
    /// Of a merge: records that could not be merged. Of a collection: operations that failed.
    refused: u32,
    /// Why the store has refused a merge as a whole.
    stopped: Option<MergeRefusal>,
    /// Of a collection: tombstones that were removed, and records that lost names of actors.
    gone: u32,
    pruned: u32,
}

/// How a task's results are read.
#[derive(Debug, Clone)]
enum TaskKind {
    Single,
    Merge,
    Page { after: Option<Bytes> },
    Scrub,
    Spent { retired: Arc<[(u128, u64)]> },
    Collect,
}

impl Task {
    /// Returns the operations to submit. `mode_of` says how a bucket treats concurrent writes. `may_be_spent` is
    /// true if the store has tombstones, or may have pending removals, which it does not count.
    ///
    /// # Errors
    /// There is nothing to submit. Tell maintenance this result.
    pub fn begin(
        request: StoreRequest,
        may_be_spent: bool,
        mode_of: impl Fn(&str) -> Mode,
    ) -> Result<(Task, Vec<StoreOperation>), StoreDone> {
        let scan = |kind, partition, after: &Option<Bytes>, bytes_max| {
            let after = after.as_ref().and_then(|after| RecordKey::decode(after).ok());
            let read = Read::Scan { partition: Partition(partition), after, limit: PAGE_MAX, bytes_max };
            Ok((Task::of(kind, 1), vec![StoreOperation::Read(read)]))
        };
        match request {
            StoreRequest::Merge { partition, epoch, records } => {
                let count = records.len();
                let ops = records.into_iter().filter_map(|record| merge(partition, epoch, record, &mode_of));
                let ops: Vec<StoreOperation> = ops.map(StoreOperation::Op).collect();
                let mut task = Task::of(TaskKind::Merge, ops.len());
                task.refused = (count - ops.len()) as u32;
                if ops.is_empty() { Err(task.merged()) } else { Ok((task, ops)) }
            }
            StoreRequest::Page { partition, after, bytes_max } => {
                scan(TaskKind::Page { after: after.clone() }, partition, &after, bytes_max)
            }
            StoreRequest::Scrub { partition, after, bytes_max } => scan(TaskKind::Scrub, partition, &after, bytes_max),
            // If no key is deleted and no node is gone, few names can be removed. Reading all records for them is not
            // worth it.
            StoreRequest::Spent { retired, .. } if retired.is_empty() && !may_be_spent => {
                Err(StoreDone::Spent { items: vec![], go_on: None, bytes: 0 })
            }
            StoreRequest::Spent { partition, after, retired, bytes_max } => {
                scan(TaskKind::Spent { retired }, partition, &after, bytes_max)
            }
            StoreRequest::Collect { partition, items, retired } => {
                let ops = collect(partition, &items, &retired);
                if ops.is_empty() { Err(StoreDone::Failed) } else { Ok((Task::of(TaskKind::Collect, ops.len()), ops)) }
            }
            request => {
                let operation = single_operation(request).ok_or(StoreDone::Failed)?;
                Ok((Task::of(TaskKind::Single, 1), vec![operation]))
            }
        }
    }

    fn of(kind: TaskKind, left: usize) -> Task {
        Task { kind, left, refused: 0, stopped: None, gone: 0, pruned: 0 }
    }

    /// The store has finished one of the operations. After the last one this returns what to tell maintenance.
    pub fn done(&mut self, result: Result<OpOutcome, StoreError>) -> Option<StoreDone> {
        match &self.kind {
            TaskKind::Merge => match result.map_err(|error| responses::refusal(&error)) {
                Ok(_) => {}
                Err(MergeRefusal::Some { keys }) => self.refused += keys,
                Err(refusal) => self.stopped = Some(refusal),
            },
            TaskKind::Collect => match result {
                Ok(OpOutcome::Collected(true)) => self.gone += 1,
                Ok(OpOutcome::Pruned(true)) => self.pruned += 1,
                Ok(_) => {}
                Err(_) => self.refused += 1,
            },
            kind => {
                return Some(result.map_or(StoreDone::Failed, |outcome| responses::of_single_operation(kind, outcome)));
            }
        }
        self.left -= 1;
        if self.left > 0 {
            return None;
        }
        Some(if matches!(self.kind, TaskKind::Merge) { self.merged() } else { self.collected() })
    }

    fn merged(&self) -> StoreDone {
        StoreDone::Merged(match (self.stopped, self.refused) {
            (Some(refusal), _) => Err(refusal),
            (None, 0) => Ok(()),
            (None, keys) => Err(MergeRefusal::Some { keys }),
        })
    }

    /// If an operation failed, the asking node tries again later, because the record is still there.
    fn collected(&self) -> StoreDone {
        if self.refused > 0 { StoreDone::Failed } else { StoreDone::Collected { gone: self.gone, pruned: self.pruned } }
    }
}

/// A key that a peer named, if it belongs to the partition.
fn key_of(partition: u16, key: &[u8]) -> Option<RecordKey> {
    RecordKey::decode(key).ok().filter(|key| key.partition().0 == partition)
}

fn keys_of(partition: u16, keys: &[Bytes]) -> Option<Vec<RecordKey>> {
    keys.iter().map(|key| key_of(partition, key)).collect()
}

/// None if a peer sent something that is no key, or if the request takes several operations.
fn single_operation(request: StoreRequest) -> Option<StoreOperation> {
    Some(match request {
        StoreRequest::Put { key, value } => StoreOperation::Op(Op::PutMeta { key: meta_key(key), value: Some(value) }),
        StoreRequest::Fence { partitions, epoch, watermark } => StoreOperation::Op(Op::Fence {
            partitions: partitions.into_iter().map(Partition).collect(),
            epoch,
            watermark,
        }),
        StoreRequest::Forget { partition, epoch, limit } => {
            StoreOperation::Op(Op::Forget { partition: Partition(partition), epoch, limit })
        }
        StoreRequest::Mend { key } => StoreOperation::Op(Op::Mend { key: RecordKey::decode(&key).ok()? }),
        StoreRequest::Leaf { partition, leaf, after, entries_max, bytes_max } => {
            StoreOperation::Read(Read::Leaf { partition: Partition(partition), leaf, after, entries_max, bytes_max })
        }
        StoreRequest::Records { partition, keys, bytes_max } => {
            StoreOperation::Read(Read::Records { keys: keys_of(partition, &keys)?, bytes_max })
        }
        StoreRequest::Digests { partition, keys } => {
            StoreOperation::Read(Read::Digests { keys: keys_of(partition, &keys)? })
        }
        StoreRequest::Hinted => StoreOperation::Read(Read::Hinted),
        StoreRequest::Merge { .. }
        | StoreRequest::Page { .. }
        | StoreRequest::Scrub { .. }
        | StoreRequest::Spent { .. }
        | StoreRequest::Collect { .. } => return None,
    })
}

/// The write that merges a peer's record into this node. None if the record makes no sense here.
fn merge(partition: u16, epoch: u64, record: Record, mode_of: &impl Fn(&str) -> Mode) -> Option<Op> {
    let key = key_of(partition, &record.key)?;
    let bucket = key.parts().bucket;
    let mode = mode_of(std::str::from_utf8(&bucket).ok()?);
    // Copied out of the message. Otherwise the engine would keep the other records of the message in memory, too.
    let set = Bytes::copy_from_slice(&record.set);
    Some(Op::Merge { key, set, digest: record.digest, mode, hint_for: None, epoch, sync: true })
}

fn collect(partition: u16, items: &[Item], retired: &Arc<[(u128, u64)]>) -> Vec<StoreOperation> {
    let keys = items.iter().filter_map(|item| Some((key_of(partition, &item.key)?, item.digest)));
    // A spent record is a tombstone to remove, or else has actors to prune. So each gets both operations.
    let both = |(key, digest): (RecordKey, u64)| {
        let prune = Op::Prune { key: key.clone(), digest, actors: retired.clone() };
        [StoreOperation::Op(Op::Collect { key, digest }), StoreOperation::Op(prune)]
    };
    keys.flat_map(both).collect()
}
