//! `dynamo-bench neighbours`: what a busy table does to the latency of a quiet one.
//!
//! The quiet table gets 100 consistent gets and 100 puts a second, from a thread of its own. The busy one gets as much
//! as its clients can send, first alone and then beside the quiet one. Last, the quiet table's client pauses, and
//! starts again under that load. Both tables have the same access key.

use std::{iter, sync::Arc, thread};

use anyhow::{Result, anyhow};
use dynamo_load_generator::{Completion, Tally, quantile_ms};
use serde_json::{Value, json};

use super::items::{TEXT_BYTES, filling, numbered_key};
use super::testbed::{Builds, closed_loop, open_loop, pause};
use super::{Lab, at_least};
use crate::drivers::{
    cassandra::Neighbours,
    dynamodb::{
        api::{Api, BATCH, put},
        http::Call,
    },
    throttled,
};
use crate::stores::peers;
use crate::workload::draw::{base64_text, fresh};
use crate::workload::repeated::{Counted, repeated};

const QUIET_RATE: f64 = 200.0;
const QUIET_KEYS: u64 = 1000;
const QUIET_CLIENTS: usize = 256;
const LARGE_BYTES: usize = 300 << 10;
/// The listeners remember the quiet table for some seconds.
const FORGET_S: u64 = 3;
/// How long the quiet table's first calls are measured, after such a pause.
const FIRST_S: u64 = 2;
/// The clients repeat this many calls to each of the three nodes. They are signed only once.
const PREPARED: u64 = 256;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Rounds, each with all loads
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    rounds: u64,
    /// Seconds for each load
    #[arg(long, default_value_t = 8, value_parser = at_least(1))]
    seconds: u64,
    /// Connections of the busy table
    #[arg(long, default_value_t = 192, value_parser = at_least(1))]
    clients: u64,
    /// MiB in the table that is scanned. Each scan reads one of them
    #[arg(long, default_value_t = 48, value_parser = at_least(1))]
    scanned_mib: u64,
    /// What the busy table gets
    #[arg(long, value_enum, value_delimiter = ',', default_value = "scans,batches,large,puts")]
    loads: Vec<Busy>,
    /// Also measure Cassandra, started by the script in DYNAMO_PEERS, after this many seconds of each load
    #[arg(long, value_name = "S")]
    cassandra: Option<u64>,
    #[command(flatten)]
    builds: Builds,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Busy {
    /// Scans of 1 MiB, with a filter that no item passes
    Scans,
    /// Batches of 25 items of 1 KiB
    Batches,
    /// Items of 300 KiB
    Large,
    /// Items of 1 KiB
    Puts,
}

/// A store with a quiet table and a busy one.
pub(super) trait Tables {
    fn quiet(&self) -> Arc<impl Counted>;
    fn busy(&self, load: Busy, flags: &Flags) -> Result<Arc<impl Counted>>;
    async fn settle(&self) -> Result<()>;
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    for (store, before) in (0..flags.rounds).flat_map(|_| flags.builds.each()) {
        let bed = lab.start_build(before).await?;
        for table in ["quiet", "busy", "scanned"] {
            bed.api.create(table, false, json!({})).await?;
        }
        bed.api.write_all("scanned", filling(flags.scanned_mib)).await?;
        measure_round(lab, flags, store, &bed).await?;
    }

    let Some(heat_s) = flags.cassandra else { return Ok(()) };
    let mut cluster = peers::Cluster::find(peers::Peer::CassandraBatch)?;
    cluster.renew().await?;
    let cassandra = Neighbours::fill(flags.scanned_mib).await?;
    // Warms up the JVMs.
    for load in &flags.loads {
        let busy = cassandra.busy(*load, flags)?;
        let (_, quiet) = tokio::join!(closed_loop(&busy, heat_s), run_quiet(cassandra.quiet(), heat_s));
        quiet?;
    }
    for _ in 0..flags.rounds {
        measure_round(lab, flags, "cassandra", &cassandra).await?;
    }
    Ok(())
}

async fn measure_round(lab: &Lab, flags: &Flags, store: &str, tables: &impl Tables) -> Result<()> {
    let report = |what: String, quiet: &Tally, first: &Tally, busy: Value| {
        let [p50, p99] = [0.5, 0.99].map(|share| quantile_ms(&quiet.writes, share));
        lab.report(json!({
            "what": what, "store": store, "p50_ms": p50, "p99_ms": p99, "busy": busy,
            "first_p99_ms": quantile_ms(&first.writes, 0.99), "failed": quiet.errors() + first.errors(),
        }))
    };
    tables.settle().await?;
    let first = run_quiet(tables.quiet(), FIRST_S).await?;
    report("nothing".into(), &run_quiet(tables.quiet(), flags.seconds).await?, &first, Value::Null)?;
    for load in &flags.loads {
        let busy = tables.busy(*load, flags)?;
        let (settled, ()) = tokio::join!(tables.settle(), pause(FORGET_S as f64));
        settled?;
        let alone = closed_loop(&busy, flags.seconds).await;
        tables.settle().await?;

        // The quiet table is in use already when the busy one begins.
        run_quiet(tables.quiet(), 1).await?;
        let (beside, quiet) = tokio::join!(closed_loop(&busy, flags.seconds), run_quiet(tables.quiet(), flags.seconds));

        // The quiet table's client pauses, and then sends again while the busy table is under load.
        let quiet_after_pause = async {
            pause(FORGET_S as f64).await;
            run_quiet(tables.quiet(), FIRST_S).await
        };
        let (_, first) = tokio::join!(closed_loop(&busy, FORGET_S + FIRST_S), quiet_after_pause);

        let rate = beside.rate().round();
        let throttled = throttled(&alone.tally) + throttled(&beside.tally);
        let failed = alone.tally.errors() + beside.tally.errors();
        let busy =
            json!({ "per_s": rate, "alone_per_s": alone.rate().round(), "failed": failed, "throttled": throttled });
        report(format!("{load:?}").to_lowercase(), &quiet?, &first?, busy)?;
    }
    Ok(())
}

/// Runs the quiet load on a thread of its own, so that it never waits for the clients of the busy one.
async fn run_quiet(quiet: Arc<impl Counted>, seconds: u64) -> Result<Tally> {
    let (done, tally) = tokio::sync::oneshot::channel();
    thread::Builder::new().name("quiet".into()).spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let _ = done.send(runtime.map(|runtime| runtime.block_on(open_loop(&quiet, QUIET_RATE, seconds))));
    })?;
    tally.await.map_err(|_| anyhow!("the quiet load has ended early"))??
}

impl Tables for super::testbed::Testbed {
    /// It has connections of its own, which belong to the runtime that opens them.
    fn quiet(&self) -> Arc<impl Counted> {
        repeated(QUIET_CLIENTS, self.cluster.api(), |api, client| async move {
            let mut item = numbered_key(fresh() % QUIET_KEYS);
            if fresh().is_multiple_of(2) {
                let get = json!({ "TableName": "quiet", "Key": item, "ConsistentRead": true });
                return api.call(client, "GetItem", &get).await.map(|_| Completion::Read);
            }
            item["v"] = json!({ "S": base64_text(TEXT_BYTES) });
            api.call(client, "PutItem", &json!({ "TableName": "quiet", "Item": item }))
                .await
                .map(|_| Completion::Written)
        })
    }

    fn busy(&self, load: Busy, flags: &Flags) -> Result<Arc<impl Counted>> {
        signed_load(&self.cluster.api(), load, flags.clients, flags.scanned_mib)
    }

    async fn settle(&self) -> Result<()> {
        Self::settle(self).await
    }
}

/// A load for the tables `busy` and `scanned`. Its calls are signed in advance, which spares the shared cores.
fn signed_load(api: &Api, load: Busy, clients: u64, scanned_mib: u64) -> Result<Arc<impl Counted + use<>>> {
    let write = |bytes| put(numbered_key(fresh() % 10_u64.pow(15)), &base64_text(bytes));
    let put_item =
        |bytes| ("PutItem", json!({ "TableName": "busy", "Item": write(bytes)["PutRequest"]["Item"].take() }));
    let call = || match load {
        Busy::Scans => {
            let segment = fresh() % scanned_mib;
            let filter = "attribute_exists(absent)";
            let scan = json!({
                "TableName": "scanned", "Segment": segment, "TotalSegments": scanned_mib, "FilterExpression": filter,
            });
            ("Scan", scan)
        }
        Busy::Batches => {
            let writes = Value::from_iter(iter::repeat_with(|| write(TEXT_BYTES)).take(BATCH));
            ("BatchWriteItem", json!({ "RequestItems": { "busy": writes } }))
        }
        Busy::Large => put_item(LARGE_BYTES),
        Busy::Puts => put_item(TEXT_BYTES),
    };
    let sign = |number: u64| {
        let (operation, body) = call();
        api.node((number / PREPARED) as usize).signed(operation, &body.to_string())
    };
    let calls: Arc<[Call]> = (0..3 * PREPARED).map(sign).collect::<Result<_>>()?;
    Ok(repeated(clients as usize, (api.clone(), calls), |(api, calls), client| async move {
        let call = &calls[client % 3 * PREPARED as usize + (fresh() % PREPARED) as usize];
        let response = api.node(client).send(call.clone()).await?;
        let is_partial = String::from_utf8_lossy(&response).contains("PutRequest");
        if is_partial { Err(anyhow!("a batch has unprocessed items")) } else { Ok(Completion::Written) }
    }))
}

impl Tables for Neighbours {
    fn quiet(&self) -> Arc<impl Counted> {
        repeated(QUIET_CLIENTS, self.clone(), |tables, _| async move {
            let key = fresh() % QUIET_KEYS;
            if fresh().is_multiple_of(2) {
                tables.get_quiet(key).await?;
                Ok(Completion::Read)
            } else {
                tables.put_quiet(key, base64_text(TEXT_BYTES)).await?;
                Ok(Completion::Written)
            }
        })
    }

    fn busy(&self, load: Busy, flags: &Flags) -> Result<Arc<impl Counted>> {
        let bytes = if load == Busy::Large { LARGE_BYTES } else { TEXT_BYTES };
        let together = if load == Busy::Batches { BATCH as u64 } else { 1 };
        let parts = flags.scanned_mib;
        let shared = (self.clone(), Arc::<str>::from(base64_text(bytes)));
        Ok(repeated(flags.clients as usize, shared, move |(tables, value), client| async move {
            let first = (client as u64 % 3 * PREPARED + fresh() % PREPARED) * together;
            match load {
                Busy::Scans => tables.scan(fresh() % parts, parts).await?,
                _ => tables.put_busy(first..first + together, &value).await?,
            }
            Ok(Completion::Written)
        }))
    }

    async fn settle(&self) -> Result<()> {
        pause(3.0).await;
        Ok(())
    }
}
