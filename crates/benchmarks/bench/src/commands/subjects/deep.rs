//! `dynamo-bench deep`: the life of one large table on nodes with little memory, beside a light load that is checked.
//!
//! Each row has the nodes' CPU for one item, without what the light load takes alone. Compare the rows of two sizes.

use std::{fs, ops::Range, sync::Arc};

use anyhow::{Result, ensure};
use dynamo_item::{Key, cursor::cursor_of, partition_of};
use serde_json::json;

use super::items::{import, prepare_import, small_item};
use super::testbed::{Builds, Testbed, finish, pause, until};
use super::{Lab, at_least, witness::Witness};
use crate::stores::{cgroups::MemoryLimit, ours::Cluster, ours::Settings};
use crate::{rows::thousandths, usage::Stopwatch, usage::take_peak_mib};

/// The nodes have finished their merges when they take at most this much more than for the light load alone.
const SETTLED_CORES: f64 = 0.15;
/// A compaction begins when the deletions have paused for five seconds.
const COMPACTION_DELAY_S: f64 = 6.0;
const NODES_AFTER_JOIN: usize = 4;
/// The node that loses its disk.
const REFILLED_NODE: usize = 2;
const RESTORE: &str = "backup restore --from ./backups --winner backup --yes -o json";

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
    /// The part of the items that `import` brings, in random order. `fill` brings the others in the stores' order
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=100))]
    import_percent: u64,
    /// The steps, in their order
    #[arg(long, value_delimiter = ',')]
    #[arg(default_value = "fill,import,restart,refill,join,backup,delete,restore,compare,index")]
    steps: Vec<Step>,
    /// Keep each cluster in --dir, and go on with the one that is there. So a run can take its steps on several days
    #[arg(long)]
    keep: bool,
    #[command(flatten)]
    builds: Builds,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Step {
    Fill,
    Import,
    Restart,
    Refill,
    Join,
    Backup,
    Delete,
    Restore,
    Compare,
    Index,
}

/// The steps on one cluster, for one number of items.
struct Run<'a> {
    lab: &'a Lab,
    store: &'static str,
    bed: Testbed,
    witness: Witness,
    items: u64,
    /// The items that the step `import` brings. `fill` brings the others.
    imported: u64,
    /// What the nodes take for the light load alone.
    light_cores: f64,
    /// See `--seconds`.
    seconds: f64,
}

pub(super) async fn measure(lab: &Lab, flags: &Flags) -> Result<()> {
    for &items in &flags.items {
        for (store, before) in flags.builds.each() {
            let memory = match flags.memory_mib {
                0 => None,
                mib => Some(Arc::new(MemoryLimit::make(NODES_AFTER_JOIN, mib)?)),
            };
            let settings = Settings { before, memory, ..lab.settings() };
            let folder = settings.dir.join(format!("deep-{store}-{items}"));
            let cluster = if flags.keep { Cluster::kept_in(settings, &folder) } else { Cluster::make(settings) };
            let bed = lab.start_cluster(cluster?).await?;
            let witness = Witness::start(&bed.api, "witness", |number| number.to_string()).await?;
            let imported = (items * flags.import_percent).div_ceil(100);
            let run =
                Run { lab, store, bed, witness, items, imported, light_cores: 0.0, seconds: flags.seconds as f64 };
            Box::pin(run.run_steps(&flags.steps)).await?;
        }
    }
    Ok(())
}

fn partition_key(number: u64) -> String {
    format!("{number:012}")
}

/// By partition and hash, so that the stores have little to merge.
fn in_stored_order(numbers: Range<u64>) -> Vec<u64> {
    let partitions = 256.try_into().expect("it is the nodes' default");
    let mut numbers = Vec::from_iter(numbers);
    numbers.sort_by_cached_key(|number| {
        let key = Key { partition_key: partition_key(*number).into(), sort_key: Default::default() };
        (partition_of(partitions, &key.partition_key), cursor_of(&key).first_chunk::<2>().copied())
    });
    numbers
}

impl Run<'_> {
    async fn run_steps(mut self, steps: &[Step]) -> Result<()> {
        self.bed.caught_up().await?;
        self.light_cores = self.measure_cores(self.seconds).await;
        // Earlier writes do not count for the next row.
        self.witness.take_longest_ms();
        for step in steps {
            self.run_step(*step).await?;
        }
        self.lab.report(self.witness.check(&self.bed.api).await?)?;
        self.bed.cluster.stop().await;
        Ok(())
    }

    async fn run_step(&mut self, step: Step) -> Result<()> {
        match step {
            Step::Fill if self.imported == self.items => {}
            Step::Fill => self.import("fill", in_stored_order(self.imported..self.items)).await?,
            Step::Import => self.import("import", (0..self.imported).collect()).await?,
            Step::Restart => {
                for node in 0..3 {
                    self.bed.cluster.stop_one(node).await;
                    pause(self.seconds).await;
                    self.restart_node("restart", node).await?;
                }
            }
            Step::Refill => {
                self.bed.cluster.kill_one(REFILLED_NODE).await;
                fs::remove_dir_all(self.bed.cluster.dir(REFILLED_NODE).join("data"))?;
                self.restart_node("refill", REFILLED_NODE).await?;
            }
            Step::Join => self.join().await?,
            Step::Backup => {
                self.command("backup", "backup create --to ./backups --table deep").await?;
            }
            Step::Delete => self.delete().await?,
            Step::Restore => {
                let restored = self.command("restore", RESTORE).await?;
                ensure!(restored["restored"]["keys"] == self.items, "the restore lacks items: {restored}");
            }
            Step::Compare => {
                let compared = self.command("compare", &format!("{RESTORE} --dry-run")).await?;
                ensure!(compared["datasets"][0]["counts"]["unchanged"] == self.items, "the items differ: {compared}");
            }
            Step::Index => self.add_index().await?,
        }
        Ok(())
    }

    async fn import(&self, what: &str, numbers: Vec<u64>) -> Result<()> {
        let items = numbers.len() as u64;
        prepare_import(&self.bed, numbers.into_iter().map(|number| small_item(&partition_key(number), 0)))?;
        // Earlier writes do not count for the next row.
        self.witness.take_longest_ms();
        let watch = self.bed.stopwatch();
        import(&self.bed, "deep").await?;
        self.report_for(items, what, &watch).await
    }

    /// How many cores the nodes use during the next seconds.
    async fn measure_cores(&self, seconds: f64) -> f64 {
        let watch = self.bed.stopwatch();
        pause(seconds).await;
        watch.cpu_seconds() / watch.seconds()
    }

    async fn report(&self, what: &str, watch: &Stopwatch) -> Result<()> {
        self.report_for(self.items, what, watch).await
    }

    /// Reports a step that has handled this many items. Its CPU includes the merges that follow. Its time does not.
    async fn report_for(&self, items: u64, what: &str, watch: &Stopwatch) -> Result<()> {
        let seconds = watch.seconds();
        while watch.seconds() < seconds + f64::from(self.lab.settle) {
            if self.measure_cores(2.0).await < self.light_cores + SETTLED_CORES
                && !self.has_task(&["compaction"]).await?
            {
                break;
            }
        }
        let cpu_s = (watch.cpu_seconds() - self.light_cores * watch.seconds()).max(0.0);
        self.lab.report(json!({
            "what": what, "store": self.store, "items": self.items, "seconds": seconds,
            "us_per_item": thousandths(1e6 * cpu_s / items as f64), "light_cores": thousandths(self.light_cores),
            "longest_write_ms": self.witness.take_longest_ms(), "peak_mib": take_peak_mib(&self.bed.cluster.pids())?,
        }))
    }

    /// Whether any node lists background work of one of these kinds.
    async fn has_task(&self, kinds: &[&str]) -> Result<bool> {
        let listed = finish(&mut self.bed.dynamo("tasks -o json")).await?;
        let nodes = listed["nodes"].as_array().into_iter().flatten();
        let mut tasks = nodes.flat_map(|node| node["tasks"].as_array().into_iter().flatten());
        Ok(tasks.any(|task| kinds.iter().any(|kind| task["kind"] == *kind)))
    }

    async fn restart_node(&mut self, what: &str, node: usize) -> Result<()> {
        let mut watch = self.bed.stopwatch();
        self.witness.avoid(Some(node));
        self.bed.cluster.restart_one(node).await?;
        self.witness.avoid(None);
        watch.add_new(self.bed.cluster.pids()[node]);
        self.bed.caught_up().await?;
        self.report(what, &watch).await
    }

    /// The new node takes half of the first node's items. A second row has what that node spends on each of them.
    async fn join(&mut self) -> Result<()> {
        let mut watch = self.bed.stopwatch();
        let giver = Stopwatch::start(self.bed.cluster.pids()[..1].to_vec());
        self.bed.cluster.join().await?;
        watch.add_new(self.bed.cluster.pids()[3]);
        until("the clean-up", 1.0, async || Ok(!self.has_task(&["clean-up"]).await?)).await?;
        pause(self.seconds.min(COMPACTION_DELAY_S)).await;
        self.report("join", &watch).await?;
        let cpu_s = giver.cpu_seconds() - self.light_cores / 3.0 * giver.seconds();
        self.lab.report(json!({
            "what": "give-away", "store": self.store, "items": self.items,
            "us_per_item": thousandths(1e6 * cpu_s / (self.items as f64 / 2.0)),
        }))?;
        self.light_cores = self.measure_cores(self.seconds).await;
        Ok(())
    }

    /// Measures a command of `dynamo`, and returns its JSON.
    async fn command(&self, what: &str, words: &str) -> Result<serde_json::Value> {
        let watch = self.bed.stopwatch();
        let printed = finish(&mut self.bed.dynamo(words)).await?;
        self.report(what, &watch).await?;
        Ok(printed)
    }

    async fn delete(&self) -> Result<()> {
        let watch = self.bed.stopwatch();
        self.bed.api.call(0, "DeleteTable", &json!({ "TableName": "deep" })).await?;
        let is_purged = async || Ok(self.has_task(&["drop-markers"]).await? && !self.has_task(&["purge"]).await?);
        until("the purge", 1.0, is_purged).await?;
        pause(self.seconds.min(COMPACTION_DELAY_S)).await;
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
