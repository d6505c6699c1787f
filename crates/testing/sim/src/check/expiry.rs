//! An item goes after its time, and never before it.

use dynamo_history::tables::TableCallOutcome;

use crate::{
    api_client::{Called, SESSION_SECONDS},
    api_plan::CallKind,
    history::Violation,
};

/// `last` are the reads at the end of the run, long after the last session's time.
pub fn check_expiry(calls: &[Called], last: &[Called]) -> Option<Violation> {
    let about = |what, item| calls.iter().filter(move |called| called.call.what == what && called.call.item == item);
    let is_done = |called: &&Called| matches!(called.outcome, TableCallOutcome::Done(_));
    let early = calls.iter().filter(|called| called.call.what == CallKind::Prolong).find(|prolong| {
        let covers = |open: &Called| {
            open.ended_us < prolong.began_us && prolong.ended_us < open.began_us + SESSION_SECONDS * 1_000_000
        };
        prolong.outcome == TableCallOutcome::ConditionFailed
            && about(CallKind::OpenSession, prolong.call.item).filter(is_done).any(covers)
    });
    let what = early.map(|prolong| format!("session {} was gone before its time", prolong.call.item)).or_else(|| {
        last.iter().filter(|read| read.call.what == CallKind::GetSession).find_map(|read| {
            let item = read.call.item;
            let may_be_prolonged = about(CallKind::Prolong, item)
                .any(|called| is_done(&called) || called.outcome == TableCallOutcome::Unknown);
            match read.outcome {
                TableCallOutcome::Done(None) if about(CallKind::Prolong, item).any(|called| is_done(&called)) => {
                    Some(format!("session {item} was prolonged, and is gone"))
                }
                TableCallOutcome::Done(Some(_)) if !may_be_prolonged => {
                    Some(format!("session {item} has expired, and stays"))
                }
                _ => None,
            }
        })
    });
    what.map(|what| Violation::new("expiry", None, what))
}
