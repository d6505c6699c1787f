//! What the pages show of a bucket: its keys, and one key with its replicas. Also the sample traffic of the guide.

use std::time::{Duration, Instant};

use bytes::Bytes;
use dynamo_client::{Client, Put};
use dynamo_json::bytes_to_json;
use dynamo_reports::keys::{self, Content};
use dynamo_ring::Position;
use dynamo_terminal::failure::Failure;
use dynamo_version::text;
use dynamo_wire::v1::{Bucket, BucketMode};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::cluster::current_ring;

/// A listing pauses after this many keys, or after this time, until the user asks for more.
const LISTED_KEYS: usize = 100;
const LISTING_TIME: Duration = Duration::from_secs(3);

const SAMPLE_BUCKET: &str = "console-sample";
/// One call for sample traffic makes this many puts, and as many gets.
const SAMPLE_REQUESTS: usize = 12;
/// The puts go to keys whose numbers are below this.
const SAMPLE_KEYS_WRITTEN: f64 = 5000.0;
/// The gets go to keys whose numbers are below this.
const SAMPLE_KEYS_READ: f64 = 200.0;

/// The next keys behind a cursor. The cursor in the response is empty after the last key.
pub async fn list_keys(client: &Client, bucket: &str, prefix: String, cursor: Bytes) -> Result<Value, Failure> {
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

/// A key's values and replicas. The replicas are there even if the read fails, because they show why.
pub async fn get(client: &Client, bucket: &str, key: Bytes) -> Result<Value, Failure> {
    let (content, ring, status) =
        tokio::join!(keys::read(client, bucket, &key, None), current_ring(client), client.status());
    let ring = ring?;
    let nodes = status?.nodes;

    let partition = ring.partitions().partition_of(Position::of(&key));
    let replicas = Value::from_iter(ring.walk(partition).take(ring.replicas()).map(|replica| {
        let state = nodes.iter().find(|node| node.name == replica.name).map_or("unknown", |node| &node.state);
        json!({ "id": replica.name, "zone": replica.zone, "state": state })
    }));

    let mut document = match content {
        Ok(Content::Plain(found)) => dynamo_json::found(&key, bucket, &found.values, &found.context),
        Ok(Content::Typed(fetched)) => dynamo_json::fetched(&key, bucket, &fetched),
        Err(error) => json!({ "values": [], "problem": error.to_string() }),
    };
    document["partition"] = partition.0.into();
    document["homes"] = replicas;
    Ok(document)
}

/// Writes some keys, so that a newcomer has hints to watch. It reads a few of them often, for the page of hot keys.
pub async fn sample_traffic(client: &Client) -> Result<Value, Failure> {
    if client.describe_bucket(SAMPLE_BUCKET).await.is_err() {
        let mode = BucketMode::LastWriteWins.into();
        client.create_bucket(Bucket { name: SAMPLE_BUCKET.into(), mode, ..Bucket::default() }).await?;
    }

    let puts = [(); SAMPLE_REQUESTS].map(|()| {
        let key = sample_key(rand::random_range(1.0..SAMPLE_KEYS_WRITTEN));
        Put::new(SAMPLE_BUCKET, key, Timestamp::now().to_string())
    });
    // A random exponent makes the low numbers much more frequent.
    let gets = [(); SAMPLE_REQUESTS].map(|()| sample_key(SAMPLE_KEYS_READ.powf(rand::random())));
    let (written, _) = tokio::join!(client.put_many(puts), client.get_many(SAMPLE_BUCKET, gets));

    let failed = written.iter().filter(|result| result.is_err()).count();
    Ok(json!({ "written": written.len() - failed, "failed": failed }))
}

fn sample_key(number: f64) -> Bytes {
    format!("visitor-{}", number as u32).into()
}
