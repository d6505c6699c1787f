//! How a leader carries out the [`Step`]s of transactions. docs/internals/TABLES.md ("Transactions") has the rules.

use bytes::Bytes;

use super::{Attempt, BYTES_MAX, Decided, Finding, Intent, Lock, Locked, Pending, Step, Verdict};
use crate::{
    Decision, Draft, Error, Evaluate, Evaluated, IfDamaged, Key, LogPosition, Response, TableId,
    draft::DraftExt,
    log::{decode, write::Appender},
    write::{Cause, ItemChange, apply_change},
};

/// The key of the partition's horizon, in [`TableId::HORIZONS`].
const HORIZON: Key = Key { partition_key: Bytes::from_static(b"horizon"), sort_key: Bytes::new() };
/// An unlock ends with the item that reaches this size.
const UNLOCK_BYTES: usize = 1 << 20;

/// Names the locks that one attempt has got in one write.
#[derive(Clone, Copy)]
struct LockId {
    attempt: u64,
    number: LogPosition,
}

/// How long locks are held.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Span {
    /// They end in the write that takes them, so they block nothing.
    OneWrite,
    SeveralWrites,
}

/// Carries out a step.
pub(crate) fn execute<D: Draft>(draft: &mut D, step: &Step, evaluate: Evaluate) -> Result<Response, D::Failure> {
    match step {
        Step::Lock { attempt, intents } => lock(draft, attempt, intents, evaluate, Span::SeveralWrites),
        Step::Decide(request) => Ok(Response::Decided(decide(draft, request)?.map(Box::new))),
        Step::Unlock { attempt, number, commit, time_us, items } => {
            unlock(draft, LockId { attempt: *attempt, number: *number }, commit.then_some(*time_us), items)
        }
        Step::Forget { decisions, horizon_ms } => {
            forget(draft, decisions, *horizon_ms)?;
            Ok(Response::Forgotten)
        }
        Step::AtOnce { attempt, intents } => commit_at_once(draft, attempt, intents, evaluate),
    }
}

/// The lock that blocks a plain write. The write then gets its turn before the next lock (rule 5).
pub(crate) fn lock_blocking_write<D: Draft>(
    draft: &mut D,
    table: TableId,
    key: &Key,
) -> Result<Option<Locked>, D::Failure> {
    let lock = lock_on(draft, table, key)?;
    let now_us = draft.clock().us;
    draft.with_turns(|turns| match &lock {
        Some(lock) => turns.note_blocked(lock, now_us),
        None => turns.note_passed(table, key, now_us),
    });
    Ok(lock)
}

/// The item's lock. While its table has none in the partition, this costs one lookup in memory.
fn lock_on<D: Draft>(draft: &mut D, table: TableId, key: &Key) -> Result<Option<Locked>, D::Failure> {
    if !table.is_dynamodb() || !draft.has_items(table.locks()) {
        return Ok(None);
    }
    let Some(record) = draft.get(table.locks(), key, IfDamaged::Fail)? else { return Ok(None) };
    let (lock, _) = Locked::of(key.clone(), record)?;
    Ok(Some(lock))
}

/// Locks all items, if none has another lock and all conditions hold (rule 1).
fn lock<D: Draft>(
    draft: &mut D,
    attempt: &Attempt,
    intents: &[Intent],
    evaluate: Evaluate,
    span: Span,
) -> Result<Response, D::Failure> {
    let mut locks = Vec::with_capacity(intents.len());
    for intent in intents {
        locks.push(lock_on(draft, intent.table, &intent.key)?);
    }
    // A repeated request finds its own locks, and gets the same response again.
    let own_number = number_if_all_own(&locks, attempt);
    if own_number.is_some() {
        locks.fill(None);
    } else if span == Span::SeveralWrites {
        // Only after the search for its own locks: an ended lock may be one that this attempt has given back.
        let now_us = draft.clock().us;
        for (lock, Intent { table, key, .. }) in locks.iter_mut().zip(intents).filter(|(lock, _)| lock.is_none()) {
            *lock = draft.with_turns(|turns| turns.ended_lock(*table, key, now_us));
        }
    }

    let Evaluation { findings, pendings } = evaluate_intents(draft, intents, locks, evaluate)?;
    if let Some(number) = own_number {
        let first: Option<Lock> = draft.load(intents[0].table.locks(), &intents[0].key)?;
        return Ok(Response::Locked { number: Some(number), findings, time_us: first.map_or(0, |lock| lock.time_us) });
    }
    if !findings.iter().all(|finding| matches!(finding, Finding::Fine(_))) {
        return Ok(Response::Locked { number: None, findings, time_us: 0 });
    }

    assert_eq!(pendings.len(), intents.len(), "a leader locks all items of a request, or none");
    let time_us = prepare_logs(draft, intents, &pendings)?;
    for (Intent { table, key, .. }, pending) in intents.iter().zip(pendings) {
        draft.store(table.locks(), key, &Lock { table: *table, attempt: attempt.clone(), pending, time_us })?;
    }
    Ok(Response::Locked { number: Some(draft.position()), findings, time_us })
}

/// The number of the locks, if the attempt has got all of them in one write. If it has only some of them, it is being
/// unlocked.
fn number_if_all_own(locks: &[Option<Locked>], attempt: &Attempt) -> Option<LogPosition> {
    let number = locks.first()?.as_ref()?.number;
    let is_own = |lock: &Locked| lock.attempt.id == attempt.id && lock.number == number;
    locks.iter().all(|lock| lock.as_ref().is_some_and(is_own)).then_some(number)
}

/// The result of evaluating intents.
struct Evaluation {
    /// One for each intent.
    findings: Vec<Finding>,
    /// One for each intent whose item has no other lock.
    pendings: Vec<Pending>,
}

/// Evaluates the mutation of each intent that has no lock in `foreign_locks`. It writes nothing.
fn evaluate_intents<D: Draft>(
    draft: &mut D,
    intents: &[Intent],
    foreign_locks: Vec<Option<Locked>>,
    evaluate: Evaluate,
) -> Result<Evaluation, D::Failure> {
    let mut findings = Vec::with_capacity(intents.len());
    let mut pendings = Vec::new();
    let mut bytes = 0;
    for (Intent { table, key, mutation }, foreign_lock) in intents.iter().zip(foreign_locks) {
        if draft.is_dropped(*table) {
            return Err(Error::Dropped.into());
        }
        if let Some(lock) = foreign_lock {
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
    Ok(Evaluation { findings, pendings })
}

/// Checks that the logs take the pending changes, because the unlock of a commit can't refuse them any more. Returns
/// the time for the locks, or 0 if no table is logged.
fn prepare_logs<D: Draft>(draft: &mut D, intents: &[Intent], pendings: &[Pending]) -> Result<u64, D::Failure> {
    let mut time_us = 0;
    for (intent, pending) in intents.iter().zip(pendings) {
        if *pending != Pending::Keep
            && let Some(log) = Appender::open(draft, intent.table)?
        {
            log.check_open()?;
            log.check_room(draft)?;
            time_us = time_us.max(log.next_time(draft)?);
        }
    }
    Ok(time_us)
}

/// An attempt that began up to this time gets no new decision (rule 8).
fn load_horizon_ms<D: Draft>(draft: &mut D) -> Result<u64, D::Failure> {
    Ok(draft.load(TableId::HORIZONS, &HORIZON)?.unwrap_or(0))
}

/// Stores a decision unless there is one, and returns the one that holds (rule 2). `None` if the attempt is too old:
/// its transaction may have had a decision that is forgotten.
fn decide<D: Draft>(draft: &mut D, request: &Decided) -> Result<Option<Decided>, D::Failure> {
    let key = request.attempt.decision_key();
    let began_ms = request.attempt.began_ms;
    let decided = match draft.load::<Decided>(TableId::DECISIONS, &key)? {
        Some(decided) if decided.attempt.began_ms >= began_ms => return Ok(Some(decided)),
        // This attempt loses its locks because of the decision. So the horizon has to pass it too.
        Some(decided) => Decided { attempt: Attempt { began_ms, ..decided.attempt }, ..decided },
        None if began_ms <= load_horizon_ms(draft)? => return Ok(None),
        None => request.clone(),
    };
    draft.store(TableId::DECISIONS, &key, &decided)?;
    Ok(Some(decided))
}

/// Ends the locks of the first items, as many as fit into a write (rule 4). `commit_us` is set if they take effect.
fn unlock<D: Draft>(
    draft: &mut D,
    id: LockId,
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
        let Some(lock) = remove_lock(draft, *table, key, id)? else { continue };
        ended += 1;
        if let Some(time_us) = commit_us {
            bytes += commit(draft, *table, key, lock.pending, time_us)?;
        }
    }
    Ok(Response::Unlocked { passed, ended })
}

/// Removes and returns the item's lock, if that is the one with this id. A late request may have locked the item again.
fn remove_lock<D: Draft>(draft: &mut D, table: TableId, key: &Key, id: LockId) -> Result<Option<Lock>, D::Failure> {
    let record = draft.get(table.locks(), key, IfDamaged::Fail)?;
    let Some(record) = record.filter(|record| record.version == id.number) else { return Ok(None) };
    let lock: Lock = decode(record)?;
    if lock.attempt.id != id.attempt {
        return Ok(None);
    }
    draft.delete(table.locks(), key)?;
    Ok(Some(lock))
}

/// Applies a lock's pending change, and returns the bytes of the values that this writes.
///
/// `time_us` is 0 if all locks are older than the logs. It stays so, and then every restore has the whole commit.
fn commit<D: Draft>(
    draft: &mut D,
    table: TableId,
    key: &Key,
    pending: Pending,
    time_us: u64,
) -> Result<usize, D::Failure> {
    let new = match pending {
        Pending::Keep => return Ok(0),
        Pending::Delete => None,
        Pending::Put { value, index_keys } => Some(draft.new_item(value, index_keys)),
    };

    let is_dropped = draft.is_dropped(table);
    let mut log = Appender::open(draft, table)?;
    if is_dropped {
        // The archive of a deleted table needs the change, or it would have half of the transaction.
        let is_archived = match &log {
            Some(log) => log.is_archived(draft)?,
            None => false,
        };
        if !is_archived {
            return Ok(0);
        }
    }

    // Only the log's entry needs the old value.
    let old = if log.is_some() { draft.get(table, key, IfDamaged::Fail)? } else { None };
    let bytes = old.iter().chain(&new).map(|item| item.value.len()).sum();
    apply_change(
        draft,
        table,
        log.as_mut(),
        ItemChange { key, old, new, cause: Cause::Commit { time_us, is_dropped } },
    )?;
    Ok(bytes)
}

/// Locks, decides and unlocks (rule 9). The three steps share one draft, so their locks never reach a disk.
fn commit_at_once<D: Draft>(
    draft: &mut D,
    attempt: &Attempt,
    intents: &[Intent],
    evaluate: Evaluate,
) -> Result<Response, D::Failure> {
    let commit_at = |time_us| Decided { attempt: attempt.clone(), verdict: Verdict::Commit(Vec::new()), time_us };

    // In these two cases `decide` stores no commit. It only reports the earlier decision, or that the attempt is too
    // old.
    let is_decided = draft.get(TableId::DECISIONS, &attempt.decision_key(), IfDamaged::Fail)?.is_some();
    if is_decided || attempt.began_ms <= load_horizon_ms(draft)? {
        return Ok(Response::Decided(decide(draft, &commit_at(0))?.map(Box::new)));
    }

    let locked = lock(draft, attempt, intents, evaluate, Span::OneWrite)?;
    let Response::Locked { number: Some(number), time_us, .. } = locked else { return Ok(locked) };
    decide(draft, &commit_at(time_us))?;
    let items: Vec<_> = intents.iter().map(|intent| (intent.table, intent.key.clone())).collect();
    let unlocked = unlock(draft, LockId { attempt: attempt.id, number: draft.position() }, Some(time_us), &items)?;

    // An error drops the whole draft. Some locks are left if the changes are too large for one write. The locks have an
    // older number if this request is late, and the attempt has gone on in three rounds.
    let are_all_unlocked = matches!(unlocked, Response::Unlocked { ended, .. } if ended as usize == items.len());
    if !are_all_unlocked || number != draft.position() {
        return Err(Error::Invalid.into());
    }
    Ok(locked)
}

/// Deletes decisions, and raises the horizon in the same write (rule 8).
fn forget<D: Draft>(draft: &mut D, decisions: &[(Key, LogPosition)], horizon_ms: u64) -> Result<(), D::Failure> {
    for (key, version) in decisions {
        if draft.get(TableId::DECISIONS, key, IfDamaged::Fail)?.is_some_and(|record| record.version == *version) {
            draft.delete(TableId::DECISIONS, key)?;
        }
    }
    if horizon_ms > load_horizon_ms(draft)? {
        draft.store(TableId::HORIZONS, &HORIZON, &horizon_ms)?;
    }
    Ok(())
}
