//! Requests to one partition of a table: their kinds, their limits, and what a node needs to know to schedule them.

use std::ops::Range;

use bytes::Bytes;
use dynamo_ring::{PartitionCount, Position};

#[cfg(doc)]
use crate::Response;
use crate::{
    Condition, ConsumerKind, Invocation, IsDeletion, Mutation, TableId,
    codec::Codec,
    enum_codec,
    log::{LogAction, Shipment, archive::Resolve},
    region::{RegionStep, Version},
    stream::ShardAction,
    struct_codec,
    transaction::{Intent, Step},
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

    fn is_valid(&self) -> bool {
        is_valid_partition_key(&self.partition_key) && self.sort_key.len() <= Key::BYTES_MAX
    }
}

fn is_valid_partition_key(key: &[u8]) -> bool {
    (1..=Key::BYTES_MAX).contains(&key.len())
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
    /// The table whose items the action reads or changes.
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
        /// The key of the item to change.
        key: Key,
        /// What the leader does to the item.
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
        /// The id of the stream's shard.
        id: u64,
        /// What the leader does to the shard.
        change: ShardAction,
    },
    /// Raises the partition's clock for the archiver, whatever the request's table is: [`Response::Resolved`].
    Resolve(Box<Resolve>),
    /// A write for a table with several regions.
    Region(Box<RegionStep>),
    /// Like [`Action::Write`], but a retry gets the response of the attempt that has written. It needs peer
    /// protocol 11 on all nodes.
    WriteOnce {
        /// The key of the item to change.
        key: Key,
        /// What the leader does to the item.
        mutation: Mutation,
        /// Identifies the write, so that a retry does not write again.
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
    /// The highest tag among the actions that it may hold, which is that of [`Action::Count`].
    const TAG_MAX: u8 = 5;

    /// `None` for other actions.
    pub fn new(action: Action) -> Option<Read> {
        matches!(action, Action::Get(_) | Action::Query(_) | Action::Scan { .. } | Action::Count)
            .then_some(Read(action))
    }

    /// What this read asks of the partition.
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
        if *input.first()? > Self::TAG_MAX {
            return None;
        }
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

struct_codec!(Key { partition_key, sort_key });
struct_codec!(Request { partition, table, consistent, action });
struct_codec!(Query { partition_key, index, from, until, backward, size });
struct_codec!(PageSize { items, bytes });
struct_codec!(PartitionRun { first, count });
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

impl Action {
    /// The items that it names for a change.
    pub fn mutations(&self) -> impl Iterator<Item = (&Key, &Mutation)> {
        let single = match self {
            Action::Write { key, mutation } | Action::WriteOnce { key, mutation, .. } => Some((key, mutation)),
            _ => None,
        };
        let batch: &[(Key, Mutation)] = if let Action::WriteMany(writes) = self { writes } else { &[] };
        single.into_iter().chain(batch.iter().map(|(key, mutation)| (key, mutation)))
    }

    /// Calls `visit` with the items that a write to this table will read, as far as the action names them.
    pub fn reads(&self, table: TableId, mut visit: impl FnMut(TableId, &Key)) {
        match self {
            Action::Deliver { shipments, .. } => {
                for shipment in shipments.iter().filter(|shipment| !shipment.index.is(ConsumerKind::Stream)) {
                    for key in shipment.keys() {
                        visit(shipment.index, key);
                    }
                    visit(shipment.index.positions(), &shipment.position_key());
                }
            }
            Action::Region(step) => {
                for version in step.versions() {
                    visit(table, &version.key);
                }
            }
            _ => {
                for (key, _) in self.mutations() {
                    visit(table, key);
                }
            }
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
                // The range from a key up to that key with a zero byte behind it holds exactly this key.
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
        let may_mutate = |mutation: &Mutation| match mutation {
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
                    intents.iter().filter_map(|intent| intent.mutation.as_ref()).all(may_mutate)
                }
                _ => true,
            },
            action => action.is_write() && action.mutations().all(|(_, mutation)| may_mutate(mutation)),
        }
    }

    /// Whether any replica may answer it, and not only the leader.
    pub fn is_eventual(&self) -> bool {
        !self.consistent && !self.is_write()
    }

    /// Whether its keys are within their limits, and its tables are of the kinds that the action needs.
    pub fn is_valid(&self) -> bool {
        match self.action.without_wrapper() {
            Action::Get(key)
            | Action::Write { key, .. }
            | Action::WriteOnce { key, .. }
            | Action::Scan { after: Some(key), .. } => key.is_valid(),
            Action::WriteMany(writes) => writes.iter().all(|(key, _)| key.is_valid()),
            Action::Query(query) => is_valid_query(query),
            Action::Transact(step) => is_valid_transaction_step(step),
            Action::Log(action) => self.table.is_dynamodb() && is_valid_log_action(action),
            Action::Region(step) => self.table.is_dynamodb() && is_valid_region_step(step),
            Action::Deliver { shipments, .. } => shipments.iter().flat_map(Shipment::keys).all(Key::is_valid),
            Action::Shard { .. } => self.table.is(ConsumerKind::Stream),
            Action::Resolve(resolve) => resolve
                .logs
                .iter()
                .all(|request| request.table.is_dynamodb() && request.window.is(ConsumerKind::RecoveryWindow)),
            // A wrapper holds no other wrapper.
            Action::PastLocks(_) => false,
            Action::Scan { after: None, .. }
            | Action::Count
            | Action::CountAll
            | Action::Purge
            | Action::FindEmpty(_) => true,
        }
    }
}

fn is_valid_query(Query { partition_key, from, until, .. }: &Query) -> bool {
    is_valid_partition_key(partition_key)
        && from.len() <= Key::BYTES_MAX
        && until.as_ref().is_none_or(|until| until.len() <= Key::BYTES_MAX)
}

fn is_valid_transaction_step(step: &Step) -> bool {
    match step {
        Step::Lock { attempt, intents } | Step::AtOnce { attempt, intents } => {
            attempt.decision_key().is_valid()
                && intents.iter().all(|intent| intent.table.is_dynamodb() && intent.key.is_valid())
        }
        Step::Decide(request) => request.attempt.decision_key().is_valid(),
        Step::Unlock { items, .. } => items.iter().all(|(table, key)| table.is_dynamodb() && key.is_valid()),
        Step::Forget { decisions, .. } => decisions.iter().all(|(key, _)| key.is_valid()),
    }
}

fn is_valid_log_action(action: &LogAction) -> bool {
    match action {
        LogAction::Copy { keys, .. } => keys.iter().all(Key::is_valid),
        LogAction::Repair { key, suspect, .. } => key.is_valid() && suspect.is_valid(),
        LogAction::Subscribe(_) | LogAction::Unsubscribe(_) | LogAction::Advance(_) => true,
    }
}

fn is_valid_region_step(step: &RegionStep) -> bool {
    match step {
        RegionStep::Round(round) => round.links.iter().all(|progress| progress.link.is(ConsumerKind::Link)),
        RegionStep::Receive { .. } => step.versions().all(|version| version.key.is_valid()),
        RegionStep::Forget(keys) => keys.iter().all(Key::is_valid),
    }
}
