//! Shared by the experiments that load real nodes: their flags, and the latencies that they report.

use anyhow::Result;
use clap::Args;
use dynamo_load_generator::{Tally, quantile_ms};
use serde::{Deserialize, Serialize};

use crate::{
    cell::Cell,
    commands::{
        flags::{Keys, Loading},
        session::Session,
    },
    stores::{Store, ours::Settings},
};

/// Flags of all that load real nodes.
#[derive(Debug, Clone, Args)]
#[command(mut_arg("seconds", |arg| arg.default_value("120")), mut_arg("rounds", |arg| arg.default_value("1")))]
pub struct Measured {
    #[command(flatten)]
    pub loading: Loading,
    #[command(flatten)]
    pub keys: Keys,
    /// Bytes of each value
    #[arg(long, default_value_t = 1024, value_name = "N", value_parser = clap::value_parser!(u32).range(16..=524_288))]
    pub value_bytes: u32,
    /// Reads of all requests, in percent
    #[arg(long, default_value_t = 50, value_name = "PERCENT", value_parser = clap::value_parser!(u32).range(1..=99))]
    pub reads: u32,
}

/// Flags of those that load at a constant rate.
#[derive(Debug, Clone, Copy, Args)]
pub struct Rate {
    /// Requests a second, whatever becomes of those before (open loop)
    #[arg(
        long = "rate",
        default_value_t = 1000,
        value_name = "N",
        value_parser = clap::value_parser!(u32).range(1..=10_000_000)
    )]
    pub per_s: u32,
}

impl Measured {
    /// Starts a session with clusters of ours, and loads all keys.
    ///
    /// # Errors
    /// A cluster can't be started or filled.
    pub async fn session(&self, clusters: impl IntoIterator<Item = Settings>) -> Result<Session> {
        let stores = clusters.into_iter().map(Store::ours).collect();
        let mut session = Session::new(self.loading.clone(), self.keys.count, None, stores);
        session.fill(self.value_bytes as usize).await?;
        Ok(session)
    }

    /// The combination for this many clients.
    pub fn cell(&self, clients: usize) -> Cell {
        Cell { value_bytes: self.value_bytes as usize, read_percent: self.reads, clients }
    }
}

/// The latencies that the paper reports: means and 99.9th percentiles. All are 0 if there were no requests.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Latencies {
    /// The mean of reads.
    pub read_mean_ms: f64,
    /// The 99.9th percentile of reads.
    pub read_p999_ms: f64,
    /// The mean of writes.
    pub write_mean_ms: f64,
    /// The 99.9th percentile of writes.
    pub write_p999_ms: f64,
}

impl Latencies {
    /// The latencies of a run, or of a part of it.
    pub fn of(tally: &Tally) -> Self {
        let round_to_us = |ms: f64| (ms * 1000.0).round() / 1000.0;
        Self {
            read_mean_ms: round_to_us(tally.reads.mean() / 1000.0),
            read_p999_ms: quantile_ms(&tally.reads, 0.999),
            write_mean_ms: round_to_us(tally.writes.mean() / 1000.0),
            write_p999_ms: quantile_ms(&tally.writes, 0.999),
        }
    }

    /// The columns for a table.
    pub fn columns(&self) -> [String; 4] {
        [self.read_mean_ms, self.read_p999_ms, self.write_mean_ms, self.write_p999_ms].map(|ms| format!("{ms:.2}"))
    }
}

/// The table header for [`Latencies::columns`].
pub const COLUMNS: &str = "READ MEAN MS|READ P99.9 MS|WRITE MEAN MS|WRITE P99.9 MS";

#[cfg(test)]
mod tests {
    use dynamo_load_generator::Completion;

    use super::*;

    #[test]
    fn means_and_percentiles_are_of_reads_and_writes_apart() {
        let mut tally = Tally::default();
        for us in 1..=1000 {
            tally.count(&Ok(Completion::Read), us);
        }
        for us in 1..=1000 {
            tally.count(&Ok(Completion::Written), us * 10);
        }
        let found = Latencies::of(&tally);
        let expected = [0.5005, 0.999, 5.005, 9.99];
        let columns = [found.read_mean_ms, found.read_p999_ms, found.write_mean_ms, found.write_p999_ms];
        assert!(columns.iter().zip(expected).all(|(found, right)| (found / right - 1.0).abs() < 0.002), "{found:?}");
        assert_eq!(Latencies::of(&Tally::default()).columns(), ["0.00"; 4]);
    }
}
