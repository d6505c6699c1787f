//! Finds the parts that no backup uses, and that none can come to use.
//!
//! A backup takes its lock first, and then builds only on manifests and open runs. So a part is garbage for ever if
//! neither refers to it at a moment without a lock. `prune` needs no lock itself, and may stand still at any point.

use std::collections::{BTreeSet, HashSet};

use crate::{
    Repository,
    error::Result,
    format::{Flaw, names},
    lock::Purpose,
    parts::Inventory,
};

impl Repository {
    /// The garbage in an inventory that was taken earlier. `None` if another command is in the way. A dry run names in
    /// `ignored` the objects that a real one would have deleted by now.
    pub(super) async fn garbage(&self, inventory: &Inventory, ignored: &[String]) -> Result<Option<Vec<String>>> {
        let Some(roots) = self.roots(ignored).await? else { return Ok(None) };
        let mut used = HashSet::new();
        for root in &roots {
            if names::run_of_checkpoint(root).is_some() {
                continue;
            }
            match self.read_manifest(root).await? {
                Ok(manifest) => used.extend(manifest.parts().into_iter().map(|part| part.name.clone())),
                Err(Flaw::Missing) => return Ok(None),
                Err(flaw) => return Err(self.unusable(root, flaw, "no part was deleted; put it back, or delete it")),
            }
        }
        // A listing is no snapshot. But with two equal ones, no backup has begun or ended in between.
        if self.roots(ignored).await?.as_ref() != Some(&roots) {
            return Ok(None);
        }
        let is_open = |run| roots.contains(&names::checkpoint(run, 0));
        let is_garbage = |part| !used.contains(part) && !names::run_of(part).is_some_and(is_open);
        Ok(Some(
            inventory.objects.keys().filter(|name| names::part_of(name).is_some_and(is_garbage)).cloned().collect(),
        ))
    }

    /// The manifests, commit records and checkpoints. `None` while a command may use parts that these do not name.
    async fn roots(&self, ignored: &[String]) -> Result<Option<BTreeSet<String>>> {
        let locks = self.locks().await?;
        // In this order, because a run writes its manifest before it deletes its commit record.
        let mut objects = self.location.list(names::RUNS).await?;
        objects
            .retain(|object| names::run_of_commit(&object.name).or(names::run_of_checkpoint(&object.name)).is_some());
        objects.extend(self.manifest_objects().await?);
        let roots =
            BTreeSet::from_iter(objects.into_iter().map(|object| object.name).filter(|own| !ignored.contains(own)));
        let has_manifest =
            |id: &str| roots.iter().filter_map(|root| names::parse_manifest(root)).any(|own| own.0 == id);
        let locks = locks.into_iter().filter(|lock| !ignored.contains(&names::lock(&lock.run)));
        let mut holders = locks.filter_map(|lock| lock.holder);
        let is_quiet = holders.all(|holder| holder.purpose == Purpose::Restore && has_manifest(&holder.backup));
        Ok(is_quiet.then_some(roots))
    }
}
