//! Reads a range of a partition's keys from the records and from the hints for all targets.

use bytes::Bytes;
use dynamo_engine::{EngineReader, Scan, Space};
use dynamo_ring::Partition;

use super::{counting_damage, damaged_key, hints};
use crate::{
    counters::Counters,
    error::StoreError,
    key::{ENCODED_BYTES_MAX, RecordKey, partition_prefix, target_prefix},
    plan::corrupt,
    record::Record,
    store::{OpOutcome, ScanEntry},
};

/// What [`Read::Range`](crate::Read::Range) reads. The bounds are compared with encoded keys, and may be any bytes.
#[derive(Clone, Debug)]
pub struct RangeRead {
    /// Which partition.
    pub partition: Partition,
    /// Only keys greater than this.
    pub after: Bytes,
    /// Only keys up to and including this.
    pub until: Option<Bytes>,
    /// Whether to read the node's own records.
    pub records: bool,
    /// Whether to read its hints. Notes are left out, because they only refer to records.
    pub hints: bool,
    /// About how many bytes to read. At least one record is read, and one hint for each target.
    pub bytes_max: usize,
}

/// Where states are stored: among the records, or among the hints for one target.
struct Source {
    space: Space,
    /// The bytes that stand before each encoded key.
    head: Vec<u8>,
}

impl Source {
    /// The storage key for a bound of the range, followed by `tail`.
    fn bound(&self, key: &[u8], tail: &[u8]) -> Vec<u8> {
        // No key is longer, so the shortened bound selects the same keys.
        [&self.head, &key[..key.len().min(ENCODED_BYTES_MAX)], tail].concat()
    }

    fn entry(&self, storage_key: &[u8], body: Bytes, counters: &Counters) -> Result<ScanEntry, StoreError> {
        let key = RecordKey::decode(&storage_key[self.head.len()..]).map_err(|_| damaged_key(storage_key))?;
        let state = match Record::decode(storage_key, body) {
            Ok(record) => Ok((record.set, record.digest)),
            Err(_) if self.space == Space::Data => Err(corrupt(&key)),
            Err(_) => Err(damaged_key(storage_key)),
        };
        Ok(ScanEntry { key, state: counting_damage(counters, state) })
    }
}

/// Reads hints before records, because a node that has become a replica merges its hints into its records.
pub(super) fn read(engine: &dyn EngineReader, counters: &Counters, range: &RangeRead) -> Result<OpOutcome, StoreError> {
    let mut sources = Vec::new();
    if range.hints {
        for target in hints::targets(engine)? {
            sources.push(Source { space: Space::Hints, head: target_prefix(target).to_vec() });
        }
    }
    if range.records {
        sources.push(Source { space: Space::Data, head: Vec::new() });
    }

    let bytes_max = (range.bytes_max / sources.len().max(1)).max(1);
    let mut entries = Vec::new();
    // The last key that all sources so far have covered, if one of them has reached its limit on bytes.
    let mut cut: Option<Bytes> = None;
    for source in sources {
        let prefix = source.bound(&partition_prefix(range.partition), &[]);
        let after = source.bound(&range.after, &[]);
        // The range includes its last key, and a scan does not. The zero makes the next greater key.
        let until = cut.as_ref().or(range.until.as_ref()).map(|last| source.bound(last, &[0]));
        let scan = Scan { after: Some(&after), until: until.as_deref(), bytes_max, ..Scan::all(source.space, &prefix) };
        let page = engine.scan(scan).map_err(|error| StoreError::running(&error))?;
        if let Some(last) = page.resume_after() {
            cut = Some(last.slice(source.head.len()..));
        }
        for (storage_key, body) in page.entries {
            let is_note = source.space == Space::Hints && body.is_empty();
            if !is_note {
                entries.push(source.entry(&storage_key, body, counters)?);
            }
        }
    }

    // An earlier source may have read beyond the cut of a later one.
    entries.retain(|entry| cut.as_ref().is_none_or(|cut| entry.key.as_bytes() <= cut));
    Ok(OpOutcome::Range { entries, cut })
}
