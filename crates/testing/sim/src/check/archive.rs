//! A restore of the bank to any time has whole transfers, each account's writes up to some point, and all that was
//! acknowledged before that time. Unless the time is in doubt, that is the true time, and no later write is there.

use std::{collections::BTreeSet, ops::Range};

use dynamo_dynamodb_server::portable::item_to_json;
use dynamo_history::transactions::{Transaction, TransactionOutcome};
use dynamo_table_layer::archive::{LogSegment, Replay, WindowEnd};
use serde_json::Value as Json;

use crate::{
    archive_client::{ArchiveClient, Base},
    world::EPOCH_MS,
};

/// Each base is restored to so many of its first times, and the last base to all.
const TIMES: usize = 40;
/// Each is also restored to the middle of each longer pause.
const PAUSE_US: u64 = 1_000_000;

/// The last transaction of `history` is an audit after all writes. `error_us` is how far the cluster's time may have
/// been off without a clock uncertainty, if anything limits that.
pub fn check_archive(
    archive: &ArchiveClient,
    history: &[Transaction],
    error_us: Option<u64>,
    had_loss: bool,
) -> Option<String> {
    let has_reason =
        |why: &WindowEnd| *why == WindowEnd::Clock && error_us.is_none() || *why == WindowEnd::Loss && had_loss;
    if let Some(why) = archive.forks.iter().find(|why| !has_reason(why)) {
        return Some(format!("a history ends without a reason: {why:?}"));
    }
    let mut latest_us = 0;
    for (at, base) in archive.bases.iter().enumerate() {
        let segments = &archive.segments[base.first_segment..];
        let own = segments.iter().flat_map(|segment| segment.windows.iter().map(move |window| (segment, window)));
        let own = Vec::from_iter(own.filter(|(_, window)| window.window == base.window));
        let until_us = own.iter().map(|(segment, _)| segment.until_us).max().unwrap_or(0);
        let changes = own
            .iter()
            .flat_map(|(_, window)| &window.runs)
            .flat_map(|run| &run.changes)
            .map(|archived| archived.time_us);
        let times = changes.chain(own.iter().map(|(segment, _)| segment.until_us)).chain([base.from_us]);
        let times = BTreeSet::from_iter(times.filter(|time_us| (base.from_us..=until_us).contains(time_us)));
        let count = if at + 1 == archive.bases.len() { usize::MAX } else { TIMES };
        // No change and no round has a time at which the nodes were down.
        let pauses = times.iter().zip(times.iter().skip(1)).filter(|(one, next)| *next - *one > PAUSE_US);
        let pauses = pauses.map(|(one, next)| one.midpoint(*next));
        for time_us in times.iter().take(count).chain(times.last()).copied().chain(pauses) {
            let rounds = archive.rounds.iter().filter(|its| its.0 == Some(base.window) && its.2 <= time_us);
            let due_us = rounds.map(|(_, began_us, _)| *began_us).max().unwrap_or(0);
            let is_uncertain =
                archive.uncertainties.iter().any(|(from_us, until_us)| (*from_us..=*until_us).contains(&time_us));
            let true_us = time_us.saturating_sub(EPOCH_MS * 1000);
            let undecided = match error_us.filter(|_| !is_uncertain) {
                Some(error_us) => due_us.max(true_us.saturating_sub(error_us))..true_us + error_us,
                None => due_us..u64::MAX,
            };
            if let Err(what) = check_restore(base, segments, time_us, &undecided, history) {
                return Some(format!("a restore of backup {at} to {time_us} {what}"));
            }
            latest_us = latest_us.max(due_us);
        }
    }
    if let Some((_, began_us, clock_us)) =
        archive.rounds.last().filter(|its| its.2.abs_diff(EPOCH_MS * 1000 + its.1) > 2_000_000)
    {
        return Some(format!("the logs have the time {clock_us} at {began_us}, long after all clocks are right again"));
    }
    let began_us = history.last()?.began_us;
    (latest_us < began_us).then(|| "the archive does not catch up in a settled cluster".to_owned())
}

/// `undecided` is in simulated time. A write that was acknowledged before it must be there, and none that began after
/// it.
fn check_restore(
    base: &Base,
    segments: &[LogSegment],
    time_us: u64,
    undecided: &Range<u64>,
    history: &[Transaction],
) -> Result<(), String> {
    let mut items = base.items.clone();
    let mut replay = Replay::new(base.window, &base.mark, base.from_us, time_us);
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
        let is_due = matches!(transaction.outcome, TransactionOutcome::Done(at_us) if at_us < undecided.start);
        if found > 0 && transaction.began_us > undecided.end {
            return Err(format!("has transaction {place}, which began later"));
        }
        if found < transaction.writes.len() && (found > 0 || is_due) {
            return Err(format!("has {found} of the writes of transaction {place}"));
        }
    }
    if sum == 0 { Ok(()) } else { Err(format!("has the sum {sum}")) }
}
