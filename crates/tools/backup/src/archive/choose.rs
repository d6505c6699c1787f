//! Chooses what a restore to a time takes from the archive: one history, the time, and a base for each table.

use std::collections::BTreeMap;

use dynamo_archiver::{Contents, History, Reach, RecoveryWindow};
use jiff::SignedDuration;

use super::{
    Ending, RecoverOptions,
    contents::{UncertainPeriod, periods},
    microseconds,
    recover::UNTOUCHED,
    timestamp,
};
use crate::{
    Error,
    error::{Result, refuse},
};

/// An archive that is further behind has stopped.
pub(super) const LAG_MAX: SignedDuration = SignedDuration::from_mins(5);

/// What a restore to a time takes from the archive.
pub(super) struct Choice<'a> {
    pub history: History,
    pub time_us: u64,
    /// For each table the newest base that leads to the time.
    pub reaches: Vec<Reach<'a>>,
    /// The other tables that the cluster had then, as far as the archive knows.
    pub lacking: Vec<String>,
    /// The end of each table whose recovery was switched off before the time.
    pub switched_off: Vec<Reach<'a>>,
    pub warnings: Vec<String>,
}

/// The reaches of each table, the oldest first. The key is the table's name.
type ReachesByTable<'a> = BTreeMap<&'a String, Vec<Reach<'a>>>;

/// How well a history fits a time. A later variant fits better.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Fit {
    /// Nothing of it can be restored.
    Empty,
    BeginsLater,
    /// It begins before the time, but ends or has a gap there.
    LacksTime,
    /// It has the time, but its clocks were wrong then.
    Uncertain,
    Certain,
}

/// It looks only at the recovery windows of the tables that `options` name.
struct Chooser<'a> {
    contents: &'a Contents,
    options: &'a RecoverOptions,
    location: &'a str,
}

pub(super) fn choose<'a>(contents: &'a Contents, options: &'a RecoverOptions, location: &'a str) -> Result<Choice<'a>> {
    let chooser = Chooser { contents, options, location };
    let mut warnings = Vec::new();
    let history = chooser.history(&mut warnings)?;
    let tables = chooser.tables(&history)?;
    let time_us = options.time.map_or_else(|| latest_us(&tables, !options.tables.is_empty()), microseconds);
    chooser.check_end_is_whole(&tables, time_us)?;
    chooser.check_none_lags(&tables, time_us)?;

    let mut choice =
        Choice { history, time_us, reaches: Vec::new(), lacking: Vec::new(), switched_off: Vec::new(), warnings };
    for (name, reaches) in &tables {
        chooser.add_table(name, reaches, &mut choice)?;
    }
    if choice.reaches.is_empty() {
        let time = timestamp(time_us);
        refuse!(NoSuchBackup, "the archive has no table at {time}: {UNTOUCHED}; see `dynamo backup list`");
    }
    chooser.add_tables_without_base(&tables, &mut choice);
    chooser.check_clocks(&mut choice)?;
    chooser.warn_of_better_times(&tables, &mut choice);
    Ok(choice)
}

/// Whether the archive has stopped following the table on purpose.
fn is_left_for_good(reach: &Reach<'_>) -> bool {
    matches!(reach.ending, Some(Ending::Deleted | Ending::SwitchedOff))
}

/// The last reach of each table.
fn last_reaches<'t, 'a>(tables: &'t ReachesByTable<'a>) -> impl Iterator<Item = &'t Reach<'a>> {
    tables.values().filter_map(|reaches| reaches.last())
}

/// The last time that all tables have, except those that the archive has left for good.
fn latest_us(tables: &ReachesByTable<'_>, are_named: bool) -> u64 {
    // A table that the user has named counts even if its recovery was switched off.
    let limits_time =
        |reach: &&Reach<'_>| !is_left_for_good(reach) || (are_named && reach.ending != Some(Ending::Deleted));
    let common_us = last_reaches(tables).filter(limits_time).map(|reach| reach.until_us).min();
    let furthest_us = last_reaches(tables).map(|reach| reach.until_us).max();
    common_us.or(furthest_us).unwrap_or_default()
}

impl<'a> Chooser<'a> {
    /// The windows of a history that the options select.
    fn windows(&self, history: u32) -> impl Iterator<Item = &'a RecoveryWindow> + use<'a> {
        let options = self.options;
        self.contents.windows.iter().filter(move |window| {
            let has_table = options.tables.is_empty() || options.tables.contains(&window.table);
            let has_id = options.window.map_or(!window.is_for_backup, |id| id == window.id);
            window.history == history && has_table && has_id
        })
    }

    /// The reaches of these windows that have any time to restore.
    fn reaches(&self, history: u32) -> Vec<Reach<'a>> {
        let reaches = self.windows(history).flat_map(|window| self.contents.reaches(window));
        reaches.filter(|reach| reach.base.from_us <= reach.until_us).collect()
    }

    /// For a time: the newest history that has it. Otherwise the newest one, unless that has nothing yet.
    fn history(&self, warnings: &mut Vec<String>) -> Result<History> {
        let mut histories = self.contents.histories();
        let location = self.location;
        if let Some(number) = self.options.history {
            let Some(named) = histories.into_iter().find(|history| history.number == number) else {
                refuse!(
                    NoSuchBackup,
                    "the archive in {location} has no history {number}: {UNTOUCHED}; see `dynamo backup list`"
                );
            };
            return Ok(named);
        }
        if let Some(time_us) = self.options.time.map(microseconds) {
            // The sort is stable, so the newest of the best histories comes last.
            histories.sort_by_cached_key(|history| self.fit(history, time_us));
        }
        let Some(mut chosen) = histories.pop() else { return self.refuse_unknown(self.options.tables.first(), 0) };
        while self.options.time.is_none() && self.is_empty(&chosen) {
            let (Some(before), History { number, cluster, .. }) = (histories.pop(), &chosen) else { break };
            if before.is_abandoned() {
                refuse!(
                    Incomplete,
                    "the newest history ({number}, of the cluster {cluster}) can't be restored before its first backup \
                     has ended: {UNTOUCHED}; wait for its archiver, or restore what it has replaced with --history {}",
                    before.number
                );
            }
            warnings.push(format!("history {number} has no backup yet, so its changes are left out"));
            chosen = before;
        }
        Ok(chosen)
    }

    fn fit(&self, history: &History, time_us: u64) -> Fit {
        let fit_of = |reach: Reach<'_>| {
            if time_us < reach.base.from_us {
                Fit::BeginsLater
            } else if time_us > reach.until_us {
                Fit::LacksTime
            } else if reach.window.uncertainty_at(time_us).is_some() {
                Fit::Uncertain
            } else {
                Fit::Certain
            }
        };
        self.reaches(history.number).into_iter().map(fit_of).max().unwrap_or(Fit::Empty)
    }

    /// Whether nothing of a history can be restored yet, not even a table that the options leave out.
    fn is_empty(&self, history: &History) -> bool {
        let mut windows = self.contents.windows.iter().filter(|window| window.history == history.number);
        self.reaches(history.number).is_empty() && windows.all(|window| periods(self.contents, window).is_empty())
    }

    /// The refusal for a table that the history lacks, or for a history without tables.
    fn refuse_unknown<T>(&self, table: Option<&String>, history: u32) -> Result<T> {
        let location = self.location;
        let what = table.map_or("any table".to_owned(), |name| format!("the table {name}"));
        let has_table = |window: &&RecoveryWindow| {
            table.is_none_or(|name| *name == window.table) && !periods(self.contents, window).is_empty()
        };
        if let Some(RecoveryWindow { history: other, cluster, .. }) = self.contents.windows.iter().rfind(has_table) {
            refuse!(
                NoSuchBackup,
                "history {history} of the archive has nothing of {what}: {UNTOUCHED}; add --history {other} for that \
                 of the cluster {cluster}, see `dynamo backup list`"
            );
        }
        refuse!(
            NoSuchBackup,
            "the archive in {location} has no history of {what}: {UNTOUCHED}; see `dynamo backup list`"
        )
    }

    /// Refuses if the history lacks a named table, or has none at all.
    fn tables(&self, history: &History) -> Result<ReachesByTable<'a>> {
        let mut tables = ReachesByTable::new();
        for reach in self.reaches(history.number) {
            tables.entry(&reach.window.table).or_default().push(reach);
        }
        let unknown = self.options.tables.iter().find(|name| !tables.contains_key(name));
        if unknown.is_some() || tables.is_empty() {
            return self.refuse_unknown(unknown, history.number);
        }
        Ok(tables)
    }

    /// `latest` must not stop at a missing log segment, because a script would lose the later writes unnoticed.
    fn check_end_is_whole(&self, tables: &ReachesByTable<'_>, time_us: u64) -> Result<()> {
        if self.options.time.is_some() {
            return Ok(());
        }
        let Some(Reach { window, .. }) = last_reaches(tables).find(|reach| reach.ending == Some(Ending::Damage)) else {
            return Ok(());
        };
        Err(Error::Damaged(format!(
            "the archive lacks a piece, so the last changes of the table {} can't be restored: {UNTOUCHED}; put the \
             piece back from a copy, or restore to the time {}",
            window.table,
            timestamp(time_us)
        )))
    }

    /// `latest` must not cut the other tables off at the end of one whose archive has a gap.
    fn check_none_lags(&self, tables: &ReachesByTable<'_>, time_us: u64) -> Result<()> {
        let time = timestamp(time_us);
        let furthest = timestamp(last_reaches(tables).map(|reach| reach.until_us).max().unwrap_or(0));
        if self.options.time.is_none()
            && furthest.duration_since(time) > LAG_MAX
            && let Some(Reach { window, .. }) = last_reaches(tables).find(|reach| reach.until_us == time_us)
        {
            refuse!(
                Incomplete,
                "the archive of the table {} ends at {time}, and that of others at {furthest}: {UNTOUCHED}; restore \
                 the tables one by one with --table, or name one of these times",
                window.table
            );
        }
        Ok(())
    }

    /// Chooses a table's base. Refuses if the archive lacks the table at the time, unless it may be left out.
    fn add_table(&self, name: &String, reaches: &[Reach<'a>], choice: &mut Choice<'a>) -> Result<()> {
        let time_us = choice.time_us;
        let is_named = !self.options.tables.is_empty();
        // A deleted table does not change any more, so its last state is also its latest.
        let wants_last_state = is_named && self.options.time.is_none();
        let ends_in_time = |reach: &Reach<'_>| {
            time_us <= reach.until_us || (wants_last_state && reach.ending == Some(Ending::Deleted))
        };
        if let Some(reach) = reaches.iter().rfind(|reach| reach.base.from_us <= time_us && ends_in_time(reach)) {
            choice.reaches.push(*reach);
            return Ok(());
        }
        // The archive lacks the table at the time. That is right only if it was over, or not created yet.
        let before = reaches.iter().rfind(|reach| reach.until_us < time_us);
        let next = self.windows(choice.history.number).find(|window| {
            window.table == *name && (window.end.is_none() || time_us <= self.contents.until_us_of(window.segments()))
        });
        let was_absent =
            before.is_none_or(is_left_for_good) && next.is_none_or(|window| window.table_created_ms > time_us / 1000);
        if is_named || (!was_absent && !self.options.allow_partial) {
            let windows = self.contents.windows.iter().filter(|window| window.table == *name);
            let periods = windows.flat_map(|window| periods(self.contents, window));
            let periods = Vec::from_iter(periods.map(|period| format!("{} to {}", period.from, period.until)));
            let why = before.and_then(|reach| reach.ending).map(|why| format!(" ({why})")).unwrap_or_default();
            refuse!(
                NoSuchBackup,
                "the archive lacks the table {name} at {}{why}: {UNTOUCHED}; it can be restored from {}{}",
                timestamp(time_us),
                periods.join(", and from "),
                if is_named { "" } else { "; or go on without it, with --allow-partial" }
            );
        }
        if !was_absent {
            choice.lacking.push(name.clone());
        }
        if let Some(reach) = before
            && reach.ending == Some(Ending::SwitchedOff)
        {
            choice.switched_off.push(*reach);
        }
        Ok(())
    }

    /// A table that is younger than the archiver's last backup has no base yet. It is lacking if it existed at the
    /// time.
    fn add_tables_without_base(&self, tables: &ReachesByTable<'_>, choice: &mut Choice<'_>) {
        for window in self.windows(choice.history.number) {
            let was_created = window.table_created_ms <= choice.time_us / 1000;
            let was_followed = window.end.is_none() || choice.time_us < self.contents.until_us_of(window.segments());
            if was_created && was_followed && !tables.contains_key(&window.table) {
                choice.lacking.push(window.table.clone());
            }
        }
        choice.lacking.dedup();
    }

    /// Refuses a time at which the clocks were wrong. The latest state does not depend on them.
    fn check_clocks(&self, choice: &mut Choice<'_>) -> Result<()> {
        if self.options.time.is_none() {
            return Ok(());
        }
        let uncertainty = choice.reaches.iter().find_map(|reach| reach.window.uncertainty_at(choice.time_us));
        let Some(period) = uncertainty.map(UncertainPeriod::of) else { return Ok(()) };
        let problem = format!(
            "the clocks were wrong or did not agree {period}, so a restore to this time may have writes from after \
             it, or lack some from before it"
        );
        if !self.options.ignore_clocks {
            refuse!(Incomplete, "{problem}: {UNTOUCHED}; choose another time or `latest`, or add --ignore-clocks");
        }
        choice.warnings.push(problem);
        Ok(())
    }

    /// Why `latest` may not be what the user wants.
    fn warn_of_better_times(&self, tables: &ReachesByTable<'_>, choice: &mut Choice<'_>) {
        if self.options.time.is_some() {
            return;
        }
        let last = timestamp(self.contents.until_us_of(choice.history.segments.clone()));
        if last.duration_since(timestamp(choice.time_us)) > LAG_MAX
            && let Some(slowest) = choice.reaches.iter().min_by_key(|reach| reach.until_us)
            && !is_left_for_good(slowest)
        {
            let table = &slowest.window.table;
            choice
                .warnings
                .push(format!("the table {table} ends at this time, and the archive has others up to {last:.0}"));
        }
        for Reach { window, .. } in &choice.reaches {
            let is_earlier =
                |reach: &&Reach<'_>| reach.window.table_id != window.table_id && reach.ending == Some(Ending::Deleted);
            if let Some(earlier) = tables[&window.table].iter().rfind(is_earlier) {
                choice.warnings.push(format!(
                    "the table {} has replaced one that was deleted; for the last state of that one, restore to {}",
                    window.table,
                    timestamp(earlier.until_us)
                ));
            }
        }
    }
}
