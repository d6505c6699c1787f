//! `dynamo-bench join` and `idle`: a ring of five nodes in three zones that grows, or has nothing to do.

use std::{cell::Cell, fs, io, io::Write, net::TcpListener, net::TcpStream, thread};

use anyhow::{Context, Result};
use serde_json::json;

use super::testbed::{Testbed, at_rate, finish, pause, until};
use super::{Lab, at_least};
use crate::workload::{Load, tally::Tally, tally::quantile_ms};
use crate::{drivers::ours::Bucket, medians::median, rows::thousandths};

const NODES: usize = 5;

#[derive(Debug, clap::Args)]
pub struct Join {
    /// Values of 1 KiB. The default makes 1 GiB on the nodes
    #[arg(long, default_value_t = 350_000, value_parser = at_least(1))]
    keys: u64,
    /// Requests a second, half of them reads; 0 for none
    #[arg(long, default_value_t = 500)]
    rate: u32,
    /// Length of a stretch. A p99 is the median of the stretches before the join, or of those mostly within it
    #[arg(long, default_value_t = 15, value_parser = at_least(1))]
    seconds: u64,
    /// Stretches before the join
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    before: u64,
}

#[derive(Debug, clap::Args)]
pub struct Idle {
    /// Small values
    #[arg(long, default_value_t = 1_000_000, value_parser = at_least(1))]
    keys: u64,
    /// Measured seconds
    #[arg(long, default_value_t = 60, value_parser = at_least(1))]
    seconds: u64,
}

pub(super) async fn join(lab: &Lab, &Join { keys, rate, seconds, before }: &Join) -> Result<()> {
    let mut bed = lab.start(NODES).await?;
    let load =
        bed.bucket(Bucket::LastWriteWins, Load { keys, value_bytes: 1024, read_percent: 50, clients: 64 }).await?;
    bed.settle().await?;
    let (mut quiet, mut joining, joined) = (Vec::new(), Vec::new(), Cell::new(false));
    while rate > 0 && quiet.len() < before as usize {
        quiet.push(at_rate(&load, rate.into(), seconds).await?);
    }
    let mut watch = bed.stopwatch();
    let grow = async {
        bed.cluster.join().await?;
        joined.set(true);
        watch.add_new(bed.cluster.pids()[NODES]);
        anyhow::Ok((watch.seconds(), watch.cpu_seconds()))
    };
    let ask = async {
        while rate > 0 && !joined.get() {
            joining.push(at_rate(&load, rate.into(), seconds).await?);
        }
        Ok(())
    };
    let ((join_s, cpu_s), ()) = tokio::try_join!(grow, ask)?;
    // A node updates this metric only once a second.
    bed.settle().await?;
    let got = bed.cluster.metric("dynamo_keys").await?[NODES] as u64;
    let mut row = json!({
        "what": if rate > 0 { "join" } else { "quick" }, "keys": keys, "rate": rate, "keys_got": got,
        "join_s": join_s, "copy_s": copying_seconds(&bed, got >> 10)?, "node_cpu_s": cpu_s,
    });
    if rate > 0 {
        row["errors"] = quiet.iter().chain(&joining).map(Tally::errors).sum::<u64>().into();
        joining.truncate((join_s / seconds as f64).round() as usize);
        row["stretches"] = json!([quiet.len(), joining.len()]);
    }
    if !joining.is_empty() {
        let p99 = |of: fn(&Tally) -> f64| json!([median(quiet.iter().map(of)), median(joining.iter().map(of))]);
        row["reads_p99_ms"] = p99(|stretch| quantile_ms(&stretch.reads, 0.99));
        row["writes_p99_ms"] = p99(|stretch| quantile_ms(&stretch.writes, 0.99));
    }
    lab.report(row)
}

/// What copying alone costs: from memory over loopback into a file, which is synced at the end.
fn copying_seconds(bed: &Testbed, mib: u64) -> Result<f64> {
    let (listener, mut file) = (TcpListener::bind("127.0.0.1:0")?, fs::File::create(bed.cluster.file("copy"))?);
    let (mut sender, block, watch) = (TcpStream::connect(listener.local_addr()?)?, vec![1; 1 << 20], bed.stopwatch());
    thread::spawn(move || (0..mib).try_for_each(|_| sender.write_all(&block)));
    io::copy(&mut io::BufReader::with_capacity(1 << 20, listener.accept()?.0), &mut file)?;
    file.sync_all()?;
    Ok(watch.seconds())
}

pub(super) async fn idle(lab: &Lab, &Idle { keys, seconds }: &Idle) -> Result<()> {
    let mut bed = lab.start(NODES).await?;
    bed.bucket(Bucket::LastWriteWins, Load { keys, value_bytes: 16, read_percent: 0, clients: 0 }).await?;
    bed.settle().await?;
    let (watch, before, node_seconds) = (bed.stopwatch(), loopback_bytes()?, seconds * NODES as u64);
    pause(seconds as f64).await;
    let (percent, bytes) = (watch.cpu_us_each(node_seconds) / 1e4, (loopback_bytes()? - before) * 60 / node_seconds);
    // The last node misses the deletion of one of its keys. In a strict bucket, no hint remembers that.
    finish(&mut bed.dynamo("bucket create strict --strict")).await?;
    let (last, mut key) = (NODES - 1, 0);
    let has_key = async || {
        key += 1;
        let put = format!("put probe-{key} value --bucket strict -w 3 --explain -o json");
        let homes = finish(&mut bed.dynamo(&put)).await?["explain"]["homes"].take();
        Ok(homes.as_array().context("the put has named no homes")?.contains(&json!(format!("node-{NODES}"))))
    };
    until("a key of the last node", 0.0, has_key).await?;
    bed.cluster.kill_one(last).await?;
    finish(&mut bed.dynamo(&format!("delete probe-{key} --bucket strict"))).await?;
    bed.cluster.time_start(last).await?;
    let watch = bed.stopwatch();
    until("the repair", 0.05, async || Ok(bed.cluster.metric("dynamo_tombstones").await?[last] > 0.0)).await?;
    lab.report(json!({
        "what": "idle", "keys": keys, "cpu_percent_of_a_core_a_node": thousandths(percent),
        "loopback_bytes_per_minute_a_node": bytes, "one_key_mended_s": watch.seconds(),
    }))
}

fn loopback_bytes() -> Result<u64> {
    let devices = fs::read_to_string("/proc/net/dev")?;
    let bytes = devices.lines().find_map(|line| line.trim().strip_prefix("lo:")?.split_whitespace().next());
    Ok(bytes.context("/proc/net/dev has no loopback")?.parse()?)
}
