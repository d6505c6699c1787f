//! The book-keeping of each partition's tables: how far this replica is, and the size of each table.
//!
//! The planner changes it in memory *before* its batch is committed. So a reader that looks at it after reading items
//! learns a log position that covers them all. If the commit fails, the engine is reopened, and the state is loaded
//! again.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_engine::{EngineError, EngineReader, Scan, Space};
use dynamo_item::{
    Ballot, Count, Error, LogPosition, PartitionRun, Request, TableId, codec::Codec, transaction::WriteTurns,
};
use dynamo_ring::Partition;
use parking_lot::{Mutex, MutexGuard};
use xxhash_rust::xxh3::xxh3_64;

use super::undo;
use crate::per_partition::PerPartition;

/// Followed by the partition for its state, and also by a table for that table's count.
const PREFIX: &[u8] = b"tables/";
/// The length of a stored state with its checksum. A count is shorter.
const ENTRY_BYTES_MAX: usize = 81;

/// What a disk has of one partition's tables.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaState {
    /// The highest ballot that the replica has promised.
    pub promised: Ballot,
    /// Each item is at least as new here as it was at the leader after this write. While the replica can be elected,
    /// its undo records lead back to exactly those items.
    pub complete: LogPosition,
    /// The last write that was applied. It is ahead of `complete` while the replica catches up.
    pub applied: LogPosition,
    /// The incarnation of the disk when it last became complete. A disk with another incarnation may have forgotten
    /// promises and writes.
    pub incarnation: Option<u64>,
    /// Whether this node leads under `promised`. It is not stored: a reopened engine may have lost writes that
    /// followers have, and their log positions must not be used again.
    pub leading: bool,
    /// Whether the partition has undo records, stale or not. It is not stored, but found at the start.
    pub has_undo: bool,
}

impl ReplicaState {
    /// Whether the replica has left a complete state behind, to which it may have to return. A disk that never was
    /// complete has none.
    pub fn keeps_undo(&self) -> bool {
        self.complete != self.applied && self.complete != LogPosition::default()
    }

    /// Whether it has undo records, and all of them are of no more use.
    pub fn has_stale_undo(&self) -> bool {
        self.has_undo && !self.keeps_undo()
    }
}

#[derive(Default)]
pub(crate) struct PartitionTables {
    pub state: ReplicaState,
    /// Only tables with items.
    pub counts: BTreeMap<TableId, Count>,
    /// Whether a batch that readers can't see yet has ended all locks of a table. They still have to look for these.
    pub is_unlocking: bool,
    pub turns: WriteTurns,
}

pub(crate) struct TableStates {
    by_partition: PerPartition<Mutex<PartitionTables>>,
}

impl TableStates {
    pub fn new() -> TableStates {
        TableStates { by_partition: PerPartition::new() }
    }

    /// Whether a read has to look for locks. The counts lose a lock before a reader can see the unlocked item.
    pub fn may_block(&self, request: &Request) -> bool {
        if !request.consistent || !request.table.is_dynamodb() {
            return false;
        }
        let tables = self.lock(request.partition);
        tables.counts.contains_key(&request.table.locks()) || tables.is_unlocking
    }

    /// Never hold the lock during I/O.
    pub fn lock(&self, partition: u16) -> MutexGuard<'_, PartitionTables> {
        self.by_partition.get_or(Partition(partition), Mutex::default).lock()
    }

    pub fn state(&self, partition: u16) -> ReplicaState {
        self.lock(partition).state
    }

    /// The partitions that have any state.
    pub fn all(&self) -> Vec<(u16, ReplicaState)> {
        let states = self.by_partition.iter().map(|(partition, tables)| (partition.0, tables.lock().state));
        states.filter(|(_, state)| *state != ReplicaState::default()).collect()
    }

    pub fn check_not_dropped(&self, partition: u16, table: TableId) -> Result<(), Error> {
        let dropped = table.marks().is_none() && self.lock(partition).counts.contains_key(&table.drop_marker());
        if dropped { Err(Error::Dropped) } else { Ok(()) }
    }

    /// See [`Detail::Empty`](super::Detail::Empty).
    pub fn empty(&self, table: TableId, run: PartitionRun) -> Vec<(u16, LogPosition)> {
        // The table counts as empty only if its locks and its drop marker are, too.
        let locks = table.is_dynamodb().then(|| table.locks());
        let drop_marker = table.marks().is_none().then(|| table.drop_marker());
        let related = [Some(table), locks, drop_marker];
        let empty = |partition| {
            let PartitionTables { state, counts, .. } = &*self.by_partition.get(Partition(partition))?.lock();
            let has_any = related.iter().flatten().any(|table| counts.contains_key(table));
            (state.complete == state.applied && !has_any).then_some((partition, state.applied))
        };
        run.iter().filter_map(empty).collect()
    }

    pub fn stop_leading(&self) {
        for (_, tables) in self.by_partition.iter() {
            tables.lock().state.leading = false;
        }
    }

    /// Replaces everything by what the engine has.
    pub fn load(&self, engine: &dyn EngineReader) -> Result<(), EngineError> {
        // A partition of which the engine has nothing is reset.
        let mut found: BTreeMap<u16, PartitionTables> =
            self.by_partition.iter().map(|(partition, _)| (partition.0, PartitionTables::default())).collect();
        for (key, value) in engine.scan(Scan::all(Space::Meta, PREFIX))?.entries {
            read_entry(key.slice(PREFIX.len()..), value, &mut found)
                .ok_or_else(|| EngineError::Damaged("the stored state of the tables is damaged".into()))?;
        }
        for partition in undo::partitions(engine)? {
            found.entry(partition).or_default().state.has_undo = true;
        }
        for (partition, tables) in found {
            *self.lock(partition) = tables;
        }
        Ok(())
    }
}

/// Adds a stored state or count to `found`. `None` if it is damaged.
fn read_entry(mut key: Bytes, mut value: Bytes, found: &mut BTreeMap<u16, PartitionTables>) -> Option<()> {
    let tables = found.entry(u16::take(&mut key)?).or_default();
    let check = value.split_off(value.len().checked_sub(8)?);
    if u64::decode(check)? != xxh3_64(&value) {
        return None;
    }
    if key.is_empty() {
        let ((promised, incarnation), (complete, applied)) = Codec::decode(value)?;
        tables.state = ReplicaState { promised, complete, applied, incarnation, ..ReplicaState::default() };
    } else {
        tables.counts.insert(TableId::decode(key)?, Count::decode(value)?);
    }
    Some(())
}

/// The key and the value under which a partition's state is stored.
pub(crate) fn state_entry(partition: u16, state: &ReplicaState) -> (Bytes, Option<Bytes>) {
    let value = with_check(&((state.promised, state.incarnation), (state.complete, state.applied)));
    ([PREFIX, &partition.to_be_bytes()].concat().into(), Some(value))
}

/// The same for a table's count. That of an empty table is removed.
pub(crate) fn count_entry(partition: u16, table: TableId, count: Option<&Count>) -> (Bytes, Option<Bytes>) {
    let key = [PREFIX, &partition.to_be_bytes(), &table.0.to_be_bytes()].concat();
    (key.into(), count.map(with_check))
}

/// Encodes a value, and appends its checksum.
fn with_check(value: &impl Codec) -> Bytes {
    let mut out = Vec::with_capacity(ENTRY_BYTES_MAX);
    value.put(&mut out);
    xxh3_64(&out).put(&mut out);
    out.into()
}
