//! The records of transactions, and the requests about them (docs/internals/TABLES.md, "Transactions").
//!
//! A [`Lock`] is an item of the table [`TableId::locks`], under the key of the item that it locks. The item itself does
//! not change until the unlock. A transaction's [`Decided`] is an item of [`TableId::DECISIONS`], under its name.

mod turns;
pub(crate) mod write;

use bytes::Bytes;

pub use self::turns::WriteTurns;
use crate::{Error, IndexKey, Item, Key, LogPosition, Mutation, TableId, enum_codec, log::decode, struct_codec};

/// The most bytes of keys and mutations in one transaction, and of new values and responses in one of its partitions.
pub const BYTES_MAX: usize = 5 << 20;

/// One run of a coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    /// The name of its transaction's decision. A client that repeats its call uses the same one.
    pub name: Bytes,
    /// A random number.
    pub id: u64,
    /// When it began by the cluster's clock, in milliseconds since 1970.
    pub began_ms: u64,
    /// A hash of the request. It shows if a client uses the same name for another request.
    pub request_hash: u128,
}

/// The record of a lock. Its version is the lock's *number*.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lock {
    /// The table of the locked item.
    pub table: TableId,
    /// The attempt of the transaction that holds the lock.
    pub attempt: Attempt,
    /// What a commit does to the item.
    pub pending: Pending,
    /// Its transaction's changes get this time or a later one. 0 if no table of its write is logged.
    pub time_us: u64,
}

/// What a commit does to an item.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Pending {
    /// Nothing. Such a lock delays no read.
    Keep,
    /// It deletes the item.
    Delete,
    /// It stores this.
    Put {
        /// The item's value if the transaction commits.
        value: Bytes,
        /// Its keys in local indexes.
        index_keys: Vec<IndexKey>,
    },
}

/// A lock, as it is reported to a request that meets it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Locked {
    /// The table of the locked item.
    pub table: TableId,
    /// The key of the locked item.
    pub key: Key,
    /// The lock's number.
    pub number: LogPosition,
    /// The attempt of the transaction that holds the lock.
    pub attempt: Attempt,
}

/// One item of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Intent {
    /// The table of the item to lock.
    pub table: TableId,
    /// The key of the item to lock.
    pub key: Key,
    /// Its condition and its change. `None` only keeps the item as it is.
    pub mutation: Option<Mutation>,
}

/// What a leader has found for an [`Intent`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// The item can be locked. This has the mutation's response.
    Fine(Bytes),
    /// The mutation refuses, with this response.
    Refused(Bytes),
    /// Another attempt has the item, or the writes that its lock has blocked have [their turn](WriteTurns).
    Taken(Locked),
}

/// The outcome of a transaction. It never changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Exactly these locks take effect: for each partition, their number.
    Commit(Vec<(u16, LogPosition)>),
    /// No lock does. With a reason for each item, or with none if another request has ended the transaction.
    Abort(Vec<Reason>),
}

/// An item's part in an abort.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    /// The item has not caused it.
    None,
    /// Another transaction had it.
    Conflict,
    /// Its mutation has refused, with this response.
    Refused(Bytes),
}

/// The record of a decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decided {
    /// The attempt that has decided. Its time is that of the last attempt that has asked.
    pub attempt: Attempt,
    /// Whether the transaction takes effect.
    pub verdict: Verdict,
    /// The time of all changes of a commit: the highest one of its locks.
    pub time_us: u64,
}

/// A step of a transaction. Each may be repeated, and ignores the request's table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Locks all items or none: [`Response::Locked`](crate::Response::Locked).
    Lock {
        /// The holder. If it asks again, it gets the same number.
        attempt: Attempt,
        /// Its items in this partition.
        intents: Vec<Intent>,
    },
    /// Stores a decision, unless there is one: [`Response::Decided`](crate::Response::Decided).
    Decide(Decided),
    /// Ends the first locks, as many as fit into a write: [`Response::Unlocked`](crate::Response::Unlocked).
    Unlock {
        /// The id of their holder.
        attempt: u64,
        /// Their number. An item that has another lock, or none, stays as it is.
        number: LogPosition,
        /// Whether they take effect.
        commit: bool,
        /// See [`Decided::time_us`].
        time_us: u64,
        /// The locked items.
        items: Vec<(TableId, Key)>,
    },
    /// Deletes decisions, each only if it still has this version.
    Forget {
        /// Their keys and versions.
        decisions: Vec<(Key, LogPosition)>,
        /// The partition creates no decision any more for an attempt that began up to this time.
        horizon_ms: u64,
    },
    /// Locks, commits and unlocks in one write. The partition has all items and the decision. The response is that to
    /// a lock, and with a number the items have changed. It is that to a decision if the attempt comes too late. After
    /// [`Error::Invalid`] the changes may only be too large for one write.
    AtOnce {
        /// The attempt that locks, decides and unlocks in one write.
        attempt: Attempt,
        /// All its items.
        intents: Vec<Intent>,
    },
}

struct_codec!(Attempt { name, id, began_ms, request_hash });
struct_codec!(Lock { table, attempt, pending; time_us });
struct_codec!(Locked { table, key, number, attempt });
struct_codec!(Intent { table, key, mutation });
struct_codec!(Decided { attempt, verdict; time_us });
enum_codec!(Pending { 1 => Keep, 2 => Delete, 3 => Put { value, index_keys } });
enum_codec!(Finding { 1 => Fine(response), 2 => Refused(response), 3 => Taken(lock) });
enum_codec!(Verdict { 1 => Commit(locks), 2 => Abort(reasons) });
enum_codec!(Reason { 1 => None, 2 => Conflict, 3 => Refused(response) });
enum_codec!(Step {
    1 => Lock { attempt, intents },
    2 => Decide(request),
    3 => Unlock { attempt, number, commit, time_us, items },
    4 => Forget { decisions, horizon_ms },
    5 => AtOnce { attempt, intents },
});

impl Attempt {
    /// The key of its decision.
    pub fn decision_key(&self) -> Key {
        Key { partition_key: self.name.clone(), sort_key: Bytes::new() }
    }
}

impl Locked {
    /// Reads the record of a lock. Also returns whether a commit would change the item.
    ///
    /// # Errors
    /// [`Error::NewerFormat`].
    pub fn of(key: Key, record: Item) -> Result<(Locked, bool), Error> {
        let number = record.version;
        let Lock { table, attempt, pending, .. } = decode(record)?;
        Ok((Locked { table, key, number, attempt }, pending != Pending::Keep))
    }
}

impl Intent {
    /// The bytes of its key and mutation.
    pub fn bytes(&self) -> usize {
        self.key.bytes() + self.mutation.as_ref().map_or(0, Mutation::bytes)
    }
}

impl Decided {
    /// The time at which a lock in this partition takes effect, if it does.
    pub fn commit_us(&self, partition: u16, attempt: &Attempt, number: LogPosition) -> Option<u64> {
        let is_named = matches!(&self.verdict, Verdict::Commit(locks) if locks.contains(&(partition, number)));
        (self.attempt.id == attempt.id && is_named).then_some(self.time_us)
    }
}
