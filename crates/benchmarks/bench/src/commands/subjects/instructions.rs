//! `dynamo-bench instructions`: three nodes run under callgrind, and one client puts new items of 1 KiB.
//!
//! The count covers all their threads, without the kernel. What idle nodes do in as much time is taken off.

use std::{fs, path::PathBuf};

use anyhow::{Context, Result};
use serde_json::json;

use super::testbed::{finish, pause};
use super::{Lab, at_least, items::new_item};
use crate::stores::{check::insist, ours::Cluster, ours::Settings};

/// Valgrind makes nodes many times slower.
const NODES: [&str; 4] =
    ["cluster.partitions=16", "runtime.threads=1", "timeouts.connect_ms=30000", "gossip.down_after_ms=60000"];

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Another build of this program, whose nodes are measured first
    #[arg(long, value_name = "PROGRAM")]
    before: Option<PathBuf>,
    /// Counted writes
    #[arg(long, default_value_t = 2000, value_parser = at_least(1))]
    writes: u64,
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    for program in flags.before.iter().cloned().chain([std::env::current_exe()?]) {
        let mut settings = Settings { program: Some(program.clone()), ..lab.settings() };
        settings.sets.splice(..0, NODES.map(String::from));
        let mut cluster = Cluster::make(settings)?;
        let out = format!("--callgrind-out-file={}", cluster.file("out.%p").display());
        cluster.launcher =
            ["valgrind", "--quiet", "--tool=callgrind", "--instr-atstart=no", &out].map(String::from).into();
        let bed = lab.start_cluster(cluster).await.context("the nodes have not started under valgrind")?;
        bed.api.create("plain", false, json!({})).await?;
        control(&bed.cluster, "--instr=on").await?;
        let mut passes = Vec::new();
        // The first pass elects the leaders, and lets valgrind translate the code.
        for (dump, writes, idle_s) in [(1, flags.writes / 4, 0.0), (2, flags.writes, 0.0), (3, 0, 6.0)] {
            let watch = bed.stopwatch();
            for _ in 0..writes {
                let put = json!({ "TableName": "plain", "Item": new_item() });
                insist(|| bed.api.call(0, "PutItem", &put)).await?;
            }
            pause(idle_s).await;
            passes.push((counted(&bed.cluster, dump).await?, watch.seconds()));
        }
        let ((busy, busy_s), (idle, idle_s)) = (passes[1], passes[2]);
        let each = (busy - idle * busy_s / idle_s) / flags.writes as f64;
        lab.report(json!({ "program": program, "instructions_per_write": each.round() }))?;
    }
    Ok(())
}

async fn control(cluster: &Cluster, flag: &str) -> Result<()> {
    let pids = cluster.pids().into_iter().map(|pid| pid.to_string());
    finish(tokio::process::Command::new("callgrind_control").arg(flag).args(pids)).await.map(drop)
}

/// The instructions since the last dump.
async fn counted(cluster: &Cluster, dump: u32) -> Result<f64> {
    control(cluster, "--dump").await?;
    let total = |pid: &u32| -> Result<f64> {
        let text = fs::read_to_string(cluster.file(&format!("out.{pid}.{dump}"))).context("callgrind wrote no dump")?;
        Ok(text.rsplit_once("totals:").context("a dump has no totals")?.1.trim().parse()?)
    };
    cluster.pids().iter().map(total).sum()
}
