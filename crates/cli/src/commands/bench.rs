//! `dynamo bench`: measures how fast a cluster serves this client.

use std::{sync::Arc, time::Duration};

use clap::{Args, ValueEnum};
use dynamo_client::{Client, Config, Routing};
use dynamo_dynamodb_client::DynamoDb;
use futures_util::future::join_all;
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::json;

use super::items;
use crate::{
    args,
    bench::{
        report,
        run::Bench,
        staleness::{self, Staleness},
        store::{Bucket, Store},
        workload::{Chooser, Distribution, Values, key_size_min},
    },
    failure::Failure,
    output,
    progress::spinner,
    tables::find::ApiEndpoint,
};

const EXAMPLES: &str = "\
Examples:
  dynamo bench
  dynamo bench --read-percent 95 --distribution zipfian --duration 1m
  dynamo bench --routing server --endpoint 127.0.0.1:7400 -o json
  dynamo bench --table Load --keys 10000
  dynamo bench --staleness

Closed loop: each of --concurrency workers sends its next request when the last is answered. With --rate, open loop:
requests start at a fixed rate, and time spent waiting for a free worker counts as latency. Writes pass the newest \
context that the bench has seen of the key. Keys are numbers in decimal; they are written once before (--no-preload \
leaves that out), and stay after.

With --table, it calls GetItem and PutItem on all nodes. The table's key has to be of strings, and the items' keys \
begin with bench-. Reads are consistent, unless you give -r 1.

With --staleness, each trial writes a key through one node, and reads it through another one after 0, 1, 10 or 100 \
ms. It tries each R and W, unless you give -r or -w. Its keys begin with staleness/, and are deleted at the end.";

/// Measures operations per second and latencies
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// How many keys
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(1..=50_000_000))]
    keys: u32,
    /// Bytes of a key
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..))]
    key_size: u16,
    /// Bytes of a value; values do not compress
    #[arg(long, default_value_t = 1024, value_parser = clap::value_parser!(u32).range(..=64 << 20))]
    value_size: u32,
    /// How many of a hundred requests are reads
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u32).range(..=100))]
    read_percent: u32,
    /// Requests under way at once
    #[arg(long, default_value_t = 32, value_parser = clap::value_parser!(u16).range(1..))]
    concurrency: u16,
    /// Requests to start each second, whether or not earlier ones are answered [default: as many as are
    /// answered]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=10_000_000), value_name = "PER_SECOND")]
    rate: Option<u32>,
    /// How long to measure (30s, 2m, 500ms)
    #[arg(long, default_value = "30s", value_parser = crate::timeout::seconds)]
    duration: Duration,
    /// How long to run before that
    #[arg(long, default_value = "5s", value_parser = crate::timeout::seconds)]
    warmup: Duration,
    /// Which key next
    #[arg(long, value_enum, default_value_t)]
    distribution: Distribution,
    /// Do not write the keys before
    #[arg(long)]
    no_preload: bool,
    /// Straight to a coordinator of the key, or through the endpoints given (§6.4)
    #[arg(long, value_enum, default_value = "coordinator")]
    routing: Route,
    /// Send each get to any home of its key, instead of the first
    #[arg(long)]
    spread_gets: bool,
    /// Measure how often each R and W reads stale data
    #[arg(long, conflicts_with_all = ["keys", "key_size", "read_percent", "rate", "warmup", "distribution"])]
    #[arg(conflicts_with_all = ["no_preload", "routing", "spread_gets"])]
    staleness: bool,
    #[command(flatten)]
    bucket: args::Bucket,
    /// Measure this DynamoDB table, and no bucket
    #[arg(long, value_name = "NAME", conflicts_with_all = ["bucket", "staleness", "routing", "spread_gets", "w"])]
    table: Option<String>,
    /// How many replicas have to answer a read [default: the bucket's R]
    #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
    r: Option<u32>,
    /// How many replicas have to hold a write [default: the bucket's W]
    #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
    w: Option<u32>,
    #[command(flatten)]
    endpoint: ApiEndpoint,
    #[command(flatten)]
    output: args::Output,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Route {
    /// Straight to a home replica of the key
    Coordinator,
    /// Through the endpoints given
    Server,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        items::or_table(self.measure().await, &self.endpoint, &self.bucket.bucket, "bench --table TABLE").await
    }

    async fn store(&self) -> Result<Store, Failure> {
        if let Some(name) = &self.table {
            let api = Box::new(self.endpoint.api_of(usize::MAX).await?);
            let table = api.describe_table(name).await?;
            if table.key_names().iter().any(|key| table.type_of(key) != "S") {
                let create = self.endpoint.command("table create Load --partition-key id:S");
                let why = format!("nothing was written: the key of {name} is not of strings. Create a table with");
                return Err(Failure::usage(format!("{why}\n  {create}")));
            }
            return Ok(Store::Table { api, table: Box::new(table), is_consistent: self.r != Some(1) });
        }
        let routing = match self.routing {
            Route::Coordinator => Routing::Coordinator,
            Route::Server => Routing::Server,
        };
        let client = self.endpoint.cluster.connect_with(routing).await?;
        let client = if self.spread_gets { client.spreading_gets() } else { client };
        client.describe_bucket(&self.bucket.bucket).await?;
        let contexts = (0..self.keys).map(|_| Default::default()).collect();
        Ok(Store::Bucket(Bucket { client, name: self.bucket.bucket.clone(), r: self.r, w: self.w, contexts }))
    }

    async fn measure(&self) -> Result<(), Failure> {
        if self.staleness {
            return self.measure_staleness().await;
        }
        let keys = self.keys as usize;
        let key_size = usize::from(self.key_size);
        if key_size < key_size_min(keys) {
            return Err(Failure::usage(format!(
                "--key-size {key_size} is too small for {keys} keys: at least {}",
                key_size_min(keys)
            )));
        }
        let values = Values::new(self.value_size as usize);
        let chooser = Chooser::new(self.distribution, keys);
        let mut bench = Bench::new(self.store().await?, (keys, key_size), values, chooser, self.read_percent);
        bench.rate = self.rate;
        let bench = Arc::new(bench);
        self.preload(&bench).await?;
        let bar = spinner(format!("measuring for {:?}", self.warmup + self.duration));
        let (measured, elapsed) = bench.run(self.concurrency.into(), self.warmup, self.duration).await;
        bar.finish_and_clear();
        if self.output.json() {
            output::document(&report::document(&measured, elapsed, self.settings()))?;
        } else {
            report::print(&measured, elapsed)?;
        }
        if measured.reads.is_empty() && measured.writes.is_empty() {
            return Err(Failure::unavailable("no request succeeded"));
        }
        Ok(())
    }

    async fn measure_staleness(&self) -> Result<(), Failure> {
        let client = self.endpoint.cluster.connect().await?;
        let bucket = self.bucket.bucket.clone();
        // A table always writes to a majority, and reads from one replica or consistently.
        let n = client.ring().replicas() as u32;
        let is_table = client.describe_bucket(&bucket).await?.is_table();
        let (reads, writes) = if is_table { (1..=n.min(2), n / 2 + 1..=n / 2 + 1) } else { (1..=n, 1..=n) };
        if self.r > Some(n) || self.w > Some(*writes.end()) {
            return Err(Failure::usage(format!("this bucket allows an R up to {n}, and a W up to {}", writes.end())));
        }
        let reads = self.r.map_or(reads, |r| r..=r);
        let writes = self.w.map_or(writes, |w| w..=w);
        let quorums = reads.flat_map(|r| writes.clone().map(move |w| (r, w))).collect();
        let bench = Staleness {
            clients: self.client_for_each_node(&client).await?,
            bucket,
            value_size: self.value_size as usize,
        };
        let bar = spinner(format!("measuring for {:?}", self.duration));
        let tallies = bench.run(quorums, self.concurrency.into(), self.duration).await;
        bar.finish_and_clear();
        staleness::report(&tallies, self.output.json())
    }

    async fn client_for_each_node(&self, client: &Client) -> Result<Vec<Client>, Failure> {
        let config = Config { routing: Routing::Server, ..self.endpoint.cluster.config()? };
        let members = client.describe_ring().await?.members.into_iter().map(|member| member.client_address);
        let addresses = if self.endpoint.cluster.via_endpoint { config.endpoints.clone() } else { members.collect() };
        let connect = |address| Client::connect(Config { endpoints: vec![address], ..config.clone() });
        let clients = Vec::from_iter(join_all(addresses.into_iter().map(connect)).await.into_iter().flatten());
        let why = "--staleness needs to reach two nodes: nothing was written; run it where the nodes' own addresses \
            work, or give two endpoints with --via-endpoint";
        if clients.len() < 2 { Err(Failure::unavailable(why)) } else { Ok(clients) }
    }

    async fn preload(&self, bench: &Arc<Bench>) -> Result<(), Failure> {
        if self.no_preload {
            return Ok(());
        }
        let style = ProgressStyle::with_template("writing keys {bar:30} {pos}/{len} {per_sec}, {eta} left")
            .expect("the template is valid");
        let bar = ProgressBar::new(bench.keys as u64).with_style(style);
        let counted = bar.clone();
        let ended = bench.preload(self.concurrency.into(), move || counted.inc(1)).await;
        bar.finish_and_clear();
        ended
    }

    fn settings(&self) -> serde_json::Value {
        json!({
            "keys": self.keys,
            "key_size": self.key_size,
            "value_size": self.value_size,
            "read_percent": self.read_percent,
            "concurrency": self.concurrency,
            "rate": self.rate,
            "warmup_s": self.warmup.as_secs_f64(),
            "distribution": self.distribution.name(),
            "routing": if self.routing == Route::Server { "server" } else { "coordinator" },
            "spread_gets": self.spread_gets,
            "bucket": self.table.is_none().then_some(&self.bucket.bucket),
            "table": self.table,
            "r": self.r,
            "w": self.w,
        })
    }
}
