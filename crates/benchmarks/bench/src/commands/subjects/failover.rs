//! `dynamo-bench failover` and `large-key`: the longest time without an acknowledged write when a leader fails.

use std::{cell::Cell, time::Instant};

use anyhow::Result;
use dynamo_client::{Client, Config, Put, Routing};
use futures_util::future::try_join_all;
use serde_json::json;

use super::testbed::{Testbed, beside, pause, until};
use super::{Lab, at_least};
use crate::drivers::dynamodb::api::{BATCH, put, query, sorted_key};
use crate::stores::{check::insist, ours::VICTIM};
use crate::{costs::Costs, rows::thousandths, trouble::process::Paused, workload::draw::hex_text};

#[derive(Debug, clap::Args)]
pub struct Signals {
    /// Trials of each fault. The fault "nothing" shows the machine's noise
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    rounds: u64,
    /// Seconds of writes before the fault, and after it
    #[arg(long, default_value_t = 4, value_parser = at_least(1))]
    seconds: u64,
}

#[derive(Debug, clap::Args)]
pub struct LargeKey {
    /// Items of 1 KiB in the key
    #[arg(long, default_value_t = 650_000, value_parser = at_least(100))]
    items: u64,
    /// Pairs of trials. In the second, a follower stands still for a second before the kill, so it misses writes
    #[arg(long, default_value_t = 2, value_parser = at_least(1))]
    rounds: u64,
}

/// The gaps between the acknowledged writes of one key.
#[derive(Default)]
struct Gaps {
    last: Cell<Option<Instant>>,
    longest_s: Cell<f64>,
}

impl Gaps {
    fn acknowledged(&self) {
        let gap = self.last.replace(Some(Instant::now())).map_or(0.0, |last| last.elapsed().as_secs_f64());
        self.longest_s.set(self.longest_s.get().max(thousandths(gap)));
    }

    /// Waits for this time, and then for another write of each key.
    async fn watch(keys: &[Self], seconds: f64) -> Result<()> {
        pause(seconds).await;
        let now = Some(Instant::now());
        until("a write", 0.02, async || Ok(keys.iter().all(|key| key.last.get() > now))).await
    }
}

/// Does the work while each of these writers repeats its step.
async fn with_writers(count: usize, step: impl AsyncFn(usize), work: impl Future<Output = Result<()>>) -> Result<()> {
    let writer = async |number| -> Result<()> {
        loop {
            step(number).await;
        }
    };
    beside(work, async || try_join_all((0..count).map(&writer)).await).await
}

/// Each of 24 writers puts its own key through the first node, and rests 20 ms after each answer.
pub(super) async fn signals(lab: &Lab, flags: &Signals) -> Result<()> {
    for fault in ["nothing", "kill -9", "SIGSTOP", "SIGTERM"].repeat(flags.rounds as usize) {
        let mut cluster = lab.start(3).await?.cluster;
        let first = Config::new(cluster.endpoints()[..1].to_vec());
        let client = Client::connect(Config { routing: Routing::Server, ..first }).await?;
        insist(|| async { Ok(client.create_table("bench").await?) }).await?;
        let (keys, failed) = (<[Gaps; 24]>::default(), Cell::new(0));
        let write = async |key: usize| {
            match client.put(Put::new("bench", format!("key-{key}").into_bytes(), vec![b'x'; 64])).await {
                Ok(_) => keys[key].acknowledged(),
                Err(_) => failed.set(failed.get() + 1),
            }
            pause(0.02).await;
        };
        let fail = async {
            Gaps::watch(&keys, flags.seconds as f64).await?;
            keys.iter().for_each(|key| key.longest_s.set(0.0));
            failed.set(0);
            let _frozen = (fault == "SIGSTOP").then(|| Paused::pause(cluster.pids()[VICTIM])).transpose()?;
            match fault {
                "kill -9" => cluster.kill_one(VICTIM).await?,
                "SIGTERM" => cluster.stop_one(VICTIM).await?,
                _ => {}
            }
            Gaps::watch(&keys, flags.seconds as f64).await
        };
        with_writers(keys.len(), write, fail).await?;
        let pause_s = keys.iter().map(|key| key.longest_s.get()).fold(0.0, f64::max);
        lab.report(json!({ "fault": fault, "pause_s": pause_s, "failed": failed }))?;
    }
    Ok(())
}

/// Eight writers replace items through a follower.
pub(super) async fn large_key(lab: &Lab, flags: &LargeKey) -> Result<()> {
    let mut bed = lab.start(3).await?;
    let item = |number: u64| put(sorted_key("large", number % flags.items), &hex_text(1024));
    bed.api.create("bench", true, json!({})).await?;
    bed.api.write_all("bench", (0..flags.items).map(item)).await?;
    for held_back in [false, true].repeat(flags.rounds as usize) {
        pause(1.0).await;
        until("the followers", 0.1, async || bed.is_zero("dynamo_table_partitions_behind").await).await?;
        let (leader, key, next) = (leader(&bed).await?, [Gaps::default()], Cell::new(0));
        let write = async |_| {
            let batch = Vec::from_iter((next.replace(next.get() + BATCH as u64)..next.get()).map(item));
            if bed.api.batch(leader + 1, "bench", &batch).await.is_ok() {
                key[0].acknowledged();
            }
        };
        let fail = async {
            Gaps::watch(&key, 0.5).await?;
            let frozen = held_back.then(|| Paused::pause(bed.cluster.pids()[(leader + 2) % 3])).transpose()?;
            pause(1.0).await;
            // The follower resumes right after the signal: a large process takes a while to end.
            tokio::join!(biased; bed.cluster.kill_one(leader), async { drop(frozen) }).0?;
            Gaps::watch(&key, 1.0).await
        };
        with_writers(8, write, fail).await?;
        lab.report(json!({ "items": flags.items, "follower_held_back": held_back, "pause_s": key[0].longest_s }))?;
        bed.cluster.time_start(leader).await?;
        bed.api = bed.cluster.api();
    }
    Ok(())
}

/// The leader answers consistent queries, so its reading threads are the first to use 0.2 s of CPU.
async fn leader(bed: &Testbed) -> Result<usize> {
    let query = query("bench", "p", "large", json!({ "ConsistentRead": true, "Select": "COUNT" }));
    let reading_s = |pid: u32| -> f64 {
        Costs::take(&[pid]).threads().filter(|(name, _)| name.starts_with("store-read")).map(|(_, time)| time).sum()
    };
    let (before, mut found) = (Vec::from_iter(bed.cluster.pids().into_iter().map(|pid| (pid, reading_s(pid)))), None);
    let is_found = async || {
        insist(|| bed.api.call(0, "Query", &query)).await?;
        found = before.iter().position(|&(pid, earlier)| reading_s(pid) - earlier >= 0.2);
        Ok(found.is_some())
    };
    until("the leader's reads", 0.0, is_found).await?;
    Ok(found.expect("it was found"))
}
