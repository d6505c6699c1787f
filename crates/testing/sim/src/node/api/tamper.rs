//! The known-bad variants of the catalog, of expiry, of global indexes, of streams, of the archive, of transactions and
//! of regions. Each falsifies requests or their results.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_dynamodb_server::evaluate;
use dynamo_item::{
    Action, Condition, ConsumerKind, Decision, Error, Item, Key, LogPosition, Mutation, Read, Request, Response,
    TableId,
    codec::Codec,
    log::{self, Change, Entry, LogAction},
    region::WriteTimestamp,
    stream::ShardAction,
    transaction::{Decided, Intent, Step, Verdict},
};

use super::Owner;
use crate::known_bad::{BadRegions, BadTable, KnownBad};

/// Marks the numbers of [`Tamper::extra`].
const EXTRA: u64 = 1 << 58;

#[derive(Default)]
pub(super) struct Tamper {
    /// The open requests whose results are of interest.
    watched: BTreeSet<u64>,
    /// The value that each item had in the last scan for a copy.
    scanned: BTreeMap<Key, Bytes>,
    /// Such values, for the open requests that read the items again.
    stale: BTreeMap<u64, Bytes>,
    /// What a falsified decision says, by request.
    requests: BTreeMap<u64, Decided>,
    /// The open requests for locks or for a decision.
    steps: BTreeMap<u64, (u16, Step)>,
    /// The attempts that have heard of a commit, whichever attempt has made it.
    committed: BTreeSet<u64>,
    /// Requests that the node makes in addition, each with a number of its own. It ignores their results.
    pub extra: Vec<(u64, Request)>,
}

/// The result of a request that is not sent at all. A client's call reads a log only to deliver its own writes, and
/// that of a copy only for a watermark.
pub(super) fn withheld(
    known_bad: Option<KnownBad>,
    owner: Owner,
    request: &Request,
) -> Option<Result<Response, Error>> {
    let lists_locks = request.table.is_locks() && matches!(request.action, Action::Scan { .. });
    let reads_log = request.table.is_log() && matches!(request.action, Action::Query(_));
    let nothing = || Ok(Response::Page { items: Vec::new(), end: true });
    match (known_bad?, owner) {
        (KnownBad::Table(BadTable::IndexIgnoresOwnWrites), Owner::Call(_)) => reads_log.then_some(Err(Error::TimedOut)),
        (KnownBad::WatermarkIgnoresLogs, Owner::Region(_)) => (reads_log || lists_locks).then(nothing),
        (KnownBad::WatermarkIgnoresLocks, Owner::Region(_)) => lists_locks.then(nothing),
        _ => None,
    }
}

impl Tamper {
    pub fn request(&mut self, known_bad: Option<KnownBad>, number: u64, request: &mut Request, now_us: u64) {
        match (known_bad, &mut request.action) {
            (Some(KnownBad::Regions(BadRegions::ExpiryIsDeletion)), Action::WriteMany(writes)) => {
                for (_, mutation) in writes {
                    let Mutation::Expire(version) = *mutation else { continue };
                    *mutation = Mutation::Delete(Condition::Version(version));
                }
            }
            (Some(KnownBad::Regions(_)), _) if request.table.is_log() => _ = self.watched.insert(number),
            _ => {}
        }
        let Some(KnownBad::Table(variant)) = known_bad else { return };
        match (variant, &mut request.action) {
            (BadTable::ExpiryUnconditional, Action::WriteMany(writes)) => {
                writes.iter_mut().for_each(|(_, mutation)| *mutation = Mutation::Delete(Condition::Always));
            }
            (BadTable::NoDropMarkers, _) if request.table.marks().is_some() => {
                request.table = TableId::of_bucket("elsewhere");
            }
            (BadTable::IndexTakesRepeats, Action::Deliver { shipments, .. }) => {
                shipments.iter_mut().zip(now_us << 16..).for_each(|(shipment, position)| shipment.position = position);
            }
            (BadTable::StreamTakesRepeats, Action::Deliver { shipments, .. }) => {
                let records = shipments.iter_mut().filter(|shipment| shipment.index.is(ConsumerKind::Stream));
                records.zip(now_us << 16..).for_each(|(shipment, position)| shipment.position = position);
            }
            (BadTable::StreamChildInheritsNothing, Action::Shard { change: ShardAction::Create(sources), .. }) => {
                sources.clear();
            }
            (BadTable::StreamParentStaysOpen, Action::Shard { change: change @ ShardAction::Close, .. }) => {
                *change = ShardAction::Trim(Vec::new());
            }
            (BadTable::StreamEndsEarly, Action::Shard { change: ShardAction::Close, .. }) => {
                self.watched.insert(number);
            }
            (BadTable::ArchiveIgnoresLocks, Action::Resolve(_)) => _ = self.watched.insert(number),
            (BadTable::IndexCursorAhead, Action::Log(action)) => {
                if let LogAction::Advance(positions) = &mut **action {
                    positions.iter_mut().for_each(|(_, position)| *position = u64::MAX);
                }
            }
            (BadTable::ReadsIgnoreLocks, action @ Action::Get(_)) if request.table.is_dynamodb() => {
                *action = Action::PastLocks(Box::new(Read::new(action.clone()).expect("it is a read")));
            }
            (BadTable::OneReading, Action::Get(_)) if request.table.is_dynamodb() => _ = self.watched.insert(number),
            (_, Action::Transact(step)) => self.step(variant, number, request.partition, step),
            (BadTable::ForgottenWhileLocked, Action::CountAll) if request.consistent => _ = self.watched.insert(number),
            (BadTable::IndexLogsNoOldValue, Action::Query(query))
                if request.table.is_log() && query.partition_key != log::HEAD.partition_key =>
            {
                self.watched.insert(number);
            }
            (BadTable::IndexSkipsFailed, Action::Deliver { .. }) => _ = self.watched.insert(number),
            (BadTable::IndexStaleCopy, Action::Get(key)) if request.table.is_dynamodb() => {
                self.stale.extend(self.scanned.remove(key).map(|value| (number, value)));
            }
            (BadTable::IndexStaleCopy, Action::Scan { size, .. }) if size.items == 512 => {
                _ = self.watched.insert(number)
            }
            _ => {}
        }
    }

    fn step(&mut self, variant: BadTable, number: u64, partition: u16, step: &mut Step) {
        match (variant, &mut *step) {
            (BadTable::ResolverDecidesAlone | BadTable::CoordinatorDecidesAlone, Step::Decide(request)) => {
                let is_resolver = request.verdict == Verdict::Abort(Vec::new());
                if is_resolver == (variant == BadTable::ResolverDecidesAlone) {
                    self.requests.insert(number, request.clone());
                }
            }
            (BadTable::ChecksUnlocked, Step::Lock { .. }) | (BadTable::AnyLockCounts, Step::Decide(_)) => {
                self.steps.insert(number, (partition, step.clone()));
            }
            (BadTable::DecidedTwice, Step::Decide(request)) => request.attempt.name = request.attempt.id.encode(),
            (BadTable::AnyLockCounts, Step::Unlock { attempt, commit, .. }) => {
                *commit |= self.committed.contains(attempt)
            }
            (BadTable::ArchiveOwnTimes, Step::Unlock { time_us, .. }) => *time_us += u64::from(partition),
            (BadTable::ArchiveSlowCommit, Step::Decide(request)) => {
                request.time_us = request.time_us.saturating_sub(1_000_000)
            }
            (BadTable::NoHorizon, Step::Forget { horizon_ms, .. }) => *horizon_ms = 0,
            _ => {}
        }
    }

    fn after_step(&mut self, number: u64, partition: u16, step: Step, response: &Response) {
        match (step, response) {
            (Step::Lock { attempt, intents }, Response::Locked { number: Some(lock), .. }) => {
                let items = intents.into_iter().filter(is_check).map(|intent| (intent.table, intent.key)).collect();
                let unlock = Step::Unlock { attempt: attempt.id, number: *lock, commit: false, time_us: 0, items };
                let table = TableId::DECISIONS;
                let action = Action::Transact(Box::new(unlock));
                self.extra.push((EXTRA | number, Request { partition, table, consistent: false, action }));
            }
            (Step::Decide(request), Response::Decided(Some(decided)))
                if matches!(decided.verdict, Verdict::Commit(_)) =>
            {
                self.committed.insert(request.attempt.id);
            }
            _ => {}
        }
    }

    pub fn result(&mut self, known_bad: Option<KnownBad>, number: u64, result: &mut Result<Response, Error>) {
        if let Some(KnownBad::Regions(variant)) =
            known_bad.filter(|bad| matches!(bad, KnownBad::Regions(_)) && self.watched.remove(&number))
        {
            match result {
                Ok(Response::Item(Some(record))) => falsify_write_timestamp(variant, record),
                Ok(Response::Page { items, .. }) => {
                    items.iter_mut().for_each(|(_, record)| falsify_write_timestamp(variant, record))
                }
                _ => {}
            }
        }
        let Some(KnownBad::Table(variant)) = known_bad else { return };
        if let Some(request) = self.requests.remove(&number) {
            *result = Ok(Response::Decided(Some(Box::new(request))));
        }
        if let (Some((partition, step)), Ok(response)) = (self.steps.remove(&number), &*result) {
            self.after_step(number, partition, step, response);
        }
        if let (Some(value), Ok(Response::Item(Some(item)))) = (self.stale.remove(&number), &mut *result) {
            item.value = value;
        }
        match (variant, self.watched.remove(&number), result) {
            (BadTable::OneReading, true, Ok(Response::Item(Some(item)))) => item.version = LogPosition::default(),
            (BadTable::ForgottenWhileLocked, true, result) => *result = Ok(Response::Counts(Vec::new())),
            (BadTable::IndexLogsNoOldValue, true, Ok(Response::Page { items, .. })) => {
                items.iter_mut().for_each(|(_, record)| drop_old_value(record));
            }
            (BadTable::StreamEndsEarly, true, Ok(Response::Shard(Some(state)))) => state.last /= 2,
            (BadTable::ArchiveIgnoresLocks, true, Ok(Response::Resolved(resolved))) => {
                resolved.logs.iter_mut().for_each(|log| log.has_locks = false);
            }
            (BadTable::IndexSkipsFailed, true, result) => *result = Ok(Response::Delivered),
            (BadTable::IndexStaleCopy, true, Ok(Response::Page { items, .. })) => {
                self.scanned.extend(items.iter().map(|(key, item)| (key.clone(), item.value.clone())));
            }
            _ => {}
        }
    }
}

/// Of the clients' mutations, only a check refuses a missing account.
fn is_check(intent: &Intent) -> bool {
    intent.mutation.as_ref().is_some_and(|mutation| mutation.evaluate(None, evaluate).decision == Decision::Refuse)
}

fn drop_old_value(record: &mut Item) {
    if let Ok(Entry::Changed(change)) = log::decode(record.clone()) {
        record.value = Entry::Changed(Change { old: None, ..change }).encode();
    }
}

fn falsify_write_timestamp(variant: BadRegions, record: &mut Item) {
    let Ok(Entry::Changed(mut change)) = log::decode(record.clone()) else { return };
    match (variant, &mut change.write_timestamp) {
        (BadRegions::OriginByClock, Some(write_timestamp)) if !change.is_expiry => {
            *write_timestamp = WriteTimestamp::at(change.time_us)
        }
        (BadRegions::SameNotSent, write_timestamp) if change.old == change.new => *write_timestamp = None,
        (BadRegions::ReceivedNotLogged, None) => change.old.clone_from(&change.new),
        _ => {}
    }
    record.value = Entry::Changed(change).encode();
}
