//! `dynamo-bench writes`: what the most expensive kinds of writes cost, beside a plain put.
//!
//! The table `derived` has two indexes that project all, and a stream with both images. The CPU for an item counts
//! until the nodes have settled. A node can't use more cores than the inverse of its busiest thread's share.

use std::sync::Arc;

use anyhow::{Context, Result};
use dynamo_load_generator::{Completion, quantile_ms};
use serde_json::{Value, json};

use super::items::{WRITERS, count, indexes_and_stream, new_item};
use super::testbed::{Builds, Testbed, closed_loop};
use super::{Lab, at_least};
use crate::drivers::dynamodb::api::Api;
use crate::stores::ours::{Cluster, Settings};
use crate::workload::draw::hex_text;
use crate::workload::repeated::{Counted, repeated};
use crate::{costs::Costs, rows::rounded};

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Rounds, each with all kinds of writes
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    rounds: u64,
    /// Seconds for each kind
    #[arg(long, default_value_t = 8, value_parser = at_least(1))]
    seconds: u64,
    /// The kinds
    #[arg(long, value_enum, value_delimiter = ',', default_value = "plain,derived,no-token,one-key,two-keys")]
    kinds: Vec<Write>,
    /// Gives the nodes the threads for this many cores
    #[arg(long, value_name = "CORES", value_parser = at_least(1))]
    threads: Option<u64>,
    #[command(flatten)]
    builds: Builds,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Write {
    /// A put of 1 KiB
    Plain,
    /// The same with two indexes and a stream
    Derived,
    /// A transaction of two plain puts with one partition key, and no token
    NoToken,
    /// The same with a token
    OneKey,
    /// The same with two partition keys
    TwoKeys,
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    for (store, before) in (0..flags.rounds).flat_map(|_| flags.builds.each()) {
        let mut settings = Settings { before, ..lab.settings() };
        if let Some(threads) = flags.threads {
            settings.sets.push(format!("runtime.threads={threads}"));
        }
        let bed = lab.start_cluster(Cluster::make(settings)?).await?;
        create_tables(&bed).await?;
        for kind in &flags.kinds {
            bed.settle().await?;
            let before = Vec::from_iter(bed.cluster.pids().into_iter().map(|pid| (pid, Costs::take(&[pid]))));
            let watch = bed.stopwatch();
            let calls = count(load(&bed.api, *kind, WRITERS), flags.seconds).await?;
            bed.settle().await?;
            let us_per_call = watch.cpu_us_each(calls);
            let (percent, thread) = busiest(&before)?;

            // One client for one second.
            let alone = closed_loop(&load(&bed.api, *kind, 1), 1).await;
            lab.report(json!({
                "what": format!("{kind:?}").to_lowercase(), "store": store, "threads": flags.threads,
                "calls": calls, "us_per_call": us_per_call,
                "busiest": thread, "busiest_percent": rounded(percent),
                "alone_p50_ms": quantile_ms(&alone.tally.writes, 0.5),
            }))?;
        }
    }
    Ok(())
}

/// The thread with the largest share of its node's CPU since then, in percent.
fn busiest(before: &[(u32, Costs)]) -> Result<(f64, String)> {
    let mut shares = Vec::new();
    for used in before.iter().map(|(pid, earlier)| Costs::take(&[*pid]).since(earlier)) {
        let all: f64 = used.threads().map(|(_, time)| time).sum();
        shares.extend(used.threads().map(|(thread, time)| (100.0 * time / all, thread.to_owned())));
    }
    shares.into_iter().max_by(|one, other| one.0.total_cmp(&other.0)).context("no node runs")
}

async fn create_tables(bed: &Testbed) -> Result<()> {
    let derived = indexes_and_stream(&[("p", "S"), ("g", "S"), ("h", "S")], ["g", "h"]);
    bed.api.create("plain", false, json!({})).await?;
    bed.api.create("sorted", true, json!({})).await?;
    bed.api.create("derived", false, derived).await
}

fn load(api: &Api, kind: Write, clients: usize) -> Arc<impl Counted + use<>> {
    repeated(clients, api.clone(), move |api, client| async move {
        let mut item = new_item();
        item["h"] = json!({ "S": hex_text(8) });
        let (operation, body) = match kind {
            Write::Plain => ("PutItem", json!({ "TableName": "plain", "Item": item })),
            Write::Derived => ("PutItem", json!({ "TableName": "derived", "Item": item })),
            Write::NoToken | Write::OneKey | Write::TwoKeys => {
                let puts = Value::from_iter(["1", "2"].map(|sort| {
                    item["s"] = json!({ "N": sort });
                    if kind == Write::TwoKeys {
                        item["p"] = json!({ "S": hex_text(16) });
                    }
                    json!({ "Put": { "TableName": "sorted", "Item": item } })
                }));
                let token = (kind != Write::NoToken).then(|| hex_text(32));
                ("TransactWriteItems", json!({ "TransactItems": puts, "ClientRequestToken": token }))
            }
        };
        api.call(client, operation, &body).await.map(|_| Completion::Written)
    })
}
