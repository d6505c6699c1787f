//! `dynamo-bench queue`: puts items under one partition key, and deletes all but the last few.
//!
//! It compares a Query with `Limit` 1 on that key with one on a fresh key: the nodes' CPU, and what pollers do to the
//! reads of another table. Last, it moves a queue by rounds of PutItem, a consistent Query and DeleteItem.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::items::{count, filling};
use super::testbed::{Testbed, at_rate, flat_out, pause};
use super::{Lab, at_least};
use crate::drivers::dynamodb::api::{Api, merged, put, query, sorted_key};
use crate::workload::{Answer, draw, repeated::repeated, tally::quantile_ms};
use crate::{medians::median, rows::thousandths};

const LIVE_ITEMS: u64 = 10;
const OTHER_ITEMS: u64 = 1000;
const POLLERS: usize = 8;
/// Of GetItem, and as many of Query.
const OTHER_READS_PER_S: f64 = 100.0;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Items that are put, of which 10 stay
    #[arg(long, default_value_t = 200_000, value_parser = at_least(LIVE_ITEMS))]
    items: u64,
    /// Size of a further table. Beside much data, the deletions are too few to start a compaction
    #[arg(long, default_value_t = 1024, value_parser = at_least(0))]
    beside_mib: u64,
    /// Seconds between the first Query and the measurement of CPU
    #[arg(long, default_value_t = 30)]
    wait: u32,
    /// How often each key is queried for a second
    #[arg(long, default_value_t = 5, value_parser = at_least(1))]
    rounds: u64,
    /// How long the other table is read, each time
    #[arg(long, default_value_t = 20, value_parser = at_least(1))]
    seconds: u64,
    /// Rounds of the moving queue
    #[arg(long, default_value_t = 10_000, value_parser = at_least(10))]
    moves: u64,
    /// Make all reads consistent
    #[arg(long)]
    consistent: bool,
}

/// Puts an item of about 100 bytes.
fn entry(key: &str, number: u64) -> Value {
    put(sorted_key(key, number), &draw::base64_text(82))
}

/// Asks any node for the first item of a key, and returns its number.
async fn head(api: &Api, table: &str, key: &str, consistent: bool) -> Result<Option<u64>> {
    let query = query(table, "p", key, json!({ "Limit": 1, "ConsistentRead": consistent }));
    let items = api.items(draw::fresh() as usize, "Query", query, 1).await?;
    Ok(items.first().and_then(|item| item["s"]["N"].as_str()?.parse().ok()))
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    let (bed, consistent, deleted) = (lab.start(3).await?, flags.consistent, flags.items - LIVE_ITEMS);
    let mut row = prepare(&bed, flags, deleted).await?;
    let keys = [("queue", deleted), ("fresh", 0)];
    let pollers = |clients, (key, first): (&'static str, u64)| {
        repeated(clients, bed.api.clone(), move |api, _| async move {
            ensure!(head(&api, "queue", key, consistent).await? == Some(first), "the Query has missed item {first}");
            Ok(Answer::Read)
        })
    };
    let mut costs = [Vec::new(), Vec::new()];
    for side in [0, 1].repeat(flags.rounds as usize) {
        let watch = bed.stopwatch();
        costs[side].push(watch.cpu_us_each(count(pollers(1, keys[side]), 1).await?));
    }
    let ratio = thousandths(median(costs[0].iter().copied()) / median(costs[1].iter().copied()));
    row = merged(row, json!({ "queue_cpu_us": costs[0], "fresh_cpu_us": costs[1], "cpu_ratio": ratio }));
    row["no_pollers"] = other_reads(&bed.api, flags).await?;
    for key in keys {
        let pollers = pollers(POLLERS, key);
        let (reads, polls) = tokio::try_join!(other_reads(&bed.api, flags), flat_out(&pollers, flags.seconds))?;
        let polls = json!({ "polls_per_s": polls.rate().round(), "failed_polls": polls.tally.errors() });
        row[format!("{}_pollers", key.0)] = merged(reads, polls);
    }
    row["moving"] = moving(&bed, flags.moves / 10).await?;
    lab.report(row)
}

async fn prepare(bed: &Testbed, flags: &Flags, deleted: u64) -> Result<Value> {
    let api = &bed.api;
    for table in ["queue", "other", "beside"] {
        api.create(table, table != "beside", json!({})).await?;
    }
    api.write_all("other", (0..OTHER_ITEMS).map(|key| entry(&key.to_string(), 0))).await?;
    api.write_all("queue", (0..LIVE_ITEMS).map(|number| entry("fresh", number))).await?;
    api.write_all("beside", filling(flags.beside_mib)).await?;
    let watch = bed.stopwatch();
    api.write_all("queue", (0..flags.items).map(|number| entry("queue", number))).await?;
    let (put_s, watch) = (watch.seconds(), bed.stopwatch());
    let delete = |number| json!({ "DeleteRequest": { "Key": sorted_key("queue", number) } });
    api.write_all("queue", (0..deleted).map(delete)).await?;
    let (delete_s, watch) = (watch.seconds(), bed.stopwatch());
    head(api, "queue", "queue", flags.consistent).await?;
    let first_query_ms = (watch.seconds() * 1e3).round();
    pause(flags.wait.into()).await;
    let watch = bed.stopwatch();
    pause(1.0).await;
    Ok(json!({
        "subject": "queue", "items": flags.items, "deleted": deleted, "consistent": flags.consistent,
        "beside_mib": flags.beside_mib, "put_s": put_s, "delete_s": delete_s, "first_query_ms": first_query_ms,
        "waited_s": flags.wait, "idle_cores": watch.cpu_seconds(),
    }))
}

async fn other_reads(api: &Api, &Flags { consistent, seconds, .. }: &Flags) -> Result<Value> {
    let key = || (draw::fresh() % OTHER_ITEMS).to_string();
    let gets = repeated(256, api.clone(), move |api, client| async move {
        let get = json!({ "TableName": "other", "Key": sorted_key(&key(), 0), "ConsistentRead": consistent });
        api.call(client, "GetItem", &get).await.map(|_| Answer::Read)
    });
    let queries = repeated(256, api.clone(), move |api, _| async move {
        head(&api, "other", &key(), consistent).await.map(|_| Answer::Read)
    });
    let (gets, queries) =
        tokio::try_join!(at_rate(&gets, OTHER_READS_PER_S, seconds), at_rate(&queries, OTHER_READS_PER_S, seconds))?;
    Ok(json!({
        "failed_reads": gets.errors() + queries.errors(),
        "get_p50_ms": quantile_ms(&gets.reads, 0.5), "get_p99_ms": quantile_ms(&gets.reads, 0.99),
        "query_p50_ms": quantile_ms(&queries.reads, 0.5), "query_p99_ms": quantile_ms(&queries.reads, 0.99),
    }))
}

/// The CPU for a round, in each tenth of the rounds.
async fn moving(bed: &Testbed, tenth: u64) -> Result<Value> {
    let (api, mut costs) = (&bed.api, Vec::new());
    for part in 0..10 {
        let watch = bed.stopwatch();
        for number in part * tenth..(part + 1) * tenth {
            let (item, key) = (&entry("moving", number)["PutRequest"]["Item"], sorted_key("moving", number));
            api.call(number as usize, "PutItem", &json!({ "TableName": "queue", "Item": item })).await?;
            ensure!(head(api, "queue", "moving", true).await? == Some(number), "the Query has missed item {number}");
            api.call(number as usize, "DeleteItem", &json!({ "TableName": "queue", "Key": key })).await?;
        }
        costs.push(watch.cpu_us_each(tenth));
    }
    Ok(json!({ "rounds": 10 * tenth, "cpu_us_by_tenth": costs, "last_to_first": thousandths(costs[9] / costs[0]) }))
}
