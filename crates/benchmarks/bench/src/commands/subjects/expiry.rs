//! `dynamo-bench expiry`: whether expiry keeps up with half of the highest rate of puts.
//!
//! Each item has expired when it is written. So the table's size is the backlog, which must not grow from row to row.

use std::time::UNIX_EPOCH;

use anyhow::Result;
use serde_json::json;

use super::items::{WRITERS, count, new_item, writers};
use super::testbed::{Builds, at_rate};
use super::{Lab, at_least};
use crate::workload::{Completion, repeated::repeated};

const STRETCHES: u64 = 4;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// The length of each of four stretches. A node restarts between them, so leaders change
    #[arg(long, default_value_t = 20, value_parser = at_least(1))]
    seconds: u64,
    #[command(flatten)]
    builds: Builds,
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    for (store, program) in flags.builds.each() {
        let mut bed = lab.start_build(program).await?;
        for table in ["plain", "expiring"] {
            bed.api.create(table, false, json!({})).await?;
        }
        let rate = count(writers(&bed.api, "plain", 1), flags.seconds).await? / flags.seconds / 2;
        let ttl = json!({ "AttributeName": "e", "Enabled": true });
        bed.api
            .call(0, "UpdateTimeToLive", &json!({ "TableName": "expiring", "TimeToLiveSpecification": ttl }))
            .await?;
        let past = UNIX_EPOCH.elapsed()?.as_secs() - 60;
        for stretch in 1..=STRETCHES {
            let api = bed.cluster.api();
            let load = repeated(WRITERS, api.clone(), move |api, client| async move {
                let mut put = json!({ "TableName": "expiring", "Item": new_item() });
                put["Item"]["e"] = json!({ "N": past.to_string() });
                api.call(client, "PutItem", &put).await.map(|_| Completion::Written)
            });
            let tally = at_rate(&load, rate.max(1) as f64, flags.seconds).await?;
            let described = api.call(0, "DescribeTable", &json!({ "TableName": "expiring" })).await?;
            lab.report(json!({
                "what": "backlog", "store": store, "rate": rate, "after_s": stretch * flags.seconds,
                "items": described["Table"]["ItemCount"], "errors": tally.errors(),
            }))?;
            bed.cluster.stop_one(stretch as usize % 3).await?;
            bed.cluster.time_start(stretch as usize % 3).await?;
        }
    }
    Ok(())
}
