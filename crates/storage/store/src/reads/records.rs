//! Reads of many records: pages of a partition, records by their keys, and the keys and digests of one
//! leaf of the hash tree (§4.7).

use bytes::Bytes;
use dynamo_engine::{EngineReader, Scan, Space};
use dynamo_merkle::Shape;
use dynamo_ring::Partition;

use super::{counting_damage, damaged_key, own_state};
use crate::{
    counters::Counters,
    error::StoreError,
    key::{RecordKey, leaf_range, partition_prefix},
    plan::{corrupt, decode},
    record::Head,
    store::{OpOutcome, RecordFound, ScanEntry},
};

/// Bytes to read at a time for a leaf. Records come with their values, though only their heads are needed.
const LEAF_READ_BYTES: usize = 256 << 10;

/// A page of a partition.
pub(super) fn page(
    engine: &dyn EngineReader,
    counters: &Counters,
    partition: Partition,
    after: Option<&RecordKey>,
    limit: usize,
    bytes_max: usize,
) -> Result<OpOutcome, StoreError> {
    let prefix = partition_prefix(partition);
    let after = after.map(|key| &key.as_bytes()[..]);
    let scan = Scan { space: Space::Data, prefix: &prefix, after, until: None, limit, bytes_max };
    let page = engine.scan(scan).map_err(|error| StoreError::running(&error))?;
    let mut entries = Vec::with_capacity(page.entries.len());
    for (storage_key, value) in page.entries {
        let Ok(key) = RecordKey::decode(&storage_key) else { return Err(damaged_key(&storage_key)) };
        let state = decode(&storage_key, value, &key).map(|record| (record.set, record.digest));
        entries.push(ScanEntry { key, state: counting_damage(counters, state) });
    }
    Ok(OpOutcome::Scan { entries, end: page.end })
}

/// The keys and digests of a leaf. `after` may be any bytes.
pub(super) fn leaf(
    engine: &dyn EngineReader,
    shape: Shape,
    partition: Partition,
    leaf: u32,
    after: Option<&[u8]>,
    entries_max: usize,
    bytes_max: usize,
) -> Result<OpOutcome, StoreError> {
    let mut entries = Vec::new();
    let mut bytes = 0;
    if leaf >= shape.leaves() {
        return Ok(OpOutcome::Leaf { entries, end: true });
    }
    let prefix = partition_prefix(partition);
    let (from, until) = leaf_range(partition, leaf, shape.leaf_bits());
    let until = until.as_ref().map(|until| &until[..]);
    let mut last = Bytes::copy_from_slice(after.map_or(&from[..], |after| after.max(&from)));
    loop {
        let limit = entries_max.max(1) - entries.len();
        let after = Some(&last[..]);
        let scan = Scan { space: Space::Data, prefix: &prefix, after, until, limit, bytes_max: LEAF_READ_BYTES };
        let page = engine.scan(scan).map_err(|error| StoreError::running(&error))?;
        let page_length = page.entries.len();
        for (at, (storage_key, record)) in page.entries.into_iter().enumerate() {
            let head = Head::decode(&storage_key, &record).map_err(|_| damaged_head(&storage_key))?;
            bytes += storage_key.len();
            last = storage_key.clone();
            entries.push((storage_key, head.digest));
            // After the page's last entry, only the page knows whether the leaf ends.
            if bytes >= bytes_max && at + 1 < page_length {
                return Ok(OpOutcome::Leaf { entries, end: false });
            }
        }
        if page.end || entries.len() >= entries_max || bytes >= bytes_max {
            return Ok(OpOutcome::Leaf { entries, end: page.end });
        }
    }
}

/// Reads records by their keys, and stops after the one that reaches `bytes_max`.
pub(super) fn by_keys(
    engine: &dyn EngineReader,
    counters: &Counters,
    keys: &[RecordKey],
    bytes_max: usize,
) -> Vec<(RecordKey, RecordFound)> {
    let mut found = Vec::new();
    let mut bytes = 0;
    for key in keys {
        let state = counting_damage(counters, own_state(engine, key));
        bytes += key.as_bytes().len();
        if let Ok(Some((set, _))) = &state {
            bytes += set.len();
        }
        found.push((key.clone(), state));
        if bytes >= bytes_max {
            break;
        }
    }
    found
}

/// The error names the record to mend, unless its key is damaged, too.
fn damaged_head(storage_key: &[u8]) -> StoreError {
    match RecordKey::decode(storage_key) {
        Ok(key) => corrupt(&key),
        Err(_) => damaged_key(storage_key),
    }
}
