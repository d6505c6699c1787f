//! Saves, prints and draws the results of runs with a fault.

use std::{fmt, path::Path};

use anyhow::Result;
use plotters::prelude::SeriesLabelPosition;
use serde::{Deserialize, Serialize};

use crate::{
    medians::median,
    plots::{self, Curve, Frame},
    show,
    trouble::{
        course::Fault,
        seconds::{BAR, Seconds, Summary},
    },
};

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Row {
    /// The store.
    pub store: String,
    /// When the store acknowledges a write.
    pub durability: String,
    /// The fault.
    pub fault: String,
    /// The round, counted from 1.
    pub round: u32,
    /// The size of each value.
    pub value_bytes: usize,
    /// The share of reads, 0 to 100.
    pub read_percent: u32,
    /// The number of keys, all written before.
    pub keys: u64,
    /// The requests that were due in a second.
    pub offered_per_s: f64,
    /// This rate as a share of the store's own maximum. None if the rate was given.
    pub percent_of_maximum: Option<u32>,
    /// Figures before, during and after the fault.
    #[serde(flatten)]
    pub summary: Summary,
    /// Figures for each second.
    #[serde(flatten)]
    pub seconds: Seconds,
}

impl Row {
    fn name(&self) -> String {
        format!("{} {}", self.store, self.durability)
    }
}

fn or_none(number: Option<f64>) -> String {
    number.map_or("-".to_owned(), |number| format!("{number:.2}"))
}

/// The line that is printed while other stores are still measured.
impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let of = &self.summary;
        let [before, during, after] = [of.p999_before_ms, of.p999_during_ms, of.p999_after_ms].map(or_none);
        write!(
            f,
            "round {}: {}, {}: p99.9 {before} ms before, {during} during, {after} after; {} failed",
            self.round,
            self.name(),
            self.fault,
            of.failed
        )
    }
}

/// One line for each run, and then how our results compare with our goal.
pub fn text(rows: &[Row]) -> String {
    let line = |row: &Row| {
        let of = &row.summary;
        vec![
            row.fault.clone(),
            row.store.clone(),
            row.durability.clone(),
            row.round.to_string(),
            format!("{:.0}", row.offered_per_s),
            or_none(of.p999_before_ms),
            or_none(of.p999_during_ms),
            or_none(of.p999_after_ms),
            or_none(of.quotient),
            or_none(of.quotient_late),
            of.failed_before.to_string(),
            of.failed.to_string(),
            of.back_after_s.map_or("never".to_owned(), |seconds| seconds.to_string()),
        ]
    };
    let header = "FAULT|STORE|DURABILITY|ROUND|OFFERED/S|P99.9 BEFORE MS|DURING|AFTER|QUOTIENT|ITS 2ND HALF|FAILED \
        BEFORE|FAILED SINCE|BACK AFTER S";
    let mut text = show::table(header, rows.iter().map(line));
    text += &format!(
        "\nThe quotient is p99.9 during the fault over that before it; it is back when it is at most {BAR} times that \
         for five seconds\n"
    );
    for name in names(rows) {
        text += &bar(rows, &name).unwrap_or_default();
    }
    text
}

/// Compares the results with one of three nodes down with those before, at the same load.
fn bar(rows: &[Row], name: &str) -> Option<String> {
    let down = || rows.iter().filter(|row| row.fault == Fault::Kill.name() && row.name() == name);
    let quotient = median(down().filter_map(|row| row.summary.quotient));
    let late = median(down().filter_map(|row| row.summary.quotient_late));
    let verdict = if quotient <= BAR { "within" } else { "over" };
    quotient.is_finite().then(|| {
        format!(
            "{name}: with one of three nodes down p99.9 is {quotient:.2} times that with all up, {verdict} the bar of \
             {BAR}; {late:.2} times in the second half\n"
        )
    })
}

/// The stores' names, in the order of their first runs.
fn names<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for name in rows.into_iter().map(Row::name) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// Draws one plot for each fault, with all stores.
///
/// # Errors
/// A file can't be written.
pub fn draw(out: &Path, rows: &[Row]) -> Result<()> {
    for fault in [Fault::Pause, Fault::SlowDisk, Fault::SlowNetwork, Fault::Kill, Fault::Rejoin, Fault::Join] {
        let of: Vec<&Row> = rows.iter().filter(|row| row.fault == fault.name()).collect();
        let Some(first) = of.first() else { continue };
        let slow = curves(&of, |row| row.seconds.p999_ms.clone());
        let failed = curves(&of, |row| row.seconds.failed_by_s.iter().map(|&failed| failed as f64).collect());
        let title = format!("{} after {} s", happens(fault), first.summary.from_s);
        let frame = |title, up| Frame { title, across: "seconds", up, legend: SeriesLabelPosition::UpperRight };
        let path = out.join(format!("trouble-{}.svg", fault.name()));
        let upper = (frame(&title[..], "p99.9 of each second, ms"), &slow[..]);
        plots::stacked(&path, plots::furthest(&slow), upper, (frame("", "failed requests a second"), &failed[..]))?;
    }
    Ok(())
}

fn happens(fault: Fault) -> &'static str {
    match fault {
        Fault::Pause => "One of three nodes stands still",
        Fault::SlowDisk => "One of three nodes has a slow disk",
        Fault::SlowNetwork => "One of three nodes has a slow network",
        Fault::Kill => "One of three nodes is killed",
        Fault::Rejoin => "One of three nodes, killed before, comes back",
        Fault::Join => "A fourth node joins",
    }
}

/// One curve for each store. Each second has the median of the rounds.
fn curves(rows: &[&Row], figures: impl Fn(&Row) -> Vec<f64>) -> Vec<Curve> {
    let curve = |(colour, name): (usize, String)| {
        let rounds: Vec<Vec<f64>> = rows.iter().filter(|row| row.name() == name).map(|row| figures(row)).collect();
        let seconds = rounds.iter().map(Vec::len).min().unwrap_or_default();
        let point = |second: usize| (second as f64 + 0.5, median(rounds.iter().map(|round| round[second])));
        Curve { name, points: (0..seconds).map(point).collect(), colour, dashed: false }
    };
    names(rows.iter().copied()).into_iter().enumerate().map(curve).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(store: &str, fault: Fault, quotient: f64) -> Row {
        Row {
            store: store.to_owned(),
            durability: "fsync".to_owned(),
            fault: fault.name().to_owned(),
            round: 1,
            value_bytes: 1024,
            read_percent: 50,
            keys: 10,
            offered_per_s: 1000.0,
            percent_of_maximum: Some(50),
            summary: Summary {
                from_s: 2,
                to_s: 4,
                p999_before_ms: Some(10.0),
                p999_during_ms: Some(10.0 * quotient),
                p999_after_ms: None,
                quotient: Some(quotient),
                quotient_late: Some(1.0),
                back_after_s: None,
                failed_before: 0,
                failed: 7,
            },
            seconds: Seconds {
                p50_ms: vec![1.0; 6],
                p99_ms: vec![2.0; 6],
                p999_ms: vec![3.0; 6],
                failed_by_s: vec![0, 0, 7, 0, 0, 0],
            },
        }
    }

    #[test]
    fn the_table_has_a_line_a_run_and_says_how_a_killed_node_stands_to_the_bar() {
        let rows = [
            row("dynamo", Fault::Kill, 1.5),
            row("dynamo", Fault::Kill, 1.7),
            row("dynamo", Fault::Pause, 9.0),
            row("cassandra", Fault::Kill, 3.0),
        ];
        let text = text(&rows);
        let words: Vec<&str> = text.lines().nth(1).unwrap().split_whitespace().collect();
        let expected = "kill dynamo fsync 1 1000 10.00 15.00 - 1.50 1.00 0 7 never";
        assert_eq!(words, expected.split(' ').collect::<Vec<_>>(), "{text}");
        assert!(text.contains("dynamo fsync: with one of three nodes down p99.9 is 1.60 times"), "{text}");
        assert!(
            text.contains("1.60 times that with all up, within") && text.contains("3.00 times that with all up, over")
        );
        assert!(!super::text(&rows[2..3]).contains("nodes down"), "nobody was");
    }

    #[test]
    fn a_row_is_flat_and_comes_back() {
        let row = row("dynamo", Fault::Join, 1.5);
        let text = serde_json::to_string(&row).unwrap();
        assert!(text.contains("\"p999_during_ms\":15.0,") && text.contains("\"failed_by_s\":[0,0,7"), "{text}");
        assert_eq!(serde_json::from_str::<Row>(&text).unwrap(), row);
    }

    #[test]
    fn a_plot_has_all_stores_of_its_fault_and_no_others() {
        let dir = tempfile::tempdir().unwrap();
        let rows =
            [row("dynamo", Fault::Kill, 1.0), row("cassandra", Fault::Kill, 1.0), row("etcd", Fault::Pause, 1.0)];
        draw(dir.path(), &rows).unwrap();
        let plot = std::fs::read_to_string(dir.path().join("trouble-kill.svg")).unwrap();
        for part in ["is killed after 2 s", "dynamo fsync", "cassandra fsync", "failed requests a second", "p99.9"] {
            assert!(plot.contains(part), "{part} is not in it");
        }
        assert!(!plot.contains("etcd") && !dir.path().join("trouble-join.svg").exists());
    }
}
