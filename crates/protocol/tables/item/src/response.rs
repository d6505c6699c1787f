//! The responses to [requests](crate::Request) about one partition of a table.

use bytes::Bytes;

#[cfg(doc)]
use crate::{Action, region::RegionStep, transaction::Step};
use crate::{
    Item, Key, LogPosition, TableId, enum_codec,
    log::{LogState, archive::Resolved},
    region::RoundResponse,
    stream::ShardState,
    struct_codec,
    transaction::{Decided, Finding, Locked},
};

/// The size of a table in one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Count {
    /// The number of items.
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
        /// The locks of transactions that are in the way.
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
    RoundResponse(Box<RoundResponse>),
    /// The partition has so many of the first versions, or newer ones.
    Received(u32),
    /// In these partitions a read would have found no item. They are in ascending order. Others may be empty too.
    Empty(Vec<u16>),
}

struct_codec!(Count { items, bytes });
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
    16 => RoundResponse(response),
    17 => Received(taken),
    18 => Empty(partitions),
});
