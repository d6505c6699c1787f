//! `dynamo-bench small-scans`: the nodes' CPU for a Scan of a table with ten items, beside that of a GetItem.

use anyhow::{Result, ensure};
use dynamo_load_generator::Completion;
use serde_json::json;

use super::items::{count, numbered_key};
use super::testbed::Builds;
use super::{Lab, at_least};
use crate::drivers::dynamodb::api::put;
use crate::workload::{draw::base64_text, repeated::repeated};

const ITEMS: u64 = 10;
const CLIENTS: usize = 32;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Rounds, each with all calls
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    rounds: u64,
    /// Seconds for each call
    #[arg(long, default_value_t = 3, value_parser = at_least(1))]
    seconds: u64,
    #[command(flatten)]
    builds: Builds,
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    for (store, before) in (0..flags.rounds).flat_map(|_| flags.builds.each()) {
        let bed = lab.start_build(before).await?;
        bed.api.create("small", false, json!({})).await?;
        bed.api.write_all("small", (0..ITEMS).map(|number| put(numbered_key(number), &base64_text(100)))).await?;
        bed.settle().await?;
        let mut row = json!({ "store": store });
        for (name, operation, consistent) in [
            ("get_us", "GetItem", false),
            ("consistent_get_us", "GetItem", true),
            ("scan_us", "Scan", false),
            ("consistent_scan_us", "Scan", true),
        ] {
            let calls = repeated(CLIENTS, bed.api.clone(), move |api, client| async move {
                let mut call = json!({ "TableName": "small", "ConsistentRead": consistent });
                if operation == "GetItem" {
                    call["Key"] = numbered_key(client as u64 % ITEMS);
                }
                let response = api.call(client, operation, &call).await?;
                ensure!(response["Item"].is_object() || response["Count"] == ITEMS, "{operation} has missed an item");
                Ok(Completion::Read)
            });
            let watch = bed.stopwatch();
            row[name] = watch.cpu_us_each(count(calls, flags.seconds).await?).into();
        }
        lab.report(row)?;
    }
    Ok(())
}
