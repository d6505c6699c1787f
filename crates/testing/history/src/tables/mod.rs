//! What the clients of a table did and saw, and its checkers.
//!
//! Each item holds a number. Clients choose numbers so that no item has the same one twice. To check the end of a run,
//! add a consistent read of each item.
//!
//! | checker | what must hold |
//! | --- | --- |
//! | `linearizable` | each request takes effect at one moment between its beginning and its end |
//! | `refused` | a write that was refused never appears |
//! | `late-write` | a write of unknown outcome has taken effect by its end, or never does |
//! | `dirty-read` | an eventually consistent read shows a value that the item has really had |
//!
//! One search checks all four. If it fails, further searches with one rule relaxed find the checker's name.

mod search;

use std::collections::{BTreeMap, BTreeSet};

use self::search::first_unexplained;
use crate::Violation;

/// How many of the last failed writes are tried as the cause of a violation.
const SUSPECTS_MAX: usize = 64;

/// An item's number. `None` if the item does not exist.
pub type Value = Option<i64>;

/// What a client asks of an item.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Command {
    /// A consistent read.
    Get,
    /// An eventually consistent read.
    EventualGet,
    /// A put or a delete.
    Set(Value),
    /// A conditional put or delete.
    SetIf {
        /// The value that the item must have.
        expected: Value,
        /// Its new value.
        value: Value,
    },
    /// Adds to the number. A missing item counts as 0.
    Add(i64),
}

/// The result that the client got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TableCallOutcome {
    /// The request succeeded, and the item had this value afterwards.
    Done(Value),
    /// The condition did not hold.
    ConditionFailed,
    /// Nothing was read or written.
    Refused,
    /// The write may or may not have happened.
    Unknown,
}

/// One request to one item. A query counts as a read of each item in its range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Operation {
    /// The item's number in the run.
    pub item: u16,
    /// What the client has asked for.
    pub command: Command,
    /// What the client has learnt about it.
    pub outcome: TableCallOutcome,
    /// When the request began.
    pub began_us: u64,
    /// When it was answered. If the client has lost its coordinator, this is the request's deadline.
    pub ended_us: u64,
}

impl Command {
    /// Whether it may change the item.
    pub fn is_write(self) -> bool {
        !matches!(self, Command::Get | Command::EventualGet)
    }
}

impl Operation {
    fn has_failed(&self) -> bool {
        matches!(self.outcome, TableCallOutcome::Refused | TableCallOutcome::Unknown)
    }
}

impl std::fmt::Display for Operation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [began, ended] = [self.began_us, self.ended_us].map(|us| us as f64 / 1e6);
        write!(f, "{:?} with the outcome {:?} ({began:.6} to {ended:.6} s)", self.command, self.outcome)
    }
}

/// The first violation in the first item that has one.
pub fn check(operations: &[Operation]) -> Option<Violation> {
    let mut by_item: BTreeMap<u16, Vec<Operation>> = BTreeMap::new();
    for operation in operations {
        by_item.entry(operation.item).or_default().push(*operation);
    }
    by_item.into_iter().find_map(|(item, operations)| {
        let (checker, what) = check_item(&without_plain_reads(operations))?;
        Some(Violation::new(checker, None, format!("item-{item}: {what}")))
    })
}

/// Leaves out the eventually consistent reads of values that an earlier request has shown. This keeps the search short.
fn without_plain_reads(mut operations: Vec<Operation>) -> Vec<Operation> {
    let is_eventual = |operation: &Operation| operation.command == Command::EventualGet;
    operations.sort_by_key(|operation| if is_eventual(operation) { operation.ended_us } else { operation.began_us });
    let mut shown = BTreeSet::from([None]);
    operations.retain(|operation| match operation.outcome {
        TableCallOutcome::Done(value) => shown.insert(value) || !is_eventual(operation),
        _ => operation.command.is_write(),
    });
    operations
}

/// Returns the name of the checker that one item's history violates, and what is wrong.
fn check_item(operations: &[Operation]) -> Option<(&'static str, String)> {
    let stuck = first_unexplained(operations)?;

    // A relaxed history explains the violation if its search gets beyond the request at which this one is stuck.
    let explains = |changed: &[Operation]| first_unexplained(changed).is_none_or(|next| next.ended_us > stuck.ended_us);
    let mut consistent = operations.to_vec();
    consistent.retain(|operation| operation.command != Command::EventualGet);
    if explains(&consistent) {
        return Some(("dirty-read", format!("a read has shown a value that was never chosen: see {stuck}")));
    }

    // Lets one failed write after the other take effect at any later time.
    let failed = operations
        .iter()
        .enumerate()
        .filter(|(_, operation)| operation.has_failed() && operation.began_us <= stuck.ended_us);
    for (at, write) in failed.rev().take(SUSPECTS_MAX) {
        let mut relaxed = operations.to_vec();
        relaxed[at] = Operation { outcome: TableCallOutcome::Unknown, ended_us: u64::MAX, ..*write };
        if explains(&relaxed) {
            let checker = if write.outcome == TableCallOutcome::Refused { "refused" } else { "late-write" };
            return Some((checker, format!("{write} appears in {stuck}")));
        }
    }
    Some(("linearizable", format!("no order of the requests explains {stuck}")))
}
