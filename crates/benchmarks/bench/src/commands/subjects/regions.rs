//! `dynamo-bench regions`: what a global table costs, and how far another region is behind.
//!
//! Both regions run on this machine, with no delay between them. The CPU for an item is that of the writing region's
//! nodes and replicator, until all has arrived. The full load is the highest rate that both regions bear together. At
//! half of it, the CPU is measured again, and then the lag and a backlog. The writes go on while the backlog drains.

use std::{process::Stdio, time::Instant};

use anyhow::{Context, Result};
use futures_util::future::try_join_all;
use serde_json::json;
use tokio::process::Child;

use super::items::{count, lag_row, new_item, probed, writers};
use super::testbed::{Testbed, at_rate, beside, finish, flawless, until};
use super::{Lab, at_least};
use crate::stores::ours::{Cluster, Settings};
use crate::usage::{Stopwatch, anonymous_mib};
use crate::{medians::median, rows::rounded};

/// So many items show that the writes before them have arrived.
const MARKS: usize = 64;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Rounds, each with a plain table and a global one
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    rounds: u64,
    /// Seconds for each table. The backlog grows as long as all rounds take
    #[arg(long, default_value_t = 8, value_parser = at_least(1))]
    seconds: u64,
}

pub(super) fn replicator(own: &Testbed, names: [&str; 2], other: &Testbed) -> Result<Child> {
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

/// Two regions that share the table `global`.
pub(super) struct RegionPair {
    pub eu: Testbed,
    pub us: Testbed,
    /// The replicator of `eu`.
    pub sender: Child,
    _way_back: Child,
}

impl RegionPair {
    pub async fn start(lab: &Lab) -> Result<Self> {
        let eu = lab.start(3).await?;
        let settings = lab.settings();
        let us = lab.start_cluster(Cluster::make(Settings { port: settings.port + 1, ..settings })?).await?;
        let sender = replicator(&eu, ["eu", "us"], &us)?;
        let way_back = replicator(&us, ["us", "eu"], &eu)?;
        eu.api.create("global", false, json!({})).await?;
        until("the link", 0.5, async || Ok(link(&eu).await?["up"] == true)).await?;
        let add = json!({ "TableName": "global", "ReplicaUpdates": [{ "Create": { "RegionName": "us" } }] });
        eu.api.call(0, "UpdateTable", &add).await?;
        let get = json!({ "TableName": "global", "Key": { "p": { "S": "none" } } });
        until("the replica", 0.5, async || Ok(us.api.call(0, "GetItem", &get).await.is_ok())).await?;
        Ok(Self { eu, us, sender, _way_back: way_back })
    }
}

async fn link(region: &Testbed) -> Result<serde_json::Value> {
    Ok(finish(&mut region.dynamo("region status -o json")).await?["links"][0].take())
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    let RegionPair { eu, us, sender: mut own, _way_back } = RegionPair::start(lab).await?;
    let long_s = flags.rounds * flags.seconds;
    eu.api.create("plain", false, json!({})).await?;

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
        let written = Instant::now();
        let get = json!({ "TableName": "global", "Key": { "p": item["p"] } });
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
        until("the backlog", 0.25, async || Ok(link(&eu).await?["tables"][0]["lag_ms"].as_u64() < Some(1000))).await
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
    )
}
