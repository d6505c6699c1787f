//! `dynamo-bench wide` and `many-tables`: a ring that grows under a checked load, and the idle cost of many tables.

use std::{process::Stdio, time::UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::items::{import, prepare_import, small_item};
use super::testbed::{Testbed, pause, until};
use super::{Lab, at_least, witness::Witness};
use crate::{rows::thousandths, usage::Stopwatch, usage::anonymous_mib};

#[derive(Debug, clap::Args)]
pub struct Growth {
    /// The ring grows from three nodes to so many, one at a time
    #[arg(long, default_value_t = 24, value_parser = clap::value_parser!(u8).range(4..=200))]
    nodes: u8,
    /// Items of about 100 bytes
    #[arg(long, default_value_t = 300_000, value_parser = at_least(1))]
    items: u64,
}

#[derive(Debug, clap::Args)]
pub struct ManyTables {
    /// The tables in the end. A tenth of them is measured first
    #[arg(long, default_value_t = 1000, value_parser = at_least(10))]
    tables: u64,
    /// Measured seconds
    #[arg(long, default_value_t = 60, value_parser = at_least(1))]
    seconds: u64,
}

pub(super) async fn grow(lab: &Lab, flags: &Growth) -> Result<()> {
    let mut bed = lab.start(3).await?;
    prepare_import(&bed, (0..flags.items).map(|number| small_item(&number.to_string(), 0)))?;
    import(&bed, "wide").await?;
    let witness = Witness::start(&bed.api, "witness", |number| number.to_string()).await?;
    for node in 3..usize::from(flags.nodes) {
        let mut watch = bed.stopwatch();
        bed.cluster.join().await?;
        watch.add_new(bed.cluster.pids()[node]);
        lab.report(json!({
            "what": "join", "nodes": node + 1, "seconds": watch.seconds(), "cpu_s": watch.cpu_seconds(),
            "longest_write_ms": witness.take_longest_ms(),
        }))?;
    }
    lab.report(witness.check(&bed.api).await?)?;
    let scan = json!({ "TableName": "wide", "ConsistentRead": true, "ProjectionExpression": "s" });
    let found = bed.api.items(0, "Scan", scan, usize::MAX).await?.len() as u64;
    ensure!(found == flags.items, "the table has {found} of {} items", flags.items);
    Ok(())
}

pub(super) async fn many_tables(lab: &Lab, flags: &ManyTables) -> Result<()> {
    let bed = lab.start(3).await?;
    let mut archiver = bed.dynamo("backup archive --to ./backups");
    let archiver = archiver.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    let mut archiver = archiver.context("`dynamo` can't be run: name it with --dynamo")?;
    let pid = Vec::from_iter(archiver.id());
    let stages = async {
        for numbers in [0..flags.tables / 10, flags.tables / 10..flags.tables] {
            let watch = bed.stopwatch();
            add_archived_tables(&bed, numbers.clone().map(|number| format!("table-{number:05}")).collect()).await?;
            let added_s = watch.seconds();
            let [nodes, archiver] = [bed.cluster.pids(), pid.clone()].map(Stopwatch::start);
            pause(flags.seconds as f64).await;
            let percent =
                |watch: &Stopwatch, processes| thousandths(watch.cpu_us_each(flags.seconds * processes) / 1e4);
            lab.report(json!({
                "what": "idle", "tables": numbers.end, "added_s": added_s,
                "node_percent": percent(&nodes, 3), "node_mib": anonymous_mib(&bed.cluster.pids()[..1]),
                "archiver_percent": percent(&archiver, 1), "archiver_mib": anonymous_mib(&pid),
            }))?;
        }
        Ok(())
    };
    tokio::select! {
        done = stages => done,
        ended = archiver.wait() => anyhow::bail!("the archiver has ended: {}", ended?),
    }
}

/// Each gets ten items. It returns when all of these can be restored.
async fn add_archived_tables(bed: &Testbed, tables: Vec<String>) -> Result<()> {
    for table in &tables {
        bed.api.create(table, true, json!({})).await?;
        let on = json!({ "PointInTimeRecoveryEnabled": true });
        let recovery = json!({ "TableName": table, "PointInTimeRecoverySpecification": on });
        let is_accepted = async || Ok(bed.api.call(0, "UpdateContinuousBackups", &recovery).await.is_ok());
        until("the archiver's start", 0.5, is_accepted).await?;
        let puts =
            (0..10).map(|number| json!({ "PutRequest": { "Item": small_item(&format!("{table}-{number}"), 0) } }));
        bed.api.write_all(table, puts).await?;
    }
    let written_at = UNIX_EPOCH.elapsed()?.as_secs_f64();
    for table in &tables {
        let is_archived = async || {
            let found = bed.api.call(0, "DescribeContinuousBackups", &json!({ "TableName": table })).await?;
            let recovery = &found["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"];
            Ok(recovery["LatestRestorableDateTime"].as_f64() >= Some(written_at))
        };
        until("the archive", 0.5, is_archived).await?;
    }
    Ok(())
}
