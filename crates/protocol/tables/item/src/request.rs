//! Requests to one partition of a table, and their responses.

use std::ops::Range;

use bytes::Bytes;
use dynamo_ring::{PartitionCount, Position};

use crate::{
    Condition, Invocation, IsDeletion, Item, LogPosition, Mutation, Reader, TableId,
    codec::Codec,
    enum_codec,
    log::{
        LogAction, LogState, Shipment,
        archive::{Resolve, Resolved},
    },
    region::{RegionStep, Rounded, Version},
    stream::{ShardAction, ShardState},
    struct_codec,
    transaction::{Decided, Finding, Intent, Locked, Step},
};

/// A page ends at this size, whatever its request allows.
pub const PAGE_BYTES_MAX: u32 = 4 << 20;

/// The key of an item in its table.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// Chooses the partition. Never empty.
    pub partition_key: Bytes,
    /// Orders the items of one partition key, byte by byte. May be empty.
    pub sort_key: Bytes,
}

impl Key {
    /// The longest partition key, sort key or index key. Together, and escaped, they fit into a key of the engine.
    pub const BYTES_MAX: usize = 16 << 10;

    /// The bytes of both parts.
    pub fn bytes(&self) -> usize {
        self.partition_key.len() + self.sort_key.len()
    }
}

/// The partition of a partition key. It is the same as in a bucket, so a client's routing by the ring finds the leader.
pub fn partition_of(partitions: PartitionCount, partition_key: &[u8]) -> u16 {
    partitions.partition_of(Position::of(partition_key)).0
}

/// A request to one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// For an item: [`partition_of`] its key. A drop marker goes to each partition, whatever its key is.
    pub partition: u16,
    /// The table.
    pub table: TableId,
    /// Whether a read must see every write that was acknowledged before it. If not, it may see an older state, but
    /// never a write that can still be undone. Writes ignore this.
    pub consistent: bool,
    /// What to do.
    pub action: Action,
}

/// What a request does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Reads an item: [`Response::Item`].
    Get(Key),
    /// Changes an item atomically: [`Response::Written`].
    Write {
        /// The item.
        key: Key,
        /// The change.
        mutation: Mutation,
    },
    /// Reads a range of the items of one partition key: [`Response::Page`].
    Query(Query),
    /// Reads the table's items in the partition: [`Response::Page`]. Partition keys come in an arbitrary but fixed
    /// order, each with its items by sort key.
    Scan {
        /// Begins behind this key, which need not exist.
        after: Option<Key>,
        /// Where the page ends.
        size: PageSize,
    },
    /// Counts the table's items in the partition, without reading them: [`Response::Counts`] with one entry or none.
    Count,
    /// Counts the items of all tables that have some in the partition: [`Response::Counts`].
    CountAll,
    /// Deletes some hundred of the table's items: [`Response::Purged`].
    Purge,
    /// Changes several items in one write, in this order: [`Response::WrittenMany`]. A condition concerns only its own
    /// item. Keys and new values may have [`PAGE_BYTES_MAX`] in all.
    WriteMany(Vec<(Key, Mutation)>),
    /// Changes the table's log: [`Response::Log`].
    Log(Box<LogAction>),
    /// Changes global indexes or one shard of a stream, whatever the request's table is: [`Response::Delivered`].
    Deliver {
        /// For each index and log, they must continue what the partition has, in order and without a gap. Those of
        /// one position come together.
        shipments: Vec<Shipment>,
        /// Whether they may use a disk's reserve. A partition with full disks frees space only by trimming its logs.
        uses_reserve: bool,
    },
    /// A step of a transaction.
    Transact(Box<Step>),
    /// A read that takes no notice of locks, because it has waited for those that it found at first.
    PastLocks(Box<Read>),
    /// Changes the shard with this id in the request's table, which is a stream: [`Response::Shard`].
    Shard {
        /// The shard.
        id: u64,
        /// The change.
        change: ShardAction,
    },
    /// Raises the partition's clock for the archiver, whatever the request's table is: [`Response::Resolved`].
    Resolve(Box<Resolve>),
    /// A write for a table with several regions.
    Region(Box<RegionStep>),
    /// Like [`Action::Write`], but a retry gets the response of the attempt that has written. It needs peer
    /// protocol 11 on all nodes.
    WriteOnce {
        /// The item.
        key: Key,
        /// The change.
        mutation: Mutation,
        /// The attempt.
        invocation: Invocation,
    },
    /// Finds partitions in which the table has no items, whatever the request's partition is: [`Response::Empty`]. The
    /// coordinator serves it, so no peer gets it.
    FindEmpty(PartitionRun),
}

/// Neighbouring partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionRun {
    /// The first one.
    pub first: u16,
    /// Their number.
    pub count: u16,
}

impl PartitionRun {
    /// A node looks at all of them at once, and holds up other requests meanwhile.
    pub const COUNT_MAX: u16 = 1024;

    /// The partitions, but at most [`PartitionRun::COUNT_MAX`].
    pub fn iter(self) -> Range<u16> {
        self.first..self.first.saturating_add(self.count.min(Self::COUNT_MAX))
    }
}

/// An action that reads, and that locks can block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Read(Action);

impl Read {
    /// `None` for other actions.
    pub fn new(action: Action) -> Option<Read> {
        matches!(action, Action::Get(_) | Action::Query(_) | Action::Scan { .. } | Action::Count)
            .then_some(Read(action))
    }

    /// The action.
    pub fn action(&self) -> &Action {
        &self.0
    }
}

impl Codec for Read {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        // The tag is checked first, so that no input can nest these without end.
        input.first().filter(|tag| **tag <= 5)?;
        Read::new(Action::take(input)?)
    }
}

/// A range of the items of one partition key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Query {
    /// The partition key.
    pub partition_key: Bytes,
    /// With an index, the bounds and the order are those of [`IndexKey::order`](crate::IndexKey::order). Without one,
    /// they are those of the sort key.
    pub index: Option<u8>,
    /// The lower bound, included. Append a zero byte to a key to exclude it.
    pub from: Bytes,
    /// The upper bound, excluded.
    pub until: Option<Bytes>,
    /// Reads from the upper bound down.
    pub backward: bool,
    /// Where the page ends.
    pub size: PageSize,
}

/// Where a page ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PageSize {
    /// After this many items. 0 counts as 1.
    pub items: u32,
    /// After the item that reaches this many stored bytes.
    pub bytes: u32,
}

/// The size of a table in one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Count {
    /// Its items.
    pub items: u64,
    /// The stored bytes of their keys and records.
    pub bytes: u64,
}

/// The response to a request. Each [`Action`] names its kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// The item, if it exists.
    Item(Option<Item>),
    /// The mutation was evaluated, and its result is durable on a majority.
    Written {
        /// False after [`Decision::Keep`](crate::Decision::Keep), for example because a condition failed.
        applied: bool,
        /// The item's version afterwards, if it exists.
        version: Option<LogPosition>,
        /// See [`Evaluated::response`](crate::Evaluated::response).
        response: Bytes,
    },
    /// Items in order.
    Page {
        /// At least one, unless the range has ended.
        items: Vec<(Key, Item)>,
        /// Whether the range has no more items.
        end: bool,
    },
    /// Sizes by table.
    Counts(Vec<(TableId, Count)>),
    /// Items were deleted.
    Purged {
        /// Whether the table has more items in the partition.
        left: bool,
    },
    /// As `applied` in [`Response::Written`], for each mutation.
    WrittenMany(Vec<bool>),
    /// The log after the write.
    Log(Box<LogState>),
    /// The partition has all shipments, except those for deleted indexes.
    Delivered,
    /// A write or a consistent read has met locks, and has done nothing. [`Action::WriteMany`] skips locked items.
    Blocked {
        /// The locks.
        locks: Vec<Locked>,
        /// Whether the read's range has no others.
        is_all: bool,
    },
    /// The response to [`Step::Lock`].
    Locked {
        /// The locks' number, if all findings are fine.
        number: Option<LogPosition>,
        /// One for each item.
        findings: Vec<Finding>,
        /// The locks' [time](crate::transaction::Lock::time_us).
        time_us: u64,
    },
    /// The transaction's decision. `None` if it has none, and the attempt is too old for one.
    Decided(Option<Box<Decided>>),
    /// The response to [`Step::Unlock`].
    Unlocked {
        /// How many items the write has dealt with.
        passed: u32,
        /// How many of these still had their lock.
        ended: u32,
    },
    /// The response to [`Step::Forget`] and [`RegionStep::Forget`].
    Forgotten,
    /// The shard after the write, if it exists.
    Shard(Option<Box<ShardState>>),
    /// The logs after the write.
    Resolved(Box<Resolved>),
    /// The response to [`RegionStep::Round`].
    Rounded(Box<Rounded>),
    /// The partition has so many of the first versions, or newer ones.
    Received(u32),
    /// In these partitions a read would have found no item. They are in ascending order. Others may be empty too.
    Empty(Vec<u16>),
}

struct_codec!(Key { partition_key, sort_key });
struct_codec!(Request { partition, table, consistent, action });
struct_codec!(Query { partition_key, index, from, until, backward, size });
struct_codec!(PageSize { items, bytes });
struct_codec!(PartitionRun { first, count });
struct_codec!(Count { items, bytes });
enum_codec!(Action {
    1 => Get(key),
    2 => Write { key, mutation },
    3 => Query(query),
    4 => Scan { after, size },
    5 => Count,
    6 => CountAll,
    7 => Purge,
    8 => WriteMany(writes),
    9 => Log(action),
    10 => Deliver { shipments, uses_reserve },
    11 => Transact(step),
    12 => PastLocks(read),
    13 => Shard { id, change },
    14 => Resolve(resolve),
    15 => Region(step),
    16 => WriteOnce { key, mutation, invocation },
    17 => FindEmpty(run),
});
enum_codec!(Response {
    1 => Item(item),
    2 => Written { applied, version, response },
    3 => Page { items, end },
    4 => Counts(counts),
    5 => Purged { left },
    6 => WrittenMany(applied),
    7 => Log(state),
    8 => Delivered,
    9 => Blocked { locks, is_all },
    10 => Locked { number, findings, time_us },
    11 => Decided(decided),
    12 => Unlocked { passed, ended },
    13 => Forgotten,
    14 => Shard(state),
    15 => Resolved(resolved),
    16 => Rounded(rounded),
    17 => Received(taken),
    18 => Empty(partitions),
});

impl Action {
    /// The items that it names for a change.
    pub fn mutations(&self) -> impl Iterator<Item = (&Key, &Mutation)> {
        let (one, many) = match self {
            Action::Write { key, mutation } | Action::WriteOnce { key, mutation, .. } => {
                (Some((key, mutation)), &[][..])
            }
            Action::WriteMany(writes) => (None, &writes[..]),
            _ => (None, &[][..]),
        };
        one.into_iter().chain(many.iter().map(|(key, mutation)| (key, mutation)))
    }

    /// Calls `found` with the items that a write to this table will read, as far as the action names them.
    pub fn reads(&self, table: TableId, mut found: impl FnMut(TableId, &Key)) {
        match self {
            Action::Deliver { shipments, .. } => {
                for shipment in shipments.iter().filter(|shipment| !shipment.index.is(Reader::Stream)) {
                    shipment.keys().for_each(|key| found(shipment.index, key));
                    found(shipment.index.positions(), &shipment.position_key());
                }
            }
            Action::Region(step) => step.versions().for_each(|version| found(table, &version.key)),
            _ => self.mutations().for_each(|(key, _)| found(table, key)),
        }
    }

    /// The read in [`Action::PastLocks`], or else the action itself.
    pub fn without_wrapper(&self) -> &Action {
        if let Action::PastLocks(read) = self { read.action() } else { self }
    }

    /// The read of a table's locks that finds those in the way of this read. `None` if locks do not block the action.
    pub fn for_locks(&self) -> Option<Action> {
        let size = PageSize { items: u32::MAX, bytes: PAGE_BYTES_MAX };
        Some(match self {
            Action::Get(key) => {
                let from = key.sort_key.clone();
                let until = Some([&key.sort_key[..], &[0]].concat().into());
                let partition_key = key.partition_key.clone();
                Action::Query(Query { partition_key, index: None, from, until, backward: false, size })
            }
            Action::Query(query @ Query { index: None, .. }) => Action::Query(Query { size, ..query.clone() }),
            // Any item of the partition key may be about to enter the index's range.
            Action::Query(query) => {
                Action::Query(Query { index: None, from: Bytes::new(), until: None, size, ..query.clone() })
            }
            Action::Scan { after, .. } => Action::Scan { after: after.clone(), size },
            Action::Count => Action::Scan { after: None, size },
            _ => return None,
        })
    }

    /// Whether it may change items.
    pub fn is_write(&self) -> bool {
        !matches!(
            self,
            Self::Get(_)
                | Self::Query(_)
                | Self::Scan { .. }
                | Self::Count
                | Self::CountAll
                | Self::PastLocks(_)
                | Self::FindEmpty(_)
        )
    }

    /// The bytes of the keys and values that it brings.
    pub fn bytes(&self) -> usize {
        match self {
            Action::Deliver { shipments, .. } => shipments.iter().map(Shipment::bytes).sum(),
            Action::Transact(step) => match &**step {
                Step::Lock { intents, .. } | Step::AtOnce { intents, .. } => intents.iter().map(Intent::bytes).sum(),
                _ => 0,
            },
            Action::Region(step) => step.versions().map(Version::bytes).sum(),
            _ => self.mutations().map(|(key, mutation)| key.bytes() + mutation.bytes()).sum(),
        }
    }
}

impl Request {
    /// Turns an [`Action::Write`] into an [`Action::WriteOnce`].
    #[must_use]
    pub fn once(self, invocation: Invocation) -> Request {
        let Action::Write { key, mutation } = self.action else { return self };
        Request { action: Action::WriteOnce { key, mutation, invocation }, ..self }
    }

    /// Whether the request may change items.
    pub fn is_write(&self) -> bool {
        self.action.is_write()
    }

    /// Whether it is a write that may use a disk's reserve: a deletion, a drop marker, or a change to an existing
    /// definition. Such a change begins a table's deletion, lifts its protection, or lets its items expire. The
    /// upkeep of a log may use it too, because a deletion frees nothing while the log has the old value.
    pub fn may_use_reserve(&self, is_deletion: IsDeletion) -> bool {
        let may = |(_, mutation): (&Key, &Mutation)| match mutation {
            Mutation::Delete(_) | Mutation::Expire(_) => true,
            Mutation::Program(program) => is_deletion(program),
            Mutation::Put { condition: Condition::Version(_), .. } => self.table.is_metadata(),
            Mutation::Put { .. } | Mutation::Add(_) => self.table.marks().is_some(),
        };
        match &self.action {
            Action::Log(action) => !matches!(**action, LogAction::Copy { .. } | LogAction::Repair { .. }),
            Action::Deliver { uses_reserve, .. } => *uses_reserve,
            // A table's deletion ends its stream first.
            Action::Shard { .. } => true,
            // Only the archiver's confirmations let a log be trimmed.
            Action::Resolve(_) => true,
            Action::Region(step) => step.versions().all(|version| version.value.is_none()),
            action if matches!(self.table, TableId::ENDED_STREAMS | TableId::RECOVERY | TableId::REGIONS) => {
                action.is_write()
            }
            // A lock that stays blocks reads, so all that ends one gets through.
            Action::Transact(step) => match &**step {
                Step::Lock { intents, .. } | Step::AtOnce { intents, .. } => {
                    intents.iter().filter_map(|intent| Some((&intent.key, intent.mutation.as_ref()?))).all(may)
                }
                _ => true,
            },
            action => action.is_write() && action.mutations().all(may),
        }
    }

    /// Whether any replica may answer it, and not only the leader.
    pub fn is_eventual(&self) -> bool {
        !self.consistent && !self.is_write()
    }

    /// Whether its keys are within their limits.
    pub fn is_valid(&self) -> bool {
        let fits = |partition_key: &Bytes, rest: usize| {
            (1..=Key::BYTES_MAX).contains(&partition_key.len()) && rest <= Key::BYTES_MAX
        };
        let is_key = |key: &Key| fits(&key.partition_key, key.sort_key.len());
        match self.action.without_wrapper() {
            Action::Transact(step) => match &**step {
                Step::Lock { attempt, intents } | Step::AtOnce { attempt, intents } => {
                    is_key(&attempt.decision_key())
                        && intents.iter().all(|intent| intent.table.is_dynamodb() && is_key(&intent.key))
                }
                Step::Decide(request) => is_key(&request.attempt.decision_key()),
                Step::Unlock { items, .. } => items.iter().all(|(table, key)| table.is_dynamodb() && is_key(key)),
                Step::Forget { decisions, .. } => decisions.iter().all(|(key, _)| is_key(key)),
            },
            Action::PastLocks(_) => false,
            Action::Region(step) => match &**step {
                _ if !self.table.is_dynamodb() => false,
                RegionStep::Round(round) => round.links.iter().all(|progress| progress.link.is(Reader::Link)),
                RegionStep::Receive { .. } => step.versions().all(|version| is_key(&version.key)),
                RegionStep::Forget(keys) => keys.iter().all(is_key),
            },
            Action::Shard { .. } => self.table.is(Reader::Stream),
            Action::Resolve(resolve) => {
                resolve.logs.iter().all(|request| request.table.is_dynamodb() && request.window.is(Reader::Span))
            }
            Action::Get(key)
            | Action::Write { key, .. }
            | Action::WriteOnce { key, .. }
            | Action::Scan { after: Some(key), .. } => is_key(key),
            Action::WriteMany(writes) => writes.iter().all(|(key, _)| is_key(key)),
            Action::Deliver { shipments, .. } => shipments.iter().flat_map(Shipment::keys).all(is_key),
            Action::Log(action) => match &**action {
                _ if !self.table.is_dynamodb() => false,
                LogAction::Copy { keys, .. } => keys.iter().all(is_key),
                LogAction::Repair { key, suspect, .. } => is_key(key) && is_key(suspect),
                LogAction::Subscribe(_) | LogAction::Unsubscribe(_) | LogAction::Advance(_) => true,
            },
            Action::Query(Query { partition_key, from, until, .. }) => {
                fits(partition_key, from.len().max(until.as_ref().map_or(0, Bytes::len)))
            }
            Action::Scan { after: None, .. }
            | Action::Count
            | Action::CountAll
            | Action::Purge
            | Action::FindEmpty(_) => true,
        }
    }
}
