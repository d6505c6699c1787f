//! `dynamo-bench moves`: `dynamo copy` between two clusters beside an import of the same items, and a trigger.
//!
//! A copy has ended when it has also compared both sides. The cut follows some seconds at a quarter of full load, and
//! lasts from the last write until `--finish` has ended. It has to be proven by a watermark.

use std::{
    collections::BTreeSet,
    process::Stdio,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use axum::{Router, body::Bytes, routing::post};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    net::TcpListener,
};

use super::items::{count, lag_row, new_item, probed, write_lines, writers};
use super::testbed::{Testbed, at_rate, finish, flawless, until};
use super::{Lab, at_least};
use crate::stores::ours::{Cluster, Settings};
use crate::{rows::rounded, usage::anonymous_mib};

/// What the slow handler takes for each record.
const RECORD_TIME: Duration = Duration::from_millis(20);

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Items of the large table. The small one has a tenth
    #[arg(long, default_value_t = 500_000, value_parser = at_least(10))]
    items: u64,
    /// Seconds for each load
    #[arg(long, default_value_t = 10, value_parser = at_least(1))]
    seconds: u64,
}

fn copy(table: &str, from: &Testbed, to: &Testbed, goal: &str) -> tokio::process::Command {
    let [source, target] = [from, to].map(|bed| bed.cluster.api_addresses().join(","));
    from.dynamo(&format!("copy --table {table} --from {source} --to {target} --state {table} --yes -o json {goal}"))
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    let from = lab.start(3).await?;
    let settings = lab.settings();
    let rate = trigger(lab, &from, flags.seconds).await?;
    slow_handler(lab, &from, flags.seconds).await?;
    let to = lab.start_cluster(Cluster::make(Settings { port: settings.port + 1, ..settings })?).await?;
    let since = |began: Instant| rounded(began.elapsed().as_secs_f64());
    for (table, items) in [("small", flags.items / 10), ("large", flags.items)] {
        write_lines(&from.cluster.file("items.jsonl"), (0..items).map(|_| json!({ "Item": new_item() })))?;
        let began = Instant::now();
        finish(&mut from.dynamo(&format!("import items.jsonl --table {table} --partition-key p:S"))).await?;
        let import_s = since(began);
        tokio::try_join!(from.settle(), to.settle())?;

        let began = Instant::now();
        let mut mib = 0;
        let mut scan_s = None;
        let mut child = copy(table, &from, &to, "--follow").stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let mut lines = BufReader::new(child.stdout.take().context("no output")?).lines();
        let is_following = async || {
            let line: Value = serde_json::from_str(&lines.next_line().await?.context("the copy has ended")?)?;
            let phase = &line["tables"][0]["phase"];
            mib = mib.max(anonymous_mib(child.id().as_slice()));
            scan_s = scan_s.or((phase != "scanning").then(|| since(began)));
            Ok(phase == "following")
        };
        until("the copy", 0.0, is_following).await?;
        let copy_s = since(began);
        tokio::try_join!(from.settle(), to.settle())?;

        // The writes are read again and written twice on this machine.
        flawless(&at_rate(&writers(&from.api, table, 1), rate / 2.0, flags.seconds).await?)?;
        let began = Instant::now();
        let cut = copy(table, &from, &to, "--finish").stdout(Stdio::piped()).output().await?;
        let report: Value = serde_json::from_slice(&cut.stdout).unwrap_or_default();
        ensure!(report["tables"][0]["proof"] == "watermark", "the cut is not proven: {cut:?}");
        lab.report(json!({
            "what": table, "items": items, "import_s": import_s, "scan_s": scan_s, "copy_s": copy_s, "mib": mib,
            "rate": (rate / 2.0).round(), "cut_s": since(began),
        }))?;
    }
    Ok(())
}

/// Returns half of the full load of a table with a stream.
async fn trigger(lab: &Lab, bed: &Testbed, seconds: u64) -> Result<f64> {
    let stream = json!({ "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES" } });
    bed.api.create("watched", false, stream).await?;
    let rate = count(writers(&bed.api, "watched", 1), seconds).await? as f64 / seconds as f64 / 2.0;
    bed.settle().await?;
    let seen = Arc::new(Mutex::new(BTreeSet::new()));
    let socket = TcpListener::bind("127.0.0.1:0").await?;
    let noted = seen.clone();
    let url = format!("http://{}", socket.local_addr()?);
    let handle = async move |body: Bytes| {
        let event: Value = serde_json::from_slice(&body).unwrap_or_default();
        let records = event["Records"].as_array().into_iter().flatten();
        noted.lock().extend(records.map(|record| record["dynamodb"]["Keys"]["p"].to_string()));
    };
    let handler = tokio::spawn(axum::serve(socket, Router::new().route("/", post(handle))).into_future());
    let words = format!("trigger bench --table watched --starting-position LATEST --url {url}");
    let _child = bed.dynamo(&words).stderr(Stdio::null()).spawn()?;
    let has_begun = async || {
        bed.api.call(0, "PutItem", &json!({ "TableName": "watched", "Item": new_item() })).await?;
        Ok(!seen.lock().is_empty())
    };
    until("the trigger", 0.2, has_begun).await?;
    let arrival = async |item: &Value| {
        let written = Instant::now();
        let key = item["p"].to_string();
        until("a record", 0.005, async || Ok(seen.lock().contains(&key))).await?;
        Ok(written.elapsed())
    };
    let mut row = lag_row(&probed(&bed.api, "watched", rate, 2 * seconds, arrival).await?);
    row["rate"] = rate.round().into();
    handler.abort();
    lab.report(row).map(|()| rate)
}

/// How fast one shard's backlog reaches a slow handler, from the trigger's start to the last record.
async fn slow_handler(lab: &Lab, bed: &Testbed, seconds: u64) -> Result<()> {
    for factor in [1, 10] {
        let table = format!("factor-{factor}");
        let records = 100 * factor * seconds;
        let stream = json!({ "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "NEW_IMAGE" } });
        bed.api.create(&table, false, stream).await?;
        write_lines(&bed.cluster.file("items.jsonl"), (0..records).map(|_| json!({ "Item": new_item() })))?;
        finish(&mut bed.dynamo(&format!("import items.jsonl --table {table}"))).await?;
        bed.settle().await?;

        let handled = Arc::new(Mutex::new(BTreeSet::new()));
        let noted = handled.clone();
        let handle = async move |body: Bytes| {
            let event: Value = serde_json::from_slice(&body).unwrap_or_default();
            for record in event["Records"].as_array().into_iter().flatten() {
                tokio::time::sleep(RECORD_TIME).await;
                noted.lock().insert(record["dynamodb"]["SequenceNumber"].as_str().unwrap_or_default().to_owned());
            }
        };
        let socket = TcpListener::bind("127.0.0.1:0").await?;
        let address = socket.local_addr()?;
        let handler = tokio::spawn(axum::serve(socket, Router::new().route("/", post(handle))).into_future());
        let began = Instant::now();
        let words = format!("trigger bench --table {table} --parallelization-factor {factor} --url http://{address}");
        let _child = bed.dynamo(&words).stderr(Stdio::null()).spawn()?;
        until("the records", 0.01, async || Ok(handled.lock().len() as u64 == records)).await?;
        let rate = records as f64 / began.elapsed().as_secs_f64();
        handler.abort();
        // A sequence number begins with that of its shard.
        ensure!(handled.lock().iter().all(|number| number.starts_with("10000000")), "the stream has several shards");
        lab.report(json!({ "what": table, "factor": factor, "records": records, "rate": rate.round() }))?;
    }
    Ok(())
}
