//! Finds the parts that no backup uses, and that none can come to use.
//!
//! A backup takes its lock first, and then builds only on manifests and open runs. So a part is garbage for ever if
//! neither refers to it at a moment without a lock. `prune` needs no lock itself, and may stand still at any point.
//!
//! That holds only if the listing has all manifests. So this module also looks for traces of those that it lacks.

use std::collections::{BTreeSet, HashSet};

use crate::{
    Repository,
    error::Result,
    format::{Corruption, names},
    ledger::Release,
    lock::Purpose,
    parts::Inventory,
};

/// What no listed backup uses.
pub(super) struct Garbage {
    /// Values, indexes and damage marks.
    pub objects: Vec<String>,
    /// How many of these belong to parts that no command has released. A missing manifest may name them.
    pub unexplained: usize,
    /// The receipts of backups whose manifest is missing. Such a backup may use any of the objects.
    pub receipts: Vec<String>,
    /// A commit record keeps released parts, so their releases are still needed.
    pub has_commit: bool,
}

impl Repository {
    /// The garbage in an inventory that was taken earlier. `None` if another command is in the way. `released` is what
    /// this command has given up. A dry run names in `ignored` the objects that a real one would have deleted by now.
    pub(super) async fn garbage(
        &self,
        inventory: &Inventory,
        mut released: Release,
        ignored: &[String],
    ) -> Result<Option<Garbage>> {
        let Some(roots) = self.roots(ignored).await? else { return Ok(None) };
        let finished_runs: HashSet<&str> =
            roots.iter().filter_map(|root| names::parse_manifest(root)).map(|(_, run)| run).collect();
        let mut used_parts = HashSet::new();
        let mut receipts = Vec::new();
        for root in roots.iter().filter(|root| names::run_of_checkpoint(root).is_none()) {
            if let Some(receipt) = names::parse_receipt(root) {
                if !finished_runs.contains(receipt.run) {
                    receipts.push(root.clone());
                }
            } else if names::is_release(root) {
                let Release { runs, parts } = self.read_release(root).await?;
                released.runs.extend(runs);
                released.parts.extend(parts);
            } else {
                // It is a manifest, or a commit record, which has the same content.
                match self.read_manifest(root).await? {
                    Ok(manifest) => used_parts.extend(manifest.parts().into_iter().map(|part| part.name.clone())),
                    Err(Corruption::Missing) => return Ok(None),
                    Err(corruption) => {
                        return Err(self.unusable(root, corruption, "no part was deleted; put it back, or delete it"));
                    }
                }
            }
        }
        // A listing is no snapshot. But with two equal ones, no backup has begun or ended in between.
        if self.roots(ignored).await?.as_ref() != Some(&roots) {
            return Ok(None);
        }

        // A manifest releases those parts of its own run that it does not name.
        released.runs.extend(finished_runs.into_iter().map(str::to_owned));
        let has_commit = roots.iter().any(|root| names::run_of_commit(root).is_some());
        let mut garbage = Garbage { objects: Vec::new(), unexplained: 0, receipts, has_commit };
        for object in inventory.objects.keys() {
            let Some(part) = names::part_of(object) else { continue };
            let is_of_open_run = names::run_of(part).is_some_and(|run| roots.contains(&names::checkpoint(run, 0)));
            if used_parts.contains(part) || is_of_open_run {
                continue;
            }
            garbage.objects.push(object.clone());
            // A damage mark has no data, so it needs no release.
            if object.starts_with(names::PARTS) && !released.covers(part) {
                garbage.unexplained += 1;
            }
        }
        Ok(Some(garbage))
    }

    /// The manifests, commit records, checkpoints and the ledger. `None` while a command may use parts that these do
    /// not name.
    async fn roots(&self, ignored: &[String]) -> Result<Option<BTreeSet<String>>> {
        let locks = self.locks().await?;
        // In this order, because a run writes its manifest before it deletes its commit record.
        let mut objects = self.location.list(names::RUNS).await?;
        objects
            .retain(|object| names::run_of_commit(&object.name).or(names::run_of_checkpoint(&object.name)).is_some());
        objects.extend(self.manifest_objects().await?);
        objects.extend(self.ledger().await?);
        let roots =
            BTreeSet::from_iter(objects.into_iter().map(|object| object.name).filter(|name| !ignored.contains(name)));
        // A restore does no harm as long as its manifest is there, because that names all its parts.
        let has_manifest =
            |backup: &str| roots.iter().filter_map(|root| names::parse_manifest(root)).any(|(id, _)| id == backup);
        let locks = locks.into_iter().filter(|lock| !ignored.contains(&names::lock(&lock.run)));
        let mut holders = locks.filter_map(|lock| lock.holder);
        let is_quiet = holders.all(|holder| holder.purpose == Purpose::Restore && has_manifest(&holder.backup));
        Ok(is_quiet.then_some(roots))
    }
}
