//! The change log of a table in one partition: its records, and the requests about it (docs/internals/CHANGE-LOG.md).
//!
//! The leader appends an *entry* in the write that changes an item. A *consumer*, such as a global index or a stream,
//! reads the entries in order. Its *cursor* says how far it has come, and the log keeps an entry until all cursors have
//! passed.
//!
//! | record | partition key | sort key |
//! | --- | --- | --- |
//! | [`Head`] | `head` | empty |
//! | [`Cursors`] | `head` | `cursors` |
//! | [`Entry`] | its position / 256 | its position |
//!
//! These are ordinary items of the table [`TableId::log`], so replication needs no code for them.

pub mod archive;
pub(crate) mod deliver;
pub(crate) mod write;

use bytes::Bytes;

use crate::{
    Ballot, ConsumerKind, Error, Item, Key, TableId, codec::Codec, enum_codec, region::WriteTimestamp, struct_codec,
};

/// The leader refuses writes to a table while an index or a stream lacks this much of its log in the partition.
pub const BYTES_MAX: u64 = 64 << 20;
/// The entries that share a partition key, and so a leaf of the hash tree.
pub const GROUP: u64 = 256;
/// The records of a log that has no entries.
pub const EMPTY_RECORDS: u64 = 2;

/// The key of the [`Head`].
pub const HEAD: Key = Key { partition_key: Bytes::from_static(b"head"), sort_key: Bytes::new() };
/// The key of the [`Cursors`].
pub const CURSORS: Key = Key { partition_key: Bytes::from_static(b"head"), sort_key: Bytes::from_static(b"cursors") };

/// The key of an [`Entry`]. The first position is 1.
pub fn entry_key(position: u64) -> Key {
    // One allocation holds both parts.
    let both = Bytes::from([(position / GROUP).to_be_bytes(), position.to_be_bytes()].concat());
    Key { partition_key: both.slice(..size_of::<u64>()), sort_key: both.slice(size_of::<u64>()..) }
}

/// The part of a log that each logged write changes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Head {
    /// The position of the last entry.
    pub last: u64,
    /// Whether the leader logs the table's writes.
    pub is_on: bool,
    /// The log's *clock*: the highest time of its entries. It goes back only when a new recovery window finds it far
    /// ahead.
    pub clock_us: u64,
}

/// The consumers of a log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cursors {
    /// The entries up to this position are deleted.
    pub trimmed: u64,
    /// Whether the log has every write that the table ever had in the partition, and awaits its first consumers.
    pub is_new: bool,
    /// One for each consumer.
    pub list: Vec<Cursor>,
}

/// How far a consumer is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor {
    /// The id of the log's consumer to which this cursor belongs.
    pub consumer: TableId,
    /// It has all entries up to here.
    pub position: u64,
    /// How it gets the items that are older than its cursor.
    pub copying: Copying,
}

/// The state of a consumer's copy of the existing items.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Copying {
    /// The items behind this key, in the order of a scan, have no copy entry yet.
    After(Option<Key>),
    /// All have one, at or before this position.
    Ended(u64),
}

/// What a write has done to an item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The key of the item that has changed.
    pub key: Key,
    /// Its value before.
    pub old: Option<Bytes>,
    /// Its value afterwards.
    pub new: Option<Bytes>,
    /// The time since 1970. It rises with each change of an item. 0 for a commit whose locks are older than the logs.
    pub time_us: u64,
    /// Whether the item was deleted because its time had passed.
    pub is_expiry: bool,
    /// Set for this region's own writes to a table with several regions. Links send only these. Such a write is
    /// logged even if the value stays the same.
    pub write_timestamp: Option<WriteTimestamp>,
}

/// One step of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    /// A write has changed an item.
    Changed(Change),
    /// An item as it is at this position, for one consumer.
    Copied {
        /// The only consumer that this entry is for.
        consumer: TableId,
        /// The key of the copied item.
        key: Key,
        /// `None` if the item does not exist.
        value: Option<Bytes>,
        /// A key under which the consumer may have the item wrongly.
        suspect: Option<Key>,
    },
    /// A copy entry for several items, without their values. The sender reads these when it delivers the entry. A
    /// newer value does no harm, because the entries of its write and of all later ones follow.
    Listed {
        /// The only consumer that this entry is for.
        consumer: TableId,
        /// The keys of the listed items.
        keys: Vec<Key>,
    },
}

/// A log without its entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogState {
    /// Its head.
    pub head: Head,
    /// How far each consumer has read.
    pub cursors: Cursors,
}

/// A write to a log. Each may be repeated. Its response is the new [`LogState`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogAction {
    /// Gives each consumer a cursor, unless it has one. The flag says that it is as old as the table, and so may need
    /// no copy.
    Subscribe(Vec<(TableId, bool)>),
    /// Removes the cursors of consumers that are gone for ever.
    Unsubscribe(Vec<TableId>),
    /// Moves cursors forward, and deletes some of the entries that all have passed.
    Advance(Vec<(TableId, u64)>),
    /// Appends copy entries for these items.
    Copy {
        /// The consumer that gets the copy.
        consumer: TableId,
        /// Nothing happens unless its copy has reached exactly this key.
        after: Option<Key>,
        /// The items that a scan has found behind it, after the consumer got its cursor.
        keys: Vec<Key>,
        /// Whether the scan has ended.
        end: bool,
    },
    /// Appends a copy entry for one item, also if it does not exist.
    Repair {
        /// The consumer that gets the repair.
        consumer: TableId,
        /// The key of the item to repair.
        key: Key,
        /// See [`Entry::Copied`].
        suspect: Key,
    },
}

/// What an entry changes for one item in one partition of an index. For a stream it has a
/// [record](crate::stream::Record::ship).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shipment {
    /// The index or the stream.
    pub index: TableId,
    /// The partition whose log has the entry.
    pub from: u16,
    /// The entry's position.
    pub position: u64,
    /// The key that goes.
    pub delete: Option<Key>,
    /// The key that gets a value.
    pub put: Option<(Key, Bytes)>,
}

/// The event that a log has grown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Logged {
    /// The partition in which the log has grown.
    pub partition: u16,
    /// The ballot under which this node leads it.
    pub ballot: Ballot,
    /// The id under which the log's entries are stored.
    pub log: TableId,
    /// Its entries up to this position are chosen.
    pub last: u64,
}

struct_codec!(Head { last, is_on; clock_us });
struct_codec!(Change { key, old, new; time_us, is_expiry; write_timestamp });
struct_codec!(Cursors { trimmed, is_new, list });
struct_codec!(Cursor { consumer, position, copying });
struct_codec!(LogState { head, cursors });
struct_codec!(Shipment { index, from, position, delete, put });
enum_codec!(Copying { 1 => After(key), 2 => Ended(position) });
enum_codec!(Entry {
    1 => Changed(change),
    2 => Copied { consumer, key, value, suspect },
    3 => Listed { consumer, keys },
});
enum_codec!(LogAction {
    1 => Subscribe(consumers),
    2 => Unsubscribe(consumers),
    3 => Advance(positions),
    4 => Copy { consumer, after, keys, end },
    5 => Repair { consumer, key, suspect },
});

/// Reads the value of a log's record.
///
/// # Errors
/// [`Error::NewerFormat`].
pub fn decode<T: Codec>(record: Item) -> Result<T, Error> {
    T::decode(record.value).ok_or(Error::NewerFormat)
}

impl LogState {
    /// The state of a table's log, from the two records that it may have.
    ///
    /// # Errors
    /// [`Error::NewerFormat`].
    pub fn of(table: TableId, head: Option<Item>, cursors: Option<Item>) -> Result<LogState, Error> {
        let is_new = table.is_born_with_log() && head.is_none() && cursors.is_none();
        Ok(LogState {
            head: head.map_or(Ok(Head { is_on: is_new, ..Head::default() }), decode)?,
            cursors: cursors.map_or(Ok(Cursors { is_new, ..Cursors::default() }), decode)?,
        })
    }

    /// A consumer's cursor.
    pub fn cursor(&self, consumer: TableId) -> Option<&Cursor> {
        self.cursors.list.iter().find(|cursor| cursor.consumer == consumer)
    }

    /// No consumer needs the entries up to this position any more.
    pub fn passed(&self) -> u64 {
        // The first consumers of a new log will need all its entries.
        if self.cursors.is_new {
            return 0;
        }
        self.cursors.list.iter().map(|cursor| cursor.position).min().unwrap_or(self.head.last)
    }

    /// The last position that was used. After a loss of disks the head may be older than the cursors.
    pub(crate) fn highest_position(&self) -> u64 {
        let positions = self.cursors.list.iter().map(|cursor| cursor.position);
        positions.fold(self.head.last.max(self.cursors.trimmed), u64::max)
    }

    /// The cursors of the archive.
    pub fn windows(&self) -> impl Iterator<Item = &Cursor> {
        self.cursors.list.iter().filter(|cursor| cursor.consumer.is(ConsumerKind::RecoveryWindow))
    }
}

impl Cursors {
    /// Whether the log has a consumer, or awaits its first ones. [`Head::is_on`] repeats this, so that a write need not
    /// read the cursors.
    pub(crate) fn need_entries(&self) -> bool {
        self.is_new || !self.list.is_empty()
    }
}

impl Cursor {
    /// See [`ConsumerKind::is_fed`].
    pub fn is_fed(&self) -> bool {
        self.consumer.reader().is_some_and(ConsumerKind::is_fed)
    }

    /// Moves it forward. A late or repeated request never moves it back.
    pub(crate) fn advance_to(&mut self, position: u64) {
        self.position = self.position.max(position);
    }

    /// Whether the consumer has got each item that is older than the cursor.
    pub fn is_filled(&self) -> bool {
        matches!(self.copying, Copying::Ended(end) if end <= self.position)
    }
}

impl Shipment {
    /// The keys that it changes.
    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        self.delete.iter().chain(self.put.as_ref().map(|(key, _)| key))
    }

    /// The key under which its target stores how far it has come with its log.
    pub(crate) fn position_key(&self) -> Key {
        Key { partition_key: self.from.encode(), sort_key: Bytes::new() }
    }

    /// The bytes of its keys and its value.
    pub fn bytes(&self) -> usize {
        self.keys().map(Key::bytes).sum::<usize>() + self.put.as_ref().map_or(0, |(_, value)| value.len())
    }
}
