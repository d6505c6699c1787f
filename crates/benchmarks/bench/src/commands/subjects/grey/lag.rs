//! Measures how late a global index and a stream are while a link is cut.
//!
//! The probe writes new items to a table of its own, through both ends of the link. It polls the index and the stream
//! through the third node, so that the polls do not cross the cut. That node writes nothing, because a node delivers
//! its own writes before it reads an index.

use std::{
    collections::{BTreeMap, HashMap},
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use dynamo_load_generator::Window;
use futures_util::future::join_all;
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::{sleep, sleep_until, timeout};

use super::{
    NODES,
    contender::{Contender, Kind},
    faults::Fault,
};
use crate::{
    commands::subjects::items::indexes_and_stream, drivers::dynamodb::api::Api, medians::quantile,
    workload::draw::hex_text,
};

const TABLE: &str = "lag";
const WRITE_INTERVAL: Duration = Duration::from_millis(100);
const POLL_PAUSE: Duration = Duration::from_millis(200);
/// An item that takes longer to appear is late.
pub const LAG_MAX: Duration = Duration::from_secs(5);

/// The lag of the items that were written in the measured time.
#[derive(Debug, Serialize)]
pub struct Lags {
    pub written: usize,
    pub failed_writes: usize,
    pub index: Lag,
    pub stream: Lag,
}

/// From a write's response until the first poll that shows it.
#[derive(Debug, Serialize)]
pub struct Lag {
    /// An item that never appeared counts until the polls ended.
    pub p99_ms: f64,
    /// The items that took longer than [`LAG_MAX`].
    pub late: usize,
    /// The last error of a poll.
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

/// What the polls of the index or of the stream have shown.
#[derive(Default)]
struct Sightings {
    /// When each key appeared.
    first_seen: HashMap<String, Instant>,
    error: Option<String>,
}

pub struct Probe {
    /// The two ends of the link.
    ends: Api,
    /// The third node.
    api: Api,
    stream_arn: Value,
}

impl Probe {
    /// Creates the table. `None` if this run measures no lag.
    pub async fn prepare(store: &Contender, fault: Fault, sick: usize) -> Result<Option<Self>> {
        if store.kind != Kind::Table || !matches!(fault, Fault::Cut | Fault::CutOneWay) {
            return Ok(None);
        }
        let api = Api::new([store.access((sick + 2) % NODES).address]);
        api.create(TABLE, false, indexes_and_stream(&[("p", "S"), ("g", "S")], ["g"])).await?;
        let mut described = api.call(0, "DescribeTable", &json!({ "TableName": TABLE })).await?;
        let ends = Api::new([sick, (sick + 1) % NODES].map(|node| store.access(node).address));
        Ok(Some(Self { ends, api, stream_arn: described["Table"]["LatestStreamArn"].take() }))
    }

    pub async fn run(self, window: Window) -> Lags {
        let mut shards = BTreeMap::new();
        let index = Mutex::default();
        let stream = Mutex::default();
        let writes = async {
            let written = self.write_during(window).await;
            sleep(LAG_MAX).await;
            written
        };
        let (written, failed_writes) = tokio::select! {
            written = writes => written,
            () = poll(&index, async || self.read_index().await) => unreachable!("polls do not end"),
            () = poll(&stream, async || self.read_stream(&mut shards).await) => unreachable!("polls do not end"),
        };
        let index = index.into_inner().lag_of(&written);
        let stream = stream.into_inner().lag_of(&written);
        Lags { written: written.len(), failed_writes, index, stream }
    }

    /// Returns each acknowledged key with the time of its response, and the number of failed writes.
    async fn write_during(&self, window: Window) -> (Vec<(String, Instant)>, usize) {
        let write = async |(number, due): (usize, Instant)| {
            sleep_until(due.into()).await;
            let key = hex_text(16);
            let put = json!({ "TableName": TABLE, "Item": { "p": { "S": key }, "g": { "S": hex_text(16) } } });
            timeout(LAG_MAX, self.ends.call(number, "PutItem", &put)).await.ok()?.ok()?;
            Some((key, Instant::now()))
        };
        let times = (0..).map(|number| window.from + number * WRITE_INTERVAL).take_while(|due| *due < window.to);
        let results = join_all(times.enumerate().map(write)).await;
        let failed = results.iter().filter(|result| result.is_none()).count();
        (results.into_iter().flatten().collect(), failed)
    }

    async fn read_index(&self) -> Result<Vec<Value>> {
        self.api.items(0, "Scan", json!({ "TableName": TABLE, "IndexName": "by_g" }), usize::MAX).await
    }

    /// The keys of the new records. `shards` has the iterator of each known shard, which is null after its end.
    async fn read_stream(&self, shards: &mut BTreeMap<String, Value>) -> Result<Vec<Value>> {
        let stream = self.call_streams("DescribeStream", json!({ "StreamArn": self.stream_arn })).await?;
        for shard in stream["StreamDescription"]["Shards"].as_array().context("the stream has no shards")? {
            let id = shard["ShardId"].as_str().context("a shard has no id")?;
            if !shards.contains_key(id) {
                let start = json!({ "StreamArn": self.stream_arn, "ShardId": id, "ShardIteratorType": "TRIM_HORIZON" });
                shards
                    .insert(id.to_owned(), self.call_streams("GetShardIterator", start).await?["ShardIterator"].take());
            }
        }

        // The iterators advance only if all calls succeed, so that an error loses no records.
        let mut advanced = shards.clone();
        let mut keys = Vec::new();
        for iterator in advanced.values_mut().filter(|iterator| !iterator.is_null()) {
            let mut page = self.call_streams("GetRecords", json!({ "ShardIterator": iterator })).await?;
            *iterator = page["NextShardIterator"].take();
            keys.extend(
                page["Records"].as_array().into_iter().flatten().map(|record| record["dynamodb"]["Keys"].clone()),
            );
        }
        *shards = advanced;
        Ok(keys)
    }

    async fn call_streams(&self, operation: &str, body: Value) -> Result<Value> {
        self.api.call(0, &format!("DynamoDBStreams_20120810.{operation}"), &body).await
    }
}

/// Reads items for ever, and notes when each key appears.
async fn poll(sightings: &Mutex<Sightings>, mut read: impl AsyncFnMut() -> Result<Vec<Value>>) {
    loop {
        let items = read().await;
        sightings.lock().note(items);
        sleep(POLL_PAUSE).await;
    }
}

impl Sightings {
    fn note(&mut self, items: Result<Vec<Value>>) {
        match items {
            Ok(items) => {
                for key in items.iter().filter_map(|item| item["p"]["S"].as_str()) {
                    self.first_seen.entry(key.to_owned()).or_insert_with(Instant::now);
                }
            }
            Err(error) => self.error = Some(format!("{error:#}")),
        }
    }

    fn lag_of(self, written: &[(String, Instant)]) -> Lag {
        let now = Instant::now();
        let lag =
            |(key, at): &(String, Instant)| self.first_seen.get(key).unwrap_or(&now).saturating_duration_since(*at);
        let lags = Vec::from_iter(written.iter().map(lag));
        Lag {
            p99_ms: quantile(lags.iter().map(|lag| lag.as_secs_f64() * 1e3), 0.99).round(),
            late: lags.iter().filter(|lag| **lag >= LAG_MAX).count(),
            error: self.error,
        }
    }
}
