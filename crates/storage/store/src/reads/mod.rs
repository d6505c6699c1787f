//! Serves a [`Read`] from the live engine or from a snapshot. Reads of one record are here. The others are in
//! [`records`], [`range`] and [`hints`].

mod hints;
mod range;
mod records;

use std::sync::atomic::Ordering;

use bytes::Bytes;
use dynamo_engine::{EngineReader, Space};
use dynamo_ring::NodeId;
use dynamo_version::{Mode, SiblingSet};
pub use range::RangeRead;

use crate::{
    counters::Counters,
    error::StoreError,
    key::{RecordKey, hint_key},
    live::Live,
    plan::{corrupt, decode, decode_unverified, node_meta_key},
    record::Record,
    store::{OpOutcome, Read},
    tables,
};

/// An encoded sibling set, and its digest.
type State = (Bytes, u64);

pub(crate) fn serve(engine: &dyn EngineReader, live: &Live, read: &Read) -> Result<OpOutcome, StoreError> {
    let response = match read {
        Read::State { key, hints, mode, epoch, digest_only } => {
            let found = state_with_hints(engine, key, hints, *mode);
            found.and_then(|found| state_response(live, key, found, *epoch, *digest_only))
        }
        Read::HintPage { target, after, limit } => hints::page(engine, *target, after.as_ref(), *limit),
        Read::Hint { target, key } => hints::state(engine, *target, key).map(OpOutcome::State),
        Read::Scan { partition, after, limit, bytes_max } => {
            records::page(engine, &live.counters, *partition, after.as_ref(), *limit, *bytes_max)
        }
        Read::Range(range) => range::read(engine, &live.counters, range),
        Read::Leaf { partition, leaf, after, entries_max, bytes_max } => {
            let shape = live.trees.shape();
            records::leaf(engine, shape, *partition, *leaf, after.as_deref(), *entries_max, *bytes_max)
        }
        Read::Records { keys, bytes_max } => {
            Ok(OpOutcome::Records(records::by_keys(engine, &live.counters, keys, *bytes_max)))
        }
        Read::HintsOf { partition } => hints::has_any_in(engine, *partition).map(OpOutcome::HintsOf),
        Read::Digests { keys } => {
            let digest = |key: &RecordKey| own_state(engine, key).ok().flatten().map(|(_, digest)| digest);
            Ok(OpOutcome::Digests(keys.iter().map(digest).collect()))
        }
        Read::Table(partition, read) => {
            tables::serve(engine, live, *partition, read).map(|outcome| OpOutcome::Table(Box::new(outcome)))
        }
        Read::Hinted => hints::hinted(engine, live).map(OpOutcome::Hinted),
        Read::Quarantine { after } => tables::quarantine::page(engine, after.as_deref()).map(OpOutcome::Quarantine),
        Read::Meta { key } => get(engine, Space::Meta, &node_meta_key(key)).map(OpOutcome::Meta),
    };
    counting_damage(&live.counters, response)
}

/// Answers a request without waiting. This works only for a single record that is in memory.
pub(crate) fn serve_from_memory(live: &Live, read: &Read) -> Option<Result<OpOutcome, StoreError>> {
    if let Read::Table(partition, read) = read {
        return Some(
            tables::serve_from_memory(live, *partition, read)?.map(|outcome| OpOutcome::Table(Box::new(outcome))),
        );
    }
    let Read::State { key, hints, epoch, digest_only, .. } = read else { return None };
    if !hints.is_empty() {
        return None;
    }
    let storage_key = key.as_bytes();
    let found = decode_unverified(storage_key, live.engine.cached(Space::Data, storage_key)?, key);
    let found = found.map(|Record { set, digest, .. }| Some((set, digest)));
    Some(counting_damage(
        &live.counters,
        found.and_then(|found| state_response(live, key, found, *epoch, *digest_only)),
    ))
}

fn counting_damage<T>(counters: &Counters, result: Result<T, StoreError>) -> Result<T, StoreError> {
    if matches!(result, Err(StoreError::Corrupt { .. })) {
        counters.corrupt.fetch_add(1, Ordering::Relaxed);
    }
    result
}

fn state_response(
    live: &Live,
    key: &RecordKey,
    found: Option<State>,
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

fn get(engine: &dyn EngineReader, space: Space, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
    engine.get(space, key).map_err(|error| StoreError::running(&error))
}

fn own_state(engine: &dyn EngineReader, key: &RecordKey) -> Result<Option<State>, StoreError> {
    let storage_key = key.as_bytes();
    get(engine, Space::Data, storage_key)?
        .map(|bytes| decode(storage_key, bytes, key).map(|Record { set, digest, .. }| (set, digest)))
        .transpose()
}

/// The node's own record, merged with its hints for these targets.
fn state_with_hints(
    engine: &dyn EngineReader,
    key: &RecordKey,
    hints: &[NodeId],
    mode: Mode,
) -> Result<Option<State>, StoreError> {
    let mut found = own_state(engine, key)?;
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

fn join(one: &Bytes, other: &Bytes, mode: Mode) -> Option<State> {
    let mut set = SiblingSet::decode(one.clone()).ok()?;
    set.merge(&SiblingSet::decode(other.clone()).ok()?, mode);
    let encoded = set.encode();
    let digest = SiblingSet::digest(&encoded);
    Some((encoded, digest))
}

/// The error for damage that names no record to mend.
fn damaged_key(storage_key: &[u8]) -> StoreError {
    StoreError::Corrupt { key: storage_key.escape_ascii().to_string(), record: None }
}
