//! Removes old backups and abandoned runs, and then the parts that only they used.

mod garbage;
mod retention;

use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use crate::{
    Repository, State, Summary,
    catalog::{Entry, state_of},
    error::Result,
    format::{Flaw, names},
    lock::{Found, Purpose, age},
    parts::Inventory,
    repository::optional,
    runs::Run,
};

/// Which backups stay: those that any rule keeps, or all without a rule.
#[derive(Debug, Clone, Default)]
pub struct PruneOptions {
    /// The newest backups. Partial and damaged ones do not push out good ones.
    pub keep_last: Option<usize>,
    /// The backups that finished within this time.
    pub keep_within: Option<Duration>,
    /// Changes nothing, and reports what would happen.
    pub dry_run: bool,
}

/// A backup that stays.
#[derive(Debug, Clone, Serialize)]
pub struct Kept {
    /// Its ID.
    pub id: String,
    /// The rule that keeps it.
    pub reason: String,
}

/// What `prune` did. Each list begins with the oldest.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Pruned {
    /// The IDs of the removed backups.
    pub removed: Vec<String>,
    /// The other finished backups.
    pub kept: Vec<Kept>,
    /// The IDs of the removed backups that never finished.
    pub abandoned: Vec<String>,
    /// The number of deleted objects that belonged to parts.
    pub objects: u64,
    /// Their size.
    pub freed_bytes: u64,
    /// Sentences for the user.
    pub warnings: Vec<String>,
}

impl Repository {
    /// Removes the backups that no rule keeps. The last good backup of each dataset of each cluster always stays.
    pub async fn prune(&self, options: &PruneOptions) -> Result<Pruned> {
        self.open().await?;
        let catalog = self.catalog().await?;
        let inventory = self.inventory().await?;
        let (catalog, backups) = self.states(catalog, &inventory).await?;
        // A full store can't tell its time. A wrong time can make a running backup fail, but damages none.
        let clock = if options.dry_run { None } else { optional(self.clock()).await.flatten() };
        let now = clock.unwrap_or_else(Timestamp::now);
        let runs = self.runs().await?;
        let (stale, live): (Vec<_>, Vec<_>) =
            self.locks().await?.into_iter().partition(|lock| lock.is_stale(now, self.limits.lock_expiry));

        let mut pruned = Pruned::default();
        let locks = Vec::from_iter(stale.iter().flat_map(|lock| [names::lock(&lock.run), names::heartbeat(&lock.run)]));
        let mut checkpoints = Vec::new();
        for run in runs.into_iter().filter(|run| live.iter().all(|lock| lock.run != run.name)) {
            let is_expired = age(run.modified, now) >= self.limits.run_expiry;
            checkpoints.extend(pruned.close_run(run, is_expired, &catalog));
        }
        let manifests = pruned.sort_out(&catalog, retention::reasons(&backups, options, Timestamp::now()), &live);
        let mut ignored = Vec::new();
        for objects in [locks, checkpoints, manifests] {
            if options.dry_run {
                ignored.extend(objects);
            } else {
                self.delete_all(&objects).await?;
            }
        }

        let Some(garbage) = self.garbage(&inventory, &ignored).await? else {
            let warning = "another command is running in this place, so unused parts stay until the next prune";
            return Ok(Pruned { warnings: vec![warning.to_owned()], ..pruned });
        };
        if !options.dry_run {
            self.delete_all(&garbage).await?;
            self.location.remove_leftovers().await?;
        }
        let freed_bytes = garbage.iter().map(|object| inventory.objects[object]).sum();
        Ok(Pruned { objects: garbage.len() as u64, freed_bytes, ..pruned })
    }

    /// The backups that still exist, and their states. Fails if a manifest can't be read: its parts are unknown.
    async fn states(&self, catalog: Vec<Entry>, inventory: &Inventory) -> Result<(Vec<Entry>, Vec<(Summary, State)>)> {
        let advice = "nothing was deleted, because its parts are unknown; put it back from a copy, or delete it";
        let (mut entries, mut states) = (Vec::new(), Vec::new());
        for entry in catalog {
            match self.read_manifest(&entry.object).await? {
                Ok(manifest) => {
                    let (state, _) = state_of(&manifest, inventory);
                    states.push((manifest.summary, state));
                    entries.push(entry);
                }
                Err(Flaw::Missing) => {}
                Err(flaw) => return Err(self.unusable(&entry.object, flaw, advice)),
            }
        }
        Ok((entries, states))
    }
}

impl Pruned {
    /// Notes which backups stay, and returns the manifests of the others.
    fn sort_out(&mut self, catalog: &[Entry], reasons: Vec<Option<String>>, locks: &[Found]) -> Vec<String> {
        let mut manifests = Vec::new();
        for (Entry { id, object, .. }, reason) in catalog.iter().zip(reasons).rev() {
            let mut holders = locks.iter().flat_map(|lock| &lock.holder);
            let is_read = holders.any(|holder| holder.purpose == Purpose::Restore && holder.backup == *id);
            match reason.or_else(|| is_read.then(|| "a restore is reading it".to_owned())) {
                Some(reason) => self.kept.push(Kept { id: id.clone(), reason }),
                None => {
                    self.removed.push(id.clone());
                    manifests.push(object.clone());
                }
            }
        }
        manifests
    }

    /// The objects of a run without a lock that are of no more use.
    fn close_run(&mut self, run: Run, is_expired: bool, catalog: &[Entry]) -> Vec<String> {
        // Until then a run with a commit record may wake up and write its manifest.
        let is_over = is_expired || catalog.iter().any(|entry| entry.run == run.name);
        let is_superseded = catalog.iter().flat_map(|entry| &entry.summary).any(|backup| run.is_superseded_by(backup));
        if run.is_open && !is_over && !is_superseded {
            return Vec::new();
        }
        let id = run.summary.map(|summary| summary.id);
        let id = id.filter(|id| catalog.iter().all(|entry| entry.id != *id) && !self.abandoned.contains(id));
        self.abandoned.extend(id);
        run.checkpoints.into_iter().chain((run.has_commit && is_over).then(|| names::commit(&run.name))).collect()
    }
}
