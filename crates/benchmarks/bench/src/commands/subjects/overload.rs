//! `dynamo-bench overload`: what a cluster does with three times the load that it can bear, and afterwards.
//!
//! The peak is the rate of 192 clients that wait for their answers. The overload comes at a fixed rate from many more
//! connections, and repeats no call. A probe writes to the same table all the time, 20 times a second.

use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use super::neighbours::{Busy, prepared};
use super::testbed::{Builds, flat_out};
use super::{Lab, at_least};
use crate::commands::session::PATIENCE;
use crate::workload::{draw::fresh, open, open::Offer, repeated::Counted, tally::quantile_ms};

const PEAK_CLIENTS: u64 = 192;
const PROBE_RATE: f64 = 20.0;
const AFTER_S: u64 = 8;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Rounds, each with all loads
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    rounds: u64,
    /// Seconds for the peak, and again for the overload
    #[arg(long, default_value_t = 15, value_parser = at_least(1))]
    seconds: u64,
    /// The most connections of the overload
    #[arg(long, default_value_t = 3000, value_parser = at_least(1))]
    clients: u64,
    /// What the table gets
    #[arg(long, value_enum, value_delimiter = ',', default_value = "puts,batches")]
    loads: Vec<Busy>,
    #[command(flatten)]
    builds: Builds,
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    for (load, _) in flags.loads.iter().flat_map(|load| (0..flags.rounds).map(move |round| (*load, round))) {
        for (store, program) in flags.builds.each() {
            let bed = lab.start_build(program).await?;
            bed.api.create("busy", false, json!({})).await?;
            let with = |clients| prepared(&bed.cluster.api(), load, clients, 1);
            let (probe, flood) = (prepared(&bed.cluster.api(), Busy::Puts, 100, 1)?, with(flags.clients)?);
            let normal = open::run(probe.clone(), &offer(PROBE_RATE, AFTER_S.min(flags.seconds), PATIENCE)).await?;
            let peak = flat_out(&with(PEAK_CLIENTS)?, flags.seconds).await?.rate();
            bed.settle().await?;

            // At its end the flood gives up, and closes its connections.
            let flooded = open::run(flood.clone(), &offer(3.0 * peak, flags.seconds, Duration::ZERO)).await?;
            let served = flood.done() as f64 / flags.seconds as f64;
            drop(flood);
            let after = open::run(probe, &offer(PROBE_RATE, AFTER_S, PATIENCE)).await?;
            let each_second = after.slices.iter().map(|second| quantile_ms(&second.tally.all(), 0.5));
            lab.report(json!({
                "what": format!("{load:?}").to_lowercase(), "store": store, "peak_per_s": peak.round(),
                "served_per_s": served.round(), "refused_per_s": flooded.tally.failed / flags.seconds,
                "example": flooded.tally.example, "normal_p50_ms": quantile_ms(&normal.tally.all(), 0.5),
                "after_p50_ms": Vec::from_iter(each_second), "after_failed": after.tally.errors(),
            }))?;
        }
    }
    Ok(())
}

/// With a slice for each second.
fn offer(rate: f64, seconds: u64, patience: Duration) -> Offer {
    let (measured, slices) = (Duration::from_secs(seconds), seconds as u32);
    Offer { rate, warmup: Duration::ZERO, measured, slices, patience, servers: Vec::new(), seed: fresh() }
}
