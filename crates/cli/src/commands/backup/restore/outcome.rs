//! The result of a restore: as a summary, as JSON and as a report.

use dynamo_backup::{Plan, Restored};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::{
    commands::backup::{
        elapsed,
        report::{self, Report},
        time,
    },
    failure::Failure,
    output::{self, bytes_for_people},
    progress::counted,
};

pub struct RestoreReport {
    pub plan: Plan,
    /// `None` after a dry run.
    pub restored: Option<Restored>,
    pub verified: bool,
    /// The backup has taken the place of an archive that ends before it.
    pub replaces_archive: bool,
    pub started: Timestamp,
    pub finished: Timestamp,
}

impl RestoreReport {
    /// It counts all chosen keys of the backup, so a restore that was resumed reports the same as one that was not.
    pub fn report(&self) -> Report {
        let Plan { backup, datasets, .. } = &self.plan;
        let chosen = || backup.datasets.iter().filter(|one| datasets.iter().any(|plan| plan.source == one.label()));
        Report {
            backup: backup.id.clone(),
            empty: false,
            time: if self.replaces_archive { Some(time(backup.started)) } else { None },
            started: time(self.started),
            finished: time(self.finished),
            keys: chosen().map(|dataset| dataset.keys).sum(),
            bytes: chosen().map(|dataset| dataset.bytes).sum(),
            stored_bytes: backup.stored_bytes,
            written_bytes: 0,
            pruned: 0,
            warning: report::warning(&self.warnings()),
        }
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = self.plan.warnings.clone();
        if let Some(restored) = &self.restored {
            warnings.extend_from_slice(&restored.warnings);
        }
        warnings
    }

    pub fn print_json(&self) -> Result<(), Failure> {
        output::document(&json!({
            "backup": self.plan.backup.id,
            "cluster": self.plan.cluster,
            "started": time(self.started),
            "finished": time(self.finished),
            "datasets": self.plan.datasets,
            "restored": self.restored.as_ref().map(document),
            "verified": self.verified,
            "warnings": self.warnings(),
        }))
    }

    pub fn print(&self) -> Result<(), Failure> {
        print(self.restored.as_ref(), &elapsed(self.started, self.finished), self.verified)
    }
}

/// The counts of a restore as JSON.
pub fn document(Restored { keys, bytes, unchanged, kept, deleted, lost, .. }: &Restored) -> Value {
    json!({ "keys": keys, "bytes": bytes, "unchanged": unchanged, "kept": kept, "deleted": deleted, "lost": lost })
}

/// The counts of a restore as sentences. A dry run has none.
pub fn print(restored: Option<&Restored>, took: &str, verified: bool) -> Result<(), Failure> {
    let Some(restored) = restored else { return output::line("This was a dry run. Nothing was changed.") };
    output::line(format!(
        "Restored {}, {}, in {took}.",
        counted(restored.keys, "key"),
        bytes_for_people(restored.bytes)
    ))?;
    let others = [
        ("Skipped", restored.unchanged, "unchanged key"),
        ("Kept the cluster's value of", restored.kept, "changed key"),
        ("Deleted", restored.deleted, "new key"),
        ("Could not restore", restored.lost, "damaged key"),
    ];
    for (verb, keys, noun) in others.into_iter().filter(|(_, keys, _)| *keys > 0) {
        output::line(format!("{verb} {}.", counted(keys, noun)))?;
    }
    if verified { output::line("Verified the cluster against the backup.") } else { Ok(()) }
}
