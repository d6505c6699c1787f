//! Reads a range of a partition's keys from the records and from the hints for all targets.

use bytes::Bytes;
use dynamo_engine::{EngineError, Reading, Scan, Space};
use dynamo_ring::Partition;

use super::{damaged_key, records::count_corrupt};
use crate::{
    counters::{Counters, Totals},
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

/// Reads hints before records, because a node that has become a replica merges its hints into its records.
pub(super) fn read(engine: &dyn Reading, counters: &Counters, range: &RangeRead) -> Result<OpOutcome, StoreError> {
    let failed = |error: EngineError| StoreError::running(&error);
    // Each source is a space, and the bytes that stand before the encoded keys in it.
    let mut sources = Vec::new();
    if range.hints {
        let targets = Totals::load(engine).map_err(failed)?.hints.into_keys();
        sources.extend(targets.map(|target| (Space::Hints, target_prefix(target).to_vec())));
    }
    if range.records {
        sources.push((Space::Data, Vec::new()));
    }
    let bytes_max = (range.bytes_max / sources.len().max(1)).max(1);
    let mut entries = Vec::new();
    let mut cut = None::<Bytes>;
    for (space, head) in sources {
        // No key is longer, so the shortened bound selects the same keys.
        let bound = |key: &[u8], tail: &[u8]| [&head, &key[..key.len().min(ENCODED_BYTES_MAX)], tail].concat();
        let prefix = bound(&partition_prefix(range.partition), &[]);
        let after = bound(&range.after, &[]);
        let until = cut.as_ref().or(range.until.as_ref()).map(|last| bound(last, &[0]));
        let after = Some(&after[..]);
        let until = until.as_deref();
        let page = engine.scan(Scan { space, prefix: &prefix, after, until, limit: usize::MAX, bytes_max });
        let page = page.map_err(failed)?;
        if let Some((last, _)) = page.entries.last().filter(|_| !page.end) {
            cut = Some(last.slice(head.len()..));
        }
        for (storage_key, body) in page.entries.into_iter().filter(|(_, body)| space == Space::Data || !body.is_empty())
        {
            let key = RecordKey::decode(&storage_key[head.len()..]).map_err(|_| damaged_key(&storage_key))?;
            let damaged = |_| if space == Space::Data { corrupt(&key) } else { damaged_key(&storage_key) };
            let state = Record::decode(&storage_key, body).map(|record| (record.set, record.digest)).map_err(damaged);
            count_corrupt(counters, &state);
            entries.push(ScanEntry { key, state });
        }
    }
    entries.retain(|entry| cut.as_ref().is_none_or(|cut| entry.key.as_bytes() <= cut));
    Ok(OpOutcome::Range { entries, cut })
}
