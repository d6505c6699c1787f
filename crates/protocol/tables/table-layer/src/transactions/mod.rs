//! Transactions over the items of any DynamoDB tables. docs/internals/TABLES.md has the rules.
//!
//! | module | subject |
//! | --- | --- |
//! | `steps` | sends one step to one partition |
//! | `locking` | takes all locks of an attempt, without deadlocks |
//! | `coordinator` | a transaction that writes, and one that reads |
//! | `waiting` | how a request that meets a lock waits, and ends the lock of a dead coordinator |
//!
//! Two [tasks](crate::tasks) end the locks that no request meets, and forget old decisions.

mod coordinator;
mod locking;
mod steps;
mod waiting;

pub(crate) use self::waiting::{lock_times_us, locks_of, outlast_locks, resolve};
pub use self::{
    coordinator::{CallIdentity, Snapshot, WriteOutcome, read, write},
    waiting::request_past_locks,
};
