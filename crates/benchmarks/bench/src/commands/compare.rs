//! `dynamo-bench compare`: measures all stores in a closed loop, in each combination. They take turns in short slices.

use anyhow::Result;
use dynamo_load_generator::latencies;
use hdrhistogram::Histogram;

use super::{
    flags::{Comparison, Output},
    session::Session,
};
use crate::{
    cell::{Cell, Cells},
    drivers::Interface,
    plots,
    rows::{Row, append},
    show::{self, Format},
    stores::Label,
    workload::measure::RunResult,
};

const EXAMPLES: &str = "\
Examples:
  dynamo-bench compare                                       # ours alone
  DYNAMO_PEERS=docs/bench/peers dynamo-bench compare --peers cassandra,etcd
  DYNAMO_PEERS=docs/bench/peers dynamo-bench compare --peers cassandra-batch --durability fsync
  DYNAMO_PEERS=docs/bench/peers dynamo-bench compare --api --peers etcd --cells 1024:0:32,1024:100:32
  dynamo-bench compare --tls --cells quick --rounds 5
  dynamo-bench compare --before ./dynamo-bench-of-yesterday --durability fsync --cells quick

Appends a row a run to OUT/compare.jsonl, and draws OUT/compare-throughput.svg and OUT/compare-quantiles.svg of this \
    run.";

/// Throughput and latency of so many clients, beside other stores
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// Which combinations: `all` (1024 and 100 bytes, 50 and 95 % reads, 32 and 128 clients), `quick`, or a list
    #[arg(long, default_value = "all", value_name = "VALUE:READS:CLIENTS,...")]
    cells: Cells,
    /// Parts of a run: the stores take turns in each, so that what else the machine does meets all of them
    #[arg(long, default_value_t = 5, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    slices: u32,
    /// Use PutItem and consistent GetItem of the DynamoDB API instead of a bucket
    #[arg(long)]
    api: bool,
    #[command(flatten)]
    comparison: Comparison,
    #[command(flatten)]
    output: Output,
}

/// The latencies of all runs of one store in one combination.
struct Latencies {
    cell: Cell,
    label: Label,
    histogram: Histogram<u64>,
}

/// The results so far.
#[derive(Default)]
struct Results {
    rows: Vec<Row>,
    latencies: Vec<Latencies>,
}

impl Command {
    /// Runs the command.
    ///
    /// # Errors
    /// A store failed, or lost acknowledged writes. The rows until then are kept.
    pub async fn run(self) -> Result<()> {
        let mut session = self.comparison.session_through(Interface::plain(self.api))?;
        let mut results = Results::default();
        // The stores are filled once for each size of values.
        for cells in self.cells.0.chunk_by(|one, next| one.value_bytes == next.value_bytes) {
            session.fill(cells[0].value_bytes).await?;
            for round in 0..self.comparison.loading.rounds {
                for &cell in cells {
                    let outcomes = session.side_by_side(cell, round, self.slices).await?;
                    results.add_round(&session, &self.output, cell, round, outcomes)?;
                }
            }
        }

        let Output { out, output } = self.output;
        let Results { rows, latencies } = results;
        plots::throughput(&out.join("compare-throughput.svg"), &rows)?;
        plots::quantiles(&out.join("compare-quantiles.svg"), "Latency by quantile, closed loop", &curves(latencies))?;
        let promises = session.promises();
        session.end().await?;
        match output {
            Format::Json => show::print(&serde_json::to_string_pretty(&rows)?),
            Format::Text => show::print(&show::compared(&rows, &promises)),
        }
    }
}

impl Results {
    /// Saves and shows the results of a round, store by store.
    fn add_round(
        &mut self,
        session: &Session,
        output: &Output,
        cell: Cell,
        round: u32,
        outcomes: Vec<RunResult>,
    ) -> Result<()> {
        for (store, outcome) in session.stores.iter().zip(outcomes) {
            let label = store.label().clone();
            let row = Row::of(&label, cell, &outcome);
            append(&output.out.join("compare.jsonl"), &row)?;
            session.log(format!(
                "round {}: {label}, {cell}: {:.0} operations/s, p99 {:.2} ms, {:.0} us of server CPU each, {} errors",
                round + 1,
                row.ops_per_s,
                row.p99_ms,
                row.server_us_per_op,
                row.errors
            ));
            self.rows.push(row);

            let histogram = outcome.tally.all();
            match self.latencies.iter_mut().find(|earlier| earlier.cell == cell && earlier.label == label) {
                Some(earlier) => earlier.histogram.add(histogram)?,
                None => self.latencies.push(Latencies { cell, label, histogram }),
            }
        }
        Ok(())
    }
}

/// The plot shows only the first combination. Eight curves for each store would be impossible to tell apart.
fn curves(all: Vec<Latencies>) -> Vec<(String, Histogram<u64>)> {
    let Some(first_cell) = all.first().map(|first| first.cell) else {
        return vec![("nothing".to_owned(), latencies())];
    };
    let mut curves = Vec::new();
    for Latencies { cell, label, histogram } in all {
        if cell == first_cell {
            curves.push((format!("{label}, {cell}"), histogram));
        }
    }
    curves.sort_by(|one, other| one.0.cmp(&other.0));
    curves
}
