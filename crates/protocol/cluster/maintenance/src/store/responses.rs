//! Translates the store's outcomes into what maintenance is told.

use bytes::Bytes;
use dynamo_merkle::Entry;
use dynamo_store::{Hinted, OpOutcome, ScanEntry, StoreError, apply::is_spent};
use dynamo_transfer::{MergeRefusal, Page, Record, Stored};
use dynamo_version::SiblingSet;

use super::TaskKind;
use crate::{StoreDone, tombstones::Item};

/// The result of a task that is one operation.
pub(crate) fn of_single_operation(kind: &TaskKind, outcome: OpOutcome) -> StoreDone {
    match (kind, outcome) {
        (_, OpOutcome::MetaSet | OpOutcome::Fenced | OpOutcome::Mended(_)) => StoreDone::Durable,
        (_, OpOutcome::Forgot { left }) => StoreDone::Forgot { left },
        (_, OpOutcome::Leaf { entries, end }) => {
            let entry = |(key, digest): (Bytes, u64)| Entry { key: key.to_vec().into(), digest };
            StoreDone::Leaf { entries: entries.into_iter().map(entry).collect(), end }
        }
        (_, OpOutcome::Records(found)) => {
            StoreDone::Records(found.into_iter().map(|(_, found)| stored(found)).collect())
        }
        (_, OpOutcome::Digests(digests)) => StoreDone::Digests(digests),
        (_, OpOutcome::Hinted(Hinted { stored_counts: kept, held })) => StoreDone::Hinted {
            kept: kept.into_iter().map(|(partition, kept)| (partition.0, kept)).collect(),
            held: held.into_iter().map(|partition| partition.0).collect(),
        },
        (TaskKind::Scrub, OpOutcome::Scan { entries, end }) => scrubbed(entries, end),
        (TaskKind::Spent { retired }, OpOutcome::Scan { entries, end }) => spent(entries, end, retired),
        (TaskKind::Page { after }, OpOutcome::Scan { entries, end }) => {
            StoreDone::Page(page(after.clone(), entries, end))
        }
        _ => StoreDone::Failed,
    }
}

pub(crate) fn refusal(error: &StoreError) -> MergeRefusal {
    match error {
        StoreError::Sealed { .. } => MergeRefusal::Sealed,
        StoreError::DiskFull | StoreError::HintsFull { .. } => MergeRefusal::DiskFull,
        StoreError::Corrupt { .. } | StoreError::BadState(_) => MergeRefusal::Some { keys: 1 },
        _ => MergeRefusal::Failed,
    }
}

fn stored(found: Result<Option<(Bytes, u64)>, StoreError>) -> Stored {
    match found {
        Ok(Some((set, digest))) => Stored::State { set, digest },
        Ok(None) => Stored::Absent,
        Err(_) => Stored::Damaged,
    }
}

/// The last record that was read. None if the end was reached.
fn resume_after(entries: &[ScanEntry], end: bool) -> Option<Bytes> {
    if end {
        return None;
    }
    entries.last().map(|last| last.key.as_bytes().clone())
}

fn page(after: Option<Bytes>, entries: Vec<ScanEntry>, end: bool) -> Page {
    // If a page has no record and is not the last one, the next page begins where this one began.
    let go_on = if end { None } else { resume_after(&entries, end).or(after) };
    let mut page = Page { resume_after: go_on.map(|key| key.to_vec().into()), ..Page::default() };
    for ScanEntry { key, state } in entries {
        match state {
            Ok((set, digest)) => page.records.push(Record { key: key.as_bytes().to_vec().into(), set, digest }),
            Err(_) => page.damaged += 1,
        }
    }
    page
}

fn scrubbed(entries: Vec<ScanEntry>, end: bool) -> StoreDone {
    let go_on = resume_after(&entries, end);
    let size = |entry: &ScanEntry| entry.key.as_bytes().len() + entry.state.as_ref().map_or(0, |(set, _)| set.len());
    let bytes = entries.iter().map(|entry| size(entry) as u64).sum();
    let damaged = entries.into_iter().filter(|entry| entry.state.is_err()).map(|entry| entry.key.as_bytes().clone());
    StoreDone::Scrubbed { go_on, damaged: damaged.collect(), bytes }
}

/// A damaged record is not listed. The scrubber takes care of it.
fn spent(entries: Vec<ScanEntry>, end: bool, retired: &[(u128, u64)]) -> StoreDone {
    let go_on = resume_after(&entries, end);
    let mut items = Vec::new();
    let mut bytes = 0;
    for ScanEntry { key, state } in entries {
        let Ok((set, digest)) = state else { continue };
        bytes += (key.as_bytes().len() + set.len()) as u64;
        if SiblingSet::decode(set).is_ok_and(|set| is_spent(&set, retired)) {
            items.push(Item { key: key.as_bytes().clone(), digest });
        }
    }
    StoreDone::Spent { items, go_on, bytes }
}
