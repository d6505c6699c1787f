//! How a leader carries out the [`Step`]s of transactions.

use bytes::Bytes;

use super::{Attempt, BYTES_MAX, Decided, Finding, Intent, Lock, Locked, Pending, Step, Verdict};
use crate::{
    Decision, Draft, Error, Evaluate, Evaluated, IfDamaged, Item, Key, LogPosition, Response, TableId,
    log::{
        decode,
        write::{Appender, store},
    },
    write::{Cause, apply_change},
};

const HORIZON: Key = Key { partition_key: Bytes::from_static(b"horizon"), sort_key: Bytes::new() };
/// An unlock ends with the item that reaches this size.
const UNLOCK_BYTES: usize = 1 << 20;

pub(crate) fn act<D: Draft>(draft: &mut D, step: &Step, evaluate: Evaluate) -> Result<Response, D::Failure> {
    match step {
        Step::Lock { attempt, intents } => lock(draft, attempt, intents, evaluate),
        Step::Decide(request) => Ok(Response::Decided(decide(draft, request)?.map(Box::new))),
        Step::Unlock { attempt, number, commit, time_us, items } => {
            unlock(draft, (*attempt, *number), commit.then_some(*time_us), items)
        }
        Step::Forget { decisions, horizon_ms } => forget(draft, decisions, *horizon_ms).map(|()| Response::Forgotten),
        Step::AtOnce { attempt, intents } => at_once(draft, attempt, intents, evaluate),
    }
}

/// The item's lock. While its table has none in the partition, this costs one lookup in memory.
pub(crate) fn lock_on<D: Draft>(draft: &mut D, table: TableId, key: &Key) -> Result<Option<Locked>, D::Failure> {
    if !table.is_dynamodb() || draft.count(table.locks()).items == 0 {
        return Ok(None);
    }
    let record = draft.get(table.locks(), key, IfDamaged::Fail)?;
    Ok(record.map(|record| Locked::of(key.clone(), record)).transpose()?.map(|(lock, _)| lock))
}

fn is_dropped(draft: &impl Draft, table: TableId) -> bool {
    draft.count(table.drop_marker()).items > 0
}

fn lock<D: Draft>(
    draft: &mut D,
    attempt: &Attempt,
    intents: &[Intent],
    evaluate: Evaluate,
) -> Result<Response, D::Failure> {
    let held = intents.iter().map(|intent| lock_on(draft, intent.table, &intent.key)).collect::<Result<Vec<_>, _>>()?;
    // Only an attempt that has all of them may have asked before. With some of them it is being unlocked.
    let own =
        |lock: &Option<Locked>| lock.as_ref().filter(|lock| lock.attempt.id == attempt.id).map(|lock| lock.number);
    let known = held.first().and_then(own).filter(|number| held.iter().all(|lock| own(lock) == Some(*number)));
    let mut findings = Vec::with_capacity(intents.len());
    let mut pendings = Vec::new();
    let mut bytes = 0;
    for (Intent { table, key, mutation }, held) in intents.iter().zip(held) {
        if is_dropped(draft, *table) {
            return Err(Error::Dropped.into());
        }
        if let Some(lock) = held.filter(|_| known.is_none()) {
            findings.push(Finding::Taken(lock));
            continue;
        }
        let Evaluated { decision, response } = match mutation {
            Some(mutation) => mutation.evaluate(draft.get(*table, key, IfDamaged::Fail)?.as_ref(), evaluate),
            None => Evaluated { decision: Decision::Keep, response: Bytes::new() },
        };
        bytes += key.bytes() + response.len() + decision.checked_bytes()?;
        if bytes > BYTES_MAX {
            return Err(Error::Invalid.into());
        }
        findings.push(if decision == Decision::Refuse { Finding::Refused(response) } else { Finding::Fine(response) });
        pendings.push(match decision {
            Decision::Keep | Decision::Refuse => Pending::Keep,
            Decision::Delete => Pending::Delete,
            Decision::Put { value, index_keys } => Pending::Put { value, index_keys },
        });
    }
    if let Some(Intent { table, key, .. }) = intents.first().filter(|_| known.is_some()) {
        let lock = draft.get(table.locks(), key, IfDamaged::Fail)?.map(decode::<Lock>).transpose()?;
        return Ok(Response::Locked { number: known, findings, time_us: lock.map_or(0, |lock| lock.time_us) });
    }
    if !findings.iter().all(|finding| matches!(finding, Finding::Fine(_))) {
        return Ok(Response::Locked { number: None, findings, time_us: 0 });
    }
    let mut time_us = 0;
    for (Intent { table, .. }, _) in intents.iter().zip(&pendings).filter(|(_, pending)| **pending != Pending::Keep) {
        if let Some(log) = Appender::open(draft, *table)? {
            log.check_open()?;
            log.check_room(draft)?;
            time_us = time_us.max(log.next_time(draft)?);
        }
    }
    for (Intent { table, key, .. }, pending) in intents.iter().zip(pendings) {
        store(draft, table.locks(), key, &Lock { table: *table, attempt: attempt.clone(), pending, time_us })?;
    }
    Ok(Response::Locked { number: Some(draft.position()), findings, time_us })
}

fn horizon<D: Draft>(draft: &mut D) -> Result<u64, D::Failure> {
    Ok(draft.get(TableId::HORIZONS, &HORIZON, IfDamaged::Fail)?.map_or(Ok(0), decode)?)
}

/// `None` if the attempt is too old: its transaction may have had a decision that is forgotten.
fn decide<D: Draft>(draft: &mut D, request: &Decided) -> Result<Option<Decided>, D::Failure> {
    let key = request.attempt.decision_key();
    let began_ms = request.attempt.began_ms;
    let decided = match draft.get(TableId::DECISIONS, &key, IfDamaged::Fail)?.map(decode::<Decided>).transpose()? {
        Some(decided) if decided.attempt.began_ms >= began_ms => return Ok(Some(decided)),
        // This attempt loses its locks because of the decision. So the horizon has to pass it too.
        Some(decided) => Decided { attempt: Attempt { began_ms, ..decided.attempt }, ..decided },
        None if began_ms <= horizon(draft)? => return Ok(None),
        None => request.clone(),
    };
    store(draft, TableId::DECISIONS, &key, &decided).map(|()| Some(decided))
}

/// `commit_us` is set if the locks take effect.
fn unlock<D: Draft>(
    draft: &mut D,
    (attempt, number): (u64, LogPosition),
    commit_us: Option<u64>,
    items: &[(TableId, Key)],
) -> Result<Response, D::Failure> {
    let mut passed = 0;
    let mut ended = 0;
    let mut bytes = 0;
    for (table, key) in items {
        if bytes >= UNLOCK_BYTES {
            break;
        }
        passed += 1;
        let record = draft.get(table.locks(), key, IfDamaged::Fail)?.filter(|record| record.version == number);
        let Some(lock) = record.map(decode::<Lock>).transpose()?.filter(|lock| lock.attempt.id == attempt) else {
            continue;
        };
        ended += 1;
        draft.set(table.locks(), key, None)?;
        // The time is 0 if all locks are older than the logs. It stays so, and then every restore has the whole commit.
        let (new, time_us) = match (lock.pending, commit_us) {
            (Pending::Keep, _) | (_, None) => continue,
            (Pending::Delete, Some(us)) => (None, us),
            (Pending::Put { value, index_keys }, Some(us)) => {
                (Some(Item { version: draft.position(), value, index_keys, write_timestamp_us: 0 }), us)
            }
        };
        let is_dropped = is_dropped(draft, *table);
        let mut log = Appender::open(draft, *table)?;
        // The archive of a deleted table needs the change, or it would have half of the transaction.
        if is_dropped && !log.as_ref().map_or(Ok(false), |log| log.is_archived(draft))? {
            continue;
        }
        let old = if log.is_some() { draft.get(*table, key, IfDamaged::Fail)? } else { None };
        bytes += old.iter().chain(&new).map(|item| item.value.len()).sum::<usize>();
        apply_change(draft, *table, log.as_mut(), key, [old, new], Cause::Commit { time_us, is_dropped })?;
    }
    Ok(Response::Unlocked { passed, ended })
}

/// The three steps share one draft, so their locks never reach a disk.
fn at_once<D: Draft>(
    draft: &mut D,
    attempt: &Attempt,
    intents: &[Intent],
    evaluate: Evaluate,
) -> Result<Response, D::Failure> {
    let request = |time_us| Decided { attempt: attempt.clone(), verdict: Verdict::Commit(Vec::new()), time_us };
    let is_decided = draft.get(TableId::DECISIONS, &attempt.decision_key(), IfDamaged::Fail)?.is_some();
    if is_decided || attempt.began_ms <= horizon(draft)? {
        return Ok(Response::Decided(decide(draft, &request(0))?.map(Box::new)));
    }
    let locked = lock(draft, attempt, intents, evaluate)?;
    let Response::Locked { number: Some(number), time_us, .. } = locked else { return Ok(locked) };
    decide(draft, &request(time_us))?;
    let items = Vec::from_iter(intents.iter().map(|intent| (intent.table, intent.key.clone())));
    // With an older number this request is late, and the attempt has gone on in three rounds.
    match unlock(draft, (attempt.id, draft.position()), Some(time_us), &items)? {
        Response::Unlocked { ended, .. } if ended as usize == items.len() && number == draft.position() => Ok(locked),
        _ => Err(Error::Invalid.into()),
    }
}

fn forget<D: Draft>(draft: &mut D, decisions: &[(Key, LogPosition)], horizon_ms: u64) -> Result<(), D::Failure> {
    for (key, version) in decisions {
        if draft.get(TableId::DECISIONS, key, IfDamaged::Fail)?.is_some_and(|record| record.version == *version) {
            draft.set(TableId::DECISIONS, key, None)?;
        }
    }
    if horizon_ms > horizon(draft)? { store(draft, TableId::HORIZONS, &HORIZON, &horizon_ms) } else { Ok(()) }
}
