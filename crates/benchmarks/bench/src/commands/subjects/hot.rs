//! `dynamo-bench hot`: the cost of `dynamo hot`, its top ten under a Zipf load, and which homes serve one item's reads.
//!
//! The cost is the throughput with a running sample over that without. A shared machine's speed changes by more than
//! that within seconds. So one load runs throughout, and its reads are counted in many pairs of short windows, each
//! pair in a random order. The load is the worst for the sketches: only reads, of small values, nearly each of a new
//! key.

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use serde_json::{Value, json};

use super::testbed::{Testbed, beside, finish, flat_out, pause};
use super::{Lab, at_least};
use crate::workload::{Load, Requests, draw::Draws, draw::fresh, repeated::Counted, repeated::repeated};
use crate::{drivers::ours::Bucket, medians::quantile, rows::thousandths};

const WINDOW_S: f64 = 0.25;
/// A sample begins and ends about this far outside its window.
const MARGIN_S: f64 = 0.1;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Pairs of windows
    #[arg(long, default_value_t = 200, value_parser = at_least(1))]
    pairs: u64,
    /// Keys that are read meanwhile
    #[arg(long, default_value_t = 20_000, value_parser = at_least(1))]
    keys: u64,
    /// Eventually consistent reads of an item through each of five nodes
    #[arg(long, default_value_t = 2000, value_parser = at_least(1))]
    reads: u64,
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    let bed = lab.start(3).await?;
    lab.report(sampling(&bed, flags, "siblings", Bucket::Default).await?)?;
    lab.report(sampling(&bed, flags, "table", Bucket::PlainTable).await?)?;
    // A key of this load is its rank, from 0.
    let zipf = async || finish(&mut bed.dynamo("bench --distribution=zipfian --read-percent=100 --no-preload")).await;
    let (watch, found) = (bed.stopwatch(), beside(finish(&mut bed.dynamo("hot -o=json")), zipf).await?);
    let keys = found["reads"]["keys"].as_array().context("`dynamo hot` has named no keys")?;
    let rank = |key: &Value| Some(key["key"].as_str()?.parse::<u64>().ok()?.to_string());
    let ranks = Vec::from_iter(keys.iter().map(|key| rank(key).unwrap_or_else(|| "?".into()))).join(" ");
    lab.report(json!({ "what": "zipf", "ranks": ranks, "seconds": watch.seconds() }))?;
    drop(bed);
    spread(lab, flags.reads).await
}

async fn sampling(bed: &Testbed, flags: &Flags, name: &str, bucket: Bucket) -> Result<Value> {
    let load = Load { keys: flags.keys, value_bytes: 100, read_percent: 100, clients: 32 };
    let load = repeated(load.clients, bed.bucket(bucket, load).await?, |load, client| async move {
        load.send(client, &mut Draws::new(fresh())).await
    });
    let window = async || {
        pause(MARGIN_S).await;
        let (began, before) = (std::time::Instant::now(), load.done());
        pause(WINDOW_S).await;
        (load.done() - before) as f64 / began.elapsed().as_secs_f64()
    };
    let windows = async {
        let (mut pairs, mut hot) =
            (Vec::new(), bed.dynamo(&format!("hot -o=json --duration={}", WINDOW_S + 2.0 * MARGIN_S)));
        pause(1.0).await;
        for _ in 0..flags.pairs {
            let before = if fresh().is_multiple_of(2) { Some(window().await) } else { None };
            let (sample, with) = tokio::join!(finish(&mut hot), window());
            ensure!(!sample?["counted"][2].is_null(), "a node has not taken part in the sample");
            pairs.push((with, if let Some(without) = before { without } else { window().await }));
        }
        Ok(pairs)
    };
    let pairs = beside(windows, async || flat_out(&load, 3600).await).await?;
    let without = |pairs: &[(f64, f64)]| pairs.iter().map(|pair| pair.1).sum::<f64>();
    let ratio = |pairs: &[(f64, f64)]| pairs.iter().map(|pair| pair.0).sum::<f64>() / without(pairs);
    // The 95 % confidence interval, by bootstrap.
    let redrawn = |_| ratio(&Vec::from_iter(pairs.iter().map(|_| pairs[fresh() as usize % pairs.len()])));
    let bound = |share| thousandths(quantile((0..2000).map(redrawn), share));
    Ok(json!({
        "what": "sampling", "mode": name, "ops_per_s": (without(&pairs) / pairs.len() as f64).round(),
        "ratio": thousandths(ratio(&pairs)), "low": bound(0.025), "high": bound(0.975),
    }))
}

async fn spread(lab: &Lab, reads: u64) -> Result<()> {
    let bed = lab.start(5).await?;
    let served = || bed.cluster.metric("dynamo_table_follower_reads_total");
    bed.api.create("hot", false, json!({})).await?;
    for key in ["a", "b", "c"].map(|name| json!({ "p": { "S": name } })) {
        bed.api.call(0, "PutItem", &json!({ "TableName": "hot", "Item": key })).await?;
        let (before, get) = (served().await?, json!({ "TableName": "hot", "Key": key }));
        for _ in 0..reads {
            try_join_all((0..5).map(|node| bed.api.call(node, "GetItem", &get))).await?;
        }
        let shares = served().await?.into_iter().zip(before).map(|(now, then)| (now - then) / (5 * reads) as f64);
        let [leader, busiest] = [1.0 - shares.clone().sum::<f64>(), shares.fold(0.0, f64::max)].map(thousandths);
        lab.report(json!({ "what": "spread", "leader": leader, "busiest_follower": busiest }))?;
    }
    Ok(())
}
