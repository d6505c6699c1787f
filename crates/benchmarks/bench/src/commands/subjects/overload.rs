//! `dynamo-bench overload`: what a cluster does with three times the load that it can bear, and afterwards.
//!
//! The peak is the rate of 192 clients that wait for their answers, before the overload and after it. The overload
//! comes at a fixed rate from many more connections, and repeats no call. It falls behind its rate while all of these
//! wait. Its first seconds are not counted, because it opens its connections then. A probe writes to the same table
//! before and after it, 20 times a second.

use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use super::neighbours::{Busy, prepared};
use super::testbed::{Builds, flat_out, pause};
use super::{Lab, at_least};
use crate::commands::session::PATIENCE;
use crate::workload::{draw::fresh, open, open::Offer, repeated::Counted, tally::quantile_ms};

const PEAK_CLIENTS: u64 = 192;
const PROBE_RATE: f64 = 20.0;
const AFTER_S: u64 = 8;
const OPENING_S: u64 = 3;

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
            let (offer_s, opened) = (OPENING_S + flags.seconds, async {
                pause(OPENING_S as f64).await;
                flood.done()
            });
            // The peak is 0 if no call has ended within its time.
            let overload = offer(3.0 * peak.max(1.0), offer_s, Duration::ZERO);
            let (flooded, at_first) = tokio::join!(open::run(flood.clone(), &overload), opened);
            let (flooded, served) = (flooded?, (flood.done() - at_first) as f64 / flags.seconds as f64);
            drop(flood);
            let after = open::run(probe, &offer(PROBE_RATE, AFTER_S, PATIENCE)).await?;
            let peak = (peak + flat_out(&with(PEAK_CLIENTS)?, flags.seconds).await?.rate()) / 2.0;
            let each_second = after.slices.iter().map(|second| quantile_ms(&second.tally.all(), 0.5));
            lab.report(json!({
                "what": format!("{load:?}").to_lowercase(), "store": store, "peak_per_s": peak.round(),
                "served_per_s": served.round(), "refused_per_s": flooded.tally.failed / offer_s,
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
