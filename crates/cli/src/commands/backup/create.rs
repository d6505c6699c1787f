//! `dynamo backup create`: writes a backup, and then prunes if a flag asks for that.

use clap::Args;
use dynamo_backup::{CreateOptions, Created, Repository};
use dynamo_client::Client;
use dynamo_wire::v1::Coverage;
use indicatif::HumanCount;
use serde_json::json;

use super::{
    Datasets, elapsed,
    prune::Retention,
    report::{self, Report, ReportFile},
    session::Access,
    time,
};
use crate::{
    args,
    failure::Failure,
    output::{self, bytes_for_people},
    progress::counted,
};

const EXAMPLES: &str = "\
Examples:
  dynamo backup create --to /mnt/backups/shop
  dynamo backup create --to s3://backups/shop --keep-last 7 --keep-within 30d
  dynamo backup create --to s3://backups/shop --bucket carts --id before-migration

The backup holds every write that was acknowledged before it began. After the first one, only changed keys travel. If \
the command is interrupted, run it again: it keeps what it has saved.

With --keep-last or --keep-within, the command prunes the location afterwards.";

const UNFINISHED: &str = "Earlier backups are not affected, and the next run keeps what this one has saved";

/// Writes a backup to a folder or to S3
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The location: a folder, s3://BUCKET/PATH, gs://BUCKET/PATH, or a URL in Azure
    #[arg(long, value_name = "URL")]
    to: String,
    #[command(flatten)]
    datasets: Datasets,
    /// Name of the backup, up to 100 of a-z A-Z 0-9 . _ -; a finished one is not made again [default: from the time]
    #[arg(long)]
    id: Option<String>,
    /// Copy all keys, and share nothing with earlier backups
    #[arg(long)]
    full: bool,
    /// Go on if too few nodes answer, or the cluster reports a possible loss; the backup is then marked as partial
    #[arg(long, conflicts_with = "all_nodes")]
    best_effort: bool,
    /// Wait for all nodes, to include each sloppy write, and writes that asked for a lower W than their bucket's
    #[arg(long)]
    all_nodes: bool,
    /// Accept a location that holds backups of another cluster
    #[arg(long)]
    new_cluster: bool,
    #[command(flatten)]
    retention: Retention,
    #[command(flatten)]
    report: ReportFile,
    #[command(flatten)]
    access: Access,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

struct BackupReport {
    created: Created,
    /// The number of older backups that were removed.
    pruned: usize,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        self.report.clear()?;
        let result = self.create().await;
        self.report.write(result.as_ref().map(BackupReport::report));
        let outcome = result?;
        super::warn(&outcome.created.warnings);
        if self.output.json() { outcome.print_json() } else { outcome.print(&self.to) }
    }

    async fn create(&self) -> Result<BackupReport, Failure> {
        if let Some(id) = &self.id {
            dynamo_backup::check_id(id)?;
        }
        let client = self.endpoint.connect_as_job(self.access.timeout).await?;
        let session = self.access.create(&self.to).await?;
        let records = self.access.timeout.records(&client, &session.progress);
        let work = async {
            let created = session.repository.create(&records, &self.options()).await;
            let created = created.map_err(|error| super::with_state(error, UNFINISHED))?;
            Ok(self.prune(&client, &session.repository, created).await)
        };
        session.run(work, || UNFINISHED).await
    }

    fn options(&self) -> CreateOptions {
        let coverage = if self.best_effort {
            Coverage::BestEffort
        } else if self.all_nodes {
            Coverage::AllNodes
        } else {
            Coverage::Unspecified
        };
        let selection = self.datasets.selection();
        let id = self.id.clone();
        CreateOptions { selection, id, full: self.full, coverage, new_cluster: self.new_cluster }
    }

    /// A failure here is only a warning, because the backup is complete.
    async fn prune(&self, client: &Client, repository: &Repository, mut created: Created) -> BackupReport {
        if !self.retention.has_rule() {
            return BackupReport { created, pruned: 0 };
        }
        if created.backup.partial && client.status().await.is_ok_and(|status| status.possible_loss.is_some()) {
            created.warnings.push("nothing was pruned, because the cluster reports a possible loss".to_owned());
            return BackupReport { created, pruned: 0 };
        }
        match repository.prune(&self.retention.options()).await {
            Ok(pruned) => {
                created.warnings.extend(pruned.warnings);
                created.warnings.extend(pruned.problem);
                BackupReport { created, pruned: pruned.removed.len() }
            }
            Err(error) => {
                created.warnings.push(format!("the backup is complete, but pruning failed: {error}"));
                BackupReport { created, pruned: 0 }
            }
        }
    }
}

impl BackupReport {
    fn report(&self) -> Report {
        let Created { backup, traffic, warnings, .. } = &self.created;
        Report {
            backup: backup.id.clone(),
            empty: false,
            time: None,
            started: time(backup.started),
            finished: time(backup.finished),
            keys: backup.keys(),
            bytes: backup.bytes(),
            stored_bytes: backup.stored_bytes,
            written_bytes: traffic.written_bytes,
            pruned: self.pruned,
            warning: report::warning(warnings),
        }
    }

    fn print_json(&self) -> Result<(), Failure> {
        let created = &self.created;
        let run = json!({
            "based_on": created.based_on,
            "resumed": created.resumed,
            "already_finished": created.already_finished,
            "changed_keys": created.changed_keys,
            "pruned": self.pruned,
            "warnings": created.warnings,
        });
        output::document(&super::merged([super::document(&created.backup), json!(created.traffic), run]))
    }

    fn print(&self, location: &str) -> Result<(), Failure> {
        let backup = &self.created.backup;
        let rows = backup.datasets.iter().map(|dataset| {
            vec![dataset.label().to_string(), HumanCount(dataset.keys).to_string(), bytes_for_people(dataset.bytes)]
        });
        output::print_table(&output::table(&["DATA", "KEYS", "SIZE"], &["KEYS", "SIZE"], rows.collect()))?;
        output::line(format!(
            "\nBackup {} in {location} is {}: {}, {}, stored in {}.",
            backup.id,
            if backup.partial { "partial" } else { "complete" },
            counted(backup.keys(), "key"),
            bytes_for_people(backup.bytes()),
            bytes_for_people(backup.stored_bytes),
        ))?;
        output::line(self.effort())?;
        match self.pruned {
            0 => Ok(()),
            pruned => output::line(format!("Removed {}.", counted(pruned as u64, "older backup"))),
        }
    }

    /// A sentence about what this run had to write.
    fn effort(&self) -> String {
        let Created { backup, already_finished, resumed, based_on, changed_keys, traffic, .. } = &self.created;
        if *already_finished {
            return format!(
                "It dates from {}, and was not made again. Use another --id for a new one.",
                time(backup.started)
            );
        }
        let written = bytes_for_people(traffic.written_bytes);
        let took = elapsed(backup.started, backup.finished);
        match based_on {
            _ if *resumed => format!("Resumed an interrupted backup, and wrote {written} more."),
            Some(base) => {
                format!("Wrote {written} in {took}: {} new or changed since {base}.", counted(*changed_keys, "key"))
            }
            None => format!("Wrote {written} in {took}."),
        }
    }
}
