//! Searches for an order of one item's requests that explains all their results.
//!
//! It goes through the history once, and keeps all states that are possible so far. Its cost grows exponentially with
//! the number of writes that are open at once, and with the number of *guesses* in a row. A guess is a write of unknown
//! outcome that the search lets take effect. Most histories need few, so the search tries small limits first.

use std::collections::BTreeSet;

use super::{Command, Operation, TableCallOutcome, Value};

/// The limits for guesses in a row. Only the search without a limit can show that no order exists.
const GUESSES_MAX: [u8; 3] = [1, 2, 4];

/// One way in which the history so far may have gone.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    value: Value,
    /// The requests that have begun, and have not taken effect.
    pending: Vec<usize>,
    /// The guesses since a client has last seen the value. They are counted only under a limit.
    guesses: u8,
}

/// The first request at whose end no order is left.
pub(super) fn first_unexplained(operations: &[Operation]) -> Option<Operation> {
    for limit in GUESSES_MAX {
        search(operations, Some(limit))?;
    }
    search(operations, None)
}

fn search(operations: &[Operation], guesses_max: Option<u8>) -> Option<Operation> {
    let mut states = vec![State::default()];
    for Moment { is_end, at, .. } in moments(operations) {
        if !is_end {
            for state in &mut states {
                state.pending.push(at);
            }
            continue;
        }

        // At its end a request has taken effect. Only one of unknown outcome may be dropped instead.
        states = reachable(states, operations, guesses_max);
        if operations[at].outcome == TableCallOutcome::Unknown {
            for state in &mut states {
                state.pending.retain(|other| *other != at);
            }
        }
        states.retain(|state| !state.pending.contains(&at));
        if states.is_empty() {
            return Some(operations[at]);
        }
    }
    None
}

/// The beginning or the end of a request. At equal times, beginnings come first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Moment {
    time_us: u64,
    is_end: bool,
    /// The index of the request.
    at: usize,
}

/// The moments of all requests that were not refused, by time.
fn moments(operations: &[Operation]) -> BTreeSet<Moment> {
    let mut moments = BTreeSet::new();
    for (at, operation) in operations.iter().enumerate() {
        if operation.outcome == TableCallOutcome::Refused {
            continue;
        }
        // An eventually consistent read may take effect at any time before its end.
        let began_us = if operation.command == Command::EventualGet { 0 } else { operation.began_us };
        moments.insert(Moment { time_us: began_us, is_end: false, at });
        moments.insert(Moment { time_us: operation.ended_us, is_end: true, at });
    }
    moments
}

/// All states to which the pending requests can lead.
fn reachable(mut next: Vec<State>, operations: &[Operation], guesses_max: Option<u8>) -> Vec<State> {
    let mut found = BTreeSet::new();
    while let Some(mut state) = next.pop() {
        // A request that changes nothing takes effect as early as it can. That rules out no order.
        let only_reads = |operation: &Operation| {
            !operation.command.is_write() || operation.outcome == TableCallOutcome::ConditionFailed
        };
        state.pending.retain(|at| {
            let operation = &operations[*at];
            let takes_effect = only_reads(operation) && apply(operation, state.value).is_some();
            if takes_effect && matches!(operation.outcome, TableCallOutcome::Done(_)) {
                state.guesses = 0;
            }
            !takes_effect
        });
        if found.contains(&state) {
            continue;
        }

        // Each pending write that can take effect now leads to another state.
        next.extend(state.pending.iter().filter_map(|at| {
            let value = apply(&operations[*at], state.value)?;
            let guesses = match (operations[*at].outcome, guesses_max) {
                (TableCallOutcome::Unknown, Some(limit)) if state.guesses == limit => return None,
                (TableCallOutcome::Unknown, Some(_)) => state.guesses + 1,
                _ => 0,
            };
            let pending = state.pending.iter().copied().filter(|other| other != at).collect();
            Some(State { value, pending, guesses })
        }));
        found.insert(state);
    }
    found.into_iter().collect()
}

/// The item's value after the request, if the request can have its outcome now.
fn apply(operation: &Operation, before: Value) -> Option<Value> {
    let after = match operation.command {
        Command::Get | Command::EventualGet => before,
        Command::SetIf { expected, .. } if expected != before => {
            return (operation.outcome == TableCallOutcome::ConditionFailed).then_some(before);
        }
        Command::Set(value) | Command::SetIf { value, .. } => value,
        Command::Add(amount) => Some(before.unwrap_or(0).checked_add(amount)?),
    };
    [TableCallOutcome::Done(after), TableCallOutcome::Unknown].contains(&operation.outcome).then_some(after)
}
