//! The shards of a stream: their records, and the requests about them (docs/internals/CHANGE-LOG.md, "Streams").
//!
//! A *shard* lies in one partition, and takes the changes from the logs of a range of partitions. It numbers them by
//! *position*, from 1 on. The changes of one write share a [`Chunk`].
//!
//! | item of the stream's table | partition key | sort key |
//! | --- | --- | --- |
//! | [`ShardState`] | the shard's id | empty |
//! | [`Chunk`] | the shard's id, and its last position / 256 | its last position |

pub(crate) mod write;

use bytes::Bytes;

use crate::{
    Key, TableId,
    codec::Codec,
    enum_codec,
    log::{GROUP, Shipment},
    struct_codec,
};

/// The key of a [`ShardState`].
pub fn state_key(shard: u64) -> Key {
    Key { partition_key: shard.encode(), sort_key: Bytes::new() }
}

/// The chunk with this position is the first one from this key on. No chunk spans two partition keys.
pub fn chunk_key(shard: u64, position: u64) -> Key {
    Key { partition_key: (shard, position / GROUP).encode(), sort_key: position.encode() }
}

/// A shard without its records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShardState {
    /// The position of its last record.
    pub last: u64,
    /// The records up to this position are deleted.
    pub trimmed: u64,
    /// The size of all records that it has taken.
    pub bytes: u64,
    /// The time of its last chunk.
    pub time_us: u64,
    /// Whether it refuses records, for ever.
    pub is_closed: bool,
    /// For each partition, in ascending order: the highest position of its log that the shard or an ancestor has.
    pub sources: Vec<(u16, u64)>,
}

/// Records with consecutive positions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chunk {
    /// When the shard took them. No earlier chunk has a later time.
    pub time_us: u64,
    /// Each is an encoded [`Record`].
    pub records: Vec<Bytes>,
}

/// A change of an item, as a stream shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// What happened.
    pub event: Event,
    /// When. In a shard it never falls, so it is later if the record has arrived behind a later one.
    pub time_us: u64,
    /// The key of the item that has changed.
    pub key: Key,
    /// Its value before, if it had one and the stream shows it.
    pub old: Option<Bytes>,
    /// The same for its value afterwards.
    pub new: Option<Bytes>,
}

/// The kinds of changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// The item is new.
    Insert,
    /// It has another value.
    Modify,
    /// A client has deleted it.
    Remove,
    /// Its time has passed.
    Expire,
}

/// A write to a shard. Each may be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShardAction {
    /// Creates it with these [sources](ShardState::sources), unless it exists.
    Create(Vec<(u16, u64)>),
    /// Closes it.
    Close,
    /// Deletes its oldest chunks, which have these last positions.
    Trim(Vec<u64>),
    /// Deletes it, if it is closed and has no records left.
    Remove,
}

struct_codec!(ShardState { last, trimmed, bytes, time_us, is_closed, sources });
struct_codec!(Chunk { time_us, records });
struct_codec!(Record { event, time_us, key, old, new });
enum_codec!(Event { 1 => Insert, 2 => Modify, 3 => Remove, 4 => Expire });
enum_codec!(ShardAction { 1 => Create(sources), 2 => Close, 3 => Trim(chunks), 4 => Remove });

impl ShardState {
    /// Notes that the shard has a partition's log up to `position`. Returns false if it had that entry already.
    pub(crate) fn advance_source(&mut self, partition: u16, position: u64) -> bool {
        match self.sources.binary_search_by_key(&partition, |(source, _)| *source) {
            Ok(index) => {
                let (_, highest) = &mut self.sources[index];
                let is_new = position > *highest;
                *highest = position.max(*highest);
                is_new
            }
            Err(index) => {
                self.sources.insert(index, (partition, position));
                true
            }
        }
    }
}

impl Record {
    /// The shipment that brings it from a position of a partition's log to a shard.
    pub fn ship(&self, stream: TableId, shard: u64, from: u16, position: u64) -> Shipment {
        Shipment { index: stream, from, position, delete: None, put: Some((state_key(shard), self.encode())) }
    }
}
