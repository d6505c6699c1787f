//! The keys of items and of local indexes in the engine.
//!
//! ```text
//! collection   partition + 32768 (u16) | 00 00 00 | table (u64) | hash (u16) | partition key, escaped | 00 01
//! item         collection | sort key                  in Space::Data; the value is a record
//! index entry  collection | index (u8) | order        in Space::Indexes; the value is the item's sort key
//! ```
//!
//! A table is one range of each partition, and so are the items of a partition key. A leaf of the hash tree is one
//! range of each table.
//!
//! Items share checksums, cache, counters and the code of the hash trees with the records of buckets. They have trees
//! of their own, because they are stored under partition numbers that a ring with tables does not have. The zeroes tell
//! an item's key from a bucket's, whose name is never empty.

use bytes::Bytes;
use dynamo_item::{
    IndexKey, Key, TableId,
    cursor::{cursor_of, put_collection},
};
use dynamo_ring::{Partition, ring_config::TABLE_PARTITIONS_MAX};

/// Where the table, the hash and the partition key begin.
const TABLE_AT: usize = 5;
pub(crate) const HASH_AT: usize = TABLE_AT + 8;
const KEY_AT: usize = HASH_AT + 2;

/// The number under which a partition's items and their tree are stored.
pub(crate) fn stored_as(partition: u16) -> Partition {
    Partition(partition | TABLE_PARTITIONS_MAX as u16)
}

pub(crate) fn is_item(storage_key: &[u8]) -> bool {
    matches!(storage_key, [0x80..=0xFF, _, 0, 0, 0, ..])
}

pub(crate) fn partition_prefix(partition: u16) -> [u8; TABLE_AT] {
    let [high, low] = stored_as(partition).0.to_be_bytes();
    [high, low, 0, 0, 0]
}

pub(crate) fn table_prefix(partition: u16, table: TableId) -> [u8; HASH_AT] {
    let mut prefix = [0; HASH_AT];
    prefix[..TABLE_AT].copy_from_slice(&partition_prefix(partition));
    prefix[TABLE_AT..].copy_from_slice(&table.0.to_be_bytes());
    prefix
}

/// A key just before the table's items with this hash.
pub(crate) fn hash_start(partition: u16, table: TableId, hash: u16) -> Bytes {
    [&table_prefix(partition, table)[..], &hash.to_be_bytes()].concat().into()
}

/// The prefix of a partition key's items, followed by `rest`.
pub(crate) fn in_collection(partition: u16, table: TableId, partition_key: &[u8], rest: &[u8]) -> Bytes {
    let mut storage_key = Vec::with_capacity(KEY_AT + partition_key.len() + 2 + rest.len());
    storage_key.extend_from_slice(&table_prefix(partition, table));
    put_collection(partition_key, &mut storage_key);
    storage_key.extend_from_slice(rest);
    storage_key.into()
}

pub(crate) fn storage_key(partition: u16, table: TableId, key: &Key) -> Bytes {
    in_collection(partition, table, &key.partition_key, &key.sort_key)
}

pub(crate) fn table_of(storage_key: &[u8]) -> Option<TableId> {
    Some(TableId(u64::from_be_bytes(*storage_key.get(TABLE_AT..)?.first_chunk()?)))
}

/// Where the sort key begins. `None` if the bytes are no item's key.
pub(crate) fn sort_key_at(storage_key: &[u8]) -> Option<usize> {
    storage_key.get(KEY_AT..)?.windows(2).position(|pair| pair == [0, 1]).map(|length| KEY_AT + length + 2)
}

/// What a storage key has in common with the others of its partition key.
pub(crate) fn collection_of(storage_key: &[u8]) -> &[u8] {
    &storage_key[..sort_key_at(storage_key).unwrap_or(storage_key.len())]
}

pub(crate) fn key_of(storage_key: &Bytes) -> Option<Key> {
    let sort_key_at = sort_key_at(storage_key)?;
    let mut partition_key = storage_key.slice(KEY_AT..sort_key_at - 2);
    if partition_key.contains(&0) {
        partition_key = unescape(&partition_key);
    }
    Some(Key { partition_key, sort_key: storage_key.slice(sort_key_at..) })
}

/// Drops the byte that follows each zero.
fn unescape(escaped: &[u8]) -> Bytes {
    let mut unescaped = Vec::with_capacity(escaped.len());
    let mut follows_zero = false;
    for &byte in escaped {
        if !follows_zero {
            unescaped.push(byte);
        }
        follows_zero = byte == 0;
    }
    unescaped.into()
}

/// The key and the value of an item's entry in an index.
pub(crate) fn index_entry(storage_key: &[u8], key: &IndexKey) -> Option<(Bytes, Bytes)> {
    let (collection, sort_key) = storage_key.split_at(sort_key_at(storage_key)?);
    Some(([collection, &[key.index], &key.order].concat().into(), Bytes::copy_from_slice(sort_key)))
}

/// The key of a cursor. `None` if [`cursor_of`] does not make these bytes.
pub fn key_at(cursor: &[u8]) -> Option<Key> {
    // A cursor is a storage key without its partition and table.
    key_of(&[&[0; HASH_AT], cursor].concat().into()).filter(|key| cursor_of(key) == *cursor)
}
