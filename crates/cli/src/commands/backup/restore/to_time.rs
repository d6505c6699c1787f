//! `dynamo backup restore --at`: restores DynamoDB tables from the archive.

use dynamo_backup::{
    Counts, DatasetPlan, Restored,
    archive::{RecoverOptions, RecoveryPlan},
};
use jiff::Timestamp;
use serde_json::json;

use super::{Command, Planned, Run, outcome, preview};
use crate::{
    commands::backup::{
        elapsed,
        report::{self, Report},
        time, warn,
    },
    failure::Failure,
    output,
};

pub struct RecoveryReport {
    plan: RecoveryPlan,
    /// `None` after a dry run.
    restored: Option<Restored>,
    verified: bool,
    started: Timestamp,
    finished: Timestamp,
}

impl Command {
    /// Without a time it restores the archive's latest one.
    pub(super) async fn restore_to(&self, run: &Run<'_>, time: Option<Timestamp>) -> Result<RecoveryReport, Failure> {
        let options = RecoverOptions {
            time,
            history: self.history,
            allow_partial: self.allow_partial,
            ignore_clocks: self.ignore_clocks,
            backup: self.backup.clone(),
            tables: self.datasets.tables.clone(),
            rename: self.rename.clone(),
            no_ttl: self.no_ttl,
            nodes: run.nodes().await,
            window: None,
        };
        let recovery = run.session.repository.archive().plan_recovery(&run.records, &options).await?;
        run.session.progress.finish();

        let mut plan = recovery.plan().clone();
        plan.warnings.extend(run.region_warnings(&all_datasets(&plan)).await);
        let affected = self.affected(&plan);
        self.show(&self.preview(&plan), &affected);
        warn(&plan.warnings);

        // The recovery is closed after a failure, too.
        let restored = self.apply(run, Planned::Recovery(&recovery), &affected, &unfinished(&plan)).await;
        recovery.close().await;
        Ok(RecoveryReport {
            plan,
            restored: restored?,
            verified: self.verify,
            started: run.started,
            finished: Timestamp::now(),
        })
    }

    /// All datasets, without the new keys that `--delete-new` spares.
    fn affected(&self, plan: &RecoveryPlan) -> Vec<DatasetPlan> {
        let mut datasets = all_datasets(plan);
        if self.delete_new && plan.spares_others {
            for from_backup in &mut datasets[plan.datasets.len()..] {
                from_backup.counts.new = 0;
            }
        }
        datasets
    }

    fn preview(&self, plan: &RecoveryPlan) -> String {
        let RecoveryPlan { time, history, cluster, ending, .. } = plan;
        let ending = ending.map(|why| format!(" It has ended, because {why}.")).unwrap_or_default();
        let mut text = format!(
            "History {history} of the archive, from the cluster {cluster}.{ending}\n\
             The cluster, compared with the tables as they were at {time}:\n\n{}",
            preview::table(&plan.datasets, false)
        );
        if let Some(others) = &plan.others {
            text += "\n\nThe rest is not in the archive, and has the state of a backup.\n";
            text += &preview::text(others);
            if self.delete_new && plan.spares_others && preview::total(&others.datasets).new > 0 {
                text += "\n\nThese new keys stay, because they may be from before the time. To delete them, restore \
                         this backup without --at.";
            }
        }
        text
    }
}

/// The datasets from the archive, and then those from a backup.
fn all_datasets(plan: &RecoveryPlan) -> Vec<DatasetPlan> {
    let mut datasets = plan.datasets.clone();
    if let Some(others) = &plan.others {
        datasets.extend_from_slice(&others.datasets);
    }
    datasets
}

/// Names the state that was chosen, because the latest one may be another by the next run.
fn unfinished(plan: &RecoveryPlan) -> String {
    let backup = plan.others.as_ref().map(|others| format!(" --backup {}", others.backup.id)).unwrap_or_default();
    format!(
        "Some keys may be restored already. Run the command again with --winner and --at {}{backup} to finish",
        plan.time
    )
}

impl RecoveryReport {
    /// The keys of the restored state. A restore that was resumed has the same number as one that was not.
    fn keys(&self) -> u64 {
        let Counts { unchanged, changed, deleted, .. } = preview::total(&all_datasets(&self.plan));
        unchanged + changed + deleted
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = self.plan.warnings.clone();
        if let Some(restored) = &self.restored {
            warnings.extend_from_slice(&restored.warnings);
        }
        warnings
    }

    pub fn report(&self) -> Report {
        let RecoveryPlan { time: at, tables, others, bytes, .. } = &self.plan;
        Report {
            empty: false,
            backup: others.as_ref().map_or(&tables[0].base, |plan| &plan.backup.id).clone(),
            time: Some(time(*at)),
            started: time(self.started),
            finished: time(self.finished),
            keys: self.keys(),
            bytes: *bytes,
            stored_bytes: 0,
            written_bytes: 0,
            pruned: 0,
            warning: report::warning(&self.warnings()),
        }
    }

    pub fn print_json(&self) -> Result<(), Failure> {
        let RecoveryPlan { time: at, history, cluster, left_out, tables, others, .. } = &self.plan;
        let mut restored = self.restored.as_ref().map(outcome::document);
        if let Some(restored) = &mut restored {
            restored["changes"] = tables.iter().map(|table| table.changes).sum::<u64>().into();
        }
        output::document(&json!({
            "time": at,
            "history": history,
            "source_cluster": cluster,
            "left_out": left_out,
            "keys": self.keys(),
            "started": time(self.started),
            "finished": time(self.finished),
            "tables": tables,
            "backup": others.as_ref().map(|plan| &plan.backup.id),
            "datasets": all_datasets(&self.plan),
            "restored": restored,
            "verified": self.verified,
            "warnings": self.warnings(),
        }))
    }

    pub fn print(&self) -> Result<(), Failure> {
        outcome::print(self.restored.as_ref(), &elapsed(self.started, self.finished), self.verified)
    }
}
