//! Reads of the hints that this node holds for others (§4.6).

use std::{collections::BTreeSet, sync::atomic::Ordering};

use dynamo_engine::{EngineReader, Scan, Space};
use dynamo_ring::{NodeId, Partition};

use super::{State, damaged_key, get, own_state};
use crate::{
    counters::Totals,
    error::StoreError,
    key::{RecordKey, hint_key, partition_of_hint, split_hint_key, target_partition_prefix, target_prefix},
    live::Live,
    plan::decode,
    record::Record,
    store::{HintEntry, Hinted, OpOutcome},
};

/// Bytes in one page of hints, keys and bodies together.
const PAGE_BYTES_MAX: usize = 4 << 20;

/// The nodes for which there are hints. The list is complete, because it is stored in the same batch as the hints.
pub(super) fn targets(engine: &dyn EngineReader) -> Result<impl Iterator<Item = NodeId> + use<>, StoreError> {
    let totals = Totals::load(engine).map_err(|error| StoreError::running(&error))?;
    Ok(totals.hints.into_keys())
}

/// The state that a hint delivers. For a note, that is the node's own record.
pub(super) fn state(engine: &dyn EngineReader, target: NodeId, key: &RecordKey) -> Result<Option<State>, StoreError> {
    let storage_key = hint_key(target, key);
    match get(engine, Space::Hints, &storage_key)? {
        None => Ok(None),
        Some(body) if body.is_empty() => own_state(engine, key),
        Some(body) => decode(&storage_key, body, key).map(|record| Some((record.set, record.digest))),
    }
}

pub(super) fn page(
    engine: &dyn EngineReader,
    target: NodeId,
    after: Option<&RecordKey>,
    limit: usize,
) -> Result<OpOutcome, StoreError> {
    let prefix = target_prefix(target);
    let after = after.map(|key| hint_key(target, key));
    let scan = Scan { after: after.as_deref(), limit, bytes_max: PAGE_BYTES_MAX, ..Scan::all(Space::Hints, &prefix) };
    let page = engine.scan(scan).map_err(|error| StoreError::running(&error))?;

    let mut entries = Vec::with_capacity(page.entries.len());
    for (storage_key, body) in page.entries {
        let (_, key) = split_hint_key(&storage_key).map_err(|_| damaged_key(&storage_key))?;
        let bytes = (storage_key.len() + body.len()) as u32;
        // A note has no digest, and neither has a damaged hint.
        let digest = Record::decode(&storage_key, body).map_or(0, |record| record.digest);
        entries.push(HintEntry { key, digest, bytes });
    }
    Ok(OpOutcome::Hints { entries, end: page.end })
}

/// Whether there is any hint for a key of the partition.
pub(super) fn has_any_in(engine: &dyn EngineReader, partition: Partition) -> Result<bool, StoreError> {
    for target in targets(engine)? {
        if first_partition(engine, &target_partition_prefix(target, partition), None)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(super) fn hinted(engine: &dyn EngineReader, live: &Live) -> Result<Hinted, StoreError> {
    // The counts come first. A hint that comes and goes after this then shows in the counts of the next read.
    let counts = live.hinted.iter().map(|(partition, count)| (partition, count.load(Ordering::Acquire)));
    let kept = counts.filter(|(_, count)| *count > 0).collect();

    let mut held = BTreeSet::new();
    for target in targets(engine)? {
        // Reads one hint of each partition, and skips to the next partition.
        let mut after = None;
        while let Some(partition) = first_partition(engine, &target_prefix(target), after)? {
            held.insert(partition);
            let Some(next) = partition.0.checked_add(1) else { break };
            after = Some(target_partition_prefix(target, Partition(next)));
        }
    }
    Ok(Hinted { stored_counts: kept, held })
}

/// The partition of the first hint that has this prefix, and lies behind `after`.
fn first_partition(
    engine: &dyn EngineReader,
    prefix: &[u8],
    after: Option<[u8; 18]>,
) -> Result<Option<Partition>, StoreError> {
    let after = after.as_ref().map(|after| &after[..]);
    let scan = Scan { space: Space::Hints, prefix, after, until: None, limit: 1, bytes_max: 1 };
    let page = engine.scan(scan).map_err(|error| StoreError::running(&error))?;
    Ok(page.entries.first().and_then(|(storage_key, _)| partition_of_hint(storage_key)))
}
