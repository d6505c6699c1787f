//! `dynamo-bench regions`: what a global table costs, and how far another region is behind.
//!
//! Both regions run on this machine, with no delay between them. The CPU for an item is that of the writing region's
//! nodes and replicator, until all has arrived. The full load is the highest rate that both regions bear together. At
//! half of it, the CPU is measured again, and then the lag and a backlog. The writes go on while the backlog drains.
//!
//! Last, a quiet table in the receiving region is measured beside a backlog, and beside batches of a local client.

use std::{process::Stdio, time::Instant};

use anyhow::{Context, Result};
use futures_util::future::try_join_all;
use serde_json::json;
use tokio::process::Child;

use super::items::{count, lag_row, new_item, probed, writers};
use super::neighbours::{Busy, Tables, apart, prepared};
use super::testbed::{Testbed, at_rate, beside, finish, flat_out, flawless, until};
use super::{Lab, at_least};
use crate::drivers::dynamodb::api::BATCH;
use crate::stores::ours::{Cluster, Settings};
use crate::usage::{Stopwatch, anonymous_mib};
use crate::workload::tally::{Tally, quantile_ms};
use crate::{medians::median, rows::rounded};

/// So many items show that the writes before them have arrived.
const MARKS: usize = 64;
/// As many as in `dynamo-bench neighbours`.
const BATCH_CLIENTS: u64 = 192;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Rounds, each with a plain table and a global one
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    rounds: u64,
    /// Seconds for each table. The backlog grows as long as all rounds take
    #[arg(long, default_value_t = 8, value_parser = at_least(1))]
    seconds: u64,
}

fn replicator(own: &Testbed, names: [&str; 2], other: &Testbed) -> Result<Child> {
    let words = format!("replicate --region {} --link {}={}", names[0], names[1], other.cluster.endpoints().join(","));
    own.dynamo(&words).stderr(Stdio::null()).spawn().context("`dynamo` can't be run: name it with --dynamo")
}

/// Waits until `us` has the writes so far.
async fn caught_up(eu: &Testbed, us: &Testbed) -> Result<()> {
    let mark = async |client| {
        let item = new_item();
        eu.api.call(client, "PutItem", &json!({ "TableName": "global", "Item": item })).await?;
        let get = json!({ "TableName": "global", "Key": { "p": item["p"] } });
        until("an item", 0.25, async || Ok(!us.api.call(client, "GetItem", &get).await?["Item"].is_null())).await
    };
    try_join_all((0..MARKS).map(mark)).await.map(drop)
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    let (eu, settings, long_s) = (lab.start(3).await?, lab.settings(), flags.rounds * flags.seconds);
    let us = lab.start_cluster(Cluster::make(Settings { port: settings.port + 1, ..settings })?).await?;
    let (mut own, _other) = (replicator(&eu, ["eu", "us"], &us)?, replicator(&us, ["us", "eu"], &eu)?);
    eu.api.create("plain", false, json!({})).await?;
    eu.api.create("global", false, json!({})).await?;
    let link = async || anyhow::Ok(finish(&mut eu.dynamo("region status -o json")).await?["links"][0].clone());
    until("the link", 0.5, async || Ok(link().await?["up"] == true)).await?;
    let add = json!({ "TableName": "global", "ReplicaUpdates": [{ "Create": { "RegionName": "us" } }] });
    eu.api.call(0, "UpdateTable", &add).await?;
    let get = json!({ "TableName": "global", "Key": { "p": { "S": "none" } } });
    until("the replica", 0.5, async || Ok(us.api.call(0, "GetItem", &get).await.is_ok())).await?;

    let mut rates = Vec::new();
    for table in ["plain", "global"].repeat(flags.rounds as usize) {
        let watch = Stopwatch::start(eu.cluster.pids().into_iter().chain(own.id()).collect());
        let items = count(writers(&eu.api, table, 1), flags.seconds).await?;
        caught_up(&eu, &us).await?;
        rates.extend((table == "global").then(|| items as f64 / watch.seconds()));
        tokio::try_join!(eu.settle(), us.settle())?;
        lab.report(json!({ "what": table, "items": items, "us_per_item": watch.cpu_us_each(items) }))?;
    }
    let rate = median(rates.into_iter()) / 2.0;
    for table in ["plain", "global"].repeat(flags.rounds as usize) {
        let watch = Stopwatch::start(eu.cluster.pids().into_iter().chain(own.id()).collect());
        flawless(&at_rate(&writers(&eu.api, table, 1), rate, flags.seconds).await?)?;
        caught_up(&eu, &us).await?;
        tokio::try_join!(eu.settle(), us.settle())?;
        let items = (rate * flags.seconds as f64) as u64;
        lab.report(
            json!({ "what": format!("paced-{table}"), "items": items, "us_per_item": watch.cpu_us_each(items) }),
        )?;
    }
    let arrival = async |item: &serde_json::Value| {
        let (written, get) = (Instant::now(), json!({ "TableName": "global", "Key": { "p": item["p"] } }));
        until("an item", 0.01, async || Ok(!us.api.call(0, "GetItem", &get).await?["Item"].is_null())).await?;
        Ok(written.elapsed())
    };
    lab.report(lag_row(&probed(&eu.api, "global", rate, long_s, arrival).await?))?;

    own.kill().await?;
    let load = writers(&eu.api, "global", 1);
    flawless(&at_rate(&load, rate, long_s).await?)?;
    let own = replicator(&eu, ["eu", "us"], &us)?;
    let began = Instant::now();
    let mut mib = 0;
    let drain = async {
        caught_up(&eu, &us).await?;
        until("the backlog", 0.25, async || Ok(link().await?["tables"][0]["lag_ms"].as_u64() < Some(1000))).await
    };
    let write = async || {
        flawless(&at_rate(&load, rate, 1).await?)?;
        mib = mib.max(anonymous_mib(own.id().as_slice()));
        Ok(())
    };
    beside(drain, write).await?;
    let drained_s = rounded(began.elapsed().as_secs_f64());
    lab.report(
        json!({ "what": "backlog", "rate": rate.round(), "grown_s": long_s, "drained_s": drained_s, "mib": mib }),
    )?;
    Box::pin(quiet_table(lab, flags, &eu, &us, own)).await
}

async fn quiet_table(lab: &Lab, flags: &Flags, eu: &Testbed, us: &Testbed, mut sender: Child) -> Result<()> {
    for table in ["quiet", "busy"] {
        us.api.create(table, false, json!({})).await?;
    }
    let report = |what: &str, quiet: &Tally, items_per_s: f64| {
        let [p50, p99] = [0.5, 0.99].map(|share| quantile_ms(&quiet.writes, share));
        let rate = items_per_s.round();
        lab.report(json!({ "what": what, "p50_ms": p50, "p99_ms": p99, "failed": quiet.errors(), "items_per_s": rate }))
    };
    let arrived = async || {
        let described = us.api.call(0, "DescribeTable", &json!({ "TableName": "global" })).await?;
        described["Table"]["ItemCount"].as_u64().context("a description has no ItemCount")
    };
    for _ in 0..flags.rounds {
        // A backlog drains faster than it grows, and has to outlast the measurement.
        sender.kill().await?;
        let start = arrived().await?;
        let backlog = count(writers(&eu.api, "global", 1), 4 * flags.seconds).await?;
        eu.settle().await?;
        sender = replicator(eu, ["eu", "us"], us)?;
        let begun = until("the backlog", 0.1, async || Ok(arrived().await? > start));
        tokio::try_join!(begun, apart(us.quiet(), 2))?;
        let before = arrived().await?;
        let quiet = apart(us.quiet(), flags.seconds).await?;
        let after = arrived().await?;
        let what = if after < start + backlog { "beside-backlog" } else { "backlog-too-short" };
        report(what, &quiet, after.saturating_sub(before) as f64 / flags.seconds as f64)?;
        until("the backlog", 0.5, async || Ok(arrived().await? >= start + backlog)).await?;
        tokio::try_join!(eu.settle(), us.settle())?;

        let batches = prepared(&us.cluster.api(), Busy::Batches, BATCH_CLIENTS, 1)?;
        apart(us.quiet(), 2).await?;
        let (busy, quiet) = tokio::try_join!(flat_out(&batches, flags.seconds), apart(us.quiet(), flags.seconds))?;
        report("beside-batches", &quiet, busy.rate() * BATCH as f64)?;
    }
    Ok(())
}
