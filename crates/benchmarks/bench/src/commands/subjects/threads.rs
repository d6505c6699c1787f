//! `dynamo-bench threads`: a node can't use more cores than the inverse of its busiest thread's share at full load.

use anyhow::Result;
use serde_json::json;

use super::{Lab, at_least, testbed::flat_out, writes::busiest};
use crate::{costs::Costs, drivers::ours::Bucket, rows::rounded, stores::ours::Cluster, workload::Load};

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// The nodes are set up as for a machine with this many cores
    #[arg(long, default_value_t = 8, value_parser = at_least(1))]
    threads: u64,
    /// Values of 1 KiB
    #[arg(long, default_value_t = 100_000, value_parser = at_least(1))]
    keys: u64,
    /// Seconds for each load
    #[arg(long, default_value_t = 20, value_parser = at_least(1))]
    seconds: u64,
}

pub(super) async fn measure(lab: &Lab, &Flags { threads, keys, seconds }: &Flags) -> Result<()> {
    let mut settings = lab.settings();
    settings.sets.push(format!("runtime.threads={threads}"));
    for (name, bucket) in [("siblings", Bucket::Default), ("table", Bucket::PlainTable)] {
        for clients in [32, 256] {
            let bed = lab.start_cluster(Cluster::make(settings.clone())?).await?;
            let load = Load { keys, value_bytes: 1024, read_percent: 50, clients };
            let load = bed.bucket(bucket, load).await?;
            let before = Vec::from_iter(bed.cluster.pids().into_iter().map(|pid| (pid, Costs::take(&[pid]))));
            let outcome = flat_out(&load, seconds).await?;
            let busiest = busiest(&before)?;
            lab.report(json!({
                "mode": name, "clients": clients, "threads": threads, "errors": outcome.tally.errors(),
                "ops_per_s": outcome.rate().round(), "busiest": busiest.1, "busiest_percent": rounded(busiest.0),
            }))?;
        }
    }
    Ok(())
}
