//! `dynamo-bench changes`: what a stream of both images and the archive cost.
//!
//! The lag is the time from a write's response until GetRecords returns it, at half of the highest rate. The archiver
//! has its defaults, and writes to a folder while clients write as fast as they can. Then a restore replays that.

use std::{cell::RefCell, collections::HashMap, process::Stdio, time::Instant, time::UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::items::{count, lag_row, probed, writers};
use super::testbed::{Testbed, beside, finish, pause, until};
use super::{Lab, at_least};
use crate::{drivers::dynamodb::api::Api, medians::median, rows::rounded, usage::Stopwatch};

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Rounds, each with a plain table and one with a stream
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    rounds: u64,
    /// Seconds for each table
    #[arg(long, default_value_t = 8, value_parser = at_least(1))]
    seconds: u64,
    /// Seconds of writes to the archived table
    #[arg(long, default_value_t = 60, value_parser = at_least(1))]
    archive_seconds: u64,
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    let bed = lab.start(3).await?;
    let stream = json!({ "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES" } });
    bed.api.create("plain", false, json!({})).await?;
    bed.api.create("streamed", false, stream).await?;
    let arn = &bed.api.call(0, "DescribeTable", &json!({ "TableName": "streamed" })).await?["Table"]["LatestStreamArn"];
    let mut rates = Vec::new();
    for table in ["plain", "streamed"].repeat(flags.rounds as usize) {
        let watch = bed.stopwatch();
        let items = count(writers(&bed.api, table, 1), flags.seconds).await?;
        bed.settle().await?;
        lab.report(json!({ "what": table, "items": items, "us_per_item": watch.cpu_us_each(items) }))?;
        rates.extend((table == "streamed").then_some(items as f64 / flags.seconds as f64));
    }
    lab.report(lag(&bed.api, arn, median(rates.into_iter()) / 2.0, flags.rounds * flags.seconds).await?)?;
    let archiver = bed.dynamo("backup archive --to ./backups").stdout(Stdio::null()).spawn();
    let mut archiver = archiver.context("`dynamo` can't be run: name it with --dynamo")?;
    let pids = bed.cluster.pids().into_iter().chain(archiver.id()).collect();
    tokio::select! {
        done = archive(lab, &bed, pids, flags.archive_seconds) => done,
        ended = archiver.wait() => anyhow::bail!("the archiver has ended: {}", ended?),
    }
}

async fn lag(api: &Api, arn: &Value, rate: f64, seconds: u64) -> Result<Value> {
    let stream = &api.call(1, "DescribeStream", &json!({ "StreamArn": arn })).await?["StreamDescription"];
    ensure!(stream["Shards"][1].is_null(), "the stream has several shards, and the reader follows only one");
    let latest = json!({ "StreamArn": arn, "ShardId": stream["Shards"][0]["ShardId"], "ShardIteratorType": "LATEST" });
    let mut next = api.call(1, "GetShardIterator", &latest).await?;
    let read = RefCell::new(HashMap::new());
    let poll = async || {
        pause(0.01).await;
        let page = api.call(1, "GetRecords", &next).await?;
        next["ShardIterator"] = page["NextShardIterator"].clone();
        for record in page["Records"].as_array().context("GetRecords has no records")? {
            read.borrow_mut().insert(record["dynamodb"]["NewImage"]["g"]["S"].clone(), Instant::now());
        }
        Ok(())
    };
    let write = async {
        let note = async |item: &Value| Ok((item["g"]["S"].clone(), Instant::now()));
        let mut lags = Vec::new();
        for (group, written) in probed(api, "streamed", rate, seconds, note).await? {
            until("a stream record", 0.01, async || Ok(read.borrow().contains_key(&group))).await?;
            lags.push(read.borrow()[&group] - written);
        }
        Ok(lag_row(&lags))
    };
    beside(write, poll).await
}

async fn archive(lab: &Lab, bed: &Testbed, pids: Vec<u32>, seconds: u64) -> Result<()> {
    let now = || UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
    let archived_until = async || {
        let found = bed.api.call(0, "DescribeContinuousBackups", &json!({ "TableName": "archived" })).await?;
        let recovery = &found["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"];
        anyhow::Ok(recovery["LatestRestorableDateTime"].as_f64().unwrap_or(0.0))
    };
    let reach = async |time: f64| until("the archive", 0.2, async || Ok(archived_until().await? >= time)).await;
    bed.api.create("archived", false, json!({})).await?;
    let enabled = json!({ "PointInTimeRecoveryEnabled": true });
    let update = json!({ "TableName": "archived", "PointInTimeRecoverySpecification": enabled });
    bed.api.call(0, "UpdateContinuousBackups", &update).await?;
    reach(now()).await?;
    let watch = Stopwatch::start(pids);
    let mut age = 0.0;
    let look = async || {
        age = rounded(-archived_until().await? + now()).max(age);
        pause(0.25).await;
        Ok(())
    };
    let items = beside(count(writers(&bed.api, "archived", 1), seconds), look).await?;
    reach(now()).await?;
    bed.settle().await?;
    let cost = watch.cpu_us_each(items);
    lab.report(json!({ "what": "archived", "items": items, "seconds": seconds, "us_per_item": cost, "age_s": age }))?;
    let watch = bed.stopwatch();
    let restore = "backup restore --from ./backups --table=archived --as=copy --at=latest -o=json";
    let done = finish(&mut bed.dynamo(restore)).await?;
    ensure!(done["restored"]["changes"] == items, "clients wrote {items} items, but the restore says {done}");
    lab.report(json!({ "what": "replay", "items": items, "seconds": watch.seconds() }))
}
