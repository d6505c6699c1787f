//! A request that meets a lock waits for it. After a second it takes the lock's coordinator for dead, and *resolves*
//! the lock: it asks for an abort, and unlocks as the decision says.

use dynamo_item::{
    Action, Error, LogPosition, PageSize, Read, Request, Response, TableId, log,
    transaction::{Decided, Lock, Locked, Pending, Verdict},
};
use futures_util::future::try_join_all;

use super::steps::{decide, unlock};
use crate::{Backend, DatabaseError, backend::ResponseExt, error::Result};

/// A lock that has stayed this long is resolved.
const RESOLVE_MS: u64 = 1000;
const PAUSE_MAX_MS: u64 = 8;
/// A request gives up after this time. Only a flood of other requests to its item gets it there.
const WAIT_MAX_MS: u64 = 20_000;
const LOCKS_PAGE: PageSize = PageSize { items: 256, bytes: 1 << 20 };

/// The state of one request that waits for locks.
#[derive(Default)]
pub(super) struct Waiter {
    /// The number of the oldest lock that has last blocked the request, and since when it has done so.
    blocker: Option<(LogPosition, u64)>,
    pause_ms: u64,
}

impl Waiter {
    /// Pauses, or resolves the locks.
    pub async fn wait(&mut self, backend: &dyn Backend, partition: u16, locks: &[Locked]) -> Result<()> {
        let now_ms = backend.now_ms();
        let oldest = locks.iter().map(|lock| lock.number).min().unwrap_or_default();
        let since_ms = match self.blocker {
            Some((number, since_ms)) if number == oldest => since_ms,
            _ => now_ms,
        };
        self.blocker = Some((oldest, since_ms));
        if now_ms >= since_ms + RESOLVE_MS && !locks.is_empty() {
            return resolve(backend, partition, locks).await;
        }
        // The pause is random, so that the same waiter does not come too late each time.
        self.pause_ms = PAUSE_MAX_MS.min(self.pause_ms + 1);
        backend.sleep(1 + backend.random() % self.pause_ms).await;
        Ok(())
    }
}

/// Ends locks of one partition. A transaction that has not committed yet is aborted.
pub(crate) async fn resolve(backend: &dyn Backend, partition: u16, locks: &[Locked]) -> Result<()> {
    let mut locks = Vec::from_iter(locks);
    locks.sort_unstable_by_key(|lock| (lock.number, lock.attempt.id));
    for group in locks.chunk_by(|one, next| (one.number, one.attempt.id) == (next.number, next.attempt.id)) {
        let Locked { attempt, number, .. } = group[0];
        let abort = Decided { attempt: attempt.clone(), verdict: Verdict::Abort(Vec::new()), time_us: 0 };
        let decided = decide(backend, abort).await?;
        // A decision is not forgotten while a lock that it commits exists.
        let commit = decided.and_then(|decided| decided.commit_us(partition, attempt, *number));
        let items: Vec<_> = group.iter().map(|lock| (lock.table, lock.key.clone())).collect();
        unlock(backend, partition, attempt.id, *number, commit, &items).await?;
    }
    Ok(())
}

/// All locks in a table of locks.
pub(crate) async fn locks_of(backend: &dyn Backend, partition: u16, table: TableId) -> Result<Vec<Locked>> {
    let mut locks: Vec<Locked> = Vec::new();
    loop {
        let action = Action::Scan { after: locks.last().map(|lock| lock.key.clone()), size: LOCKS_PAGE };
        let (records, end) = backend.request(Request { partition, table, consistent: true, action }).await.page()?;
        for (key, record) in records {
            locks.push(Locked::of(key, record)?.0);
        }
        if end {
            return Ok(locks);
        }
    }
}

/// Returns when the locks that a table has in a partition now have ended.
pub(crate) async fn outlast_locks(backend: &dyn Backend, partition: u16, table: TableId) -> Result<()> {
    let mut locks = locks_of(backend, partition, table.locks()).await?;
    let mut waiter = Waiter::default();
    while !have_all_ended(backend, partition, &mut locks).await? {
        waiter.wait(backend, partition, &locks).await?;
    }
    Ok(())
}

/// The times of a table's oldest lock that may change its item, and of its newest lock.
pub(crate) async fn lock_times_us(backend: &dyn Backend, partition: u16, table: TableId) -> Result<(u64, u64)> {
    let mut oldest_us = u64::MAX;
    let mut newest_us = 0;
    let mut after = None;
    loop {
        let action = Action::Scan { after: after.take(), size: LOCKS_PAGE };
        let request = Request { partition, table: table.locks(), consistent: true, action };
        let (records, end) = backend.request(request).await.page()?;
        for (key, record) in records {
            let lock: Lock = log::decode(record)?;
            if lock.pending != Pending::Keep {
                oldest_us = oldest_us.min(lock.time_us);
            }
            newest_us = newest_us.max(lock.time_us);
            after = Some(key);
        }
        if end {
            return Ok((oldest_us, newest_us));
        }
    }
}

/// Makes a request, and never returns [`Response::Blocked`]. A write waits until its item is free. A consistent read
/// waits for the locks that it finds at first: their transactions may have been acknowledged before it began.
pub async fn request_past_locks(backend: &dyn Backend, request: Request) -> Result<Response, Error> {
    if request.is_eventual() {
        return backend.request(request).await;
    }
    match backend.request(request.clone()).await {
        Ok(blocked @ Response::Blocked { .. }) => Box::pin(outlast(backend, request, blocked)).await,
        result => result,
    }
}

/// Repeats a blocked request until it gets through.
async fn outlast(backend: &dyn Backend, mut request: Request, mut response: Response) -> Result<Response, Error> {
    let mut waiter = Waiter::default();
    let until_ms = backend.now_ms() + WAIT_MAX_MS;
    let partition = request.partition;
    // The request itself has done nothing, whatever became of a step of the resolver.
    let as_unwritten = |error| match error {
        DatabaseError::Request(error) if error != Error::MayBeWritten => error,
        _ => Error::TimedOut,
    };
    while let Response::Blocked { mut locks, is_all } = response {
        if backend.now_ms() >= until_ms {
            return Err(Error::Overloaded);
        }
        waiter.wait(backend, partition, &locks).await.map_err(as_unwritten)?;
        if let Some(read) = Read::new(request.action.clone()) {
            while !have_all_ended(backend, partition, &mut locks).await.map_err(as_unwritten)? {
                waiter.wait(backend, partition, &locks).await.map_err(as_unwritten)?;
            }
            // If the response has listed all locks, any further ones are newer than the read, which may ignore them.
            if is_all {
                request.action = Action::PastLocks(Box::new(read));
            }
        }
        response = backend.request(request.clone()).await?;
    }
    Ok(response)
}

/// Whether all of these locks have ended. It checks them in batches, drops those that have ended, and stops after the
/// first batch with one that still exists.
async fn have_all_ended(backend: &dyn Backend, partition: u16, locks: &mut Vec<Locked>) -> Result<bool> {
    let exists = |lock: &Locked| {
        let table = lock.table.locks();
        let action = Action::Get(lock.key.clone());
        let number = lock.number;
        let response = backend.request(Request { partition, table, consistent: true, action });
        async move { Ok::<_, DatabaseError>(response.await.item()?.is_some_and(|record| record.version == number)) }
    };
    while !locks.is_empty() {
        let checks: Vec<_> = locks.iter().take(crate::backend::CONCURRENCY).map(exists).collect();
        let found = try_join_all(checks).await?;
        let mut found_each = found.iter();
        locks.retain(|_| found_each.next().is_none_or(|exists| *exists));
        if found.contains(&true) {
            return Ok(false);
        }
    }
    Ok(true)
}
