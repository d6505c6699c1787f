//! Checks the archive by restoring the bank from the stored recovery windows, bases and log segments.
//!
//! A restore to any time has whole transfers, and each account's writes up to some point. It has all writes that were
//! acknowledged before that time. Unless the window calls the time uncertain, it is the true time, and the restore has
//! no later write.

use std::{collections::BTreeSet, ops::Range};

use dynamo_archiver::{Contents, Ending, Reach};
use dynamo_dynamodb_server::portable::item_to_json;
use dynamo_history::transactions::{Transaction, TransactionOutcome};
use dynamo_item::TableId;
use dynamo_table_layer::archive::{LogSegment, Replay};
use serde_json::Value as Json;

use crate::{archiver::Record, world::EPOCH_MS};

/// Each base is restored to so many of its first times, and the last base to all.
const TIMES: usize = 40;
/// Each is also restored to the middle of each longer pause.
const PAUSE_US: u64 = 1_000_000;
/// How far the logs' time may be off in a settled cluster.
const SETTLED_ERROR_US: u64 = 2_000_000;

/// The last transaction of `history` is an audit after all writes. `error_us` is how far the cluster's time may have
/// been off without a clock uncertainty, if anything limits that.
pub fn check_archive(
    record: &Record,
    history: &[Transaction],
    error_us: Option<u64>,
    had_loss: bool,
) -> Option<String> {
    let contents = record.contents();
    for end in contents.windows.iter().filter_map(|window| window.end) {
        let has_reason = match end.reason {
            Ending::Overflow => true,
            Ending::Clock => error_us.is_none(),
            Ending::Loss => had_loss,
            _ => false,
        };
        if !has_reason {
            return Some(format!("a history ends without a reason: {:?}", end.reason));
        }
    }

    let reaches = Vec::from_iter(contents.windows.iter().flat_map(|window| contents.reaches(window)));
    let mut caught_up_us = 0;
    for (index, reach) in reaches.iter().enumerate() {
        let backup = &reach.base.backup;
        if reach.ending == Some(Ending::Damage) {
            return Some(format!("a segment after the backup {backup} is missing"));
        }
        let segments = segments_of(record, &contents, reach);
        let count = if index + 1 == reaches.len() { usize::MAX } else { TIMES };
        for time_us in times_to_restore(reach, &segments, count) {
            let due_us = last_round_began_us(record, reach, time_us);
            let true_us = time_us.saturating_sub(EPOCH_MS * 1000);
            let undecided = match error_us {
                Some(error_us) if reach.window.uncertainty_at(time_us).is_none() => {
                    due_us.max(true_us.saturating_sub(error_us))..true_us + error_us
                }
                _ => due_us..u64::MAX,
            };
            if let Err(what) = check_restore(record, reach, &segments, time_us, &undecided, history) {
                return Some(format!("a restore of the backup {backup} to {time_us} {what}"));
            }
            caught_up_us = caught_up_us.max(due_us);
        }
    }

    if let Some(round) = record.rounds.last()
        && round.clock_us.abs_diff(EPOCH_MS * 1000 + round.began_us) > SETTLED_ERROR_US
    {
        return Some(format!(
            "the logs have the time {} at {}, long after all clocks are right again",
            round.clock_us, round.began_us
        ));
    }
    if caught_up_us < history.last()?.began_us {
        return Some("the archive does not catch up in a settled cluster".to_owned());
    }
    None
}

/// The segments that a real restore from this base would read.
fn segments_of<'a>(record: &'a Record, contents: &Contents, reach: &Reach<'_>) -> Vec<&'a LogSegment> {
    let names = contents.segments_from(reach.window, reach.base.first_segment);
    names.iter().map(|name| &record.segments[name]).collect()
}

/// The first `count` times of a base's changes and rounds, its last time, and the middle of each longer pause.
fn times_to_restore(reach: &Reach<'_>, segments: &[&LogSegment], count: usize) -> Vec<u64> {
    let mut times = BTreeSet::from([reach.base.from_us]);
    for segment in segments {
        times.insert(segment.until_us);
        let parts = segment.windows.iter().filter(|part| part.window.0 == reach.window.id);
        times.extend(parts.flat_map(|part| &part.runs).flat_map(|run| &run.changes).map(|change| change.time_us));
    }
    times.retain(|time_us| (reach.base.from_us..=reach.until_us).contains(time_us));

    // No change and no round has a time at which the nodes were down.
    let pauses = times.iter().zip(times.iter().skip(1)).filter(|(one, next)| *next - *one > PAUSE_US);
    let middles = pauses.map(|(one, next)| one.midpoint(*next));
    let first_and_last = times.iter().take(count).chain(times.last()).copied();
    first_and_last.chain(middles).collect()
}

/// The simulated time at which the window's last round with a clock up to `time_us` began. With any clocks, a restore
/// to `time_us` has the writes that were acknowledged before then.
fn last_round_began_us(record: &Record, reach: &Reach<'_>, time_us: u64) -> u64 {
    let rounds = record.rounds.iter().filter(|round| round.windows.contains(&reach.window.id));
    rounds.filter(|round| round.clock_us <= time_us).map(|round| round.began_us).max().unwrap_or(0)
}

/// `undecided` is in simulated time. A write that was acknowledged before it must be there, and none that began after
/// it.
fn check_restore(
    record: &Record,
    &Reach { window, base, .. }: &Reach<'_>,
    segments: &[&LogSegment],
    time_us: u64,
    undecided: &Range<u64>,
    history: &[Transaction],
) -> Result<(), String> {
    let mut items = record.backups[&base.backup].items.clone();
    let mut replay = Replay::new(TableId(window.id), &base.positions, base.from_us, time_us);
    for segment in segments {
        for change in replay.take(segment).map_err(|gap| format!("meets {gap:?}"))? {
            items.insert(change.key.clone(), change.value.clone().expect("no account is deleted"));
        }
    }

    let mut sum = 0;
    let mut written = BTreeSet::new();
    for value in items.values() {
        let mut text = Vec::new();
        item_to_json(value, &mut text).expect("it is an item");
        let item = serde_json::from_slice::<Json>(&text).expect("it is JSON")["Item"].take();
        let integer =
            |value: &Json| -> i64 { value["N"].as_str().and_then(|text| text.parse().ok()).expect("it is whole") };
        let list = Vec::from_iter(item["l"]["L"].as_array().into_iter().flatten().map(|entry| integer(entry) as usize));
        let account = integer(&item["k"]) as u16;
        let last = history.last().into_iter().flat_map(|audit| &audit.reads).find(|(read, _)| *read == account);
        if last.is_some_and(|(_, last)| !last.starts_with(&list)) {
            return Err(format!("has a state of account {account} that never was: {list:?}"));
        }
        sum += integer(&item["n"]);
        written.extend(list.into_iter().map(|number| (number, account)));
    }
    for (number, transaction) in history.iter().enumerate() {
        let found = transaction.writes.iter().filter(|account| written.contains(&(number, **account))).count();
        let is_due = matches!(transaction.outcome, TransactionOutcome::Done(at_us) if at_us < undecided.start);
        if found > 0 && transaction.began_us > undecided.end {
            return Err(format!("has transaction {number}, which began later"));
        }
        if found < transaction.writes.len() && (found > 0 || is_due) {
            return Err(format!("has {found} of the writes of transaction {number}"));
        }
    }
    if sum == 0 { Ok(()) } else { Err(format!("has the sum {sum}")) }
}
