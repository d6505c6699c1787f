//! Restores a backup in up to three passes: plan, write and check.
//!
//! Each pass compares the cluster with the backup, and only differences are written. So a restore keeps no state: after
//! an interruption, the same command writes the rest. A restore to a time does the same with an [overlay] of the
//! changes since the backup.

mod choose;
mod overlay;
mod pass;
mod report;
mod slice;
mod target;

use std::collections::{BTreeMap, BTreeSet};

use dynamo_wire::v1::{Coverage, Dataset, dataset::Kind};
use parking_lot::Mutex;

pub use self::report::{Checked, Counts, DatasetPlan, Plan, RestoreOptions, Restored, Winner};
pub(crate) use self::{
    choose::check_is_no_best_effort,
    overlay::{Change, ChangeLog},
};
use self::{
    choose::{Choice, choose},
    overlay::Overlays,
    pass::{Action, Pass, Tally},
    target::Target,
};
use crate::{
    Cluster, Error, Label, Repository, Selection, Settings, Summary,
    catalog::Entry,
    cluster::{bad_response, describe},
    error::Result,
    format::manifest::Manifest,
    lock::{Lock, Purpose},
    repository::optional,
};

/// A planned restore. End it with [`Restore::close`].
pub struct Restore {
    repository: Repository,
    manifest: Manifest,
    /// The changes since the backup, in a restore to a time.
    overlays: Option<Overlays>,
    /// They keep `prune` from removing the backups. A read-only location has none.
    locks: Vec<Lock>,
    /// Of the target cluster.
    partitions: u32,
    targets: Mutex<Vec<Target>>,
    skip_damaged: bool,
    plan: Plan,
}

/// The backup from which a log's changes of one DynamoDB table begin.
pub(crate) struct TableBase {
    pub backup: String,
    pub table: String,
    /// The table is created with this, and not with the definition in the backup.
    pub definition: String,
}

/// What a restore reads.
struct Sources<'a> {
    entries: Vec<&'a Entry>,
    manifest: Manifest,
    /// Its targets are the manifest's datasets. Each has a group of its own.
    log: Option<Box<dyn ChangeLog>>,
    warnings: Vec<String>,
}

impl Repository {
    /// Chooses a backup, compares it with the cluster, and checks that it fits. Writes nothing to the cluster.
    pub async fn plan_restore(&self, cluster: &dyn Cluster, options: &RestoreOptions) -> Result<Restore> {
        let entries = self.find(options.backup.as_deref()).await?;
        let Choice { entry, manifest, warnings } = choose(self, &entries, options).await?;
        self.plan(cluster, Sources { entries: vec![entry], manifest, log: None, warnings }, options).await
    }

    /// The same for tables as they are after a log's changes. The log's targets are the indexes of `bases`.
    pub(crate) async fn plan_replay(
        &self,
        cluster: &dyn Cluster,
        bases: &[TableBase],
        log: Box<dyn ChangeLog>,
        options: &RestoreOptions,
    ) -> Result<Restore> {
        let mut entries = Vec::new();
        let mut manifests = BTreeMap::new();
        for id in BTreeSet::from_iter(bases.iter().map(|base| &base.backup)) {
            let tables = bases.iter().filter(|base| base.backup == *id).map(|base| base.table.clone()).collect();
            let selection = Selection { tables, buckets: Vec::new() };
            let wanted = RestoreOptions { backup: Some(id.clone()), selection, ..RestoreOptions::default() };
            let entry = self.find(Some(id)).await?.remove(0);
            manifests.insert(id, choose(self, std::slice::from_ref(&entry), &wanted).await?.manifest);
            entries.push(entry);
        }
        let joined = self.join_manifests(bases, &manifests)?;
        let entries = entries.iter().collect();
        self.plan(cluster, Sources { entries, manifest: joined, log: Some(log), warnings: Vec::new() }, options).await
    }

    /// Makes one manifest of the tables in several backups, which works because each table has a group of its own.
    /// `manifests` has those of all bases, by their IDs.
    fn join_manifests(&self, bases: &[TableBase], manifests: &BTreeMap<&String, Manifest>) -> Result<Manifest> {
        let first = &manifests[&bases[0].backup].summary;
        let mut joined = Manifest { summary: Summary { datasets: Vec::new(), ..first.clone() }, groups: Vec::new() };
        for base in bases {
            let Manifest { summary, groups } = &manifests[&base.backup];
            if summary.partitions != first.partitions {
                return Err(Error::Damaged(format!(
                    "the backups {} and {} in {} are of different clusters: nothing was restored; restore one table \
                     at a time",
                    first.id, summary.id, self.location
                )));
            }
            let label = Label { name: base.table.clone(), dynamodb: true };
            let dataset = summary.datasets.iter().find(|dataset| dataset.label() == label);
            let mut dataset = dataset.expect("the backup was chosen for this table").clone();
            if let Settings::DynamoDb { definition, .. } = &mut dataset.settings {
                base.definition.clone_into(definition);
            }
            let group = groups.iter().find(|group| group.name == dataset.group());
            joined.groups.push(group.expect("the manifest was checked when it was read").clone());
            joined.summary.datasets.push(dataset);
        }
        Ok(joined)
    }

    /// Locks the backups, and makes the first pass.
    async fn plan(&self, cluster: &dyn Cluster, sources: Sources<'_>, options: &RestoreOptions) -> Result<Restore> {
        let Sources { entries, manifest, log, mut warnings } = sources;
        let description = describe(cluster, Coverage::Unspecified).await?;
        let targets = Target::all(&manifest.summary, &description, options, &mut warnings)?;
        let backup = manifest.summary.clone();
        let seeds = manifest.groups.iter().map(|group| group.seed).collect();
        let mut locks = Vec::new();
        for entry in &entries {
            locks.extend(optional(Lock::write(self, Purpose::Restore, &entry.id)).await);
        }
        let mut restore = Restore {
            locks,
            repository: self.clone(),
            manifest,
            overlays: log.map(|log| Overlays::new(self, log, seeds, description.partitions)),
            partitions: description.partitions,
            targets: Mutex::new(targets.clone()),
            skip_damaged: options.skip_damaged,
            plan: Plan { backup, cluster: description.cluster.clone(), datasets: Vec::new(), bytes: 0, warnings },
        };

        let compared = async {
            for entry in &entries {
                // `prune` may have listed the locks just before ours was written.
                if self.is_removed(entry).await? {
                    let id = &entry.id;
                    let message = format!("the backup {id} was just pruned: nothing was restored; try again");
                    return Err(Error::Failed(message));
                }
            }
            let tally = Pass::run(&restore, cluster, &targets, Action::Plan).await?;
            tally.needs.check(&description, &options.nodes)?;
            Ok(tally)
        };
        match compared.await {
            Ok(tally) => {
                restore.plan.datasets = plans(&targets, &tally);
                restore.plan.bytes = tally.bytes;
                restore.plan.warnings.extend(tally.damage_warning());
                Ok(restore)
            }
            Err(error) => {
                restore.close().await;
                Err(error)
            }
        }
    }
}

impl Restore {
    /// What the comparison has found.
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Creates the datasets and writes the keys. `delete_new` deletes the keys that the backup does not have.
    pub async fn apply(&self, cluster: &dyn Cluster, winner: Option<Winner>, delete_new: bool) -> Result<Restored> {
        self.plan.check_winner(winner)?;
        let targets = self.create_targets(cluster).await?;
        let overwrite = winner == Some(Winner::Backup);
        let tally = Pass::run(self, cluster, &targets, Action::Write { overwrite, delete_new }).await?;
        if let Some(first) = &tally.first_failure {
            return Err(Error::Failed(format!(
                "the cluster refused {} of the keys, first {first}: the others are restored; remove the cause, and run \
                 the restore again with --winner",
                tally.failures
            )));
        }
        self.declare_regions(cluster).await?;
        let warnings = Vec::from_iter(tally.damage_warning().filter(|new| !self.plan.warnings.contains(new)));
        let unchanged = tally.counts.iter().map(|counts| counts.unchanged).sum();
        let changed: u64 = tally.counts.iter().map(|counts| counts.changed).sum();
        let kept = tally.restored.kept + if overwrite { 0 } else { changed };
        Ok(Restored { unchanged, kept, warnings, ..tally.restored })
    }

    /// Tells the cluster which tables were global. It takes all later writes for those of clients.
    async fn declare_regions(&self, cluster: &dyn Cluster) -> Result<()> {
        let targets = self.targets.lock().clone();
        for Target { source, mut dataset, .. } in targets {
            if let Some(Kind::DynamodbTable(table)) = &mut dataset.kind
                && table.name == source.name
                && !source.regions().is_empty()
            {
                table.regions = source.regions().to_vec();
                cluster.create(dataset).await?;
            }
        }
        Ok(())
    }

    /// In the result a target that was just created counts as absent, which spares its scan.
    async fn create_targets(&self, cluster: &dyn Cluster) -> Result<Vec<Target>> {
        let mut targets = self.targets.lock().clone();
        for (index, target) in targets.iter_mut().enumerate() {
            if !target.exists {
                let response = cluster.create(target.dataset.clone()).await?;
                target.dataset = response.dataset.ok_or_else(|| bad_response("no dataset"))?;
                target.exists = !response.created;
                self.targets.lock()[index] = Target { exists: true, ..target.clone() };
            }
        }
        Ok(targets)
    }

    /// Compares again, after [`Restore::apply`] with the same arguments. Writes of clients count as differences.
    pub async fn check(&self, cluster: &dyn Cluster, winner: Option<Winner>, delete_new: bool) -> Result<Checked> {
        let targets = self.targets.lock().clone();
        let tally = Pass::run(self, cluster, &targets, Action::Check).await?;
        let is_restored = |&Counts { changed, deleted, new, .. }: &Counts| {
            deleted == 0 && (changed == 0 || winner == Some(Winner::Cluster)) && (new == 0 || !delete_new)
        };
        let matches = tally.unreadable_parts.is_empty() && tally.counts.iter().all(is_restored);
        let mut warnings = Vec::new();
        if tally.expired > 0 {
            warnings.push(format!("TTL has expired {} of the restored items: --no-ttl would keep them", tally.expired));
        }
        Ok(Checked { matches, datasets: plans(&targets, &tally), warnings })
    }

    /// For each dataset of the plan: the number of its changes since the backup. Empty without a log.
    pub(crate) fn changes(&self) -> Vec<u64> {
        self.overlays.as_ref().map(Overlays::changes).unwrap_or_default()
    }

    /// Where the DynamoDB table with this name in the backup goes.
    pub(crate) fn target_of(&self, source: &str) -> Dataset {
        let targets = self.targets.lock();
        targets.iter().find(|target| target.source.name == source).expect("it was selected").dataset.clone()
    }

    /// Lets `prune` remove the backup again.
    pub async fn close(self) {
        for lock in self.locks {
            lock.release().await;
        }
    }
}

fn plans(targets: &[Target], tally: &Tally) -> Vec<DatasetPlan> {
    targets.iter().zip(&tally.counts).map(|(target, counts)| target.plan(*counts)).collect()
}
