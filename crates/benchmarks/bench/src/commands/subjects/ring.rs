//! `dynamo-bench join`: a ring of five nodes in three zones grows.

use std::{cell::Cell, fs, io, io::Write, net::TcpListener, net::TcpStream, thread};

use anyhow::Result;
use serde_json::json;

use super::testbed::{Testbed, at_rate};
use super::{Lab, at_least};
use crate::workload::{Load, tally::Tally, tally::quantile_ms};
use crate::{drivers::ours::Bucket, medians::median};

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

pub(super) async fn join(lab: &Lab, &Join { keys, rate, seconds, before }: &Join) -> Result<()> {
    let mut bed = lab.start(NODES).await?;
    let load =
        bed.bucket(Bucket::LastWriteWins, Load { keys, value_bytes: 1024, read_percent: 50, clients: 64 }).await?;
    bed.settle().await?;
    let mut quiet = Vec::new();
    let mut joining = Vec::new();
    let joined = Cell::new(false);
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
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let mut file = fs::File::create(bed.cluster.file("copy"))?;
    let mut sender = TcpStream::connect(listener.local_addr()?)?;
    let block = vec![1; 1 << 20];
    let watch = bed.stopwatch();
    thread::spawn(move || (0..mib).try_for_each(|_| sender.write_all(&block)));
    io::copy(&mut io::BufReader::with_capacity(1 << 20, listener.accept()?.0), &mut file)?;
    file.sync_all()?;
    Ok(watch.seconds())
}
