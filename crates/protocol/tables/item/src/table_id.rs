//! The numbers under which items are stored. The highest bits of a number say what kind of table it is.
//!
//! | highest byte | kind |
//! | --- | --- |
//! | `1xxxxxxx` | a bucket |
//! | `x1xxxxxx` | the drop marker of the table with the other bits |
//! | `001xxxxx` | a DynamoDB table |
//! | `0001xxxx` | a DynamoDB table that was created with global indexes or a stream |
//! | 9 | a link to another region. It has a cursor in logs, and no items |
//! | 8 | the fence of the table with the same other bytes |
//! | 7 | its tombstones |
//! | 6 | a recovery window of the archive. It has a cursor in logs, and no items |
//! | 5 | the shards of a stream |
//! | 4 | the locks on the items of the table with the same other bytes |
//! | 3 | a global index |
//! | 2 | what the index with the same other bytes has received from each log |
//! | 1 | the log of the table with the same other bytes |
//! | 0 | the tables with a constant of their own |

use dynamo_ring::Position;

use crate::struct_codec;

/// The number under which a table's items are stored. A table needs no creation at this level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TableId(pub u64);

/// The kinds of consumers of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsumerKind {
    /// A global index.
    Index,
    /// A [stream](crate::stream).
    Stream,
    /// A recovery window of the [archive](crate::log::archive).
    RecoveryWindow,
    /// A link to another [region](crate::region).
    Link,
}

impl ConsumerKind {
    /// Whether the log's leader sends it the entries. Only such a consumer holds up writes when it is behind. The
    /// others ask for the entries, and lose their cursors instead.
    pub fn is_fed(self) -> bool {
        matches!(self, Self::Index | Self::Stream)
    }
}

impl TableId {
    /// The table that holds the definitions of DynamoDB tables.
    pub const CATALOG: TableId = TableId(0);
    /// The table that holds the decisions of transactions.
    pub const DECISIONS: TableId = TableId(1);
    /// Its only item in a partition says which attempts are too old for a decision.
    pub const HORIZONS: TableId = TableId(2);
    /// The table that describes the streams that have ended, for as long as they can be read.
    pub const ENDED_STREAMS: TableId = TableId(3);
    /// Its only item in a partition is the time below which no log there gets new entries.
    pub const CLOCKS: TableId = TableId(4);
    /// The table through which the archiver and the API's calls about backups communicate.
    pub const RECOVERY: TableId = TableId(5);
    /// The table through which the replicator, the other regions and the API's calls communicate.
    pub const REGIONS: TableId = TableId(6);

    // The four highest bits.
    const BUCKET: u64 = 1 << 63;
    const MARKER: u64 = 1 << 62;
    const CREATED: u64 = 1 << 61;
    const BORN_WITH_LOG: u64 = 1 << 60;

    // The values of the highest byte, if none of these bits is set.
    const LINK: u8 = 9;
    const FENCE: u8 = 8;
    const TOMBSTONES: u8 = 7;
    const RECOVERY_WINDOW: u8 = 6;
    const STREAM: u8 = 5;
    const LOCKS: u8 = 4;
    const INDEX: u8 = 3;
    const POSITIONS: u8 = 2;
    const LOG: u8 = 1;

    const KIND_SHIFT: u32 = 56;

    fn kind(self) -> u8 {
        (self.0 >> Self::KIND_SHIFT) as u8
    }

    /// `bits` with its highest byte replaced by `kind`.
    fn of_kind(kind: u8, bits: u64) -> TableId {
        let lower_bytes = bits & ((1 << Self::KIND_SHIFT) - 1);
        TableId((u64::from(kind) << Self::KIND_SHIFT) | lower_bytes)
    }

    /// The id of a bucket whose mode is `table`.
    pub fn of_bucket(name: &str) -> TableId {
        // The 62 highest bits of the name's MD5 leave the bit of the drop marker clear.
        TableId(Self::BUCKET | (Position::of(name.as_bytes()).0 >> 66) as u64)
    }

    /// Whether this is the id of a bucket.
    pub fn is_bucket(self) -> bool {
        self.0 & Self::BUCKET != 0
    }

    /// The id of a new DynamoDB table. A table that is created again under the same name gets another id.
    pub fn from_random(random: u64) -> TableId {
        TableId(Self::CREATED | (random >> 3))
    }

    /// The id of a new DynamoDB table whose writes are logged from the first one on. So the indexes with which it is
    /// created need no copy, and no partition has to be told about them.
    pub fn born_with_log(random: u64) -> TableId {
        TableId(Self::BORN_WITH_LOG | (random >> 4))
    }

    /// Whether this id is from [`TableId::born_with_log`].
    pub fn is_born_with_log(self) -> bool {
        (Self::BORN_WITH_LOG..Self::CREATED).contains(&self.0)
    }

    /// The id of a new global index.
    pub fn of_index(random: u64) -> TableId {
        Self::of_kind(Self::INDEX, random >> 8)
    }

    /// The id of a new [stream](crate::stream).
    pub fn of_stream(random: u64) -> TableId {
        Self::of_kind(Self::STREAM, random >> 8)
    }

    /// The id of a new recovery window of the [archive](crate::log::archive).
    pub fn of_recovery_window(random: u64) -> TableId {
        Self::of_kind(Self::RECOVERY_WINDOW, random >> 8)
    }

    /// The id of a link to another region.
    pub fn of_link(hash: u64) -> TableId {
        Self::of_kind(Self::LINK, hash)
    }

    /// The kind of consumer that has this id, if any.
    pub fn reader(self) -> Option<ConsumerKind> {
        match self.kind() {
            Self::INDEX => Some(ConsumerKind::Index),
            Self::STREAM => Some(ConsumerKind::Stream),
            Self::RECOVERY_WINDOW => Some(ConsumerKind::RecoveryWindow),
            Self::LINK => Some(ConsumerKind::Link),
            _ => None,
        }
    }

    /// Whether this is a consumer of that kind.
    pub fn is(self, reader: ConsumerKind) -> bool {
        self.reader() == Some(reader)
    }

    /// Whether this is a DynamoDB table.
    pub fn is_dynamodb(self) -> bool {
        (Self::BORN_WITH_LOG..Self::MARKER).contains(&self.0)
    }

    /// The table that holds this one's [log](crate::log).
    #[must_use]
    pub fn log(self) -> TableId {
        Self::of_kind(Self::LOG, self.0)
    }

    /// Whether this is a table's log.
    pub fn is_log(self) -> bool {
        self.kind() == Self::LOG
    }

    /// The table that holds the [locks](crate::transaction) on this one's items.
    #[must_use]
    pub fn locks(self) -> TableId {
        Self::of_kind(Self::LOCKS, self.0)
    }

    /// Whether this holds a table's locks.
    pub fn is_locks(self) -> bool {
        self.kind() == Self::LOCKS
    }

    /// The table in which this index notes what it has received from each log.
    #[must_use]
    pub fn positions(self) -> TableId {
        Self::of_kind(Self::POSITIONS, self.0)
    }

    /// The table that holds the tombstones of this one's items, if it has several [regions](crate::region).
    #[must_use]
    pub fn tombstones(self) -> TableId {
        Self::of_kind(Self::TOMBSTONES, self.0)
    }

    /// The table that holds this one's [fence](crate::region::Fence).
    #[must_use]
    pub fn fence(self) -> TableId {
        Self::of_kind(Self::FENCE, self.0)
    }

    /// The tables whose items go with this one's: an index's positions, or a table's tombstones, fence and log.
    pub fn companions(self) -> impl Iterator<Item = TableId> {
        let companions = if self.kind() == Self::INDEX {
            [Some(self.positions()), None, None]
        } else {
            [self.tombstones(), self.fence(), self.log()].map(Some)
        };
        companions.into_iter().flatten()
    }

    /// Whether it serves indexes, streams, transactions, the archive or regions, so that no client has written its
    /// items.
    pub fn is_derived(self) -> bool {
        matches!(self.kind(), Self::LOG..=Self::LINK) || (Self::DECISIONS..=Self::REGIONS).contains(&self)
    }

    /// The table that marks this one as deleted. While it has an item in a partition, requests to this table fail
    /// there with [`Error::Dropped`](crate::Error::Dropped), except for a purge. So a node with an outdated
    /// definition can't acknowledge writes to a deleted table.
    #[must_use]
    pub fn drop_marker(self) -> TableId {
        TableId(self.0 | Self::MARKER)
    }

    /// If this is a drop marker: the table that it marks.
    pub fn marks(self) -> Option<TableId> {
        (self.0 & Self::MARKER != 0).then_some(TableId(self.0 & !Self::MARKER))
    }

    /// Whether this is the catalog or a drop marker. Both are small, and the deletion of a table writes to them.
    pub fn is_metadata(self) -> bool {
        self == Self::CATALOG || self.marks().is_some()
    }
}

struct_codec!(TableId { 0 });
