//! The items of tables on this node's disk: the operations and requests of the replication protocol
//! (`dynamo_table_replication`).
//!
//! The store applies a partition's writes strictly in the order of their log positions, and refuses an operation that
//! does not fit its [`ReplicaState`]. The protocol can't check that alone, because an earlier operation in the queue
//! may fail. Every operation is done only when it is durable, whatever the store's durability is.
//!
//! | module | what it has |
//! | --- | --- |
//! | `layout`, `item_record` | the keys and the records of items |
//! | `state` | each partition's log positions and counts |
//! | `query` | the reads of clients |
//! | `compare`, `scrub` | the reads of the protocol |
//! | `replaced` | what a leader tells its followers about the old records of a write |
//! | `quarantine` | the items that a replica had to give up |
//! | `undo` | the records from before a catch-up |
//! | `history` | the keys of the latest changes |
//!
//! The operations are planned in `plan::tables`.

mod compare;
pub(crate) mod history;
mod item_record;
pub(crate) mod layout;
pub(crate) mod quarantine;
mod query;
mod replaced;
mod scrub;
pub(crate) mod state;
pub(crate) mod undo;

use bytes::Bytes;
use dynamo_engine::{EngineError, EngineReader, Space};
use dynamo_item::{
    Action, Ballot, Count, Error, Evaluate, Item, LogPosition, PartitionRun, Request, Response, TableId, WallClock,
    log, struct_codec,
    transaction::{Lock, Pending},
};
pub use history::{HistoryCursor, HistoryFiles, HistoryInMemory, HistoryPage, Transition};
pub(crate) use item_record::ItemRecord;
pub use layout::key_at;
pub use quarantine::QuarantinedItem;
pub(crate) use replaced::OldRecord;
pub use replaced::Replaced;
pub use state::ReplicaState;

use crate::{Room, StoreError, live::Live};

/// A change of one partition's tables.
#[derive(Clone, Debug)]
pub enum TableOp {
    /// Refuses lower ballots from now on.
    Promise(Ballot),
    /// Takes back some of the changes since the replica was last complete: [`Detail::Reverted`]. An elected replica
    /// repeats this before it leads.
    Revert {
        /// The promised ballot.
        ballot: Ballot,
        /// As in [`TableOp::Copy`].
        quarantine: bool,
    },
    /// Deletes some undo records that are [of no more use](ReplicaState::has_stale_undo).
    DiscardUndo,
    /// Begins to lead under the promised ballot, with the items that are here. This makes the disk a voter.
    Lead {
        /// The ballot under which this replica leads.
        ballot: Ballot,
        /// The disk's incarnation.
        incarnation: u64,
    },
    /// As the leader, makes a [write](dynamo_item::write()). All of its changes get the next log position.
    Write {
        /// The ballot under which this node leads.
        ballot: Ballot,
        /// The table whose items the write changes.
        table: TableId,
        /// The items and their changes.
        action: Action,
        /// Runs programs.
        evaluate: Evaluate,
        /// Whether the write may use the disk's reserve.
        uses_reserve: bool,
        /// The time for the entries of logs.
        clock: WallClock,
    },
    /// As the leader, deletes some items of a table under the next log position.
    Purge {
        /// The ballot under which this node leads.
        ballot: Ballot,
        /// The table whose items are deleted.
        table: TableId,
    },
    /// Promises the log position's ballot, and takes the leader's writes behind the log position from now on.
    Follow(LogPosition),
    /// Applies the leader's next write.
    Append {
        /// Its log position.
        position: LogPosition,
        /// What it changed.
        changes: Vec<Change>,
        /// What it replaced at the leader.
        replaced: Replaced,
        /// As in [`TableOp::Copy`].
        quarantine: bool,
        /// As in [`TableOp::Copy`].
        undo: bool,
    },
    /// Takes records in which this node differs from the leader.
    Copy {
        /// The leader's ballot.
        ballot: Ballot,
        /// The leader's records.
        changes: Vec<Change>,
        /// Whether clients wait for this node. It may then use the disk's reserve: their deletions need a majority.
        urgent: bool,
        /// Whether to keep the items of earlier leaders that these replace, as [`QuarantinedItem`].
        quarantine: bool,
        /// Whether this node may still be elected with its last complete state. Only then it saves undo records.
        undo: bool,
    },
    /// Notes that this node has all of the leader's items. This makes the disk a voter.
    Complete {
        /// The last write that was given to the store. The operation fails if that write did.
        received: LogPosition,
        /// The disk's incarnation.
        incarnation: u64,
    },
    /// Gives up the vote, and deletes some items. The promise stays.
    Forget,
}

/// The new state of an item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The item's key in the engine.
    pub storage_key: Bytes,
    /// Its record with the record's digest. `None` deletes it.
    pub record: Option<(Bytes, u64)>,
}

/// A request about one partition's tables.
#[derive(Clone, Debug)]
pub enum TableRead {
    /// A client's read: [`Detail::Served`].
    Serve(Request),
    /// Where a table is empty, whatever the request's partition is: [`Detail::Empty`].
    Emptiness {
        /// The table whose empty partitions are wanted.
        table: TableId,
        /// Where to look.
        run: PartitionRun,
    },
    /// The hash tree: [`Detail::Leaves`].
    Leaves,
    /// The first items in some leaves: [`Detail::Listed`].
    List {
        /// The leaves, in ascending order.
        leaves: Vec<u32>,
        /// Begins behind this storage key.
        after: Option<Bytes>,
    },
    /// How a follower's items differ from those here: [`Detail::Difference`].
    Compare(Chunk),
    /// The latest changes in some leaves: [`Detail::History`].
    History {
        /// The leaves, in ascending order.
        leaves: Vec<u32>,
        /// The page has what is older than this.
        cursor: HistoryCursor,
    },
    /// The records in the first of these storage keys, which are in ascending order: [`Detail::Difference`].
    Fetch(Vec<Bytes>),
    /// Checks items for damage: [`Detail::Scrubbed`].
    Scrub {
        /// Where.
        from: ScrubFrom,
        /// About how much.
        bytes: usize,
    },
}

/// All items that a follower has in some leaves, within a range of storage keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chunk {
    /// The leaves, in ascending order.
    pub leaves: Vec<u32>,
    /// The range begins behind this storage key.
    pub after: Option<Bytes>,
    /// The range's last storage key. `None` is the partition's end.
    pub last: Option<Bytes>,
    /// For each item, a hash of its key and record.
    pub sums: Vec<u64>,
}

/// What a follower has to change in a [`Chunk`], or in its first part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The leader's records that the follower lacks.
    pub changes: Vec<Change>,
    /// The follower's sums that the leader did not find.
    pub unmatched: Vec<u64>,
    /// The last storage key that was compared. `None` is the partition's end.
    pub reached: Option<Bytes>,
}

/// What a replica has of a partition, besides its hash tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extent {
    /// The size of all tables.
    pub size: Count,
    /// Its history has the changes behind this log position.
    pub history_since: LogPosition,
}

/// Where the scrubber reads.
#[derive(Clone, Debug, Default)]
pub enum ScrubFrom {
    /// At the partition's start.
    #[default]
    Start,
    /// Behind this storage key.
    After(Bytes),
    /// At a key that this random number chooses.
    Anywhere(u64),
    /// The same, in the rest of this storage key's partition key.
    RandomSeek(Bytes, u64),
}

impl ScrubFrom {
    /// Whether a page from here to that storage key has only one partition key.
    pub fn shares_key_with(&self, storage_key: &[u8]) -> bool {
        matches!(self, ScrubFrom::After(first) if storage_key.starts_with(layout::collection_of(first)))
    }
}

struct_codec!(Extent { size, history_since });
struct_codec!(Change { storage_key, record });
struct_codec!(Chunk { leaves, after, last, sums });
struct_codec!(Difference { changes, unmatched, reached });

/// The result of a [`TableOp`] or a [`TableRead`].
#[derive(Clone, Debug)]
pub struct TableOutcome {
    /// The state after an operation. After a read, a state that is at least as new as everything that was read.
    pub state: ReplicaState,
    /// The rest of the result.
    pub detail: Detail,
}

/// The part of a [`TableOutcome`] that depends on the operation or the read.
#[derive(Clone, Debug)]
pub enum Detail {
    /// The operation is done.
    Done,
    /// The operation does not fit the partition's state. Nothing was changed.
    OutOfOrder,
    /// A record in this leaf is damaged. Nothing was changed.
    Damaged(u32),
    /// A client's request was served.
    Served {
        /// What the client gets.
        result: Result<Response, Error>,
        /// What a write has changed. If there is nothing, it took no log position.
        changes: Vec<Change>,
        /// What these changes have replaced.
        replaced: Replaced,
    },
    /// The partitions that are complete, and have no item, lock or drop marker of the table, in ascending order. Each
    /// has the log position of its last write. A later write may have begun to change the counts.
    Empty(Vec<(u16, LogPosition)>),
    /// The hash tree.
    Leaves {
        /// The root hash of the partition's tree.
        root: u64,
        /// The leaves that are not empty, with their sums.
        leaves: Vec<(u32, u64)>,
        /// What else a follower wants to know.
        extent: Extent,
    },
    /// A page of the history.
    History(HistoryPage),
    /// Items of some leaves.
    Listed {
        /// Their storage keys and sums, in order. A damaged record has the sum 0.
        items: Vec<(Bytes, u64)>,
        /// Whether the leaves have no more items.
        end: bool,
    },
    /// The result of a comparison.
    Difference {
        /// What the follower has to change.
        difference: Difference,
        /// The items that were read for it.
        read: Count,
    },
    /// Items were checked.
    Scrubbed {
        /// The leaves of the damaged ones.
        damaged: Vec<u32>,
        /// The last storage key, if there are more.
        resume_after: Option<Bytes>,
        /// The bytes that were read.
        bytes: u64,
    },
    /// Items were deleted.
    Forgot {
        /// Whether there are more.
        left: bool,
    },
    /// Records were restored.
    Reverted {
        /// How many.
        records: usize,
        /// Whether there are more.
        left: bool,
    },
}

impl Detail {
    /// A request that has changed nothing.
    fn unchanged(result: Result<Response, Error>) -> Detail {
        Detail::Served { result, changes: Vec::new(), replaced: Replaced::default() }
    }
}

impl Change {
    /// The bytes of its key and record.
    pub fn bytes(&self) -> usize {
        self.storage_key.len() + self.record.as_ref().map_or(0, |(record, _)| record.len())
    }

    /// If it sets the head of a log: the log, and its last position.
    pub fn log_head(&self) -> Option<(TableId, u64)> {
        let table = layout::table_of(&self.storage_key).filter(|table| table.is_log())?;
        if layout::key_of(&self.storage_key) != Some(log::HEAD) {
            return None;
        }
        let (body, _) = self.record.clone()?;
        let head = Item::from_record(body).and_then(log::decode::<log::Head>).ok()?;
        Some((table, head.last))
    }

    fn is_of_lock(&self) -> bool {
        layout::table_of(&self.storage_key).is_some_and(TableId::is_locks)
    }

    /// Whether it stores the lock of a put, which holds the item's new value.
    fn locks_a_value(&self) -> bool {
        match &self.record {
            Some((body, _)) if self.is_of_lock() => {
                let lock = Item::from_record(body.clone()).and_then(log::decode);
                matches!(lock, Ok(Lock { pending: Pending::Put { .. }, .. }))
            }
            _ => false,
        }
    }
}

impl TableOp {
    pub(crate) fn bytes(&self) -> usize {
        match self {
            TableOp::Write { action, .. } => action.bytes(),
            TableOp::Append { changes, .. } | TableOp::Copy { changes, .. } => changes.iter().map(Change::bytes).sum(),
            _ => 0,
        }
    }

    /// The room that the operation needs. A follower takes each deletion that its leader has begun, because some reads
    /// wait until it is chosen.
    pub(crate) fn needs(&self) -> Room {
        match self {
            TableOp::Write { uses_reserve: true, .. } | TableOp::Purge { .. } => Room::Deletions,
            TableOp::Write { .. } => Room::Everything,
            TableOp::Append { changes, .. } => room_for_append(changes),
            TableOp::Copy { changes, urgent: true, .. } if adds_data(changes, TableId::is_metadata) => Room::Deletions,
            TableOp::Copy { changes, .. } if adds_data(changes, TableId::is_metadata) => Room::Everything,
            // Even a deletion adds data here: its undo record.
            TableOp::Copy { undo: true, .. } => Room::Deletions,
            _ => Room::BookKeeping,
        }
    }
}

/// Whether a change stores a record, in a table that is not exempt.
fn adds_data(changes: &[Change], is_exempt: fn(TableId) -> bool) -> bool {
    changes
        .iter()
        .any(|change| change.record.is_some() && !layout::table_of(&change.storage_key).is_some_and(is_exempt))
}

fn room_for_append(changes: &[Change]) -> Room {
    if !adds_data(changes, TableId::is_metadata) {
        return Room::BookKeeping;
    }
    // A deletion from a table with global indexes adds to its log, and then to the indexes' positions.
    let adds_items = adds_data(changes, TableId::is_derived);
    // An unlock stores only what its lock had.
    let unlocks = changes.iter().any(|change| change.is_of_lock() && change.record.is_none());
    if (adds_items && !unlocks) || changes.iter().any(Change::locks_a_value) {
        Room::Everything
    } else {
        Room::Deletions
    }
}

/// Why an operation or a read ends early.
pub(crate) enum Failure {
    /// The store has failed, or has refused the operation.
    Store(StoreError),
    /// See [`Detail::OutOfOrder`].
    OutOfOrder,
    /// The record under this storage key is damaged.
    Damaged(Bytes),
    /// The client's request is refused.
    Refused(Error),
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Failure {
        Failure::Store(error)
    }
}

impl From<EngineError> for Failure {
    fn from(error: EngineError) -> Failure {
        Failure::Store(StoreError::running(&error))
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Refused(error)
    }
}

pub(crate) fn decode_item(storage_key: &Bytes, stored: Bytes) -> Result<ItemRecord, Failure> {
    ItemRecord::decode(storage_key, stored).map_err(|_| Failure::Damaged(storage_key.clone()))
}

/// Adds the partition's present state to a result.
pub(crate) fn outcome(
    live: &Live,
    partition: u16,
    result: Result<Detail, Failure>,
) -> Result<TableOutcome, StoreError> {
    let detail = match result {
        Ok(detail) => detail,
        Err(Failure::Store(error)) => return Err(error),
        Err(Failure::OutOfOrder) => Detail::OutOfOrder,
        Err(Failure::Damaged(storage_key)) => Detail::Damaged(compare::found_damage(live, &storage_key)),
        Err(Failure::Refused(error)) => Detail::unchanged(Err(error)),
    };
    Ok(TableOutcome { state: live.tables.state(partition), detail })
}

pub(crate) fn serve(
    engine: &dyn EngineReader,
    live: &Live,
    partition: u16,
    read: &TableRead,
) -> Result<TableOutcome, StoreError> {
    let reader = compare::PartitionReader { engine, live, partition };
    let result = match read {
        TableRead::Serve(request) => served(live, request, query::serve_unless_locked(engine, live, request)),
        TableRead::Emptiness { table, run } => Ok(Detail::Empty(live.tables.empty(*table, *run))),
        TableRead::Leaves => Ok(reader.leaves()),
        TableRead::List { leaves, after } => reader.list(leaves, after.clone()),
        TableRead::Compare(chunk) => reader.compare(chunk),
        TableRead::History { leaves, cursor } => {
            Ok(Detail::History(history::page(&live.history, partition, leaves, *cursor)))
        }
        TableRead::Fetch(storage_keys) => reader.fetch(storage_keys),
        TableRead::Scrub { from, bytes } => reader.scrub(from, *bytes),
    };
    outcome(live, partition, result)
}

/// Answers without waiting, if the response is in memory.
pub(crate) fn serve_from_memory(
    live: &Live,
    partition: u16,
    read: &TableRead,
) -> Option<Result<TableOutcome, StoreError>> {
    let request = match read {
        TableRead::Serve(request) => request,
        TableRead::Emptiness { .. } => return Some(serve(&*live.engine, live, partition, read)),
        _ => return None,
    };
    if live.tables.may_block(request) {
        return None;
    }
    let response = match &request.action {
        Action::Get(key) => {
            let storage_key = layout::storage_key(partition, request.table, key);
            let record =
                ItemRecord::decode_unverified(&storage_key, live.engine.cached(Space::Data, &storage_key)?).ok()?;
            Ok(Response::Item(Some(Item::from_record(record.body).ok()?)))
        }
        Action::Count | Action::CountAll => query::serve(&*live.engine, live, request),
        _ => return None,
    };
    Some(outcome(live, partition, served(live, request, response)))
}

/// The drop marker is checked after the read, because a purge may have begun meanwhile.
fn served(live: &Live, request: &Request, response: Result<Response, Failure>) -> Result<Detail, Failure> {
    live.tables.check_not_dropped(request.partition, request.table)?;
    Ok(Detail::unchanged(Ok(response?)))
}
