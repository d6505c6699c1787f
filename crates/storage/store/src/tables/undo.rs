//! Undo records: what a replica had stored for an item when it was last complete (docs/internals/TABLES.md,
//! "Replication", rule 12).
//!
//! ```text
//! key     "undo/" | partition (u16) | the replica's `complete` (3 x u64) | the item's key      in Space::Meta
//! value   the item's record as it was stored, or nothing if there was none
//! ```
//!
//! They are local, and outside the hash trees. The log position in the key makes all of them stale at once when
//! `complete` moves on, however many there are.

use bytes::Bytes;
use dynamo_engine::{EngineError, EngineReader, Scan, Space};
use dynamo_item::{LogPosition, codec::Codec};

use super::{Change, ItemRecord};

const PREFIX: &[u8] = b"undo/";

/// The prefix of all undo records of a partition.
pub(crate) fn all_of(partition: u16) -> Vec<u8> {
    [PREFIX, &partition.to_be_bytes()].concat()
}

/// The prefix of those that lead back to this log position. The item's key follows it.
pub(crate) fn back_to(partition: u16, complete: LogPosition) -> Vec<u8> {
    let mut prefix = all_of(partition);
    complete.put(&mut prefix);
    prefix
}

/// The change that restores an undo record. A damaged one gives a damaged item, which is never taken for a missing one.
pub(crate) fn change_back(storage_key: Bytes, saved: Bytes) -> Change {
    if saved.is_empty() {
        return Change { storage_key, record: None };
    }
    // No body has the digest 0, so the restored record fails its check.
    let damaged = ItemRecord { body: Bytes::new(), digest: 0 };
    let record = ItemRecord::decode(&storage_key, saved).unwrap_or(damaged);
    Change { storage_key, record: Some(record.into_parts()) }
}

/// The partitions that have undo records.
pub(super) fn partitions(engine: &dyn EngineReader) -> Result<Vec<u16>, EngineError> {
    let mut found = Vec::new();
    loop {
        // Skips the rest of the last partition. No log position begins with these bytes.
        let after = found.last().map(|last| [&all_of(*last)[..], &[0xff; 25]].concat());
        let page = engine.scan(Scan { after: after.as_deref(), limit: 1, ..Scan::all(Space::Meta, PREFIX) })?;
        match page.entries.first().and_then(|(key, _)| u16::take(&mut key.slice(PREFIX.len()..))) {
            Some(partition) if found.last() < Some(&partition) => found.push(partition),
            _ => return Ok(found),
        }
    }
}
