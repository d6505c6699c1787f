//! `dynamo-bench features`: what global indexes and transactions cost.
//!
//! The index projects all of an item under a random key. The CPU for an item counts until the nodes have settled. The
//! lag is the time from a write's response until another node shows it in the index, at half of the highest rate.

use std::{sync::Arc, time::Instant};

use anyhow::Result;
use dynamo_history::ledger::Ledger;
use dynamo_load_generator::Completion;
use serde_json::{Value, json};

use super::items::{WRITERS, count, lag_row, probed, writers};
use super::testbed::until;
use super::{Lab, at_least};
use crate::drivers::{Connected, dynamodb::api::query};
use crate::usage::Stopwatch;
use crate::workload::{draw, repeated::repeated};
use crate::{medians::median, stores::peers};

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Rounds, each with all kinds of writes
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    rounds: u64,
    /// Seconds for each kind
    #[arg(long, default_value_t = 8, value_parser = at_least(1))]
    seconds: u64,
    /// First write to etcd, started by the script in DYNAMO_PEERS (docs/bench/peers)
    #[arg(long)]
    etcd: bool,
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    if flags.etcd {
        measure_etcd(lab, flags).await?;
    }
    let bed = lab.start(3).await?;
    let types = ["p", "g"].map(|name| json!({ "AttributeName": name, "AttributeType": "S" }));
    let schema = json!([{ "AttributeName": "g", "KeyType": "HASH" }]);
    let index = json!({ "IndexName": "by_g", "KeySchema": schema, "Projection": { "ProjectionType": "ALL" } });
    let indexed = json!({ "AttributeDefinitions": types, "GlobalSecondaryIndexes": [index] });
    bed.api.create("plain", false, json!({})).await?;
    bed.api.create("indexed", false, indexed).await?;

    let mut indexed_rates = Vec::new();
    let kinds = [("plain", 1), ("plain", 2), ("plain", 10), ("indexed", 1)];
    for (table, items_per_call) in kinds.repeat(flags.rounds as usize) {
        let watch = bed.stopwatch();
        let items = items_per_call * count(writers(&bed.api, table, items_per_call), flags.seconds).await?;
        bed.settle().await?;
        lab.report(cost(table, items_per_call, items, &watch))?;
        if table == "indexed" {
            indexed_rates.push(items as f64 / flags.seconds as f64);
        }
    }

    let lag = async |item: &Value| {
        let written = Instant::now();
        let query = query(
            "indexed",
            "g",
            item["g"]["S"].as_str().expect("it is text"),
            json!({ "IndexName": "by_g", "Select": "COUNT" }),
        );
        until("an index entry", 0.01, async || Ok(bed.api.call(1, "Query", &query).await?["Count"] != 0)).await?;
        Ok(written.elapsed())
    };
    let rate = median(indexed_rates.into_iter()) / 2.0;
    lab.report(lag_row(&probed(&bed.api, "indexed", rate, flags.rounds * flags.seconds, lag).await?))
}

fn cost(what: &str, items_per_call: u64, items: u64, watch: &Stopwatch) -> Value {
    json!({ "what": what, "together": items_per_call, "items": items, "us_per_item": watch.cpu_us_each(items) })
}

async fn measure_etcd(lab: &Lab, flags: &Flags) -> Result<()> {
    let mut cluster = peers::Cluster::find(peers::Peer::Etcd)?;
    cluster.renew().await?;
    let Connected::Etcd(etcd) = cluster.connect(&Arc::new(Ledger::new(0))).await? else { unreachable!("it is etcd") };
    for items_per_call in [1, 2, 10].repeat(flags.rounds as usize) {
        let load = repeated(WRITERS, Arc::new(etcd.clone()), move |etcd, client| async move {
            let entries = (0..items_per_call).map(|_| (draw::fresh(), draw::hex_text(1000).into())).collect();
            etcd.put_together(client, entries).await.map(|()| Completion::Written)
        });
        let watch = Stopwatch::start(cluster.pids());
        lab.report(cost("etcd", items_per_call, items_per_call * count(load, flags.seconds).await?, &watch))?;
    }
    Ok(())
}
