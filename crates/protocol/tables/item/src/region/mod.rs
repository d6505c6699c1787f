//! What a partition stores for a table with several regions, and the requests about it (docs/internals/REGIONS.md).
//!
//! Each write gets a *write timestamp*: a time that is the same in all regions. The highest write timestamp wins. A
//! deletion leaves a *tombstone*, which is an item of [`TableId::tombstones`] under the same key.

pub(crate) mod write;

use bytes::Bytes;

use crate::{
    Error, IndexKey, Item, Key, TableId, enum_codec,
    log::{LogState, decode},
    struct_codec,
};

/// The key of the [`Fence`], in [`TableId::fence`].
pub const FENCE: Key = Key { partition_key: Bytes::from_static(b"fence"), sort_key: Bytes::new() };
/// About what a [`Version`] takes in a message beside its key and its value.
const VERSION_OVERHEAD_BYTES: usize = 32;

/// Names a set of events: regions have joined, left or restarted. A larger set has a higher generation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Generation {
    /// The number of events.
    pub size: u64,
    /// Tells sets of one size apart.
    pub hash: u64,
}

/// A table's state in one partition. Once it exists, the leader gives each write a write timestamp.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Fence {
    /// The partition takes only writes that were read under this generation.
    pub generation: Generation,
    /// The log's last position when the generation began.
    pub start_position: u64,
    /// Each new write gets a later write timestamp. Only rounds raise it, so a lower one shows that the disks are
    /// older.
    pub closed_us: u64,
    /// All regions have all writes up to here. The partition ignores these, and may drop their tombstones.
    pub low_watermark_us: u64,
    /// The highest low watermark of all generations. A new write has to beat the tombstones that were dropped.
    pub forgotten_us: u64,
    /// Whether clients can't write any more, because the region leaves.
    pub is_closed: bool,
}

/// When a write has happened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WriteTimestamp {
    /// Decides which write wins. An expiry has that of its item, so it beats no newer write.
    pub us: u64,
    /// The time that the low watermark has to pass. It is later only for an expiry, and for the revival that answers
    /// it.
    pub kept_us: u64,
}

/// An item or a tombstone, on its way to another region.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    /// The item's key.
    pub key: Key,
    /// When it was written.
    pub write_timestamp: WriteTimestamp,
    /// `None` for a tombstone.
    pub value: Option<Bytes>,
}

/// The replicator's write to one partition. It begins the generation, unless the partition has that or a higher one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Round {
    /// Under a higher one, nothing happens.
    pub generation: Generation,
    /// One for each other region.
    pub links: Vec<LinkProgress>,
    /// Raises [`Fence::closed_us`].
    pub closed_timestamp_us: u64,
    /// Raises [`Fence::low_watermark_us`].
    pub low_watermark_us: u64,
    /// Sets [`Fence::is_closed`].
    pub closes: bool,
}

/// What another region has of one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinkProgress {
    /// The link's cursor.
    pub link: TableId,
    /// It has the entries up to here.
    pub position: u64,
    /// Whether it has this generation's copy.
    pub is_copied: bool,
}

/// The response to a [`Round`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoundResponse {
    /// The fence in the round's generation or a higher one, before anything was raised.
    pub found: Fence,
    /// The log afterwards.
    pub state: LogState,
    /// Whether the table has locks here, whose writes come later.
    pub has_locks: bool,
}

/// A write for a table with several regions. Each may be repeated, and may arrive late.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RegionStep {
    /// [`Response::RoundResponse`](crate::Response::RoundResponse).
    Round(Round),
    /// Takes the first of another region's writes, up to a locked item or a full write:
    /// [`Response::Received`](crate::Response::Received).
    Receive {
        /// Under which they were read.
        generation: Generation,
        /// Each with its keys in local indexes.
        versions: Vec<(Version, Vec<IndexKey>)>,
    },
    /// Drops those of these tombstones that the low watermark has passed:
    /// [`Response::Forgotten`](crate::Response::Forgotten).
    Forget(Vec<Key>),
}

struct_codec!(Generation { size, hash });
struct_codec!(Fence { generation, start_position, closed_us, low_watermark_us, forgotten_us, is_closed });
struct_codec!(WriteTimestamp { us, kept_us });
struct_codec!(Version { key, write_timestamp, value });
struct_codec!(Round { generation, links, closed_timestamp_us, low_watermark_us, closes });
struct_codec!(LinkProgress { link, position, is_copied });
struct_codec!(RoundResponse { found, state, has_locks });
enum_codec!(RegionStep { 1 => Round(round), 2 => Receive { generation, versions }, 3 => Forget(keys) });

impl Round {
    /// Whether it changes a partition with this fence. The low watermark of links lies below the closed timestamps of
    /// all partitions. So a lower closed timestamp shows older disks, and a higher low watermark would hide how old
    /// they are (REGIONS.md, "The rules", rule 9).
    pub fn applies_to(&self, found: &Fence) -> bool {
        found.generation == self.generation && (self.links.is_empty() || self.low_watermark_us <= found.closed_us)
    }
}

impl WriteTimestamp {
    /// The timestamp of a write or a deletion at this time.
    pub fn at(us: u64) -> WriteTimestamp {
        WriteTimestamp { us, kept_us: us }
    }
}

/// Decides between two versions of an item: the greater one wins. Fields are compared from first to last.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Precedence<'a> {
    write_timestamp_us: u64,
    is_deletion: bool,
    expired_us: Option<u64>,
    value: Option<&'a Bytes>,
}

impl Version {
    /// The version of an item. An item from before the table had regions loses against all others.
    pub fn of_item(key: Key, item: Item) -> Version {
        Version { key, write_timestamp: WriteTimestamp::at(item.write_timestamp_us.max(1)), value: Some(item.value) }
    }

    /// The version of a tombstone's record.
    ///
    /// # Errors
    /// [`Error::NewerFormat`].
    pub fn of_tombstone(key: Key, record: Item) -> Result<Version, Error> {
        Ok(Version { key, write_timestamp: decode(record)?, value: None })
    }

    /// Whether it is the tombstone of an item that has expired.
    pub fn is_expiry(&self) -> bool {
        self.value.is_none() && self.write_timestamp.kept_us > self.write_timestamp.us
    }

    /// Whether it is an item that its region sends again, because another region has expired it too early.
    pub fn is_revival(&self) -> bool {
        self.value.is_some() && self.write_timestamp.kept_us > self.write_timestamp.us
    }

    /// The highest write timestamp wins. In a tie a deletion does, then an expiry, and then the higher bytes.
    pub fn beats(&self, other: &Version) -> bool {
        self.precedence() > other.precedence()
    }

    fn precedence(&self) -> Precedence<'_> {
        Precedence {
            write_timestamp_us: self.write_timestamp.us,
            is_deletion: self.value.is_none() && !self.is_expiry(),
            expired_us: self.is_expiry().then_some(self.write_timestamp.kept_us),
            value: self.value.as_ref(),
        }
    }

    /// About the bytes that it takes in a message.
    pub fn bytes(&self) -> usize {
        VERSION_OVERHEAD_BYTES + self.key.bytes() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

impl RegionStep {
    /// The writes that it brings.
    pub fn versions(&self) -> impl Iterator<Item = &Version> {
        let versions = if let RegionStep::Receive { versions, .. } = self { &versions[..] } else { &[] };
        versions.iter().map(|(version, _)| version)
    }
}
