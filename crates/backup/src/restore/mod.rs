//! Restores a backup in up to three passes: plan, write and check.
//!
//! Each pass compares the cluster with the backup, and only differences are written. So a restore keeps no state: after
//! an interruption, the same command writes the rest.

mod choose;
mod pass;
mod report;
mod slice;
mod target;

use dynamo_wire::v1::{Coverage, Dataset, dataset::Kind};
use parking_lot::Mutex;

pub use self::report::{Checked, Counts, DatasetPlan, Plan, RestoreOptions, Restored, Winner};
use self::{
    choose::{Choice, choose},
    pass::{Action, Pass, Tally},
    target::Target,
};
use crate::{
    Cluster, Error, Repository,
    cluster::{bad_answer, describe},
    error::{Result, refuse},
    format::manifest::Manifest,
    lock::{Lock, Purpose},
    repository::optional,
};

/// A planned restore. End it with [`Restore::close`].
pub struct Restore {
    repository: Repository,
    manifest: Manifest,
    /// Keeps `prune` from removing the backup. `None` in a read-only place.
    lock: Option<Lock>,
    /// Of the target cluster.
    partitions: u32,
    targets: Mutex<Vec<Target>>,
    skip_damaged: bool,
    plan: Plan,
}

impl Repository {
    /// Chooses a backup, compares it with the cluster, and checks that it fits. Writes nothing to the cluster.
    pub async fn plan_restore(&self, cluster: &dyn Cluster, options: &RestoreOptions) -> Result<Restore> {
        let entries = self.find(options.backup.as_deref()).await?;
        let Choice { entry, manifest, mut warnings } = choose(self, &entries, options).await?;
        let description = describe(cluster, Coverage::Unspecified).await?;
        let targets = Target::all(&manifest.summary, &description, options, &mut warnings)?;
        let backup = manifest.summary.clone();
        let mut restore = Restore {
            lock: optional(Lock::write(self, Purpose::Restore, &entry.id)).await,
            repository: self.clone(),
            manifest,
            partitions: description.partitions,
            targets: Mutex::new(targets.clone()),
            skip_damaged: options.skip_damaged,
            plan: Plan { backup, cluster: description.cluster.clone(), datasets: Vec::new(), warnings },
        };
        let compared = async {
            if self.is_removed(entry).await? {
                let id = &entry.id;
                return Err(Error::Failed(format!("the backup {id} was just pruned: nothing was restored; try again")));
            }
            let tally = Pass::run(&restore, cluster, &targets, Action::Plan).await?;
            tally.needs.check(&description, &options.nodes).map(|()| tally)
        };
        match compared.await {
            Ok(tally) => {
                restore.plan.datasets = plans(&targets, &tally);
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
        if let Some(plan) = self.plan.datasets.iter().find(|plan| winner.is_none() && plan.needs_winner()) {
            let DatasetPlan { target, counts: Counts { changed, deleted, .. }, .. } = plan;
            refuse!(
                NotEmpty,
                "the {target} has data (keys changed since the backup: {changed}, missing: {deleted}): nothing was \
                 restored; add --winner backup to overwrite changed keys or to resume a restore, or --winner cluster \
                 to keep them"
            );
        }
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
        self.name_regions(cluster).await?;
        let warnings = Vec::from_iter(tally.damage_warning().filter(|new| !self.plan.warnings.contains(new)));
        let unchanged = tally.counts.iter().map(|counts| counts.unchanged).sum();
        let changed: u64 = tally.counts.iter().map(|counts| counts.changed).sum();
        let kept = tally.restored.kept + if overwrite { 0 } else { changed };
        Ok(Restored { unchanged, kept, warnings, ..tally.restored })
    }

    /// Tells the cluster which tables were global. It takes all later writes for those of clients.
    pub(crate) async fn name_regions(&self, cluster: &dyn Cluster) -> Result<()> {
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
                let answer = cluster.create(target.dataset.clone()).await?;
                target.dataset = answer.dataset.ok_or_else(|| bad_answer("no dataset"))?;
                target.exists = !answer.created;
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
        let matches = tally.unknown.is_empty() && tally.counts.iter().all(is_restored);
        let expired = format!("TTL has expired {} of the restored items: --no-ttl would keep them", tally.expired);
        let warnings = Vec::from_iter((tally.expired > 0).then_some(expired));
        Ok(Checked { matches, datasets: plans(&targets, &tally), warnings })
    }

    /// Has the DynamoDB table with this name in the backup created with another definition.
    pub(crate) fn redefine(&self, source: &str, definition: &str) {
        for target in self.targets.lock().iter_mut().filter(|target| !target.exists && target.source.name == source) {
            if let Some(Kind::DynamodbTable(table)) = &mut target.dataset.kind {
                definition.clone_into(&mut table.definition);
            }
        }
    }

    /// Where the DynamoDB table with this name in the backup goes.
    pub(crate) fn target_of(&self, source: &str) -> Dataset {
        let targets = self.targets.lock();
        targets.iter().find(|target| target.source.name == source).expect("it was selected").dataset.clone()
    }

    /// Lets `prune` remove the backup again.
    pub async fn close(self) {
        if let Some(lock) = self.lock {
            lock.release().await;
        }
    }
}

fn plans(targets: &[Target], tally: &Tally) -> Vec<DatasetPlan> {
    targets.iter().zip(&tally.counts).map(|(target, counts)| target.plan(*counts)).collect()
}
