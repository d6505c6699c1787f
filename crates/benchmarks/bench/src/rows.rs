//! The saved results. Each run is a row, which is a line of JSON that is appended to a file.

use std::{
    fs::{self, File},
    io::Write,
    path::Path,
};

use anyhow::{Context, Result};
use dynamo_load_generator::quantile_ms;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    cell::Cell,
    stores::Label,
    workload::measure::{OpenResult, RunResult},
};

/// The result of a run in a closed loop.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Row {
    /// The name of the measured store, such as `cassandra`. Ours begin with `dynamo`.
    pub store: String,
    /// When the store acknowledges a write.
    pub durability: String,
    /// The size of each value.
    pub value_bytes: usize,
    /// The share of reads, 0 to 100.
    pub read_percent: u32,
    /// The number of clients.
    pub clients: usize,
    /// Successful operations a second.
    pub ops_per_s: f64,
    /// The median latency of reads and writes together.
    pub p50_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
    /// The 99.9th percentile.
    pub p999_ms: f64,
    /// The CPU time of all servers together.
    pub server_us_per_op: f64,
    /// The CPU time of the load generator. Old rows do not have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_us_per_op: Option<f64>,
    /// The share of the servers' CPU time that JIT compilers took. It shows whether a JVM was warm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jit_percent: Option<f64>,
    /// The memory of all servers together, at the end.
    pub rss_mib: f64,
    /// Requests that failed, and reads that found nothing.
    pub errors: u64,
}

impl Row {
    /// The row for a run.
    pub fn of(label: &Label, cell: Cell, outcome: &RunResult) -> Self {
        let latencies = outcome.tally.all();
        Self {
            store: label.store.clone(),
            durability: label.durability.clone(),
            value_bytes: cell.value_bytes,
            read_percent: cell.read_percent,
            clients: cell.clients,
            ops_per_s: rounded(outcome.rate()),
            p50_ms: quantile_ms(&latencies, 0.5),
            p99_ms: quantile_ms(&latencies, 0.99),
            p999_ms: quantile_ms(&latencies, 0.999),
            server_us_per_op: rounded(outcome.usage.server_us_per_op),
            client_us_per_op: Some(rounded(outcome.usage.client_us_per_op)),
            jit_percent: outcome.costs.jit_percent().map(rounded),
            rss_mib: rounded(outcome.usage.rss_mib),
            errors: outcome.tally.errors(),
        }
    }

    /// The combination that was measured.
    pub fn cell(&self) -> Cell {
        Cell { value_bytes: self.value_bytes, read_percent: self.read_percent, clients: self.clients }
    }

    /// The store that was measured.
    pub fn label(&self) -> Label {
        Label { store: self.store.clone(), durability: self.durability.clone() }
    }
}

/// The result of a run in an open loop.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OpenRow {
    /// The name of the measured store, such as `cassandra`. Ours begin with `dynamo`.
    pub store: String,
    /// When the store acknowledges a write.
    pub durability: String,
    /// The size of each value.
    pub value_bytes: usize,
    /// The share of reads, 0 to 100.
    pub read_percent: u32,
    /// The requests that were due in a second.
    pub offered_per_s: f64,
    /// This rate as a share of the store's own maximum. None if the rate was given.
    pub percent_of_maximum: Option<u32>,
    /// Requests that were due.
    pub due: u64,
    /// The median latency. All latencies count from the moment when the request was due.
    pub p50_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
    /// The 99.9th percentile.
    pub p999_ms: f64,
    /// The 99.99th percentile.
    pub p9999_ms: f64,
    /// The longest latency.
    pub max_ms: f64,
    /// The CPU time of all servers together.
    pub server_us_per_op: f64,
    /// The memory of all servers together, at the end.
    pub rss_mib: f64,
    /// Requests that failed, and reads that found nothing. They are not in the quantiles.
    pub errors: u64,
    /// Requests that were given up. They are in the quantiles, with the shortest time that they had waited by then.
    pub unanswered: u64,
}

impl OpenRow {
    /// The row for a run.
    pub fn of(
        label: &Label,
        cell: Cell,
        offered_per_s: f64,
        percent_of_maximum: Option<u32>,
        result: &OpenResult,
    ) -> Self {
        let latencies = result.tally.all();
        Self {
            store: label.store.clone(),
            durability: label.durability.clone(),
            value_bytes: cell.value_bytes,
            read_percent: cell.read_percent,
            offered_per_s: rounded(offered_per_s),
            percent_of_maximum,
            due: result.due,
            p50_ms: quantile_ms(&latencies, 0.5),
            p99_ms: quantile_ms(&latencies, 0.99),
            p999_ms: quantile_ms(&latencies, 0.999),
            p9999_ms: quantile_ms(&latencies, 0.9999),
            max_ms: latencies.max() as f64 / 1000.0,
            server_us_per_op: rounded(result.usage.server_us_per_op),
            rss_mib: rounded(result.usage.rss_mib),
            errors: result.tally.errors(),
            unanswered: result.unanswered,
        }
    }

    /// The store that was measured.
    pub fn label(&self) -> Label {
        Label { store: self.store.clone(), durability: self.durability.clone() }
    }
}

/// Rounds to a tenth. More digits would say nothing.
pub fn rounded(number: f64) -> f64 {
    (number * 10.0).round() / 10.0
}

/// Rounds a ratio or a short time to three decimals.
pub fn thousandths(number: f64) -> f64 {
    (number * 1e3).round() / 1e3
}

/// Appends a row to a file. Creates the file and its folder if needed.
///
/// # Errors
/// The file can't be written.
pub fn append(path: &Path, row: &impl Serialize) -> Result<()> {
    let write = || -> std::io::Result<()> {
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        let mut file = File::options().create(true).append(true).open(path)?;
        let line = serde_json::to_string(row).expect("plain data can be written") + "\n";
        file.write_all(line.as_bytes())
    };
    write().with_context(|| format!("the row can't be appended to {}", path.display()))
}

/// Reads all rows of a file.
///
/// # Errors
/// The file can't be read, or a line is not a row.
pub fn read<T: DeserializeOwned>(path: &Path) -> Result<Vec<T>> {
    let text = fs::read_to_string(path).with_context(|| format!("{} can't be read", path.display()))?;
    let row = |(number, line): (usize, &str)| {
        serde_json::from_str(line).with_context(|| format!("{}, line {}: no row", path.display(), number + 1))
    };
    text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty()).map(row).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use dynamo_load_generator::{Completion, Tally};

    use super::*;
    use crate::{costs::Costs, usage::Usage};

    fn label() -> Label {
        Label { store: "dynamo".to_owned(), durability: "fsync".to_owned() }
    }

    fn usage() -> Usage {
        Usage {
            server_us_per_op: 123.456,
            client_us_per_op: 1.0,
            server_percent: 1.0,
            other_percent: 0.0,
            rss_mib: 77.77,
        }
    }

    fn tally() -> Tally {
        let mut tally = Tally::default();
        for ms in 1..=1000 {
            tally.count(&Ok(Completion::Read), ms * 1000);
        }
        for ms in 1..=1000 {
            tally.count(&Ok(Completion::Written), ms * 1000);
        }
        tally.count(&Ok(Completion::Missing), 1);
        tally
    }

    #[test]
    fn a_row_has_the_fields_that_are_promised_and_comes_back_from_its_file() {
        let outcome =
            RunResult { tally: tally(), usage: usage(), costs: Costs::default(), measured: Duration::from_secs(20) };
        let cell = Cell { value_bytes: 1024, read_percent: 50, clients: 32 };
        let row = Row::of(&label(), cell, &outcome);
        assert_eq!((row.ops_per_s, row.errors, row.server_us_per_op, row.rss_mib), (100.0, 1, 123.5, 77.8));
        let near = |found: f64, expected: f64| assert!((found / expected - 1.0).abs() < 0.002, "{found}");
        near(row.p50_ms, 500.0);
        near(row.p99_ms, 990.0);
        near(row.p999_ms, 999.0);
        let text = serde_json::to_value(&row).unwrap();
        let fields: Vec<&String> = text.as_object().unwrap().keys().collect();
        let promised = "store durability value_bytes read_percent clients ops_per_s p50_ms p99_ms p999_ms \
                        server_us_per_op client_us_per_op rss_mib errors";
        assert_eq!(fields, promised.split(' ').collect::<Vec<_>>());
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a/b.jsonl");
        append(&path, &row).unwrap();
        append(&path, &row).unwrap();
        assert_eq!(read::<Row>(&path).unwrap(), [row.clone(), row]);
        fs::write(&path, "{}\n").unwrap();
        assert!(format!("{:#}", read::<Row>(&path).unwrap_err()).contains("b.jsonl, line 1"));
    }

    #[test]
    fn a_row_of_an_open_loop_says_what_was_due_and_what_was_never_answered() {
        let result = OpenResult { tally: tally(), due: 2004, unanswered: 3, slices: Vec::new(), usage: usage() };
        let cell = Cell { value_bytes: 100, read_percent: 95, clients: 128 };
        let row = OpenRow::of(&label(), cell, 5000.04, Some(80), &result);
        assert_eq!((row.offered_per_s, row.due, row.unanswered, row.errors), (5000.0, 2004, 3, 1));
        assert!((row.p9999_ms / 1000.0 - 1.0).abs() < 0.002 && row.max_ms >= 999.0, "{row:?}");
    }
}
