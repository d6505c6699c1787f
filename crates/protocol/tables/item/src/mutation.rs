//! What a write does to an item. The leader evaluates a mutation, and its followers get only the resulting record.

use bytes::Bytes;

use crate::{Error, IndexKey, Item, Key, LogPosition, enum_codec};

/// A change that may depend on the item's present state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Mutation {
    /// Sets the value, if the condition holds.
    Put {
        /// The put happens only if the present item meets this.
        condition: Condition,
        /// The new value.
        value: Bytes,
    },
    /// Deletes the item, if the condition holds.
    Delete(Condition),
    /// Adds to a counter, which is an `i64` in decimal digits. A missing item counts as 0. The response is the new
    /// value. The item stays as it is if it is no counter, or if the sum would overflow.
    Add(i64),
    /// A change that the node's [`Evaluate`] function understands.
    Program(Bytes),
    /// Deletes the item because its time has passed, if it still has this version. It never leaves the leader's node.
    Expire(LogPosition),
}

/// What must hold for a write to happen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// Nothing.
    Always,
    /// The item does not exist.
    Absent,
    /// The item has this version.
    Version(LogPosition),
}

enum_codec!(Mutation {
    1 => Put { condition, value },
    2 => Delete(condition),
    3 => Add(amount),
    4 => Program(bytes),
    5 => Expire(version),
});
enum_codec!(Condition { 1 => Always, 2 => Absent, 3 => Version(position) });

/// Runs a [`Mutation::Program`] on an item. It runs on the thread that applies all of a node's writes. So it must be
/// pure and quick, and must not panic, whatever the bytes are.
pub type Evaluate = fn(program: &Bytes, item: Option<&Item>) -> Evaluated;

/// Whether a [`Mutation::Program`] never decides on [`Decision::Put`]. It must be pure, and must not panic either.
pub type IsDeletion = fn(program: &Bytes) -> bool;

/// The result of a mutation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Evaluated {
    /// What happens to the item.
    pub decision: Decision,
    /// What the client gets in [`Response::Written`](crate::Response::Written).
    pub response: Bytes,
}

/// What happens to an item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// It stays as it is, and the mutation has succeeded.
    Keep,
    /// It stays as it is, because a condition does not hold or the change is impossible. This cancels a transaction.
    Refuse,
    /// It gets a new value.
    Put {
        /// The value.
        value: Bytes,
        /// Its keys in local indexes.
        index_keys: Vec<IndexKey>,
    },
    /// It is deleted.
    Delete,
}

impl Mutation {
    /// Decides what happens to the item.
    pub fn evaluate(&self, item: Option<&Item>, evaluate: Evaluate) -> Evaluated {
        let put = |value: &Bytes| Decision::Put { value: value.clone(), index_keys: Vec::new() };
        let decision = match self {
            Mutation::Put { condition, value } if condition.holds(item) => put(value),
            Mutation::Delete(condition) if condition.holds(item) => Decision::Delete,
            Mutation::Expire(version) if Condition::Version(*version).holds(item) => Decision::Delete,
            Mutation::Put { .. } | Mutation::Delete(_) | Mutation::Expire(_) => Decision::Refuse,
            Mutation::Add(amount) => match add(item, *amount) {
                Some(response) => return Evaluated { decision: put(&response), response },
                None => Decision::Refuse,
            },
            Mutation::Program(program) => return evaluate(program, item),
        };
        Evaluated { decision, response: Bytes::new() }
    }

    /// The bytes of its value or program.
    pub fn bytes(&self) -> usize {
        match self {
            Mutation::Put { value: bytes, .. } | Mutation::Program(bytes) => bytes.len(),
            Mutation::Delete(_) | Mutation::Add(_) | Mutation::Expire(_) => 0,
        }
    }
}

impl Decision {
    /// The bytes of the new value. Fails if an index key is too long.
    pub(crate) fn checked_bytes(&self) -> Result<usize, Error> {
        let Decision::Put { value, index_keys } = self else { return Ok(0) };
        if index_keys.iter().any(|key| key.order.len() > Key::BYTES_MAX) {
            return Err(Error::Invalid);
        }
        Ok(value.len())
    }
}

impl Condition {
    fn holds(self, item: Option<&Item>) -> bool {
        match self {
            Condition::Always => true,
            Condition::Absent => item.is_none(),
            Condition::Version(version) => item.is_some_and(|item| item.version == version),
        }
    }
}

/// The counter's new value. `None` if the item is no counter, or if the sum would overflow.
fn add(item: Option<&Item>, amount: i64) -> Option<Bytes> {
    let counter: i64 = match item {
        Some(item) => std::str::from_utf8(&item.value).ok()?.trim().parse().ok()?,
        None => 0,
    };
    Some(counter.checked_add(amount)?.to_string().into())
}
