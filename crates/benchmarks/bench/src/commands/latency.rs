//! `dynamo-bench latency`: sends requests at a constant rate, and measures each one's latency from the moment when it
//! was due.

use anyhow::{Result, ensure};
use hdrhistogram::Histogram;

use super::{
    flags::{Comparison, Output},
    session::{Session, rotated},
};
use crate::{
    cell::{Cell, Cells},
    plots,
    rows::{OpenRow, append},
    show::{self, Format},
};

const EXAMPLES: &str = "\
Examples:
  dynamo-bench latency                                       # ours, at half and at 80 % of what they can do
  DYNAMO_PEERS=docs/bench/peers dynamo-bench latency --peers cassandra --rate 5000

Appends a row a run to OUT/latency.jsonl, and draws OUT/latency-quantiles.svg of this run.";

/// Latency at a constant rate of arrivals (open loop), corrected for coordinated omission
#[derive(Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// Size of values, share of reads, and clients that find out the most a store can do
    #[arg(long, default_value = "1024:50:128", value_name = "VALUE:READS:CLIENTS")]
    cell: Cells,
    /// Arrivals, in percent of each store's own maximum, which is measured first
    #[arg(long, value_delimiter = ',', default_value = "50,80", value_name = "PERCENT,...",
          value_parser = clap::value_parser!(u32).range(1..=200))]
    percent: Vec<u32>,
    /// Arrivals a second, the same for all stores, in place of a share
    #[arg(long, value_delimiter = ',', conflicts_with = "percent", value_name = "N,...",
          value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    rate: Vec<u32>,
    #[command(flatten)]
    comparison: Comparison,
    #[command(flatten)]
    output: Output,
}

/// The load that the flags ask for.
#[derive(Debug, Clone, Copy)]
enum Rate {
    Percent(u32),
    Fixed(u32),
}

/// The load that one store gets.
#[derive(Clone, Copy)]
struct Offer {
    per_s: f64,
    percent_of_maximum: Option<u32>,
}

impl Command {
    /// Runs the command.
    ///
    /// # Errors
    /// A store failed, or lost acknowledged writes. The rows until then are kept.
    pub async fn run(self) -> Result<()> {
        let [cell] = self.cell.0[..] else { anyhow::bail!("--cell: one combination, as in 1024:50:128") };
        let rates: Vec<Rate> = if self.rate.is_empty() {
            self.percent.into_iter().map(Rate::Percent).collect()
        } else {
            self.rate.into_iter().map(Rate::Fixed).collect()
        };
        let mut session = self.comparison.session()?;
        session.fill(cell.value_bytes).await?;
        let needs_maxima = rates.iter().any(|rate| matches!(rate, Rate::Percent(_)));
        let maxima = if needs_maxima { measure_maxima(&mut session, cell).await? } else { Vec::new() };

        let mut rows = Vec::new();
        let mut histograms = Vec::new();
        for round in 0..self.comparison.loading.rounds {
            for &rate in &rates {
                for store in rotated(session.stores.len(), round) {
                    let offer = match rate {
                        Rate::Fixed(rate) => Offer { per_s: f64::from(rate), percent_of_maximum: None },
                        Rate::Percent(percent) => Offer {
                            per_s: maxima[store] * f64::from(percent) / 100.0,
                            percent_of_maximum: Some(percent),
                        },
                    };
                    let (row, latencies) = measure(&mut session, &self.output, store, cell, round, offer).await?;
                    add_to_curve(&mut histograms, &row, latencies);
                    rows.push(row);
                }
            }
        }
        finish(session, &self.output, &rows, &histograms).await
    }
}

/// Measures each store's maximum in a closed loop.
async fn measure_maxima(session: &mut Session, cell: Cell) -> Result<Vec<f64>> {
    let mut maxima = Vec::new();
    for store in 0..session.stores.len() {
        let most = session.closed(store, cell, 0).await?.rate();
        let label = session.stores[store].label();
        session.log(format!("{label}, {cell}: {most:.0} operations/s at the most"));
        ensure!(most >= 1.0, "{label} answered nothing: there is no share of that");
        maxima.push(most);
    }
    Ok(maxima)
}

/// Makes one run of one store, and saves and shows its row.
async fn measure(
    session: &mut Session,
    output: &Output,
    store: usize,
    cell: Cell,
    round: u32,
    offer: Offer,
) -> Result<(OpenRow, Histogram<u64>)> {
    let offered = offer.per_s;
    let result = session.open(store, cell, round, offered, 1).await?;
    let label = session.stores[store].label().clone();
    let row = OpenRow::of(&label, cell, offered, offer.percent_of_maximum, &result);
    append(&output.out.join("latency.jsonl"), &row)?;
    session.log(format!(
        "round {}: {label}, {offered:.0} requests/s: p50 {:.2}, p99 {:.2}, p99.9 {:.2}, p99.99 {:.2} ms, {} errors",
        round + 1,
        row.p50_ms,
        row.p99_ms,
        row.p999_ms,
        row.p9999_ms,
        row.errors
    ));
    Ok((row, result.tally.all()))
}

/// Adds a run to the curve of its load. All rounds of one load make one curve.
fn add_to_curve(histograms: &mut Vec<(String, Histogram<u64>)>, row: &OpenRow, latencies: Histogram<u64>) {
    let name = match row.percent_of_maximum {
        Some(percent) => format!("{} at {percent} %", row.label()),
        None => format!("{} at {:.0}/s", row.label(), row.offered_per_s),
    };
    match histograms.iter_mut().find(|(known, _)| *known == name) {
        Some((_, histogram)) => histogram.add(latencies).expect("same bounds"),
        None => histograms.push((name, latencies)),
    }
}

async fn finish(
    session: Session,
    Output { out, output }: &Output,
    rows: &[OpenRow],
    histograms: &[(String, Histogram<u64>)],
) -> Result<()> {
    plots::quantiles(&out.join("latency-quantiles.svg"), "Latency by quantile, open loop", histograms)?;
    session.end().await?;
    match output {
        Format::Json => show::print(&serde_json::to_string_pretty(rows)?),
        Format::Text => show::print(&show::open(rows)),
    }
}
