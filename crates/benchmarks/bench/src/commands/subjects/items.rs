//! Loads of items of 1 KiB for any table of the DynamoDB API, and the measurements that several subjects make of them.

use std::{fs::File, io::BufWriter, io::Write, path::Path, sync::Arc, time::Duration, time::Instant};

use anyhow::Result;
use dynamo_load_generator::Completion;
use futures_util::future::try_join_all;
use serde_json::{Value, json};

use super::testbed::{Testbed, closed_loop, ensure_no_errors, finish, open_loop, pause};
use crate::drivers::dynamodb::api::{Api, merged, put, sorted_key};
use crate::medians::quantile;
use crate::workload::draw::{base64_text, fresh, hex_text};
use crate::workload::repeated::{Counted, repeated};

pub const WRITERS: usize = 48;
pub const ITEM_BYTES: u64 = 1024;
/// The rest of a numbered item is two names and its key.
pub const TEXT_BYTES: usize = 1006;
const PROBES: usize = 4;

pub fn numbered_key(number: u64) -> Value {
    json!({ "p": { "S": format!("{number:016}") } })
}

/// The writes that fill a table with this much random text.
pub fn filling(mib: u64) -> impl Iterator<Item = Value> {
    (0..(mib << 20) / ITEM_BYTES).map(|number| put(numbered_key(number), &base64_text(TEXT_BYTES)))
}

/// An item of about 100 bytes for a sorted table, with a key `g` for an index.
pub fn small_item(partition_key: &str, number: u64) -> Value {
    merged(sorted_key(partition_key, number), json!({ "g": { "S": hex_text(12) }, "v": { "S": hex_text(64) } }))
}

/// Writes the file `items.jsonl` for [`import`].
pub fn prepare_import(bed: &Testbed, items: impl Iterator<Item = Value>) -> Result<()> {
    write_lines(&bed.cluster.file("items.jsonl"), items.map(|item| json!({ "Item": item })))
}

/// Imports that file into a sorted table, which it creates if need be, and deletes the file.
pub async fn import(bed: &Testbed, table: &str) -> Result<()> {
    bed.api.create(table, true, json!({})).await?;
    finish(&mut bed.dynamo(&format!("import items.jsonl --table {table}"))).await?;
    Ok(std::fs::remove_file(bed.cluster.file("items.jsonl"))?)
}

/// An item with a new key `p`, and a new key `g` for an index.
pub fn new_item() -> Value {
    json!({ "p": { "S": hex_text(16) }, "g": { "S": hex_text(16) }, "v": { "S": hex_text(980) } })
}

/// The settings of a table with a stream of both images, and for each of `keys` an index `by_KEY` that projects all.
/// `attributes` are the names and types of all keys.
pub fn indexes_and_stream<const N: usize>(attributes: &[(&str, &str)], keys: [&str; N]) -> Value {
    let types = attributes.iter().map(|(name, kind)| json!({ "AttributeName": name, "AttributeType": kind }));
    let indexes = keys.map(|key| {
        let schema = json!([{ "AttributeName": key, "KeyType": "HASH" }]);
        json!({ "IndexName": format!("by_{key}"), "KeySchema": schema, "Projection": { "ProjectionType": "ALL" } })
    });
    json!({
        "AttributeDefinitions": Value::from_iter(types),
        "GlobalSecondaryIndexes": Value::from_iter(indexes),
        "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES" },
    })
}

/// Puts new items: alone, or in transactions of this many.
pub fn writers(api: &Api, table: &'static str, together: u64) -> Arc<impl Counted + use<>> {
    repeated(WRITERS, api.clone(), move |api, client| async move {
        let put = || json!({ "TableName": table, "Item": new_item() });
        let (operation, body) = if together == 1 {
            ("PutItem", put())
        } else {
            let puts = Value::from_iter((0..together).map(|_| json!({ "Put": put() })));
            ("TransactWriteItems", json!({ "TransactItems": puts, "ClientRequestToken": hex_text(32) }))
        };
        api.call(client, operation, &body).await.map(|_| Completion::Written)
    })
}

/// Runs a new load in a closed loop, and returns the number of its requests. None may fail.
pub async fn count(load: Arc<impl Counted>, seconds: u64) -> Result<u64> {
    ensure_no_errors(&closed_loop(&load, seconds).await.tally)?;
    Ok(load.done())
}

/// Loads a table at a rate, while probes write further items. Right after such a write, `observe` gets the item.
pub async fn probed<T>(
    api: &Api,
    table: &'static str,
    rate: f64,
    seconds: u64,
    observe: impl AsyncFn(&Value) -> Result<T>,
) -> Result<Vec<T>> {
    let began = Instant::now();
    let load = writers(api, table, 1);
    let probe = async || {
        let mut observations = Vec::new();
        while observations.is_empty() || began.elapsed().as_secs() < seconds {
            let item = new_item();
            api.call(0, "PutItem", &json!({ "TableName": table, "Item": item })).await?;
            observations.push(observe(&item).await?);
            pause((fresh() % 100) as f64 / 1e3).await;
        }
        anyhow::Ok(observations)
    };
    let (tally, observations) =
        tokio::try_join!(open_loop(&load, rate, seconds), try_join_all((0..PROBES).map(|_| probe())))?;
    ensure_no_errors(&tally)?;
    Ok(observations.into_iter().flatten().collect())
}

pub fn lag_row(lags: &[Duration]) -> Value {
    let ms = |share| quantile(lags.iter().map(|lag| lag.as_secs_f64() * 1e3), share).round();
    json!({ "what": "lag", "items": lags.len(), "p50_ms": ms(0.5), "p99_ms": ms(0.99) })
}

/// Writes and syncs a file for `dynamo import`.
fn write_lines(path: &Path, mut lines: impl Iterator<Item = Value>) -> Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    lines.try_for_each(|line| writeln!(file, "{line}"))?;
    Ok(file.into_inner()?.sync_all()?)
}
