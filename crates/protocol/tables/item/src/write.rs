//! How a leader turns a request into one write. A write may change several records of its partition, and each replica
//! that counts as complete has all of these changes or none (docs/internals/TABLES.md, "Replication", rule 12).

use crate::{
    Action, Condition, ConsumerKind, Decision, Draft, Error, Evaluate, Evaluated, IfDamaged, Item, Key, Mutation,
    PAGE_BYTES_MAX, Response, TableId,
    draft::DraftExt,
    log::{self, Change, write::Appender},
    region::{self, WriteTimestamp},
    stream,
    transaction::{self, write::lock_blocking_write},
};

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
            let (response, _) = mutate(draft, table, log.as_mut(), key, mutation, evaluate)?;
            Ok(response)
        }
        Action::WriteMany(writes) => write_many(draft, table, writes, evaluate),
        Action::Deliver { shipments, .. } => {
            if shipments.first().is_some_and(|first| first.index.is(ConsumerKind::Stream)) {
                stream::write::deliver(draft, shipments)?;
            } else {
                log::deliver::deliver(draft, shipments)?;
            }
            Ok(Response::Delivered)
        }
        Action::Log(action) => Ok(Response::Log(Box::new(log::write::execute(draft, table, action)?))),
        Action::Shard { id, change } => {
            Ok(Response::Shard(stream::write::execute(draft, table, *id, change)?.map(Box::new)))
        }
        Action::Resolve(resolve) => Ok(Response::Resolved(Box::new(log::archive::resolve(draft, resolve)?))),
        Action::Transact(step) => transaction::write::execute(draft, step, evaluate),
        Action::Region(step) => region::write::execute(draft, table, step),
        _ => Err(Error::Invalid.into()),
    }
}

fn write_many<D: Draft>(
    draft: &mut D,
    table: TableId,
    writes: &[(Key, Mutation)],
    evaluate: Evaluate,
) -> Result<Response, D::Failure> {
    let mut log = Appender::open(draft, table)?;
    let mut applied = Vec::with_capacity(writes.len());
    let mut bytes = 0;
    for (key, mutation) in writes {
        let (response, stored_bytes) = mutate(draft, table, log.as_mut(), key, mutation, evaluate)?;
        applied.push(matches!(response, Response::Written { applied: true, .. }));

        // A small program can make a large item, and the whole write has to fit into one message.
        bytes += key.bytes() + stored_bytes;
        if bytes > PAGE_BYTES_MAX as usize {
            return Err(Error::Invalid.into());
        }
    }
    Ok(Response::WrittenMany(applied))
}

/// Evaluates a mutation and applies its result. Returns the response, and the bytes of the values that it stores.
fn mutate<D: Draft>(
    draft: &mut D,
    table: TableId,
    log: Option<&mut Appender>,
    key: &Key,
    mutation: &Mutation,
    evaluate: Evaluate,
) -> Result<(Response, usize), D::Failure> {
    if let Some(lock) = lock_blocking_write(draft, table, key)? {
        return Ok((Response::Blocked { locks: vec![lock], is_all: true }, 0));
    }
    if let Some(log) = &log {
        log.check_open()?;
    }

    // Without another replica, an unconditional write is the only way to get rid of a damaged record. It can't do so in
    // a table with a log, because an index would keep the entry of the old value.
    let is_unconditional =
        matches!(mutation, Mutation::Put { condition: Condition::Always, .. } | Mutation::Delete(Condition::Always));
    let if_damaged = if is_unconditional && log.is_none() { IfDamaged::Ignore } else { IfDamaged::Fail };
    let old = draft.get(table, key, if_damaged)?;

    let Evaluated { decision, response } = mutation.evaluate(old.as_ref(), evaluate);
    let value_bytes = decision.checked_bytes()?;
    let new = match decision {
        Decision::Keep | Decision::Refuse => {
            return Ok((Response::Written { applied: false, version: old.map(|item| item.version), response }, 0));
        }
        Decision::Delete => None,
        Decision::Put { value, index_keys } => Some(draft.new_item(value, index_keys)),
    };

    let version = new.as_ref().map(|item| item.version);
    let cause = if matches!(mutation, Mutation::Expire(_)) { Cause::Expiry } else { Cause::Write };
    let logged_bytes = apply_change(draft, table, log, ItemChange { key, old, new, cause })?;
    Ok((Response::Written { applied: true, version, response }, value_bytes + logged_bytes))
}

/// The replacement of one item. `None` stands for an item that does not exist.
pub(crate) struct ItemChange<'a> {
    pub key: &'a Key,
    pub old: Option<Item>,
    pub new: Option<Item>,
    pub cause: Cause,
}

/// Why an item changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// A client's write outside of a transaction.
    Write,
    /// The item's time to live has passed.
    Expiry,
    /// The item stays as it is, and the links send it again with the write timestamp of this expiry.
    Revival(WriteTimestamp),
    /// Another region has made the change.
    Received(WriteTimestamp),
    /// An unlock. Its lock has had room in the log. Of a deleted table, only the log gets the change.
    Commit { time_us: u64, is_dropped: bool },
}

impl Cause {
    fn is_in_dropped_table(self) -> bool {
        matches!(self, Cause::Commit { is_dropped: true, .. })
    }
}

/// Replaces the old item by the new one, and logs that. Returns the bytes of the values in the log's entry.
pub(crate) fn apply_change<D: Draft>(
    draft: &mut D,
    table: TableId,
    log: Option<&mut Appender>,
    mut change: ItemChange<'_>,
) -> Result<usize, D::Failure> {
    let is_dropped = change.cause.is_in_dropped_table();
    let mut logged_bytes = 0;
    if let Some(log) = log {
        let write_timestamp = match &log.fence {
            Some(fence) if !is_dropped => {
                Some(region::write::assign_write_timestamp(draft, table, fence, &mut change)?)
            }
            _ => None,
        };
        if log.is_on() {
            logged_bytes = log_change(draft, log, &mut change, write_timestamp)?;
        }
    }

    if !is_dropped {
        draft.set(table, change.key, change.new)?;
    }
    Ok(logged_bytes)
}

/// Appends the entry of a change, if a consumer needs one, and returns the bytes of its values. It takes the old item.
fn log_change<D: Draft>(
    draft: &mut D,
    log: &mut Appender,
    change: &mut ItemChange<'_>,
    write_timestamp: Option<WriteTimestamp>,
) -> Result<usize, D::Failure> {
    let cause = change.cause;
    // Links send only entries with a write timestamp, so a received write is not sent on.
    let write_timestamp = if matches!(cause, Cause::Received(_)) { None } else { write_timestamp };
    let old = change.old.take().map(|item| item.value);
    let new = change.new.as_ref().map(|item| item.value.clone());
    // Other regions also need a write that keeps the value, or an earlier write there would beat it.
    if old == new && write_timestamp.is_none() && !cause.is_in_dropped_table() {
        return Ok(0);
    }

    let time_us = if let Cause::Commit { time_us, .. } = cause {
        time_us
    } else {
        log.check_room(draft)?;
        log.next_time(draft)?
    };
    let bytes = old.iter().chain(&new).map(|value| value.len()).sum();
    let is_expiry = cause == Cause::Expiry;
    log.append_change(draft, Change { key: change.key.clone(), old, new, time_us, is_expiry, write_timestamp })?;
    Ok(bytes)
}
