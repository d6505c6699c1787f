//! Removes old backups and abandoned runs, and then the parts that only they used.
//!
//! It deletes a part only if the ledger says that the part was given up, and no backup is missing.

mod garbage;
mod missing;
mod retention;

use std::time::Duration;

use bytes::Bytes;
use jiff::Timestamp;
use serde::Serialize;

use self::garbage::Garbage;
use crate::{
    Error, Repository, State, Summary,
    catalog::{Entry, state_of},
    error::Result,
    format::{Corruption, names},
    ledger::Release,
    location::Object,
    lock::{FoundLock, Purpose, age},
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
    /// Takes missing manifests as deleted on purpose, and deletes the parts that no listed backup uses.
    pub forget_missing: bool,
}

/// Says why each backup stays. The newest is the first.
type Reasons<'a> = &'a (dyn Fn(&[(Summary, State)], Timestamp) -> Vec<Option<String>> + Sync);

/// A backup that stays.
#[derive(Debug, Clone, Serialize)]
pub struct KeptBackup {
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
    pub kept: Vec<KeptBackup>,
    /// The IDs of the removed backups that never finished.
    pub abandoned: Vec<String>,
    /// The number of deleted objects that belonged to parts.
    pub objects: u64,
    /// Their size, if the store has freed it.
    pub freed_bytes: u64,
    /// Their size, if the S3 bucket keeps them as noncurrent versions.
    pub noncurrent_bytes: u64,
    /// The IDs of finished backups whose manifests are missing.
    pub missing: Vec<String>,
    /// Why no part was deleted, if the user has to act.
    pub problem: Option<String>,
    /// Sentences for the user.
    pub warnings: Vec<String>,
}

/// The objects that `prune` deletes before it looks for unused parts.
#[derive(Default)]
struct Removal {
    locks: Vec<String>,
    /// Checkpoints and commit records.
    run_objects: Vec<String>,
    receipts: Vec<String>,
    manifests: Vec<String>,
    /// The parts that are given up with them.
    release: Release,
}

impl Removal {
    /// In the order of their deletion. A receipt goes before its manifest, or else the backup would count as missing.
    fn by_folder(&self) -> [(&'static str, &[String]); 4] {
        [
            (names::LOCKS, &self.locks),
            (names::RUNS, &self.run_objects),
            (names::LEDGER, &self.receipts),
            (names::MANIFESTS, &self.manifests),
        ]
    }
}

impl Repository {
    /// Removes the backups that no rule keeps. The last good backup of each dataset of each cluster always stays.
    pub async fn prune(&self, options: &PruneOptions) -> Result<Pruned> {
        self.prune_by(options, &|backups, now| retention::reasons(backups, options, now)).await
    }

    /// The same with other rules.
    pub(crate) async fn prune_by(&self, options: &PruneOptions, reasons: Reasons<'_>) -> Result<Pruned> {
        self.open().await?;
        let catalog = self.catalog().await?;
        let inventory = self.inventory().await?;
        let (catalog, backups) = self.states(catalog, &inventory).await?;
        let mut pruned = Pruned::default();
        // A full store can't tell its time. A wrong time can make a running backup fail, but damages none.
        let clock = if options.dry_run { None } else { optional(self.clock()).await.flatten() };
        let now = clock.unwrap_or_else(Timestamp::now);
        let runs = self.runs().await?;
        let ledger = self.ledger().await?;
        if catalog.is_empty() && !inventory.objects.is_empty() {
            self.check_only_unfinished(&inventory, &runs, &ledger)?;
            if !options.forget_missing {
                let warning = "there are only parts of unfinished backups, so nothing was deleted. The next backup \
                               builds on them. To delete the abandoned ones, add --forget-missing";
                return Ok(Pruned { warnings: vec![warning.to_owned()], ..pruned });
            }
        }
        if !options.forget_missing {
            self.check_sequence(&catalog, &backups, &ledger)?;
        }
        // Decides what goes.
        let (stale_locks, live_locks): (Vec<_>, Vec<_>) =
            self.locks().await?.into_iter().partition(|lock| lock.is_stale(now, self.limits.lock_expiry));
        let is_expired = |modified| age(modified, now) >= self.limits.run_expiry;
        let mut removal = Removal::default();
        for lock in stale_locks {
            removal.locks.extend([names::lock(&lock.run), names::heartbeat(&lock.run)]);
        }
        for run in runs.into_iter().filter(|run| live_locks.iter().all(|lock| lock.run != run.name)) {
            let name = run.name.clone();
            let has_expired = is_expired(run.modified);
            let objects = pruned.close_run(run, has_expired, &catalog);
            if !objects.is_empty() {
                removal.release.runs.insert(name);
                removal.run_objects.extend(objects);
            }
        }
        let (kept, removed) =
            pruned.split_by_reasons(&catalog, reasons(&backups, now.min(Timestamp::now())), &live_locks);
        for entry in removed {
            self.add_to_removal(entry, &mut removal).await?;
        }

        // The release comes before the deletions, so that a later `prune` can finish the work.
        let mut ignored = Vec::new();
        if options.dry_run {
            ignored.extend(removal.by_folder().into_iter().flat_map(|(_, objects)| objects).cloned());
        } else {
            self.update_ledger(&ledger, &kept, &removal.release).await?;
            for (folder, objects) in removal.by_folder() {
                self.delete_all(objects).await?;
                // Otherwise a power cut may bring back a manifest whose parts are gone.
                self.location.sync(folder).await?;
            }
        }

        let Some(garbage) = self.garbage(&inventory, removal.release, &ignored).await? else {
            let warning = "another command is running in this place, so unused parts stay until the next prune";
            return Ok(Pruned { warnings: vec![warning.to_owned()], ..pruned });
        };
        // Until it expires, a closed run may wake up and write more parts.
        let old = ledger.into_iter().filter(|object| names::is_release(&object.name) && is_expired(object.modified));
        self.sweep(garbage, old.map(|object| object.name).collect(), &inventory, options, pruned).await
    }

    /// Adds a finished backup, and gives up its parts.
    async fn add_to_removal(&self, entry: &Entry, removal: &mut Removal) -> Result<()> {
        removal.release.runs.insert(entry.run.clone());
        if let Ok(manifest) = self.read_manifest(&entry.object).await? {
            removal.release.parts.extend(manifest.parts().into_iter().map(|part| part.name.clone()));
        }
        removal.receipts.extend(entry.receipt());
        removal.manifests.push(entry.object.clone());
        Ok(())
    }

    /// Deletes the garbage, unless a backup is missing.
    async fn sweep(
        &self,
        garbage: Garbage,
        old_releases: Vec<String>,
        inventory: &Inventory,
        options: &PruneOptions,
        mut pruned: Pruned,
    ) -> Result<Pruned> {
        let missing = garbage.receipts.iter().filter_map(|object| names::parse_receipt(object));
        pruned.missing = missing.map(|receipt| receipt.id.to_owned()).collect();
        if !options.forget_missing
            && let Some(problem) = self.trace_of_missing_backup(&garbage, &pruned.missing)
        {
            return Ok(Pruned { problem: Some(problem), ..pruned });
        }
        if !options.dry_run {
            self.delete_all(&garbage.objects).await?;
            let spent_releases = if garbage.has_commit { Vec::new() } else { old_releases };
            self.delete_all(&[spent_releases, garbage.receipts].concat()).await?;
            self.location.remove_leftovers().await?;
        }
        let bytes = garbage.objects.iter().map(|object| inventory.objects[object]).sum();
        pruned.objects = garbage.objects.len() as u64;
        if self.location.keeps_versions() {
            pruned.noncurrent_bytes = bytes;
        } else {
            pruned.freed_bytes = bytes;
        }
        Ok(pruned)
    }

    /// Writes the release, and the receipts that kept backups lack. A full store refuses that, and needs `prune` most.
    async fn update_ledger(&self, ledger: &[Object], kept: &[&Entry], release: &Release) -> Result<()> {
        let write = async {
            self.write_release(release).await?;
            for receipt in kept.iter().filter_map(|entry| entry.receipt()) {
                if ledger.iter().all(|object| object.name != receipt) {
                    self.put(&receipt, Bytes::new()).await?;
                }
            }
            Ok::<(), Error>(())
        };
        match write.await {
            Err(error) if error.is_refusal() => Ok(()),
            result => result,
        }
    }

    /// The backups that still exist, and their states. Fails if a manifest can't be read: its parts are unknown.
    async fn states(&self, catalog: Vec<Entry>, inventory: &Inventory) -> Result<(Vec<Entry>, Vec<(Summary, State)>)> {
        let advice = "nothing was deleted, because its parts are unknown; put it back from a copy, or delete it";
        let mut entries = Vec::new();
        let mut states = Vec::new();
        for entry in catalog {
            match self.read_manifest(&entry.object).await? {
                Ok(manifest) => {
                    let (state, _) = state_of(&manifest, inventory);
                    states.push((manifest.summary, state));
                    entries.push(entry);
                }
                Err(Corruption::Missing) => {}
                Err(corruption) => return Err(self.unusable(&entry.object, corruption, advice)),
            }
        }
        Ok((entries, states))
    }
}

impl Pruned {
    /// Notes which backups stay. Returns these, and the others.
    fn split_by_reasons<'a>(
        &mut self,
        catalog: &'a [Entry],
        reasons: Vec<Option<String>>,
        locks: &[FoundLock],
    ) -> (Vec<&'a Entry>, Vec<&'a Entry>) {
        assert_eq!(reasons.len(), catalog.len(), "the rules have judged each backup");
        let mut kept = Vec::new();
        let mut removed = Vec::new();
        for (entry @ Entry { id, .. }, reason) in catalog.iter().zip(reasons).rev() {
            let mut holders = locks.iter().flat_map(|lock| &lock.holder);
            let is_read = holders.any(|holder| holder.purpose == Purpose::Restore && holder.backup == *id);
            match reason.or_else(|| is_read.then(|| "a restore is reading it".to_owned())) {
                Some(reason) => {
                    self.kept.push(KeptBackup { id: id.clone(), reason });
                    kept.push(entry);
                }
                None => {
                    self.removed.push(id.clone());
                    removed.push(entry);
                }
            }
        }
        (kept, removed)
    }

    /// The objects of a run without a lock that are of no more use.
    fn close_run(&mut self, run: Run, is_expired: bool, catalog: &[Entry]) -> Vec<String> {
        // Until then a run with a commit record may wake up and write its manifest.
        let is_over = is_expired || catalog.iter().any(|entry| entry.run == run.name);
        let is_superseded = catalog.iter().flat_map(|entry| &entry.summary).any(|backup| run.is_superseded_by(backup));
        if run.is_open && !is_over && !is_superseded {
            return Vec::new();
        }
        if let Some(Summary { id, .. }) = run.summary
            && catalog.iter().all(|entry| entry.id != id)
            && !self.abandoned.contains(&id)
        {
            self.abandoned.push(id);
        }
        let mut objects = run.checkpoints;
        if run.has_commit && is_over {
            objects.push(names::commit(&run.name));
        }
        objects
    }
}
