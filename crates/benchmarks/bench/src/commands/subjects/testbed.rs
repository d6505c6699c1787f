//! A running cluster that a subject reaches through the DynamoDB API and the program `dynamo`.
//!
//! To run loads side by side, join them: `join!(closed_loop(&one, seconds), open_loop(&other, rate, seconds))`.

use std::{env, path::PathBuf, process::Stdio, sync::Arc, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use dynamo_load_generator::{Requests, Tally};
use serde_json::Value;
use tokio::{process::Command, time::Instant};

use super::Lab;
use crate::drivers::dynamodb::http::{KEY_ID, SECRET};
use crate::drivers::{Interface, dynamodb::Calls, dynamodb::api::Api};
use crate::stores::{ours::Cluster, ours::Settings};
use crate::usage::Stopwatch;
use crate::workload::{
    draw,
    measure::{OpenResult, Run, RunResult},
};

/// Nodes that together use less than this have no work in the background.
const IDLE_CORES: f64 = 0.25;
/// It only turns a hang into a failure.
const DEADLINE: Duration = Duration::from_secs(4 * 3600);

pub struct Testbed {
    pub cluster: Cluster,
    pub api: Api,
    dynamo: PathBuf,
    settle_s: u32,
}

/// The builds that take turns in a subject.
#[derive(Debug, clap::Args)]
pub struct Builds {
    /// Another build of `dynamo`, whose nodes take turns with ours as `dynamo-before`
    #[arg(long, value_name = "PROGRAM")]
    before: Option<PathBuf>,
}

impl Builds {
    /// Their names, and their programs.
    pub fn each(&self) -> impl Iterator<Item = (&'static str, Option<PathBuf>)> + use<> {
        self.before.clone().map(|program| ("dynamo-before", Some(program))).into_iter().chain([("dynamo", None)])
    }
}

impl Lab {
    pub fn settings(&self) -> Settings {
        Settings { interface: Interface::Api(Calls::Plain), ..self.launch.settings() }
    }

    /// Starts this many empty nodes.
    pub async fn start(&self, nodes: usize) -> Result<Testbed> {
        self.start_cluster(Cluster::make(Settings { nodes, ..self.settings() })?).await
    }

    /// Starts three empty nodes of one of the [`Builds`].
    pub async fn start_build(&self, before: Option<PathBuf>) -> Result<Testbed> {
        self.start_cluster(Cluster::make(Settings { before, ..self.settings() })?).await
    }

    pub async fn start_cluster(&self, mut cluster: Cluster) -> Result<Testbed> {
        let dynamo = self.launch.dynamo.clone().unwrap_or(env::current_exe()?.with_file_name("dynamo"));
        cluster.start().await?;
        Ok(Testbed { api: cluster.api(), cluster, dynamo: std::path::absolute(dynamo)?, settle_s: self.settle })
    }
}

impl Testbed {
    pub fn stopwatch(&self) -> Stopwatch {
        Stopwatch::start(self.cluster.pids())
    }

    /// Waits for the work that writes leave behind, so that no later step pays for it. It gives up after
    /// `--settle` seconds.
    pub async fn settle(&self) -> Result<()> {
        for second in 0..self.settle_s {
            let watch = self.stopwatch();
            pause(1.0).await;
            // Leaders trim their logs a moment after the last write.
            if second >= 2
                && watch.cpu_seconds() < IDLE_CORES
                && self.is_zero("dynamo_dynamodb_index_backlog_entries").await?
            {
                break;
            }
        }
        Ok(())
    }

    /// Whether a metric is 0 on all nodes.
    pub async fn is_zero(&self, metric: &str) -> Result<bool> {
        Ok(self.cluster.metric(metric).await?.iter().all(|value| *value == 0.0))
    }

    /// Waits until each node has caught up in the tables, and leads some again.
    pub async fn caught_up(&self) -> Result<()> {
        let has_caught_up = async || {
            let all_lead = self.cluster.metric("dynamo_table_partitions_led").await?.iter().all(|led| *led > 0.0);
            Ok(all_lead && self.is_zero("dynamo_table_partitions_behind").await?)
        };
        until("the replicas to catch up", 0.25, has_caught_up).await
    }

    /// A command of `dynamo`. It runs in the folder of [`Cluster::file`].
    pub fn dynamo(&self, words: &str) -> Command {
        let mut command = tool(&self.dynamo, words);
        let home = self.cluster.file("");
        command.env("DYNAMO_ENDPOINT", &self.cluster.endpoints()[0]).env("HOME", &home);
        command.env("AWS_ACCESS_KEY_ID", KEY_ID).env("AWS_SECRET_ACCESS_KEY", SECRET).current_dir(home);
        command
    }
}

/// Sends requests as fast as the store answers.
pub async fn closed_loop(load: &Arc<impl Requests>, seconds: u64) -> RunResult {
    run_of(seconds).closed(load.clone()).await
}

/// Sends this many requests a second. Those without a response count as failed.
pub async fn open_loop(load: &Arc<impl Requests>, rate: f64, seconds: u64) -> Result<Tally> {
    let OpenResult { tally, unanswered, .. } = run_of(seconds).open(load.clone(), rate, 1).await?;
    Ok(Tally { failed: tally.failed + unanswered, ..tally })
}

/// A run without a warm-up. The subjects measure the nodes' CPU themselves, with the work that a run leaves behind.
fn run_of(seconds: u64) -> Run {
    Run { warmup: Duration::ZERO, measured: Duration::from_secs(seconds), servers: Vec::new(), seed: draw::fresh() }
}

/// For figures that a failed request would spoil.
pub fn ensure_no_errors(tally: &Tally) -> Result<()> {
    let example = tally.example.as_deref().unwrap_or("no answer, or no value");
    ensure!(tally.errors() == 0, "{} requests have failed, for example: {example}", tally.errors());
    Ok(())
}

pub async fn pause(seconds: f64) {
    tokio::time::sleep(Duration::from_secs_f64(seconds)).await;
}

/// Checks a condition at this interval until it holds.
pub async fn until(what: &str, every_s: f64, mut holds: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let began = Instant::now();
    while began.elapsed() < DEADLINE {
        if holds().await? {
            return Ok(());
        }
        pause(every_s).await;
    }
    bail!("waited in vain for {what}")
}

/// A program that gets none of the user's AWS settings or proxies. Dropping its process kills it.
fn tool(program: impl Into<PathBuf>, words: &str) -> Command {
    let mut command = Command::new(program.into());
    command.args(words.split_whitespace()).env_clear().envs(env::var_os("PATH").map(|path| ("PATH", path)));
    command.env("AWS_EC2_METADATA_DISABLED", "true").stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// Runs a program, which has to succeed. Returns the JSON that it prints, or null.
pub async fn finish(command: &mut Command) -> Result<Value> {
    let output = command.output().await.with_context(|| format!("{:?} can't be run", command.as_std()))?;
    ensure!(output.status.success(), "{:?}: {}", command.as_std(), String::from_utf8_lossy(&output.stderr));
    Ok(serde_json::from_slice(&output.stdout).unwrap_or_default())
}
