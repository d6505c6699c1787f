//! How the leader of a shard's partition takes records, and carries out [`ShardAction`]s.

use super::{Chunk, Record, ShardAction, ShardState, chunk_key, state_key};
use crate::{
    Draft, Error, IfDamaged, TableId,
    codec::Codec,
    log::{GROUP, Shipment, decode, write::store},
};

/// A chunk ends with the record that reaches this size.
const CHUNK_BYTES: usize = 128 << 10;

fn load<D: Draft>(draft: &mut D, stream: TableId, shard: u64) -> Result<Option<ShardState>, D::Failure> {
    Ok(draft.get(stream, &state_key(shard), IfDamaged::Fail)?.map(decode).transpose()?)
}

/// Takes shipments for one shard. It skips those that it has, so a late or repeated one does no harm.
pub(crate) fn deliver<D: Draft>(draft: &mut D, shipments: &[Shipment]) -> Result<(), D::Failure> {
    let Some(Shipment { index: stream, put: Some((key, _)), .. }) = shipments.first() else {
        return Err(Error::Invalid.into());
    };
    let stream = *stream;
    let shard = u64::decode(key.partition_key.clone()).ok_or(Error::Invalid)?;
    if draft.count(stream.drop_marker()).items > 0 {
        return Ok(());
    }
    // Only closed shards are removed. Do not create a missing one, because no reader would look there.
    let mut state = load(draft, stream, shard)?.filter(|state| !state.is_closed).ok_or(Error::ShardClosed)?;
    let before = state.last;
    let time_us = state.time_us.max(draft.clock().late_us);
    let mut chunk = Chunk { time_us, records: Vec::new() };
    let mut bytes = 0;
    let mut last_us = state.time_us;
    for Shipment { index, from, position, put, .. } in shipments {
        let (_, record) = put.as_ref().filter(|(other, _)| *index == stream && other == key).ok_or(Error::Invalid)?;
        match state.sources.binary_search_by_key(from, |(partition, _)| *partition) {
            Ok(at) if *position <= state.sources[at].1 => continue,
            Ok(at) => state.sources[at].1 = *position,
            Err(at) => state.sources.insert(at, (*from, *position)),
        }
        // Readers sort by the time, so it never falls. No earlier record is later than the last chunk.
        let own = Record::decode(record.clone()).ok_or(Error::Invalid)?;
        last_us = own.time_us.clamp(last_us, time_us);
        let redated = (own.time_us != last_us).then(|| Record { time_us: last_us, ..own }.encode());
        chunk.records.push(redated.unwrap_or_else(|| record.clone()));
        state.last += 1;
        state.bytes = state.bytes + record.len() as u64;
        bytes = bytes + record.len();
        if bytes >= CHUNK_BYTES || (state.last + 1).is_multiple_of(GROUP) {
            store(draft, stream, &chunk_key(shard, state.last), &chunk)?;
            chunk.records = Vec::new();
            bytes = 0;
        }
    }
    if !chunk.records.is_empty() {
        store(draft, stream, &chunk_key(shard, state.last), &chunk)?;
    }
    if state.last > before { store(draft, stream, key, &ShardState { time_us, ..state }) } else { Ok(()) }
}

pub(crate) fn act<D: Draft>(
    draft: &mut D,
    stream: TableId,
    shard: u64,
    action: &ShardAction,
) -> Result<Option<ShardState>, D::Failure> {
    let before = load(draft, stream, shard)?;
    let after = match (action, before.clone()) {
        (ShardAction::Create(sources), None) => Some(ShardState { sources: sources.clone(), ..ShardState::default() }),
        (ShardAction::Close, Some(state)) => Some(ShardState { is_closed: true, ..state }),
        (ShardAction::Trim(chunks), Some(mut state)) => {
            for &last in chunks.iter().filter(|last| **last <= state.last) {
                draft.set(stream, &chunk_key(shard, last), None)?;
                state.trimmed = state.trimmed.max(last);
            }
            Some(state)
        }
        (ShardAction::Remove, Some(state)) if state.is_closed && state.trimmed == state.last => None,
        (_, same) => same,
    };
    match &after {
        _ if after == before => {}
        Some(state) => store(draft, stream, &state_key(shard), state)?,
        None => draft.set(stream, &state_key(shard), None)?,
    }
    Ok(after)
}
