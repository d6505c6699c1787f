//! `dynamo-bench backlog`: a quiet table beside another region's backlog, and in turn beside local batches.
//!
//! One stall decides the p99 of a round. So the last two rows are of all rounds together.

use anyhow::{Context, Result};
use serde_json::json;

use super::items::new_item;
use super::neighbours::{Busy, Tables, apart, prepared};
use super::regions::{RegionPair, replicator};
use super::testbed::{Testbed, flat_out, until};
use super::{Lab, at_least};
use crate::drivers::dynamodb::api::BATCH;
use crate::workload::tally::{Tally, quantile_ms};

/// As many as in `dynamo-bench neighbours`.
const BATCH_CLIENTS: u64 = 192;
/// The nodes get so long to learn that the quiet table is a light flow.
const WARMUP_S: u64 = 2;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Rounds, each with both neighbours
    #[arg(long, default_value_t = 5, value_parser = at_least(1))]
    rounds: u64,
    /// Seconds beside each neighbour. A replicator trims its logs every 10 seconds
    #[arg(long, default_value_t = 20, value_parser = at_least(1))]
    seconds: u64,
    /// The backlog at the start of a round. It has to outlast the round
    #[arg(long, default_value_t = 120_000, value_parser = at_least(1))]
    items: u64,
}

/// What the quiet table has seen beside one neighbour.
#[derive(Default)]
struct Beside {
    quiet: Tally,
    /// What the neighbour has written.
    items: u64,
    seconds: u64,
    /// Whether the neighbour's work has ended early. The latencies are then too good.
    ran_out: bool,
}

impl Beside {
    fn add(&mut self, round: &Self) {
        self.quiet.add(&round.quiet);
        self.items += round.items;
        self.seconds += round.seconds;
        self.ran_out |= round.ran_out;
    }

    fn report(&self, lab: &Lab, what: &str) -> Result<()> {
        let [p50, p99] = [0.5, 0.99].map(|share| quantile_ms(&self.quiet.writes, share));
        lab.report(json!({
            "what": what, "p50_ms": p50, "p99_ms": p99, "read_p99_ms": quantile_ms(&self.quiet.reads, 0.99),
            "failed": self.quiet.errors(), "items_per_s": self.items / self.seconds, "ran_out": self.ran_out,
        }))
    }
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    let mut backlogs = Beside::default();
    let mut batches = Beside::default();
    for _ in 0..flags.rounds {
        // In used clusters, the sender would repeat writes that have arrived. Those cost less.
        let mut pair = RegionPair::start(lab).await?;
        pair.sender.kill().await?;
        for table in ["quiet", "busy"] {
            pair.us.api.create(table, false, json!({})).await?;
        }
        let round = beside_backlog(&pair.eu, &pair.us, flags).await?;
        round.report(lab, "backlog")?;
        backlogs.add(&round);
        tokio::try_join!(pair.eu.settle(), pair.us.settle())?;

        let round = beside_batches(&pair.us, flags).await?;
        round.report(lab, "batches")?;
        batches.add(&round);
    }
    backlogs.report(lab, "all-backlog")?;
    batches.report(lab, "all-batches")
}

async fn items_in(region: &Testbed) -> Result<u64> {
    let described = region.api.call(0, "DescribeTable", &json!({ "TableName": "global" })).await?;
    described["Table"]["ItemCount"].as_u64().context("a description has no ItemCount")
}

async fn beside_backlog(eu: &Testbed, us: &Testbed, &Flags { seconds, items, .. }: &Flags) -> Result<Beside> {
    eu.api.write_all("global", (0..items).map(|_| json!({ "PutRequest": { "Item": new_item() } }))).await?;
    tokio::try_join!(eu.settle(), us.settle())?;

    let mut sender = replicator(eu, ["eu", "us"], us)?;
    until("the backlog", 0.25, async || Ok(items_in(us).await? > 0)).await?;
    apart(us.quiet(), WARMUP_S).await?;
    let before = items_in(us).await?;
    let quiet = apart(us.quiet(), seconds).await?;
    let after = items_in(us).await?;
    sender.kill().await?;
    Ok(Beside { quiet, items: after.saturating_sub(before), seconds, ran_out: after >= items })
}

async fn beside_batches(us: &Testbed, &Flags { seconds, .. }: &Flags) -> Result<Beside> {
    let batches = prepared(&us.cluster.api(), Busy::Batches, BATCH_CLIENTS, 1)?;
    let quiet = async {
        apart(us.quiet(), WARMUP_S).await?;
        apart(us.quiet(), seconds).await
    };
    let (busy, quiet) = tokio::try_join!(flat_out(&batches, WARMUP_S + seconds), quiet)?;
    Ok(Beside { quiet, items: (busy.rate() * BATCH as f64) as u64 * seconds, seconds, ran_out: false })
}
