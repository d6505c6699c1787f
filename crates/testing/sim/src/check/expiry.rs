//! The checker `expiry`: an item is deleted after its time to live, and never before.
//!
//! Clients put sessions that expire soon. `Prolong` gives a session another day, on the condition that it exists.

use dynamo_history::tables::TableCallOutcome;

use crate::{
    api_client::{CallRecord, SESSION_SECONDS},
    api_plan::CallKind,
    history::Violation,
};

/// `last` are the reads at the end of the run, long after the last session's time.
pub fn check_expiry(calls: &[CallRecord], last: &[CallRecord]) -> Option<Violation> {
    let what = expired_early(calls).or_else(|| last.iter().find_map(|read| check_last_read(calls, read)))?;
    Some(Violation::new("expiry", None, what))
}

fn calls_about(calls: &[CallRecord], kind: CallKind, item: u16) -> impl Iterator<Item = &CallRecord> {
    calls.iter().filter(move |called| called.call.what == kind && called.call.item == item)
}

fn has_succeeded(called: &CallRecord) -> bool {
    matches!(called.outcome, TableCallOutcome::Done(_))
}

/// Finds a `Prolong` that missed its session, although it ran wholly within the session's lifetime.
fn expired_early(calls: &[CallRecord]) -> Option<String> {
    for prolong in calls {
        if prolong.call.what != CallKind::Prolong || prolong.outcome != TableCallOutcome::ConditionFailed {
            continue;
        }
        let was_alive = calls_about(calls, CallKind::OpenSession, prolong.call.item).any(|open| {
            has_succeeded(open)
                && open.ended_us < prolong.began_us
                && prolong.ended_us < open.began_us + SESSION_SECONDS * 1_000_000
        });
        if was_alive {
            return Some(format!("session {} was gone before its time", prolong.call.item));
        }
    }
    None
}

/// In the end a session exists if it was prolonged, and only then.
fn check_last_read(calls: &[CallRecord], read: &CallRecord) -> Option<String> {
    if read.call.what != CallKind::GetSession {
        return None;
    }
    let item = read.call.item;
    let prolongs = || calls_about(calls, CallKind::Prolong, item);
    let is_prolonged = prolongs().any(has_succeeded);
    let may_be_prolonged = is_prolonged || prolongs().any(|prolong| prolong.outcome == TableCallOutcome::Unknown);

    match read.outcome {
        TableCallOutcome::Done(None) if is_prolonged => Some(format!("session {item} was prolonged, and is gone")),
        TableCallOutcome::Done(Some(_)) if !may_be_prolonged => Some(format!("session {item} has expired, and stays")),
        _ => None,
    }
}
