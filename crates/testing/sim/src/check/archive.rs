//! A restore of the bank to any time has whole transfers, each account's writes up to some point, and all that was
//! acknowledged before that time.

use std::collections::BTreeSet;

use dynamo_database::archive::{Piece, Replay};
use dynamo_dynamodb::portable::item_to_json;
use dynamo_history::transactions::{Outcome, Transaction};
use serde_json::Value as Json;

use crate::archive_client::{ArchiveClient, Base};

/// Each base is restored to so many of its first times, and the last base to all.
const TIMES: usize = 40;

/// The last transaction of `history` is an audit after all writes.
pub fn check_archive(archive: &ArchiveClient, history: &[Transaction]) -> Option<String> {
    let mut latest_us = 0;
    for (at, base) in archive.bases.iter().enumerate() {
        let pieces = &archive.pieces[base.first_piece..];
        let own = pieces.iter().flat_map(|piece| piece.spans.iter().map(move |span| (piece, span)));
        let own = Vec::from_iter(own.filter(|(_, span)| span.span == base.span));
        let until_us = own.iter().map(|(piece, _)| piece.until_us).max().unwrap_or(0);
        let changes = own.iter().flat_map(|(_, span)| &span.runs).flat_map(|run| &run.changes).map(|its| its.time_us);
        let times = changes.chain(own.iter().map(|(piece, _)| piece.until_us)).chain([base.from_us]);
        let times = BTreeSet::from_iter(times.filter(|time_us| (base.from_us..=until_us).contains(time_us)));
        let count = if at + 1 == archive.bases.len() { usize::MAX } else { TIMES };
        for &time_us in times.iter().take(count).chain(times.last()) {
            let rounds = archive.rounds.iter().filter(|(_, clock_us)| *clock_us <= time_us);
            let due_us = rounds.map(|(began_us, _)| *began_us).max().unwrap_or(0);
            if let Err(what) = check_restore(base, pieces, time_us, due_us, history) {
                return Some(format!("a restore of backup {at} to {time_us} {what}"));
            }
            latest_us = latest_us.max(due_us);
        }
    }
    let began_us = history.last()?.began_us;
    (latest_us < began_us).then(|| "the archive does not catch up in a settled cluster".to_owned())
}

/// `due_us` is the simulated time before which all acknowledged writes must be there.
fn check_restore(
    base: &Base,
    pieces: &[Piece],
    time_us: u64,
    due_us: u64,
    history: &[Transaction],
) -> Result<(), String> {
    let (mut items, mut replay) = (base.items.clone(), Replay::new(base.span, base.mark.clone(), time_us));
    for piece in pieces {
        for change in replay.take(piece).map_err(|gap| format!("meets {gap:?}"))? {
            items.insert(change.key.clone(), change.value.clone().expect("no account is deleted"));
        }
    }
    let (mut sum, mut written) = (0, BTreeSet::new());
    for value in items.values() {
        let mut text = Vec::new();
        item_to_json(value, &mut text).expect("it is an item");
        let item = serde_json::from_slice::<Json>(&text).expect("it is JSON")["Item"].take();
        let number = |value: &Json| -> i64 { value["N"].as_str().and_then(|it| it.parse().ok()).expect("it is whole") };
        let list = Vec::from_iter(item["l"]["L"].as_array().into_iter().flatten().map(|it| number(it) as usize));
        let account = number(&item["k"]) as u16;
        let last = history.last().into_iter().flat_map(|audit| &audit.reads).find(|(its, _)| *its == account);
        if last.is_some_and(|(_, last)| !last.starts_with(&list)) {
            return Err(format!("has a state of account {account} that never was: {list:?}"));
        }
        sum += number(&item["n"]);
        written.extend(list.into_iter().map(|place| (place, account)));
    }
    for (place, transaction) in history.iter().enumerate() {
        let found = transaction.writes.iter().filter(|account| written.contains(&(place, **account))).count();
        let is_due = matches!(transaction.outcome, Outcome::Done(at_us) if at_us < due_us);
        if found < transaction.writes.len() && (found > 0 || is_due) {
            return Err(format!("has {found} of the writes of transaction {place}"));
        }
    }
    if sum == 0 { Ok(()) } else { Err(format!("has the sum {sum}")) }
}
