//! Sends one step of a transaction to one partition. Steps are idempotent, so an unknown outcome is retried.

use dynamo_item::{
    Action, Error, Key, LogPosition, Request, Response, TableId, partition_of,
    transaction::{Decided, Step},
};

use crate::{Backend, DatabaseError, backend::eventual, error::Result};

/// Each try may take the time of a whole request.
const TRIES: usize = 3;

pub(super) fn request(partition: u16, step: Step) -> Request {
    eventual(partition, TableId::DECISIONS, Action::Transact(Box::new(step)))
}

/// After a failure other than [`Error::MayBeWritten`], no try has written anything.
pub(super) async fn send(backend: &dyn Backend, partition: u16, step: Step) -> Result<Response, Error> {
    let request = request(partition, step);
    for tries in 0..TRIES {
        match backend.request(request.clone()).await {
            Err(Error::MayBeWritten) => {}
            // An earlier try may have written, so this error would promise too much.
            Err(_) if tries > 0 => break,
            result => return result,
        }
    }
    Err(Error::MayBeWritten)
}

/// Proposes a decision, and returns the stored one, which may differ. `None` if the attempt is too old.
pub(super) async fn decide(backend: &dyn Backend, proposed: Decided) -> Result<Option<Decided>> {
    let partition = partition_of(backend.partitions(), &proposed.attempt.name);
    match send(backend, partition, Step::Decide(proposed)).await? {
        Response::Decided(decided) => Ok(decided.map(|decided| *decided)),
        _ => Err(DatabaseError::StrangeResponse),
    }
}

/// Ends locks of one number. With `commit_us` they take effect. Returns whether it has found all of them in place.
pub(super) async fn unlock(
    backend: &dyn Backend,
    partition: u16,
    attempt: u64,
    number: LogPosition,
    commit_us: Option<u64>,
    mut items: &[(TableId, Key)],
) -> Result<bool> {
    let mut found_all = true;
    let commit = commit_us.is_some();
    let time_us = commit_us.unwrap_or(0);
    // A leader may handle only some of the items in one write.
    while !items.is_empty() {
        let step = Step::Unlock { attempt, number, commit, time_us, items: items.to_vec() };
        let Response::Unlocked { passed: passed @ 1.., ended } = send(backend, partition, step).await? else {
            return Err(DatabaseError::StrangeResponse);
        };
        items = items.get(passed as usize..).unwrap_or_default();
        found_all = found_all && ended == passed;
    }
    Ok(found_all)
}
