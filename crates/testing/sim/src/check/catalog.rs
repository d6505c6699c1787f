//! A table exists from its creation to its deletion, and a new table of the same name has exactly its own items.

use dynamo_history::tables::TableCallOutcome;

use crate::{api_client::CallRecord, api_plan::CallKind, history::Violation};

/// The checker `catalog`. `last` are the reads at the end of the run.
pub fn check_catalog(calls: &[CallRecord], last: &[CallRecord]) -> Option<Violation> {
    let what = match calls.iter().chain(last).find(|called| called.no_table && must_find_table(calls, called)) {
        Some(called) => format!("{} exists, and {:?} does not find it", called.call.what.table(), called.call),
        None => last.iter().find_map(|read| check_last_read(calls, read))?,
    };
    Some(Violation::new("catalog", None, what))
}

fn successful(calls: &[CallRecord], kind: CallKind) -> impl Iterator<Item = &CallRecord> {
    calls.iter().filter(move |called| called.call.what == kind && matches!(called.outcome, TableCallOutcome::Done(_)))
}

/// Whether a call began after its table was created for good.
fn must_find_table(calls: &[CallRecord], called: &CallRecord) -> bool {
    // Only `scratch` is ever deleted. A creation of it counts if it began after all attempts to delete it had ended.
    let deletions = calls.iter().filter(|other| other.call.what == CallKind::DeleteScratch);
    let last_deletion_us = deletions.map(|deletion| deletion.ended_us).max().unwrap_or(0);
    let mut creations = successful(calls, CallKind::CreateNumbers)
        .chain(successful(calls, CallKind::CreateSessions))
        .chain(successful(calls, CallKind::CreateScratch).filter(|creation| creation.began_us > last_deletion_us));

    let table = called.call.what.table();
    creations.any(|creation| creation.call.what.table() == table && creation.ended_us < called.began_us)
}

/// Compares a read of `scratch` at the end of the run with the puts of its item.
fn check_last_read(calls: &[CallRecord], read: &CallRecord) -> Option<String> {
    let item = read.call.item;
    let puts = || successful(calls, CallKind::PutScratch).filter(|put| put.call.item == item);
    let is_in_last_table = |put: &CallRecord| must_find_table(calls, put);
    let is_in_deleted_table =
        |put: &CallRecord| successful(calls, CallKind::CreateScratch).any(|creation| put.ended_us < creation.began_us);

    match (read.call.what, read.outcome) {
        (CallKind::DescribeScratch, TableCallOutcome::Done(None)) => Some("the deletion of scratch never ends".into()),
        (CallKind::GetScratch, TableCallOutcome::Done(None)) if puts().any(is_in_last_table) => {
            Some(format!("item {item} was put after the last creation of scratch, and is gone"))
        }
        (CallKind::GetScratch, TableCallOutcome::Done(Some(_))) if puts().any(is_in_deleted_table) => {
            Some(format!("item {item} of a deleted table is in the new one"))
        }
        _ => None,
    }
}
