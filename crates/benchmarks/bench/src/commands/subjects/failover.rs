//! `dynamo-bench failover`: the longest time without an acknowledged write when a leader fails.

use std::{cell::Cell, time::Instant};

use anyhow::Result;
use dynamo_client::{Client, Config, Put, Routing};
use futures_util::future::try_join_all;
use serde_json::json;

use super::testbed::{beside, pause, until};
use super::{Lab, at_least};
use crate::stores::{check::with_retries, ours::VICTIM};
use crate::{rows::thousandths, trouble::process::Paused};

#[derive(Debug, clap::Args)]
pub struct Signals {
    /// Trials of each fault. The fault "nothing" shows the machine's noise
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    rounds: u64,
    /// Seconds of writes before the fault, and after it
    #[arg(long, default_value_t = 4, value_parser = at_least(1))]
    seconds: u64,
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

/// Each of 24 writers puts its own key through the first node, and rests 20 ms after each response.
pub(super) async fn signals(lab: &Lab, flags: &Signals) -> Result<()> {
    for fault in ["nothing", "kill -9", "SIGSTOP", "SIGTERM"].repeat(flags.rounds as usize) {
        let mut cluster = lab.start(3).await?.cluster;
        let first = Config::new(cluster.endpoints()[..1].to_vec());
        let client = Client::connect(Config { routing: Routing::Server, ..first }).await?;
        with_retries(|| async { Ok(client.create_table("bench").await?) }).await?;
        let keys = <[Gaps; 24]>::default();
        let failed = Cell::new(0);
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
