//! Answers requests ([`Read`]) from the live engine or from a snapshot. Requests about single records and hints are
//! here, requests about many records in [`records`] and [`range`].

mod range;
mod records;

use std::{collections::BTreeSet, sync::atomic::Ordering};

use bytes::Bytes;
use dynamo_engine::{EngineError, Reading, Scan, Space};
use dynamo_ring::{NodeId, Partition};
use dynamo_version::{Mode, SiblingSet};
pub use range::RangeRead;

use crate::{
    counters::Totals,
    error::StoreError,
    key::{RecordKey, hint_key, partition_of_hint, split_hint_key, target_partition_prefix, target_prefix},
    live::Live,
    plan::{corrupt, decode, decode_checked, node_meta_key},
    record::Record,
    store::{HintEntry, Hinted, OpOutcome, Read},
    tables,
};

/// Bytes in one page of hints, keys and bodies together.
const HINT_PAGE_BYTES_MAX: usize = 4 << 20;

pub(crate) fn answer(engine: &dyn Reading, live: &Live, read: &Read) -> Result<OpOutcome, StoreError> {
    let response = match read {
        Read::State { key, hints, mode, epoch, digest_only } => {
            let found = state(engine, key, hints, *mode);
            found.and_then(|found| told(live, key, found, *epoch, *digest_only))
        }
        Read::HintPage { target, after, limit } => hint_page(engine, *target, after.as_ref(), *limit),
        Read::Hint { target, key } => hint(engine, *target, key).map(OpOutcome::State),
        Read::Scan { partition, after, limit, bytes_max } => {
            records::page(engine, &live.counters, *partition, after.as_ref(), *limit, *bytes_max)
        }
        Read::Range(range) => range::read(engine, &live.counters, range),
        Read::Leaf { partition, leaf, after, entries_max, bytes_max } => {
            let shape = live.trees.shape();
            records::leaf(engine, shape, *partition, *leaf, after.as_deref(), *entries_max, *bytes_max)
        }
        Read::Records { keys, bytes_max } => {
            Ok(OpOutcome::Records(records::several(engine, &live.counters, keys, *bytes_max)))
        }
        Read::HintsOf { partition } => hints_of(engine, *partition).map(OpOutcome::HintsOf),
        Read::Digests { keys } => {
            let digest = |key: &RecordKey| own(engine, key).ok().flatten().map(|(_, digest)| digest);
            Ok(OpOutcome::Digests(keys.iter().map(digest).collect()))
        }
        Read::Table(partition, read) => {
            tables::answer(engine, live, *partition, read).map(|outcome| OpOutcome::Table(Box::new(outcome)))
        }
        Read::Hinted => hinted(engine, live).map(OpOutcome::Hinted),
        Read::Quarantine { after } => tables::quarantine::page(engine, after.as_deref()).map(OpOutcome::Quarantine),
        Read::Meta { key } => get(engine, Space::Meta, &node_meta_key(key)).map(OpOutcome::Meta),
    };
    counted(live, response)
}

/// Answers a request without waiting. This works only for a single record that is in memory.
pub(crate) fn at_hand(live: &Live, read: &Read) -> Option<Result<OpOutcome, StoreError>> {
    if let Read::Table(partition, read) = read {
        return Some(tables::at_hand(live, *partition, read)?.map(|outcome| OpOutcome::Table(Box::new(outcome))));
    }
    let Read::State { key, hints, epoch, digest_only, .. } = read else { return None };
    if !hints.is_empty() {
        return None;
    }
    let storage_key = key.as_bytes();
    let found = decode_checked(storage_key, live.engine.at_hand(Space::Data, storage_key)?, key);
    let found = found.map(|Record { set, digest, .. }| Some((set, digest)));
    Some(counted(live, found.and_then(|found| told(live, key, found, *epoch, *digest_only))))
}

fn counted(live: &Live, response: Result<OpOutcome, StoreError>) -> Result<OpOutcome, StoreError> {
    if matches!(response, Err(StoreError::Corrupt { .. })) {
        live.counters.corrupt.fetch_add(1, Ordering::Relaxed);
    }
    response
}

fn told(
    live: &Live,
    key: &RecordKey,
    found: Option<(Bytes, u64)>,
    epoch: u64,
    digest_only: bool,
) -> Result<OpOutcome, StoreError> {
    check_fence(live, key, epoch)?;
    Ok(OpOutcome::State(found.map(|(set, digest)| (if digest_only { Bytes::new() } else { set }, digest))))
}

/// Called after the record was read. If the fence were checked first, a former replica could raise it and delete the
/// record before the read. The response would then wrongly be that the record never existed.
fn check_fence(live: &Live, key: &RecordKey, epoch: u64) -> Result<(), StoreError> {
    let fence = live.fences.of(key.partition());
    if epoch < fence { Err(StoreError::Sealed { fence }) } else { Ok(()) }
}

fn get(engine: &dyn Reading, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
    engine.get(space, key).map_err(|error| StoreError::running(&error))
}

fn own(engine: &dyn Reading, key: &RecordKey) -> Result<Option<(Bytes, u64)>, StoreError> {
    let storage_key = key.as_bytes();
    get(engine, Space::Data, storage_key)?
        .map(|bytes| decode(storage_key, bytes, key).map(|Record { set, digest, .. }| (set, digest)))
        .transpose()
}

fn state(
    engine: &dyn Reading,
    key: &RecordKey,
    hints: &[NodeId],
    mode: Mode,
) -> Result<Option<(Bytes, u64)>, StoreError> {
    let mut found = own(engine, key)?;
    for target in hints {
        let storage_key = hint_key(*target, key);
        let Some(body) = get(engine, Space::Hints, &storage_key)?.filter(|body| !body.is_empty()) else { continue };
        let held = decode(&storage_key, body, key)?;
        found = Some(match found {
            None => (held.set, held.digest),
            Some((set, digest)) if digest == held.digest => (set, digest),
            Some((set, _)) => join(&set, &held.set, mode).ok_or_else(|| corrupt(key))?,
        });
    }
    Ok(found)
}

fn join(one: &Bytes, other: &Bytes, mode: Mode) -> Option<(Bytes, u64)> {
    let mut set = SiblingSet::decode(one.clone()).ok()?;
    set.merge(&SiblingSet::decode(other.clone()).ok()?, mode);
    let encoded = set.encode();
    let digest = SiblingSet::digest(&encoded);
    Some((encoded, digest))
}

fn hint(engine: &dyn Reading, target: NodeId, key: &RecordKey) -> Result<Option<(Bytes, u64)>, StoreError> {
    let storage_key = hint_key(target, key);
    match get(engine, Space::Hints, &storage_key)? {
        None => Ok(None),
        Some(body) if body.is_empty() => own(engine, key),
        Some(body) => decode(&storage_key, body, key).map(|record| Some((record.set, record.digest))),
    }
}

fn hint_page(
    engine: &dyn Reading,
    target: NodeId,
    after: Option<&RecordKey>,
    limit: usize,
) -> Result<OpOutcome, StoreError> {
    let prefix = target_prefix(target);
    let after = after.map(|key| hint_key(target, key));
    let after = after.as_deref();
    let bytes_max = HINT_PAGE_BYTES_MAX;
    let scan = Scan { space: Space::Hints, prefix: &prefix, after, until: None, limit, bytes_max };
    let page = engine.scan(scan).map_err(|error| StoreError::running(&error))?;
    let mut entries = Vec::with_capacity(page.entries.len());
    for (storage_key, body) in page.entries {
        let Ok((_, key)) = split_hint_key(&storage_key) else {
            return Err(damaged_key(&storage_key));
        };
        let bytes = (storage_key.len() + body.len()) as u32;
        let digest = Record::decode(&storage_key, body).map_or(0, |record| record.digest);
        entries.push(HintEntry { key, digest, bytes });
    }
    Ok(OpOutcome::Hints { entries, end: page.end })
}

fn hints_of(engine: &dyn Reading, partition: Partition) -> Result<bool, StoreError> {
    let failed = |error: EngineError| StoreError::running(&error);
    // The list of targets is complete, because it is stored in the same batch as the hints.
    for target in Totals::load(engine).map_err(failed)?.hints.into_keys() {
        let prefix = target_partition_prefix(target, partition);
        let first = Scan { space: Space::Hints, prefix: &prefix, after: None, until: None, limit: 1, bytes_max: 1 };
        if !engine.scan(first).map_err(failed)?.entries.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reads the counts first. A hint that comes and goes in between then shows in the counts of the next look.
fn hinted(engine: &dyn Reading, live: &Live) -> Result<Hinted, StoreError> {
    let failed = |error: EngineError| StoreError::running(&error);
    let kept = live.hinted.iter().map(|(partition, kept)| (partition, kept.load(Ordering::Acquire)));
    let kept = kept.filter(|(_, kept)| *kept > 0).collect();
    let mut held = BTreeSet::new();
    for target in Totals::load(engine).map_err(failed)?.hints.into_keys() {
        let prefix = target_prefix(target);
        let mut after: Option<[u8; 18]> = None;
        loop {
            let after_bytes = after.as_ref().map(|after| &after[..]);
            let first =
                Scan { space: Space::Hints, prefix: &prefix, after: after_bytes, until: None, limit: 1, bytes_max: 1 };
            let page = engine.scan(first).map_err(failed)?;
            let Some(partition) = page.entries.first().and_then(|(storage_key, _)| partition_of_hint(storage_key))
            else {
                break;
            };
            held.insert(partition);
            let Some(next) = partition.0.checked_add(1) else { break };
            after = Some(target_partition_prefix(target, Partition(next)));
        }
    }
    Ok(Hinted { kept, held })
}

fn damaged_key(storage_key: &[u8]) -> StoreError {
    StoreError::Corrupt { key: storage_key.escape_ascii().to_string(), record: None }
}
