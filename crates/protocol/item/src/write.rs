//! How a leader turns a request into one write. A write may change several records of its partition, and each replica
//! that counts as complete has all of these changes or none (docs/internals/TABLES.md, rule 12).

use crate::{
    Action, Condition, Decision, Error, Evaluate, Item, Key, Mutation, PAGE_BYTES_MAX, Response, Stamp, TableId,
};

/// A write that the leader is making: its newest records, with the changes so far. After a failure the leader drops
/// the draft, so nothing is written.
pub trait Draft {
    /// Why a record can't be read.
    type Failure: From<Error>;

    /// The stamp that the write takes if it changes anything.
    fn stamp(&self) -> Stamp;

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

/// Carries out an [`Action::Write`] or an [`Action::WriteMany`].
pub fn write<D: Draft>(
    draft: &mut D,
    table: TableId,
    action: &Action,
    evaluate: Evaluate,
) -> Result<Response, D::Failure> {
    match action {
        Action::Write { key, mutation } => mutate(draft, table, key, mutation, evaluate).map(|(response, _)| response),
        Action::WriteMany(writes) => {
            let (mut applied, mut bytes) = (Vec::with_capacity(writes.len()), 0);
            for (key, mutation) in writes {
                let (response, stored) = mutate(draft, table, key, mutation, evaluate)?;
                applied.push(matches!(response, Response::Written { applied: true, .. }));
                // A small program can make a large item, and the whole write has to fit into one message.
                bytes += key.bytes() + stored;
                if bytes > PAGE_BYTES_MAX as usize {
                    return Err(Error::Invalid.into());
                }
            }
            Ok(Response::WrittenMany(applied))
        }
        _ => Err(Error::Invalid.into()),
    }
}

/// Returns the response, and the bytes of the new value.
fn mutate<D: Draft>(
    draft: &mut D,
    table: TableId,
    key: &Key,
    mutation: &Mutation,
    evaluate: Evaluate,
) -> Result<(Response, usize), D::Failure> {
    let if_damaged = match mutation {
        // Without another replica, this is the only way to get rid of a damaged record.
        Mutation::Put { condition: Condition::Always, .. } | Mutation::Delete(Condition::Always) => IfDamaged::Ignore,
        _ => IfDamaged::Fail,
    };
    let old = draft.get(table, key, if_damaged)?;
    let evaluated = mutation.evaluate(old.as_ref(), evaluate);
    let applied = evaluated.decision != Decision::Keep;
    let (version, bytes) = match evaluated.decision {
        Decision::Keep => (old.map(|item| item.version), 0),
        Decision::Delete => draft.set(table, key, None).map(|()| (None, 0))?,
        Decision::Put { index_keys, .. } if index_keys.iter().any(|key| key.order.len() > Key::BYTES_MAX) => {
            return Err(Error::Invalid.into());
        }
        Decision::Put { value, index_keys } => {
            let (version, bytes) = (draft.stamp(), value.len());
            draft.set(table, key, Some(Item { version, value, index_keys }))?;
            (Some(version), bytes)
        }
    };
    Ok((Response::Written { applied, version, answer: evaluated.answer }, bytes))
}
