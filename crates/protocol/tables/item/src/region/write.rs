//! How a leader gives writes their write timestamps, and carries out [`RegionStep`]s.

use super::{FENCE, Fence, Generation, RegionStep, Round, Rounded, Version, WriteTimestamp};
use crate::{
    Draft, Error, IfDamaged, IndexKey, Item, Key, Reader, Response, TableId,
    clock::AGREE_US,
    log::{
        CURSORS, Copying, Cursor, HEAD, LogState, decode,
        write::{Appender, advance, load, store},
    },
    transaction::write::lock_on,
    write::{Cause, apply_change},
};

/// A write takes no further version once it stores this much.
const RECEIVE_BYTES: usize = 1 << 20;

/// For a table that never had regions this costs one lookup in memory.
pub(crate) fn fence<D: Draft>(draft: &mut D, table: TableId) -> Result<Option<Fence>, D::Failure> {
    if draft.count(table.fence()).items == 0 {
        return Ok(None);
    }
    Ok(draft.get(table.fence(), &FENCE, IfDamaged::Fail)?.map(decode).transpose()?)
}

fn tombstone<D: Draft>(draft: &mut D, table: TableId, key: &Key) -> Result<Option<WriteTimestamp>, D::Failure> {
    Ok(draft.get(table.tombstones(), key, IfDamaged::Fail)?.map(decode).transpose()?)
}

/// Gives a change its write timestamp, and stores or removes the item's tombstone (rules 1, 3 and 4).
pub(crate) fn date<D: Draft>(
    draft: &mut D,
    (table, fence): (TableId, &Fence),
    key: &Key,
    (old, new): (Option<&Item>, Option<&mut Item>),
    cause: Cause,
) -> Result<WriteTimestamp, D::Failure> {
    let buried = if old.is_none() { tombstone(draft, table, key)? } else { None };
    let old_us = old
        .map(|item| item.write_timestamp_us)
        .or(buried.map(|write_timestamp| write_timestamp.us))
        .unwrap_or(0)
        .max(1);
    let lowest_us = fence.closed_us.max(fence.forgotten_us).max(old_us).saturating_add(1);
    let now_us = draft.clock().us.max(lowest_us);
    let write_timestamp = match cause {
        Cause::Received(origin) | Cause::Revival(origin) => origin,
        Cause::Expiry => WriteTimestamp { us: old_us, kept_us: now_us },
        Cause::Write => WriteTimestamp::at(now_us),
        // The unlock may come long after the acknowledgement. The locks' time may be ahead, after wrong clocks.
        Cause::Commit { time_us, .. } => WriteTimestamp::at(time_us.clamp(lowest_us, now_us)),
    };
    let Some(item) = new else {
        return store(draft, table.tombstones(), key, &write_timestamp).map(|()| write_timestamp);
    };
    item.write_timestamp_us = write_timestamp.us;
    if buried.is_some() {
        draft.set(table.tombstones(), key, None)?;
    }
    Ok(write_timestamp)
}

pub(crate) fn act<D: Draft>(draft: &mut D, table: TableId, step: &RegionStep) -> Result<Response, D::Failure> {
    match step {
        RegionStep::Round(request) => Ok(Response::Rounded(Box::new(round(draft, table, request)?))),
        RegionStep::Receive { generation, versions } => receive(draft, table, *generation, versions),
        RegionStep::Forget(keys) => {
            let low_watermark_us = fence(draft, table)?.unwrap_or_default().low_watermark_us;
            for key in keys {
                if tombstone(draft, table, key)?
                    .is_some_and(|write_timestamp| write_timestamp.kept_us <= low_watermark_us)
                {
                    draft.set(table.tombstones(), key, None)?;
                }
            }
            Ok(Response::Forgotten)
        }
    }
}

fn round<D: Draft>(draft: &mut D, table: TableId, request: &Round) -> Result<Rounded, D::Failure> {
    let stored = fence(draft, table)?;
    let before = load(draft, table)?;
    let mut state = before.clone();
    let has_locks = draft.count(table.locks()).items > 0;
    let found = match stored {
        Some(found) if found.generation >= request.generation => found,
        older => {
            begin_generation(&mut state, request);
            let forgotten_us = older.map_or(0, |fence| fence.forgotten_us);
            Fence { generation: request.generation, noted: state.head.last, forgotten_us, ..Fence::default() }
        }
    };
    if !request.applies_to(&found) {
        return Ok(Rounded { found, state: before, has_locks });
    }
    let closed_us = found.closed_us.max(request.closed_timestamp_us);
    let low_watermark_us = found.low_watermark_us.max(request.low_watermark_us);
    let forgotten_us = found.forgotten_us.max(low_watermark_us);
    let is_closed = found.is_closed || request.closes;
    let fence = Fence { closed_us, low_watermark_us, forgotten_us, is_closed, ..found };
    for cursor in &mut state.cursors.list {
        if request.links.iter().any(|progress| progress.link == cursor.consumer && progress.is_copied) {
            cursor.copying = Copying::Ended(found.noted);
        }
    }
    advance(
        draft,
        table.log(),
        &mut state,
        &Vec::from_iter(request.links.iter().map(|progress| (progress.link, progress.position))),
    )?;
    if stored != Some(fence) {
        store(draft, table.fence(), &FENCE, &fence)?;
    }
    // A write looks for the fence only if the log has records.
    if stored.is_none() || state != before {
        store(draft, table.log(), &CURSORS, &state.cursors)?;
    }
    if stored.is_none() || state.head != before.head {
        store(draft, table.log(), &HEAD, &state.head)?;
    }
    Ok(Rounded { found, state, has_locks })
}

/// Gives exactly the round's links a cursor. Each of them is owed a copy (rule 5).
fn begin_generation(state: &mut LogState, request: &Round) {
    let last = state.highest_position();
    let position = |link| state.cursor(link).map_or(last, |cursor| cursor.position);
    let cursor = |link| Cursor { consumer: link, position: position(link), copying: Copying::After(None) };
    let links = Vec::from_iter(request.links.iter().map(|progress| cursor(progress.link)));
    state.cursors.list.retain(|cursor| !cursor.consumer.is(Reader::Link));
    state.cursors.list.extend(links);
    state.head.last = last;
    state.head.is_on = state.cursors.is_new || !state.cursors.list.is_empty();
}

/// What a partition does with another region's version.
enum Verdict {
    Take,
    Ignore,
    /// The version is the expiry of the present item. Only this region's own expiry may delete that.
    Revive,
}

/// Rules 1, 3 and 4.
fn judge(version: &Version, present: Option<&Version>, low_watermark_us: u64, now_us: u64) -> Verdict {
    let written_us = if version.value.is_some() { version.write_timestamp.us } else { version.write_timestamp.kept_us };
    let of_same_write = present.filter(|present| present.write_timestamp.us == version.write_timestamp.us);
    match of_same_write {
        // The low watermark does not count here: the tombstone shows that no later write has come.
        Some(present) if present.is_expiry() && undoes_expiry(version, present.write_timestamp, now_us) => {
            Verdict::Take
        }
        _ if written_us <= low_watermark_us => Verdict::Ignore,
        Some(present) if present.value.is_some() && version.is_expiry() => Verdict::Revive,
        _ if present.is_none_or(|present| version.beats(present)) => Verdict::Take,
        _ => Verdict::Ignore,
    }
}

/// Whether an item beats its own expiry: it answers that expiry, or a clock that is ahead has made the expiry.
fn undoes_expiry(version: &Version, expiry: WriteTimestamp, now_us: u64) -> bool {
    assert_eq!(version.write_timestamp.us, expiry.us);
    // An expiry is always later than its item, also if only the item's write timestamp is ahead.
    let is_early = expiry.kept_us > now_us.max(expiry.us).saturating_add(AGREE_US);
    version.value.is_some() && (version.write_timestamp.kept_us >= expiry.kept_us || is_early)
}

/// Rule 2.
fn receive<D: Draft>(
    draft: &mut D,
    table: TableId,
    generation: Generation,
    versions: &[(Version, Vec<IndexKey>)],
) -> Result<Response, D::Failure> {
    let mut log = Appender::open(draft, table)?;
    let fence = log.as_ref().and_then(|log| log.fence).filter(|fence| fence.generation == generation);
    let low_watermark_us = fence.ok_or(Error::OtherGeneration)?.low_watermark_us;
    let mut taken = 0;
    let mut bytes = 0;
    for (version @ Version { key, write_timestamp, value }, index_keys) in versions {
        match lock_on(draft, table, key)? {
            Some(lock) if taken == 0 => return Ok(Response::Blocked { locks: vec![lock], is_all: true }),
            None if bytes < RECEIVE_BYTES => taken += 1,
            _ => break,
        }
        let old = draft.get(table, key, IfDamaged::Fail)?;
        let present = match old.clone() {
            Some(item) => Some(Version::of_item(key.clone(), item)),
            None => tombstone(draft, table, key)?.map(|write_timestamp| Version {
                key: key.clone(),
                write_timestamp,
                value: None,
            }),
        };
        let (new, cause) = match judge(version, present.as_ref(), low_watermark_us, draft.clock().us) {
            Verdict::Ignore => continue,
            Verdict::Take => {
                let item = |value| Item { index_keys: index_keys.clone(), ..Item::new(draft.position(), value) };
                (value.clone().map(item), Cause::Received(*write_timestamp))
            }
            Verdict::Revive => {
                let item = old.clone().expect("only an item is revived");
                (Some(Item { version: draft.position(), ..item }), Cause::Revival(*write_timestamp))
            }
        };
        bytes += version.bytes() + apply_change(draft, table, log.as_mut(), key, [old, new], cause)?;
    }
    Ok(Response::Received(taken))
}
