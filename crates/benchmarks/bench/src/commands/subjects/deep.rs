//! `dynamo-bench deep`: the life of one large table on nodes with little memory, beside a light load that is checked.
//!
//! Each row has the nodes' CPU for one item, without what the light load takes alone. Compare the rows of two sizes.

use std::{fs, sync::Arc};

use anyhow::{Result, ensure};
use serde_json::json;

use super::items::{import, prepare_import, small_item};
use super::testbed::{Builds, Testbed, finish, pause, until};
use super::{Lab, at_least, witness::Witness};
use crate::stores::{memory::MemoryLimit, ours::Cluster, ours::Settings, ours::VICTIM};
use crate::{rows::thousandths, usage::Stopwatch, usage::take_peak_mib};

/// The nodes have finished their merges when they take at most this much more than for the light load alone.
const CALM_CORES: f64 = 0.15;

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// Items of about 100 bytes; one run for each number
    #[arg(long, value_delimiter = ',', default_values_t = [3_000_000, 30_000_000], value_parser = at_least(1))]
    items: Vec<u64>,
    /// The memory limit of each node, which needs root; 0 for none
    #[arg(long, default_value_t = 1024)]
    memory_mib: u64,
    /// How long a node stays down, and how long the light load is measured alone
    #[arg(long, default_value_t = 20, value_parser = at_least(1))]
    seconds: u64,
    /// Steps to leave out
    #[arg(long, value_delimiter = ',', value_parser = ["restart", "refill", "join", "index", "backup"])]
    skip: Vec<String>,
    #[command(flatten)]
    builds: Builds,
}

struct Run<'a> {
    lab: &'a Lab,
    store: &'static str,
    bed: Testbed,
    witness: Witness,
    items: u64,
    /// What the nodes take for the light load alone.
    light_cores: f64,
    seconds: f64,
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    for &items in &flags.items {
        for (store, program) in flags.builds.each() {
            let memory = (flags.memory_mib > 0).then(|| MemoryLimit::make(4, flags.memory_mib).map(Arc::new));
            let settings = Settings { program, memory: memory.transpose()?, ..lab.settings() };
            let bed = lab.start_cluster(Cluster::make(settings)?).await?;
            prepare_import(&bed, (0..items).map(|number| small_item(&format!("{number:012}"), 0)))?;
            let witness = Witness::start(&bed.api, "witness", |number| number.to_string()).await?;
            let run = Run { lab, store, bed, witness, items, light_cores: 0.0, seconds: flags.seconds as f64 };
            Box::pin(run.all_steps(|step| !flags.skip.iter().any(|skipped| skipped == step))).await?;
        }
    }
    Ok(())
}

impl Run<'_> {
    async fn all_steps(mut self, wants: impl Fn(&str) -> bool) -> Result<()> {
        self.bed.caught_up().await?;
        self.light_cores = self.cores(self.seconds).await;
        let watch = self.bed.stopwatch();
        import(&self.bed, "deep").await?;
        self.report("import", &watch).await?;
        for node in (0..3).filter(|_| wants("restart")) {
            self.bed.cluster.stop_one(node).await?;
            pause(self.seconds).await;
            self.bring_back("restart", node).await?;
        }
        if wants("refill") {
            self.bed.cluster.kill_one(VICTIM).await?;
            fs::remove_dir_all(self.bed.cluster.dir(VICTIM).join("data"))?;
            self.bring_back("refill", VICTIM).await?;
        }
        if wants("join") {
            self.join().await?;
        }
        if wants("backup") {
            self.command("backup", "backup create --to ./backups --table deep").await?;
        }
        self.delete().await?;
        if wants("backup") {
            let restore = "backup restore --from ./backups --winner backup --yes -o json";
            let restored = self.command("restore", restore).await?;
            ensure!(restored["restored"]["keys"] == self.items, "the restore lacks items: {restored}");
            let compared = self.command("compare", &format!("{restore} --dry-run")).await?;
            ensure!(
                compared["datasets"][0]["counts"]["unchanged"] == self.items,
                "the restored items differ: {compared}"
            );
        }
        if wants("backup") && wants("index") {
            self.add_index().await?;
        }
        self.lab.report(self.witness.check(&self.bed.api).await?)
    }

    async fn cores(&self, seconds: f64) -> f64 {
        let watch = self.bed.stopwatch();
        pause(seconds).await;
        watch.cpu_seconds() / watch.seconds()
    }

    /// The CPU includes the merges that follow the step. Its time does not.
    async fn report(&self, what: &str, watch: &Stopwatch) -> Result<()> {
        let seconds = watch.seconds();
        while watch.seconds() < seconds + f64::from(self.lab.settle) {
            if self.cores(2.0).await < self.light_cores + CALM_CORES && !self.has_task(&["compaction"]).await? {
                break;
            }
        }
        let cpu_s = (watch.cpu_seconds() - self.light_cores * watch.seconds()).max(0.0);
        self.lab.report(json!({
            "what": what, "store": self.store, "items": self.items, "seconds": seconds,
            "us_per_item": thousandths(1e6 * cpu_s / self.items as f64), "light_cores": thousandths(self.light_cores),
            "longest_write_ms": self.witness.take_longest_ms(), "peak_mib": take_peak_mib(&self.bed.cluster.pids())?,
        }))
    }

    async fn has_task(&self, kinds: &[&str]) -> Result<bool> {
        let listed = finish(&mut self.bed.dynamo("tasks -o json")).await?;
        let nodes = listed["nodes"].as_array().into_iter().flatten();
        let mut tasks = nodes.flat_map(|node| node["tasks"].as_array().into_iter().flatten());
        Ok(tasks.any(|task| kinds.iter().any(|kind| task["kind"] == *kind)))
    }

    async fn bring_back(&mut self, what: &str, node: usize) -> Result<()> {
        let mut watch = self.bed.stopwatch();
        self.witness.avoid(Some(node));
        self.bed.cluster.time_start(node).await?;
        self.witness.avoid(None);
        watch.add_new(self.bed.cluster.pids()[node]);
        self.bed.caught_up().await?;
        self.report(what, &watch).await
    }

    /// The new node takes half of one node's items, which that node then deletes.
    async fn join(&mut self) -> Result<()> {
        let mut watch = self.bed.stopwatch();
        self.bed.cluster.join().await?;
        watch.add_new(self.bed.cluster.pids()[3]);
        until("the clean-up", 1.0, async || Ok(!self.has_task(&["clean-up"]).await?)).await?;
        self.report("join", &watch).await?;
        self.light_cores = self.cores(self.seconds).await;
        Ok(())
    }

    async fn command(&self, what: &str, words: &str) -> Result<serde_json::Value> {
        let watch = self.bed.stopwatch();
        let printed = finish(&mut self.bed.dynamo(words)).await?;
        self.report(what, &watch).await.map(|()| printed)
    }

    async fn delete(&self) -> Result<()> {
        let watch = self.bed.stopwatch();
        self.bed.api.call(0, "DeleteTable", &json!({ "TableName": "deep" })).await?;
        let is_purged = async || Ok(self.has_task(&["drop-markers"]).await? && !self.has_task(&["purge"]).await?);
        until("the purge", 1.0, is_purged).await?;
        // A compaction begins when the deletions have paused for five seconds.
        pause(self.seconds.min(6.0)).await;
        self.report("delete", &watch).await
    }

    async fn add_index(&self) -> Result<()> {
        let index = json!({
            "IndexName": "by-g", "KeySchema": [{ "AttributeName": "g", "KeyType": "HASH" }],
            "Projection": { "ProjectionType": "KEYS_ONLY" },
        });
        let update = json!({
            "TableName": "deep", "AttributeDefinitions": [{ "AttributeName": "g", "AttributeType": "S" }],
            "GlobalSecondaryIndexUpdates": [{ "Create": index }],
        });
        let watch = self.bed.stopwatch();
        self.bed.api.call(0, "UpdateTable", &update).await?;
        let is_filled = async || {
            let described = self.bed.api.call(0, "DescribeTable", &json!({ "TableName": "deep" })).await?;
            let index = &described["Table"]["GlobalSecondaryIndexes"][0];
            Ok(index["IndexStatus"] == "ACTIVE" && index["ItemCount"] == self.items)
        };
        until("the index", 2.0, is_filled).await?;
        self.report("index", &watch).await
    }
}
