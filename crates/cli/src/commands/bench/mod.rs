//! `dynamo bench`: measures how fast a cluster serves this client. The crate `load-generator` sends the requests.

mod report;
mod scratch;
mod table;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use clap::{Args, ValueEnum};
use dynamo_client::{Client, Config, Routing};
use dynamo_load_generator::{
    Popularity, Random, Requests, Tally, Window,
    bucket::{BucketSettings, BucketStore},
    closed,
    open::{self, Backlog, Offer, Slice},
    staleness::{Quorum, Staleness},
    workload::{Mix, Store, Values, Workload, for_each_key},
};
use dynamo_wire::v1;
use futures_util::future::join_all;
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::json;

use self::{scratch::Scratch, table::TableStore};
use super::items;
use crate::{args, failure::Failure, output, progress::spinner, tables::find::ApiEndpoint};

/// The exponent that YCSB uses.
const ZIPF_SKEW: f64 = 0.99;
/// With this many, a store finds nothing to compress.
const DIFFERENT_VALUES: usize = 8 << 20;
/// Each run sends the same requests.
const SEED: u64 = 1;

const EXAMPLES: &str = "\
Examples:
  dynamo bench
  dynamo bench --read-percent 95 --distribution zipfian --duration 1m
  dynamo bench --routing server --endpoint 127.0.0.1:7400 -o json
  dynamo bench --table --keys 10000
  dynamo bench --staleness

It writes only to a bucket or table of its own, named bench-*, and deletes that at its end, also after Ctrl-C or an \
error. So it needs the role admin, or with --table a key that may manage such tables. Deleting a bucket needs all \
nodes.

Closed loop: each of --concurrency workers sends its next request when the last is answered. With --rate, open loop:
requests start at a fixed rate, and time spent waiting for a free worker counts as latency. Writes pass the newest \
context that the bench has seen of the key. Keys are numbers in decimal; they are written once before (--no-preload \
leaves that out).

With --table, it calls GetItem and PutItem on all nodes. Reads are consistent, unless you give -r 1.

With --staleness, each trial writes a key through one node, and reads it through another one after 0, 1, 10 or 100 \
ms. It tries each R and W, unless you give -r or -w.";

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
    /// Measure a new bucket with the mode and the quorums of this one, whose keys are not touched
    #[arg(long, default_value = dynamo_wire::DEFAULT_BUCKET, value_name = "NAME")]
    bucket: String,
    /// Measure a new DynamoDB table, and no bucket
    #[arg(long, conflicts_with_all = ["bucket", "staleness", "routing", "spread_gets", "w"])]
    table: bool,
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

/// How often which key is chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Default)]
enum Distribution {
    /// All alike
    #[default]
    Uniform,
    /// The k-th key in proportion to 1/k^0.99
    Zipfian,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let digits = (self.keys - 1).to_string().len();
        if usize::from(self.key_size) < digits {
            return Err(Failure::usage(format!(
                "--key-size {} is too small for {} keys: at least {digits}",
                self.key_size, self.keys
            )));
        }
        let measured = if self.table {
            Box::pin(self.measure_table()).await
        } else if self.staleness {
            Box::pin(self.measure_staleness()).await
        } else {
            Box::pin(self.measure_bucket()).await
        };
        items::or_table(measured, &self.endpoint, &self.bucket, "bench --table").await
    }

    async fn measure_table(&self) -> Result<(), Failure> {
        let api = self.endpoint.api_of(usize::MAX).await?;
        let name = scratch::new_name();
        let workload = self.workload(TableStore {
            api: api.clone(),
            name: name.clone(),
            key_bytes: self.key_size.into(),
            reads_consistently: self.r != Some(1),
        });
        let preload =
            |workload: Arc<Workload<TableStore>>, key, value| async move { workload.store.preload(key, value).await };
        Scratch::Table { api: &api, name: &name }.run(&self.endpoint, self.measure(workload, preload)).await
    }

    async fn measure_bucket(&self) -> Result<(), Failure> {
        let routing = match self.routing {
            Route::Coordinator => Routing::Coordinator,
            Route::Server => Routing::Server,
        };
        let mut client = self.endpoint.cluster.connect_with(routing).await?;
        if self.spread_gets {
            client = client.spreading_gets();
        }
        let bucket = self.new_bucket(&client).await?;
        let settings = BucketSettings {
            name: bucket.name.clone(),
            keys: self.keys.into(),
            key_bytes: self.key_size.into(),
            r: self.r,
            w: self.w,
        };
        let workload = self.workload(BucketStore::new(client.clone(), settings, self.concurrency.into()));
        let preload = |workload: Arc<Workload<BucketStore>>, key, value| async move {
            workload.store.preload(key, value).await.map_err(Failure::from)
        };
        Scratch::Bucket { client: &client, bucket }.run(&self.endpoint, self.measure(workload, preload)).await
    }

    async fn measure_staleness(&self) -> Result<(), Failure> {
        let client = self.endpoint.cluster.connect().await?;
        let bucket = self.new_bucket(&client).await?;
        let quorums = self.quorums(client.ring().replicas() as u32, bucket.is_table())?;
        let staleness = Staleness {
            clients: self.client_for_each_node(&client).await?,
            bucket: bucket.name.clone(),
            value_bytes: self.value_size as usize,
        };
        let measurement = async {
            let bar = spinner(format!("measuring for {:?}", self.duration));
            let results = staleness.run(quorums, self.concurrency.into(), self.duration).await;
            bar.finish_and_clear();
            report::print_staleness(&results, self.output.json())
        };
        Scratch::Bucket { client: &client, bucket }.run(&self.endpoint, measurement).await
    }

    /// The settings of `--bucket` under a new name.
    async fn new_bucket(&self, client: &Client) -> Result<v1::Bucket, Failure> {
        let model = client.describe_bucket(&self.bucket).await?;
        let name = scratch::new_name();
        Ok(if model.is_table() { v1::Bucket::table(&name) } else { v1::Bucket { name, ..model } })
    }

    fn workload<S>(&self, store: S) -> Arc<Workload<S>> {
        let popularity = match self.distribution {
            Distribution::Uniform => Popularity::uniform(self.keys.into()),
            Distribution::Zipfian => Popularity::zipf(self.keys.into(), ZIPF_SKEW),
        };
        Arc::new(Workload {
            store,
            mix: Mix { popularity, read_percent: self.read_percent },
            values: Values::random(self.value_size as usize, DIFFERENT_VALUES),
            clients: self.concurrency.into(),
        })
    }

    /// Fills the store, runs the load, and prints the results. `preload` writes one key before the run.
    async fn measure<S: Store, F: Future<Output = Result<(), Failure>> + Send + 'static>(
        &self,
        workload: Arc<Workload<S>>,
        preload: impl Fn(Arc<Workload<S>>, u64, Bytes) -> F + Clone + Send + 'static,
    ) -> Result<(), Failure> {
        if !self.no_preload {
            let style = ProgressStyle::with_template("writing keys {bar:30} {pos}/{len} {per_sec}, {eta} left")
                .expect("the template is valid");
            // The bar is cleared when the last client of the preload drops it.
            let bar = ProgressBar::new(self.keys.into()).with_style(style);
            let workload = workload.clone();
            for_each_key(self.keys.into(), self.concurrency.into(), move |_client, key| {
                bar.inc(1);
                preload(workload.clone(), key, workload.values.next(&mut Random::new(key)))
            })
            .await?;
        }

        let bar = spinner(format!("measuring for {:?}", self.warmup + self.duration));
        let tally = self.run_loop(workload).await?;
        bar.finish_and_clear();

        if self.output.json() {
            output::document(&report::document(&tally, self.duration, self.settings()))?;
        } else {
            report::print(&tally, self.duration)?;
        }
        if tally.operations() == 0 {
            return Err(Failure::unavailable("no request succeeded"));
        }
        Ok(())
    }

    async fn run_loop(&self, requests: Arc<impl Requests>) -> Result<Tally, Failure> {
        let window = Window::starting_now(self.warmup, self.duration);
        let Some(rate) = self.rate else { return Ok(closed::run(requests, window, SEED).await) };
        let offer = Offer { rate: rate.into(), slices: 1, backlog: Backlog::Discard, seed: SEED };
        let slices = open::run(requests, window, offer).await;
        let slices = slices.map_err(|error| Failure::file("can't start a thread", &error))?;
        Ok(Slice::sum(&slices).tally)
    }

    /// Each pair of R and W that the bucket and the flags allow, with N = `replicas`.
    fn quorums(&self, replicas: u32, is_table: bool) -> Result<Vec<Quorum>, Failure> {
        // A table always writes to a majority, and reads from one replica or consistently.
        let majority = replicas / 2 + 1;
        let reads = if is_table { 1..=replicas.min(2) } else { 1..=replicas };
        let writes = if is_table { majority..=majority } else { 1..=replicas };
        let w_max = *writes.end();
        if self.r > Some(replicas) || self.w > Some(w_max) {
            return Err(Failure::usage(format!("this bucket allows an R up to {replicas}, and a W up to {w_max}")));
        }

        let reads = self.r.map_or(reads, |r| r..=r);
        let writes = self.w.map_or(writes, |w| w..=w);
        Ok(reads.flat_map(|r| writes.clone().map(move |w| Quorum { r, w })).collect())
    }

    /// Leaves out the nodes that can't be reached.
    async fn client_for_each_node(&self, client: &Client) -> Result<Vec<Client>, Failure> {
        let config = Config { routing: Routing::Server, ..self.endpoint.cluster.config()? };
        let addresses = if self.endpoint.cluster.via_endpoint {
            config.endpoints.clone()
        } else {
            client.describe_ring().await?.members.into_iter().map(|member| member.client_address).collect()
        };
        let connect = |address| Client::connect(Config { endpoints: vec![address], ..config.clone() });
        let clients: Vec<Client> = join_all(addresses.into_iter().map(connect)).await.into_iter().flatten().collect();
        if clients.len() < 2 {
            return Err(Failure::unavailable(
                "--staleness needs to reach two nodes: nothing was written; run it where the nodes' own addresses \
                 work, or give two endpoints with --via-endpoint",
            ));
        }
        Ok(clients)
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
            "distribution": if self.distribution == Distribution::Zipfian { "zipfian" } else { "uniform" },
            "routing": if self.routing == Route::Server { "server" } else { "coordinator" },
            "spread_gets": self.spread_gets,
            "bucket": if self.table { None } else { Some(&self.bucket) },
            "table": self.table,
            "r": self.r,
            "w": self.w,
        })
    }
}
