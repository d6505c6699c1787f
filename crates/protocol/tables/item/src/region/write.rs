//! How a leader gives writes their write timestamps, and carries out [`RegionStep`]s. The numbers of rules are those of
//! docs/internals/REGIONS.md, "The rules".

use super::{FENCE, Fence, Generation, RegionStep, Round, RoundResponse, Version, WriteTimestamp};
use crate::{
    ConsumerKind, Draft, Error, IfDamaged, IndexKey, Item, Key, Response, TableId,
    clock::AGREE_US,
    draft::DraftExt,
    log::{
        CURSORS, Copying, Cursor, HEAD, LogState,
        write::{Appender, advance, load_state},
    },
    transaction::write::lock_blocking_write,
    write::{Cause, ItemChange, apply_change},
};

/// A write takes no further version once it stores this much.
const RECEIVE_BYTES: usize = 1 << 20;

/// The table's fence. For a table that never had regions this costs one lookup in memory.
pub(crate) fn load_fence<D: Draft>(draft: &mut D, table: TableId) -> Result<Option<Fence>, D::Failure> {
    if !draft.has_items(table.fence()) {
        return Ok(None);
    }
    draft.load(table.fence(), &FENCE)
}

fn load_tombstone<D: Draft>(draft: &mut D, table: TableId, key: &Key) -> Result<Option<WriteTimestamp>, D::Failure> {
    draft.load(table.tombstones(), key)
}

/// Gives a change its write timestamp, and stores or removes the item's tombstone (rules 1, 3 and 4).
pub(crate) fn assign_write_timestamp<D: Draft>(
    draft: &mut D,
    table: TableId,
    fence: &Fence,
    change: &mut ItemChange<'_>,
) -> Result<WriteTimestamp, D::Failure> {
    let key = change.key;
    let tombstone = if change.old.is_none() { load_tombstone(draft, table, key)? } else { None };
    let replaced_us = match &change.old {
        Some(item) => item.write_timestamp_us,
        None => tombstone.map_or(0, |tombstone| tombstone.us),
    };
    // An item from before the table had regions has the timestamp 1.
    let replaced_us = replaced_us.max(1);

    // A write has to beat what it replaces, even a tombstone that was dropped, and lies above the closed timestamp.
    let lowest_us = replaced_us.max(fence.forgotten_us).max(fence.closed_us).saturating_add(1);
    let now_us = draft.clock().us.max(lowest_us);
    let write_timestamp = match change.cause {
        Cause::Received(write_timestamp) | Cause::Revival(write_timestamp) => write_timestamp,
        Cause::Expiry => WriteTimestamp { us: replaced_us, kept_us: now_us },
        Cause::Write => WriteTimestamp::at(now_us),
        // The unlock may come long after the acknowledgement. The locks' time may be ahead, after wrong clocks.
        Cause::Commit { time_us, .. } => WriteTimestamp::at(time_us.clamp(lowest_us, now_us)),
    };

    if let Some(item) = &mut change.new {
        item.write_timestamp_us = write_timestamp.us;
        if tombstone.is_some() {
            draft.delete(table.tombstones(), key)?;
        }
    } else {
        draft.store(table.tombstones(), key, &write_timestamp)?;
    }
    Ok(write_timestamp)
}

/// Carries out a step.
pub(crate) fn execute<D: Draft>(draft: &mut D, table: TableId, step: &RegionStep) -> Result<Response, D::Failure> {
    match step {
        RegionStep::Round(round) => Ok(Response::RoundResponse(Box::new(apply_round(draft, table, round)?))),
        RegionStep::Receive { generation, versions } => receive(draft, table, *generation, versions),
        RegionStep::Forget(keys) => {
            drop_tombstones(draft, table, keys)?;
            Ok(Response::Forgotten)
        }
    }
}

/// Drops those of the tombstones that the low watermark has passed (rule 3).
fn drop_tombstones<D: Draft>(draft: &mut D, table: TableId, keys: &[Key]) -> Result<(), D::Failure> {
    let low_watermark_us = load_fence(draft, table)?.unwrap_or_default().low_watermark_us;
    for key in keys {
        if load_tombstone(draft, table, key)?.is_some_and(|tombstone| tombstone.kept_us <= low_watermark_us) {
            draft.delete(table.tombstones(), key)?;
        }
    }
    Ok(())
}

/// Raises the fence, and moves the cursors of the links.
fn apply_round<D: Draft>(draft: &mut D, table: TableId, round: &Round) -> Result<RoundResponse, D::Failure> {
    let stored_fence = load_fence(draft, table)?;
    let before = load_state(draft, table)?;
    let mut state = before.clone();
    let has_locks = draft.has_items(table.locks());

    let found = match stored_fence {
        Some(fence) if fence.generation >= round.generation => fence,
        older => begin_generation(&mut state, round, older),
    };
    if !round.applies_to(&found) {
        return Ok(RoundResponse { found, state: before, has_locks });
    }

    for cursor in &mut state.cursors.list {
        if round.links.iter().any(|progress| progress.link == cursor.consumer && progress.is_copied) {
            cursor.copying = Copying::Ended(found.start_position);
        }
    }
    let positions: Vec<_> = round.links.iter().map(|progress| (progress.link, progress.position)).collect();
    advance(draft, table.log(), &mut state, &positions)?;

    let fence = raised_fence(found, round);
    if stored_fence != Some(fence) {
        draft.store(table.fence(), &FENCE, &fence)?;
    }
    // A write looks for the fence only if the log has records, so the first round always stores them.
    let is_first_round = stored_fence.is_none();
    if is_first_round || state != before {
        draft.store(table.log(), &CURSORS, &state.cursors)?;
    }
    if is_first_round || state.head != before.head {
        draft.store(table.log(), &HEAD, &state.head)?;
    }
    Ok(RoundResponse { found, state, has_locks })
}

/// Within a generation a fence only rises, so a late or repeated round does no harm.
fn raised_fence(fence: Fence, round: &Round) -> Fence {
    let low_watermark_us = fence.low_watermark_us.max(round.low_watermark_us);
    Fence {
        closed_us: fence.closed_us.max(round.closed_timestamp_us),
        low_watermark_us,
        forgotten_us: fence.forgotten_us.max(low_watermark_us),
        is_closed: fence.is_closed || round.closes,
        ..fence
    }
}

/// Gives exactly the round's links a cursor. Each of them is owed a copy (rule 5). Returns the generation's first
/// fence.
fn begin_generation(state: &mut LogState, round: &Round, older: Option<Fence>) -> Fence {
    let last = state.highest_position();
    let mut link_cursors = Vec::with_capacity(round.links.len());
    for progress in &round.links {
        let position = state.cursor(progress.link).map_or(last, |cursor| cursor.position);
        link_cursors.push(Cursor { consumer: progress.link, position, copying: Copying::After(None) });
    }
    state.cursors.list.retain(|cursor| !cursor.consumer.is(ConsumerKind::Link));
    state.cursors.list.extend(link_cursors);
    state.head.last = last;
    state.head.is_on = state.cursors.need_entries();

    let forgotten_us = older.map_or(0, |fence| fence.forgotten_us);
    Fence { generation: round.generation, start_position: last, forgotten_us, ..Fence::default() }
}

/// What a partition does with another region's version.
enum Resolution {
    Take,
    Ignore,
    /// The version is the expiry of the present item. Only this region's own expiry may delete that.
    Revive,
}

/// Decides between a `received` version and the `present` one (rules 1, 3 and 4).
fn resolve_conflict(received: &Version, present: Option<&Version>, low_watermark_us: u64, now_us: u64) -> Resolution {
    // An item and its expiry have the same write timestamp.
    let of_same_write = present.filter(|present| present.write_timestamp.us == received.write_timestamp.us);

    // The low watermark does not count here: the tombstone shows that no later write has come.
    if of_same_write
        .is_some_and(|present| present.is_expiry() && undoes_expiry(received, present.write_timestamp, now_us))
    {
        return Resolution::Take;
    }

    // All regions have had such a write, and the tombstone that beat it may be dropped by now.
    let WriteTimestamp { us, kept_us } = received.write_timestamp;
    let happened_us = if received.value.is_some() { us } else { kept_us };
    if happened_us <= low_watermark_us {
        return Resolution::Ignore;
    }

    if received.is_expiry() && of_same_write.is_some_and(|present| present.value.is_some()) {
        Resolution::Revive
    } else if present.is_none_or(|present| received.beats(present)) {
        Resolution::Take
    } else {
        Resolution::Ignore
    }
}

/// Whether an item beats its own expiry: it answers that expiry, or a clock that is ahead has made the expiry.
fn undoes_expiry(version: &Version, expiry: WriteTimestamp, now_us: u64) -> bool {
    assert_eq!(version.write_timestamp.us, expiry.us, "the expiry is that of this very write");
    // An expiry is always later than its item, also if only the item's write timestamp is ahead.
    let is_early = expiry.kept_us > now_us.max(expiry.us).saturating_add(AGREE_US);
    version.value.is_some() && (version.write_timestamp.kept_us >= expiry.kept_us || is_early)
}

/// Takes the first of another region's versions, up to a locked item or a full write (rule 2).
fn receive<D: Draft>(
    draft: &mut D,
    table: TableId,
    generation: Generation,
    versions: &[(Version, Vec<IndexKey>)],
) -> Result<Response, D::Failure> {
    let mut log = Appender::open(draft, table)?;
    let low_watermark_us = match log.as_ref().and_then(|log| log.fence) {
        Some(fence) if fence.generation == generation => fence.low_watermark_us,
        _ => return Err(Error::OtherGeneration.into()),
    };

    let mut taken = 0;
    let mut bytes = 0;
    for (version, index_keys) in versions {
        let key = &version.key;
        match lock_blocking_write(draft, table, key)? {
            // Without any progress, the sender has to wait for the lock.
            Some(lock) if taken == 0 => return Ok(Response::Blocked { locks: vec![lock], is_all: true }),
            None if bytes < RECEIVE_BYTES => taken += 1,
            _ => break,
        }

        let old = draft.get(table, key, IfDamaged::Fail)?;
        let present = present_version(draft, table, key, old.as_ref())?;
        let change = match resolve_conflict(version, present.as_ref(), low_watermark_us, draft.clock().us) {
            Resolution::Ignore => continue,
            Resolution::Take => {
                let new = version.value.clone().map(|value| draft.new_item(value, index_keys.clone()));
                ItemChange { key, old, new, cause: Cause::Received(version.write_timestamp) }
            }
            Resolution::Revive => {
                let item = old.clone().expect("only an item is revived");
                let new = Some(Item { version: draft.position(), ..item });
                ItemChange { key, old, new, cause: Cause::Revival(version.write_timestamp) }
            }
        };
        bytes += version.bytes() + apply_change(draft, table, log.as_mut(), change)?;
    }
    Ok(Response::Received(taken))
}

/// The version of the `item`, or else that of the key's tombstone.
fn present_version<D: Draft>(
    draft: &mut D,
    table: TableId,
    key: &Key,
    item: Option<&Item>,
) -> Result<Option<Version>, D::Failure> {
    if let Some(item) = item {
        return Ok(Some(Version::of_item(key.clone(), item.clone())));
    }
    let tombstone = load_tombstone(draft, table, key)?;
    Ok(tombstone.map(|write_timestamp| Version { key: key.clone(), write_timestamp, value: None }))
}
