//! What the pages can ask. These calls are private to one build, and may change with any release.

use std::{
    collections::BTreeSet,
    env,
    process::Stdio,
    time::{Duration, Instant},
};

use bytes::Bytes;
use dynamo_client::{Client, Delete, Put, Routing, Update};
use dynamo_json::{Changes, Data};
use dynamo_local_cluster::{
    control::{self, Request},
    layout::Layout,
};
use dynamo_ring::{Position, Ring};
use dynamo_version::text;
use dynamo_wire::v1::{Bucket, BucketMode, NodeLoad, Traffic};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{process::Command, sync::Mutex};

use super::{
    Source, parsing,
    tables::{TableCall, Tables},
};
use crate::{
    args,
    commands::documents,
    failure::Failure,
    output::bytes_to_json,
    typed::{self, Content},
};

/// A listing pauses after this many keys, or after this time, until the user asks for more.
const LISTED_KEYS: usize = 100;
const LISTING_TIME: Duration = Duration::from_secs(3);
const SAMPLE_BUCKET: &str = "console-sample";

#[derive(Deserialize)]
#[serde(tag = "call", rename_all = "kebab-case")]
pub enum Call {
    About,
    /// The response has the ring only if its epoch differs.
    Cluster {
        epoch: Option<u64>,
    },
    Loads,
    /// How many partitions lack one.
    Majority,
    Tasks,
    Regions,
    Buckets,
    Keys {
        bucket: String,
        prefix: String,
        cursor: Option<String>,
    },
    Get {
        bucket: String,
        key: Data,
    },
    Hot {
        seconds: u64,
        top: u32,
    },
    Statement {
        text: String,
    },
    /// Those that a value, or both ends of a range, may have.
    Types {
        texts: Vec<String>,
    },
    Dynamodb(TableCall),
    Truncate {
        table: String,
    },
    Put {
        bucket: String,
        key: Data,
        value: Data,
        context: String,
    },
    Delete {
        bucket: String,
        key: Data,
        context: String,
    },
    Update {
        bucket: String,
        key: Data,
        changes: Changes,
        context: String,
    },
    Kill {
        node: String,
    },
    Restart {
        node: String,
    },
    AddNode,
    SampleTraffic,
}

impl Call {
    pub fn only_reads(&self) -> bool {
        match self {
            Self::About
            | Self::Cluster { .. }
            | Self::Loads
            | Self::Majority
            | Self::Tasks
            | Self::Regions
            | Self::Buckets
            | Self::Keys { .. }
            | Self::Get { .. }
            | Self::Hot { .. }
            | Self::Statement { .. }
            | Self::Types { .. } => true,
            Self::Dynamodb(call) => call.only_reads(),
            _ => false,
        }
    }
}

/// It connects only when a page asks for something.
pub struct Console {
    source: Source,
    /// With the endpoints that it was given.
    client: Mutex<Option<(Vec<String>, Client)>>,
    tables: Tables,
}

impl Console {
    pub fn new(source: Source) -> Self {
        Self { source, client: Mutex::default(), tables: Tables::default() }
    }

    pub async fn answer(&self, call: Call) -> Result<Value, Failure> {
        let context_of = |printed: &str| args::context(Some(printed)).map(Bytes::from);
        Ok(match call {
            Call::About => json!({
                "may_write": self.source.may_write(),
                "only_tables": matches!(self.source, Source::Tables { .. }),
                "local_nodes": Value::from_iter(self.source.local_nodes()?.into_iter().map(|row| row.id)),
            }),
            Call::Cluster { epoch } => cluster(&self.client().await?, epoch).await?,
            Call::Loads => self.client().await?.load().await?.iter().map(load).collect(),
            Call::Majority => {
                let client = self.client().await?;
                documents::without_majority(&present_ring(&client).await?, &client.status().await?).into()
            }
            Call::Tasks => {
                let config = self.source.config()?;
                documents::tasks(&self.client().await?, (config.routing == Routing::Server).then_some(config.endpoints))
                    .await?
            }
            Call::Regions => documents::regions(&self.client().await?).await?,
            Call::Buckets => self.client().await?.list_buckets().await?.iter().map(dynamo_json::bucket).collect(),
            Call::Keys { bucket, prefix, cursor } => {
                keys(&self.client().await?, &bucket, prefix, context_of(&cursor.unwrap_or_default())?).await?
            }
            Call::Get { bucket, key } => get(&self.client().await?, &bucket, key.0).await?,
            Call::Hot { seconds, top } => {
                documents::hot(&self.client().await?.hot_keys(Duration::from_secs(seconds), top).await?)
            }
            Call::Statement { text } => parsing::statement(&text)?,
            Call::Types { texts } => parsing::types(&texts).into(),
            Call::Dynamodb(call) => self.tables.pass_on(call, &self.source).await?,
            Call::Truncate { table } => self.tables.truncate(&table, &self.source).await?.into(),
            Call::Put { bucket, key, value, context } => {
                let put = Put { context: context_of(&context)?, ..Put::new(bucket, key.0, value.0) };
                json!({ "siblings": self.client().await?.put(put).await?.siblings })
            }
            Call::Delete { bucket, key, context } => {
                let delete = Delete { bucket, key: key.0, context: context_of(&context)?, w: None };
                self.client().await?.delete(delete).await.map(|_| Value::Null)?
            }
            Call::Update { bucket, key, changes, context } => {
                let update = Update::from(changes.into_request(bucket, key.0)).context(context_of(&context)?);
                self.client().await?.apply(update).await.map(|()| Value::Null)?
            }
            Call::Kill { node } => json!(control::ask(self.layout()?, &Request::Kill(node)).await?),
            Call::Restart { node } => json!(control::ask(self.layout()?, &Request::Restart(node)).await?),
            Call::AddNode => add_node(self.layout()?).await.map(|()| Value::Null)?,
            Call::SampleTraffic => {
                self.layout()?;
                sample_traffic(&self.client().await?).await?
            }
        })
    }

    async fn client(&self) -> Result<Client, Failure> {
        let config = self.source.config()?;
        let mut known = self.client.lock().await;
        match &*known {
            Some((endpoints, client)) if *endpoints == config.endpoints => Ok(client.clone()),
            _ => Ok(known.insert((config.endpoints.clone(), Client::connect(config).await?)).1.clone()),
        }
    }

    fn layout(&self) -> Result<&Layout, Failure> {
        match &self.source {
            Source::Local(layout) => Ok(layout),
            Source::Remote { .. } | Source::Tables { .. } => {
                Err(Failure::usage("only a cluster of `dynamo local` can do this: nothing was done"))
            }
        }
    }
}

/// The client's own ring may be a minute old.
async fn present_ring(client: &Client) -> Result<Ring, Failure> {
    let unknown = |error| Failure::usage(format!("the ring can't be read ({error}): use a newer `dynamo`"));
    Ring::decode(&client.describe_ring().await?.ring).map_err(unknown)
}

async fn cluster(client: &Client, epoch: Option<u64>) -> Result<Value, Failure> {
    let changes = client.ring_changes();
    let (status, progress, loads) = tokio::join!(client.status(), changes.progress(), client.load());
    let status = status?;
    let mut document = documents::status(&status, &BTreeSet::new());
    document["progress"] = progress.as_ref().map(documents::progress).unwrap_or_default();
    document["loads"] = loads.unwrap_or_default().iter().map(load).collect();
    if epoch != Some(status.ring_epoch) {
        let ring = present_ring(client).await?;
        let members =
            Value::from_iter(ring.members().iter().map(|member| json!({ "id": member.name, "zone": member.zone })));
        let replicas =
            Vec::from_iter(ring.partitions().iter().map(|partition| &ring.walk_ids(partition)[..ring.replicas()]));
        document["ring"] = json!({ "epoch": ring.epoch(), "members": members, "homes": replicas });
    }
    Ok(document)
}

fn load(NodeLoad { name, requests, clock_ms, hints, traffic }: &NodeLoad) -> Value {
    let traffic = traffic.as_ref().map(|Traffic { calls_by_latency, failed, rejected, throttled }| {
        json!({ "calls": calls_by_latency, "failed": failed, "rejected": rejected, "throttled": throttled })
    });
    json!({ "id": name, "requests": requests, "clock_ms": clock_ms, "hints": hints, "traffic": traffic })
}

async fn keys(client: &Client, bucket: &str, prefix: String, cursor: Bytes) -> Result<Value, Failure> {
    let mut listing = client.records().list_keys(bucket, prefix.into()).behind(cursor);
    let began = Instant::now();
    let mut keys = Vec::new();
    loop {
        let page = listing.next().await?.unwrap_or_default();
        keys.extend(page.keys.iter().map(|key| bytes_to_json(key)));
        if page.cursor.is_empty() || keys.len() >= LISTED_KEYS || began.elapsed() >= LISTING_TIME {
            let cursor = text::encode(&page.cursor);
            let done = page.partitions_done;
            return Ok(json!({ "keys": keys, "cursor": cursor, "done": done, "partitions": page.partitions }));
        }
    }
}

/// The replicas are there even if the read fails, because they show why.
async fn get(client: &Client, bucket: &str, key: Bytes) -> Result<Value, Failure> {
    let (found, ring, status) =
        tokio::join!(typed::read(client, bucket, &key, None), present_ring(client), client.status());
    let ring = ring?;
    let nodes = status?.nodes;
    let partition = ring.partitions().partition_of(Position::of(&key));
    let replicas = Value::from_iter(ring.walk(partition).take(ring.replicas()).map(|home| {
        let state = nodes.iter().find(|node| node.name == home.name).map_or("unknown", |node| &node.state);
        json!({ "id": home.name, "zone": home.zone, "state": state })
    }));
    let mut document = match found {
        Ok(Content::Plain(found)) => dynamo_json::found(&key, bucket, &found.values, &found.context),
        Ok(Content::Typed(fetched)) => dynamo_json::fetched(&key, bucket, &fetched),
        Err(error) => json!({ "values": [], "problem": error.to_string() }),
    };
    document["partition"] = partition.0.into();
    document["homes"] = replicas;
    Ok(document)
}

/// The command has a process of its own, because it prints its progress.
async fn add_node(layout: &Layout) -> Result<(), Failure> {
    let cannot = |error| Failure::file("can't run `dynamo local add-node`", &error);
    let mut command = Command::new(env::current_exe().map_err(cannot)?);
    command.args(["local", "add-node", "--dir"]).arg(layout.dir()).stdin(Stdio::null()).kill_on_drop(true);
    let ended = command.output().await.map_err(cannot)?;
    let told = String::from_utf8_lossy(&ended.stderr);
    let why = told.split_once("error: ").map_or(&*told, |(_, why)| why);
    if ended.status.success() { Ok(()) } else { Err(Failure::unavailable(why.trim())) }
}

/// Writes some keys, so that a newcomer has hints to watch. It reads a few of them often, for the page of hot keys.
async fn sample_traffic(client: &Client) -> Result<Value, Failure> {
    let bucket = Bucket { name: SAMPLE_BUCKET.into(), mode: BucketMode::LastWriteWins.into(), ..Bucket::default() };
    if client.describe_bucket(SAMPLE_BUCKET).await.is_err() {
        client.create_bucket(bucket).await?;
    }
    let key = |number: f64| Bytes::from(format!("visitor-{}", number as u32));
    let puts = [(); 12]
        .map(|()| Put::new(SAMPLE_BUCKET, key(rand::random_range(1.0..5000.0)), jiff::Timestamp::now().to_string()));
    let gets = [(); 12].map(|()| key(200f64.powf(rand::random())));
    let (written, _) = tokio::join!(client.put_many(puts), client.get_many(SAMPLE_BUCKET, gets));
    let failed = written.iter().filter(|result| result.is_err()).count();
    Ok(json!({ "written": written.len() - failed, "failed": failed }))
}
