//! A run is one attempt at a backup. This module finds the checkpoints of runs that have not cleaned up.
//!
//! A run is open while its checkpoint 0 exists. `prune` spares the parts of an open run, so the next run can use them.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::{Repository, Summary, error::Result, format::names};

#[derive(Default)]
pub(crate) struct Run {
    pub name: String,
    /// From checkpoint 0. `None` if that is missing or unreadable.
    pub summary: Option<Summary>,
    /// Whether checkpoint 0 exists.
    pub is_open: bool,
    pub checkpoints: Vec<String>,
    /// Whether the run was about to write its manifest.
    pub has_commit: bool,
    /// When it wrote the last of these objects, by the store's clock.
    pub modified: Timestamp,
}

impl Run {
    /// Whether a later backup holds everything that this run was to hold.
    pub fn is_superseded_by(&self, backup: &Summary) -> bool {
        let Some(planned) = &self.summary else { return false };
        let is_later = planned.identity() == backup.identity() && planned.order() <= backup.order();
        is_later && (backup.everything || planned.labels().iter().all(|label| backup.labels().contains(label)))
    }
}

impl Repository {
    /// The oldest first.
    pub(crate) async fn runs(&self) -> Result<Vec<Run>> {
        let mut runs = BTreeMap::new();
        for object in self.location.list(names::RUNS).await? {
            let commit = names::run_of_commit(&object.name);
            let Some(name) = commit.or(names::run_of_checkpoint(&object.name)) else { continue };
            let run = runs.entry(name.to_owned()).or_insert(Run { name: name.to_owned(), ..Run::default() });
            run.modified = run.modified.max(object.modified);
            if commit.is_some() {
                run.has_commit = true;
            } else {
                run.checkpoints.push(object.name.clone());
            }
            if object.name == names::checkpoint(name, 0) {
                run.is_open = true;
                run.summary = self.read_summary(&object).await?.ok();
            }
        }
        let mut runs = Vec::from_iter(runs.into_values());
        runs.sort_by_key(|run| run.summary.as_ref().map(Summary::order));
        Ok(runs)
    }
}
