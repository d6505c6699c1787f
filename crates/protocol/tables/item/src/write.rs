//! How a leader turns a request into one write. A write may change several records of its partition, and each replica
//! that counts as complete has all of these changes or none (docs/internals/TABLES.md, rule 12).

use crate::{
    Action, Condition, Count, Decision, Error, Evaluate, Evaluated, Item, Key, LogPosition, Mutation, PAGE_BYTES_MAX,
    Reader, Response, TableId, WallClock,
    log::{self, Change, write::Appender},
    region::{self, WriteTimestamp},
    stream,
    transaction::{self, write::lock_on},
};

/// A write that the leader is making: its newest records, with the changes so far. After a failure the leader drops
/// the draft, so nothing is written.
pub trait Draft {
    /// Why a record can't be read.
    type Failure: From<Error>;

    /// The log position that the write takes if it changes anything.
    fn position(&self) -> LogPosition;

    /// The leader's time.
    fn clock(&self) -> WallClock;

    /// The size of a table in the partition, before this write. It needs no disk.
    fn count(&self, table: TableId) -> Count;

    /// Reads an item.
    fn get(&mut self, table: TableId, key: &Key, if_damaged: IfDamaged) -> Result<Option<Item>, Self::Failure>;

    /// Replaces an item. `None` deletes it.
    fn set(&mut self, table: TableId, key: &Key, item: Option<Item>) -> Result<(), Self::Failure>;
}

/// What a write does about a damaged record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IfDamaged {
    /// It fails.
    Fail,
    /// It takes the item for missing, because it replaces it anyway.
    Ignore,
}

/// Carries out an action that writes, except for a purge.
pub fn write<D: Draft>(
    draft: &mut D,
    table: TableId,
    action: &Action,
    evaluate: Evaluate,
) -> Result<Response, D::Failure> {
    match action {
        Action::Write { key, mutation } | Action::WriteOnce { key, mutation, .. } => {
            let mut log = Appender::open(draft, table)?;
            mutate(draft, table, log.as_mut(), key, mutation, evaluate).map(|(response, _)| response)
        }
        Action::WriteMany(writes) => {
            let mut applied = Vec::with_capacity(writes.len());
            let mut bytes = 0;
            let mut log = Appender::open(draft, table)?;
            for (key, mutation) in writes {
                let (response, stored) = mutate(draft, table, log.as_mut(), key, mutation, evaluate)?;
                applied.push(matches!(response, Response::Written { applied: true, .. }));
                // A small program can make a large item, and the whole write has to fit into one message.
                bytes += key.bytes() + stored;
                if bytes > PAGE_BYTES_MAX as usize {
                    return Err(Error::Invalid.into());
                }
            }
            Ok(Response::WrittenMany(applied))
        }
        Action::Log(action) => Ok(Response::Log(Box::new(log::write::act(draft, table, action)?))),
        Action::Deliver { shipments, .. } if shipments.first().is_some_and(|first| first.index.is(Reader::Stream)) => {
            stream::write::deliver(draft, shipments).map(|()| Response::Delivered)
        }
        Action::Shard { id, change } => {
            Ok(Response::Shard(stream::write::act(draft, table, *id, change)?.map(Box::new)))
        }
        Action::Deliver { shipments, .. } => log::deliver::deliver(draft, shipments).map(|()| Response::Delivered),
        Action::Resolve(resolve) => Ok(Response::Resolved(Box::new(log::archive::resolve(draft, resolve)?))),
        Action::Transact(step) => transaction::write::act(draft, step, evaluate),
        Action::Region(step) => region::write::act(draft, table, step),
        _ => Err(Error::Invalid.into()),
    }
}

/// Returns the response, and the bytes of the values that it stores.
fn mutate<D: Draft>(
    draft: &mut D,
    table: TableId,
    log: Option<&mut Appender>,
    key: &Key,
    mutation: &Mutation,
    evaluate: Evaluate,
) -> Result<(Response, usize), D::Failure> {
    if let Some(lock) = lock_on(draft, table, key)? {
        return Ok((Response::Blocked { locks: vec![lock], is_all: true }, 0));
    }
    log.as_ref().map_or(Ok(()), |log| log.check_open())?;
    let if_damaged = match mutation {
        // An index would keep the entry of the old value.
        _ if log.is_some() => IfDamaged::Fail,
        // Without another replica, this is the only way to get rid of a damaged record.
        Mutation::Put { condition: Condition::Always, .. } | Mutation::Delete(Condition::Always) => IfDamaged::Ignore,
        _ => IfDamaged::Fail,
    };
    let old = draft.get(table, key, if_damaged)?;
    let Evaluated { decision, response } = mutation.evaluate(old.as_ref(), evaluate);
    let bytes = decision.checked_bytes()?;
    let new = match decision {
        Decision::Keep | Decision::Refuse => {
            return Ok((Response::Written { applied: false, version: old.map(|item| item.version), response }, 0));
        }
        Decision::Delete => None,
        Decision::Put { value, index_keys } => {
            Some(Item { version: draft.position(), value, index_keys, write_timestamp_us: 0 })
        }
    };
    let version = new.as_ref().map(|item| item.version);
    let cause = if matches!(mutation, Mutation::Expire(_)) { Cause::Expiry } else { Cause::Write };
    let logged = apply_change(draft, table, log, key, [old, new], cause)?;
    Ok((Response::Written { applied: true, version, response }, bytes + logged))
}

/// Why an item changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    Write,
    Expiry,
    /// The item stays as it is, and the links send it again with the write timestamp of this expiry.
    Revival(WriteTimestamp),
    /// Another region has made the change.
    Received(WriteTimestamp),
    /// An unlock. Its lock has had room in the log. Of a deleted table, only the log gets the change.
    Commit {
        time_us: u64,
        is_dropped: bool,
    },
}

/// Replaces the old item by the new one, and logs that. Returns the bytes of the values in the log's entry.
pub(crate) fn apply_change<D: Draft>(
    draft: &mut D,
    table: TableId,
    log: Option<&mut Appender>,
    key: &Key,
    [old, mut new]: [Option<Item>; 2],
    cause: Cause,
) -> Result<usize, D::Failure> {
    let is_dropped = matches!(cause, Cause::Commit { is_dropped: true, .. });
    let mut bytes = 0;
    if let Some(log) = log {
        let date = |fence| region::write::date(draft, (table, &fence), key, (old.as_ref(), new.as_mut()), cause);
        let write_timestamp = log.fence.filter(|_| !is_dropped).map(date).transpose()?;
        let origin = write_timestamp.filter(|_| !matches!(cause, Cause::Received(_)));
        let old = old.map(|item| item.value);
        let new = new.as_ref().map(|item| item.value.clone());
        if log.is_on() && (old != new || is_dropped || origin.is_some()) {
            bytes = old.iter().chain(&new).map(|value| value.len()).sum();
            let time_us = match cause {
                Cause::Commit { time_us, .. } => time_us,
                _ => log.check_room(draft).and_then(|()| log.next_time(draft))?,
            };
            let is_expiry = cause == Cause::Expiry;
            log.append_change(
                draft,
                Change { key: key.clone(), old, new, time_us, is_expiry, write_timestamp: origin },
            )?;
        }
    }
    if is_dropped { Ok(bytes) } else { draft.set(table, key, new).map(|()| bytes) }
}
