//! How the leader of a shard's partition takes records, and carries out [`ShardAction`]s.

use bytes::Bytes;

use super::{Chunk, Record, ShardAction, ShardState, chunk_key, state_key};
use crate::{
    Draft, Error, TableId,
    codec::Codec,
    draft::DraftExt,
    log::{GROUP, Shipment},
};

/// A chunk ends with the record that reaches this size.
const CHUNK_BYTES: usize = 128 << 10;

fn load_state<D: Draft>(draft: &mut D, stream: TableId, shard: u64) -> Result<Option<ShardState>, D::Failure> {
    draft.load(stream, &state_key(shard))
}

/// Takes shipments for one shard. It skips those that it has, so a late or repeated one does no harm.
pub(crate) fn deliver<D: Draft>(draft: &mut D, shipments: &[Shipment]) -> Result<(), D::Failure> {
    // A shipment names its shard by the key of the shard's state: see `Record::ship`.
    let Some(&Shipment { index: stream, put: Some((ref shard_key, _)), .. }) = shipments.first() else {
        return Err(Error::Invalid.into());
    };
    let shard = u64::decode(shard_key.partition_key.clone()).ok_or(Error::Invalid)?;
    if draft.is_dropped(stream) {
        return Ok(());
    }
    // Only closed shards are removed. Do not create a missing one, because no reader would look there.
    let mut state = load_state(draft, stream, shard)?.filter(|state| !state.is_closed).ok_or(Error::ShardClosed)?;

    let last_before = state.last;
    let mut chunk = Chunk { time_us: state.time_us.max(draft.clock().late_us), records: Vec::new() };
    let mut chunk_bytes = 0;
    // No earlier record is later than the last chunk.
    let mut record_time_us = state.time_us;
    for shipment in shipments {
        let record = match &shipment.put {
            Some((key, record)) if shipment.index == stream && key == shard_key => record,
            _ => return Err(Error::Invalid.into()),
        };
        if !state.advance_source(shipment.from, shipment.position) {
            continue;
        }

        chunk.records.push(with_ordered_time(record, &mut record_time_us, chunk.time_us)?);
        chunk_bytes += record.len();
        state.last += 1;
        state.bytes += record.len() as u64;

        // The next record would have another partition key, and no chunk spans two.
        let ends_group = (state.last + 1).is_multiple_of(GROUP);
        if chunk_bytes >= CHUNK_BYTES || ends_group {
            draft.store(stream, &chunk_key(shard, state.last), &chunk)?;
            chunk.records.clear();
            chunk_bytes = 0;
        }
    }

    if !chunk.records.is_empty() {
        draft.store(stream, &chunk_key(shard, state.last), &chunk)?;
    }
    if state.last > last_before {
        draft.store(stream, shard_key, &ShardState { time_us: chunk.time_us, ..state })?;
    }
    Ok(())
}

/// Returns an encoded record whose time lies between `previous_us` and `chunk_us`, and raises `previous_us` to it.
/// Readers sort by the time, so it must never fall.
fn with_ordered_time(encoded: &Bytes, previous_us: &mut u64, chunk_us: u64) -> Result<Bytes, Error> {
    let record = Record::decode(encoded.clone()).ok_or(Error::Invalid)?;
    let time_us = record.time_us.clamp(*previous_us, chunk_us);
    *previous_us = time_us;
    Ok(if time_us == record.time_us { encoded.clone() } else { Record { time_us, ..record }.encode() })
}

/// Carries out an action on a shard, and returns the shard's new state, if it exists.
pub(crate) fn execute<D: Draft>(
    draft: &mut D,
    stream: TableId,
    shard: u64,
    action: &ShardAction,
) -> Result<Option<ShardState>, D::Failure> {
    let before = load_state(draft, stream, shard)?;
    let after = match (action, before.clone()) {
        (ShardAction::Create(sources), None) => Some(ShardState { sources: sources.clone(), ..ShardState::default() }),
        (ShardAction::Close, Some(state)) => Some(ShardState { is_closed: true, ..state }),
        (ShardAction::Trim(chunks), Some(mut state)) => {
            for &chunk_end in chunks.iter().filter(|chunk_end| **chunk_end <= state.last) {
                draft.delete(stream, &chunk_key(shard, chunk_end))?;
                state.trimmed = state.trimmed.max(chunk_end);
            }
            Some(state)
        }
        (ShardAction::Remove, Some(state)) if state.is_closed && state.trimmed == state.last => None,
        // The action was repeated, or its condition does not hold.
        (_, unchanged) => unchanged,
    };

    if after != before {
        match &after {
            Some(state) => draft.store(stream, &state_key(shard), state)?,
            None => draft.delete(stream, &state_key(shard))?,
        }
    }
    Ok(after)
}
