//! The order of a table's items in a partition. Stored keys, scans and backups all have it, so it never changes.
//!
//! ```text
//! cursor   hash (u16) | partition key, escaped | 00 01 | sort key
//! ```

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::Key;

/// How many bytes of the partition key's hash begin a cursor. They spread the keys evenly over the order.
const HASH_BYTES: usize = 2;
/// Ends the escaped partition key. It sorts before any byte that could continue the key.
const TERMINATOR: [u8; 2] = [0, 1];

/// Appends a key with `FF` behind each `00`, so that `00 01` can end it.
pub fn escape(key: &[u8], out: &mut Vec<u8>) {
    for part in key.split_inclusive(|byte| *byte == 0) {
        out.extend_from_slice(part);
        if part.last() == Some(&0) {
            out.push(0xFF);
        }
    }
}

/// Appends what the cursors of a partition key's items begin with.
pub fn put_collection(partition_key: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&xxh3_64(partition_key).to_be_bytes()[..HASH_BYTES]);
    escape(partition_key, out);
    out.extend_from_slice(&TERMINATOR);
}

/// An item's position in its table and partition. The byte order of cursors is the order of a scan.
pub fn cursor_of(key: &Key) -> Bytes {
    let mut cursor = Vec::with_capacity(HASH_BYTES + key.bytes() + TERMINATOR.len());
    put_collection(&key.partition_key, &mut cursor);
    cursor.extend_from_slice(&key.sort_key);
    cursor.into()
}

/// Estimates how many of a table's items in a partition come before this key.
pub fn items_before(key: &Key, items: u64) -> u64 {
    // The hashes are evenly spread, so the hash as a fraction of 2^64 is the part of the items that comes first.
    ((u128::from(items) * u128::from(xxh3_64(&key.partition_key))) >> 64) as u64
}
