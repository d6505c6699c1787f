//! A table exists from its creation to its deletion, and a new table of the same name has exactly its own items.

use dynamo_history::tables::TableCallOutcome;

use crate::{api_client::Called, api_plan::CallKind, history::Violation};

/// `last` are the reads at the end of the run.
pub fn check_catalog(calls: &[Called], last: &[Called]) -> Option<Violation> {
    let all = |what| calls.iter().filter(move |called| called.call.what == what);
    let done = |what| all(what).filter(|called| matches!(called.outcome, TableCallOutcome::Done(_)));
    // From then on each table exists. Each call that deletes one has ended before.
    let deleted_by = all(CallKind::DeleteScratch).map(|called| called.ended_us).max().unwrap_or(0);
    let creations = done(CallKind::CreateNumbers).chain(done(CallKind::CreateSessions));
    let creations = creations.chain(done(CallKind::CreateScratch).filter(|called| called.began_us > deleted_by));
    let exists_for = |called: &Called| {
        let table = called.call.what.table();
        creations.clone().any(|creation| creation.call.what.table() == table && creation.ended_us < called.began_us)
    };
    let missing = calls.iter().chain(last).find(|called| called.no_table && exists_for(called));
    let missing =
        missing.map(|called| format!("{} exists, and {:?} does not find it", called.call.what.table(), called.call));
    let what = missing.or_else(|| {
        last.iter().find_map(|read| {
            let item = read.call.item;
            let put = || done(CallKind::PutScratch).filter(|put| put.call.item == item);
            let recreated_after =
                |put: &Called| done(CallKind::CreateScratch).any(|called| put.ended_us < called.began_us);
            match (read.call.what, read.outcome) {
                (CallKind::DescribeScratch, TableCallOutcome::Done(None)) => {
                    Some("the deletion of scratch never ends".into())
                }
                (CallKind::GetScratch, TableCallOutcome::Done(None)) if put().any(exists_for) => {
                    Some(format!("item {item} was put after the last creation of scratch, and is gone"))
                }
                (CallKind::GetScratch, TableCallOutcome::Done(Some(_))) if put().any(recreated_after) => {
                    Some(format!("item {item} of a deleted table is in the new one"))
                }
                _ => None,
            }
        })
    });
    what.map(|what| Violation::new("catalog", None, what))
}
