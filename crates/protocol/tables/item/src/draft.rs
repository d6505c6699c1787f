//! The [`Draft`]: a write that the leader of a partition is making. The store implements it, and the code of this crate
//! reads and changes records only through it.

use bytes::Bytes;

use crate::{
    Count, Error, IndexKey, Item, Key, LogPosition, TableId, WallClock, codec::Codec, log::decode,
    transaction::WriteTurns,
};

/// A write that the leader is making: its newest records, with the changes so far. After a failure the leader drops
/// the draft, so nothing is written.
pub trait Draft {
    /// Why a record can't be read.
    type Failure: From<Error>;

    /// The log position that the write takes if it changes anything.
    fn position(&self) -> LogPosition;

    /// The leader's time.
    fn clock(&self) -> WallClock;

    /// The size of a table in the partition, before this write: [`Draft::set`] does not change it. It needs no disk.
    fn count(&self, table: TableId) -> Count;

    /// Reads an item, with what [`Draft::set`] has changed in this draft.
    fn get(&mut self, table: TableId, key: &Key, if_damaged: IfDamaged) -> Result<Option<Item>, Self::Failure>;

    /// Replaces an item. `None` deletes it.
    fn set(&mut self, table: TableId, key: &Key, item: Option<Item>) -> Result<(), Self::Failure>;

    /// Uses the partition's turns. They are only in memory, and a change of them stays even if the write fails.
    fn with_turns<T>(&mut self, change: impl FnOnce(&mut WriteTurns) -> T) -> T;
}

/// What a write does about a damaged record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IfDamaged {
    /// It fails.
    Fail,
    /// It takes the item for missing, because it replaces it anyway.
    Ignore,
}

/// Shorthands for any [`Draft`]. Logs, locks and the like are items whose value is an encoded type.
pub(crate) trait DraftExt: Draft {
    /// Reads an item and decodes its value. It fails if the record is damaged.
    fn load<T: Codec>(&mut self, table: TableId, key: &Key) -> Result<Option<T>, Self::Failure> {
        match self.get(table, key, IfDamaged::Fail)? {
            Some(item) => Ok(Some(decode(item)?)),
            None => Ok(None),
        }
    }

    /// Encodes a value and stores it as an item.
    fn store(&mut self, table: TableId, key: &Key, value: &impl Codec) -> Result<(), Self::Failure> {
        self.set(table, key, Some(Item::new(self.position(), value.encode())))
    }

    fn delete(&mut self, table: TableId, key: &Key) -> Result<(), Self::Failure> {
        self.set(table, key, None)
    }

    /// An item with the version of this write, and the write timestamp 0. If the table has regions,
    /// `region::write::assign_write_timestamp` fills that in.
    fn new_item(&self, value: Bytes, index_keys: Vec<IndexKey>) -> Item {
        Item { version: self.position(), value, index_keys, write_timestamp_us: 0 }
    }

    /// Whether the table had items in the partition before this write. It needs no disk.
    fn has_items(&self, table: TableId) -> bool {
        self.count(table).items > 0
    }

    /// Whether the partition had the table's [drop marker](TableId::drop_marker) before this write. A marker that this
    /// draft has set does not count.
    fn is_dropped(&self, table: TableId) -> bool {
        self.has_items(table.drop_marker())
    }
}

impl<D: Draft> DraftExt for D {}
