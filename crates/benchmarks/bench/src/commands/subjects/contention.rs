//! `dynamo-bench contention`: the latency of plain calls beside clients that want the same item, or the same CPU.

use std::sync::Arc;

use anyhow::Result;
use dynamo_load_generator::{Completion, Requests, quantile_ms};
use serde_json::{Value, json};

use super::items::numbered_key;
use super::testbed::{Builds, closed_loop, open_loop};
use super::{Lab, at_least};
use crate::drivers::dynamodb::api::{Api, put};
use crate::rows::rounded;
use crate::workload::{
    draw::{fresh, hex_text},
    repeated::repeated,
};

const RIVALS: usize = 30;
const PLAIN_PER_S: f64 = 20.0;
const PLAIN_AT_ONCE: usize = 64;
const SCANNED_ITEMS: u64 = 200;
/// The filter compares each item this many times.
const FILTER_TESTS: usize = 100;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Rounds, each with both kinds of rivals
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    rounds: u64,
    /// Seconds for each kind
    #[arg(long, default_value_t = 10, value_parser = at_least(1))]
    seconds: u64,
    #[command(flatten)]
    builds: Builds,
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    for (store, before) in (0..flags.rounds).flat_map(|_| flags.builds.each()) {
        let bed = lab.start_build(before).await?;
        bed.api.create("counters", false, json!({})).await?;
        bed.api.create("scanned", false, json!({})).await?;
        bed.api
            .write_all("scanned", (0..SCANNED_ITEMS).map(|number| put(numbered_key(number), &hex_text(1000))))
            .await?;

        let updates = calls(&bed.api, PLAIN_AT_ONCE, "UpdateItem", || increment(0));
        let transactions = calls(&bed.api, RIVALS, "TransactWriteItems", || {
            let items = [0, fresh()].map(|number| json!({ "Update": increment(number) }));
            json!({ "TransactItems": items, "ClientRequestToken": hex_text(32) })
        });
        lab.report(beside("transactions", store, &updates, &transactions, flags.seconds).await?)?;

        let gets = calls(
            &bed.api,
            PLAIN_AT_ONCE,
            "GetItem",
            || json!({ "TableName": "counters", "Key": numbered_key(0), "ConsistentRead": true }),
        );
        let scans = calls(&bed.api, RIVALS, "Scan", || {
            let filter = vec!["contains(v, :absent)"; FILTER_TESTS].join(" OR ");
            let values = json!({ ":absent": { "S": "0123456789" } });
            json!({ "TableName": "scanned", "FilterExpression": filter, "ExpressionAttributeValues": values })
        });
        lab.report(beside("filters", store, &gets, &scans, flags.seconds).await?)?;
    }
    Ok(())
}

fn increment(number: u64) -> Value {
    json!({
        "TableName": "counters", "Key": numbered_key(number),
        "UpdateExpression": "ADD n :one", "ExpressionAttributeValues": { ":one": { "N": "1" } },
    })
}

fn calls(api: &Api, clients: usize, operation: &'static str, body: fn() -> Value) -> Arc<impl Requests + use<>> {
    repeated(clients, api.clone(), move |api, client| async move {
        api.call(client, operation, &body()).await.map(|_| Completion::Written)
    })
}

/// Sends the plain calls at a fixed rate, and the rivals' as fast as they are answered. Returns a row.
async fn beside(
    what: &str,
    store: &str,
    plain: &Arc<impl Requests>,
    rivals: &Arc<impl Requests>,
    seconds: u64,
) -> Result<Value> {
    let (plain, rivals) = tokio::join!(open_loop(plain, PLAIN_PER_S, seconds), closed_loop(rivals, seconds));
    let plain = plain?;
    Ok(json!({
        "what": what, "store": store,
        "p50_ms": quantile_ms(&plain.all(), 0.5), "p99_ms": quantile_ms(&plain.all(), 0.99), "failed": plain.errors(),
        "rivals": {
            "per_s": rounded(rivals.rate()), "p99_ms": quantile_ms(&rivals.tally.all(), 0.99),
            "failed": rivals.tally.errors(),
        },
    }))
}
