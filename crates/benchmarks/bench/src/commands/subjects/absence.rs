//! `dynamo-bench absence`: what a killed node and its peers read to catch up with many writes to few keys.
//!
//! The peers restart in turn while the node is away, so their histories come from their files. A light load writes to
//! the same table all the time.

use anyhow::{Result, ensure};
use serde_json::json;

use super::items::{import, prepare_import, small_item};
use super::testbed::{Builds, Testbed};
use super::{Lab, at_least, witness::Witness};
use crate::drivers::dynamodb::api::Api;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Items of the table
    #[arg(long, default_value_t = 1_000_000, value_parser = at_least(100))]
    items: u64,
    /// The keys among them that get the writes
    #[arg(long, default_value_t = 10_000, value_parser = at_least(100))]
    keys: u64,
    /// The writes that the node misses
    #[arg(long, default_value_t = 500_000, value_parser = at_least(1))]
    writes: u64,
    #[command(flatten)]
    builds: Builds,
}

type PartitionKey = fn(u64) -> String;

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    ensure!(flags.keys <= flags.items, "--keys can't be more than --items");
    // 100 items share a leaf, as they do in a table of 100 million.
    let layouts: [(&str, PartitionKey); 2] =
        [("spread", |item| (item / 100).to_string()), ("one-key", |_| "one".into())];
    for (what, partition_key) in layouts {
        for (store, program) in flags.builds.each() {
            let mut bed = lab.start_build(program).await?;
            prepare_import(&bed, (0..flags.items).map(|number| small_item(&partition_key(number), number)))?;
            import(&bed, "absence").await?;
            let witness = Witness::start(&bed.api, "absence", partition_key).await?;
            miss_writes(&mut bed, flags, partition_key).await?;

            let mut watch = bed.stopwatch();
            bed.cluster.time_start(0).await?;
            watch.add_new(bed.cluster.pids()[0]);
            bed.caught_up().await?;
            lab.report(json!({
                "what": what, "store": store, "items": flags.items, "writes": flags.writes, "keys": flags.keys,
                "seconds": watch.seconds(), "cpu_s": watch.cpu_seconds(),
                "items_read": bed.total("dynamo_table_catch_up_reads_total").await?,
                "history_mib": bed.cluster.metric("dynamo_table_history_bytes").await?[1] as u64 >> 20,
            }))?;
            lab.report(witness.check(&bed.api).await?)?;
        }
    }
    Ok(())
}

async fn miss_writes(bed: &mut Testbed, flags: &Flags, partition_key: PartitionKey) -> Result<()> {
    bed.cluster.kill_one(0).await?;
    let numbers = (0..flags.writes).map(|write| write % flags.keys * (flags.items / flags.keys));
    let writes = numbers.map(|number| json!({ "PutRequest": { "Item": small_item(&partition_key(number), number) } }));
    Api::new(bed.cluster.api_addresses().split_off(1)).write_all("absence", writes).await?;
    for peer in [1, 2] {
        bed.cluster.stop_one(peer).await?;
        bed.cluster.time_start(peer).await?;
    }
    Ok(())
}
