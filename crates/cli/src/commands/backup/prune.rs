//! `dynamo backup prune`: removes old backups, and the objects that no backup uses.

use std::time::Duration;

use clap::Args;
use dynamo_backup::{PruneOptions, Pruned, archive::ArchivePruned};
use serde_json::json;

use super::session::Access;
use crate::{args, failure::Failure, output, progress::counted, timeout};

const EXAMPLES: &str = "\
Examples:
  dynamo backup prune s3://backups/shop --keep-last 7 --keep-within 30d --dry-run
  dynamo backup prune /mnt/backups/shop --keep-last 3

A backup stays if either rule keeps it. The last good backup always stays. Without a rule all backups stay, and only \
unused objects are removed. It is safe to prune while a backup or a restore runs.

An archive has its own rule: each table keeps its period of recovery. The archiver prunes by that rule, too.

If manifests are missing, as in a copy that is not whole yet, the command deletes no data and exits with 1.";

const VERSIONS: &str =
    "The S3 bucket keeps versions, so that takes space until a lifecycle rule expires noncurrent versions.";

/// Removes old backups
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The location: a folder, s3://BUCKET/PATH, gs://BUCKET/PATH, or a URL in Azure
    url: String,
    #[command(flatten)]
    retention: Retention,
    /// Only show what would be removed
    #[arg(long)]
    dry_run: bool,
    /// Give up the backups whose manifests are missing, and delete all data that no listed backup uses
    #[arg(long)]
    forget_missing: bool,
    #[command(flatten)]
    access: Access,
    #[command(flatten)]
    output: args::Output,
}

/// Which backups to keep.
#[derive(Debug, Args)]
pub struct Retention {
    /// Keep the newest N backups
    #[arg(long, value_name = "N")]
    keep_last: Option<usize>,
    /// Keep the backups that are younger than this (36h, 30d, 8w)
    #[arg(long, value_name = "DURATION", value_parser = age)]
    keep_within: Option<Duration>,
}

impl Retention {
    pub fn has_rule(&self) -> bool {
        self.keep_last.is_some() || self.keep_within.is_some()
    }

    pub fn options(&self) -> PruneOptions {
        PruneOptions { keep_last: self.keep_last, keep_within: self.keep_within, ..PruneOptions::default() }
    }
}

/// Parses how long data is kept. It refuses a bare number, and one with only `m`.
///
/// A user who means 30 days by `30`, or 6 months by `6m`, would lose nearly all backups.
pub fn age(text: &str) -> Result<Duration, String> {
    match text.trim().trim_end_matches(['m', 'M']).trim().parse::<f64>() {
        Ok(_) => Err("the unit is unclear. Write days as 30d, and minutes as 0h30m".to_owned()),
        Err(_) => timeout::duration(text),
    }
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let session = self.access.open(&self.url).await?;
        let options =
            PruneOptions { dry_run: self.dry_run, forget_missing: self.forget_missing, ..self.retention.options() };
        let archive = session.repository.archive();
        let work = async {
            let pruned = session.repository.prune(&options).await?;
            let archive_pruned = if archive.exists().await? { Some(archive.prune(&options).await?) } else { None };
            Ok((pruned, archive_pruned))
        };
        let (pruned, archive) =
            session.run(work, || "The backups that are left are whole. Prune again to finish").await?;

        super::warn(&pruned.warnings);
        if let Some(archive) = &archive {
            super::warn(&archive.backups.warnings);
        }
        let printed = self.print(&pruned, archive.as_ref());
        // A problem decides the exit code, even if the output could not be written.
        match pruned.problem.or(archive.and_then(|archive| archive.backups.problem)) {
            Some(problem) => Err(Failure::general(problem)),
            None => printed,
        }
    }

    fn print(&self, pruned: &Pruned, archive: Option<&ArchivePruned>) -> Result<(), Failure> {
        if self.output.json() {
            let run = json!({ "dry_run": self.dry_run, "archive": archive });
            return output::document(&super::merged([json!(pruned), run]));
        }
        self.print_backups(pruned)?;
        if let Some(archive) = archive {
            self.print_archive(archive)?;
        }
        Ok(())
    }

    fn print_archive(&self, ArchivePruned { segments, backups }: &ArchivePruned) -> Result<(), Failure> {
        let log_segments = counted(*segments, "piece");
        let backups = counted(backups.removed.len() as u64, "backup");
        let done = if self.dry_run { "Would remove" } else { "Removed" };
        output::line(format!("{done} {log_segments} and {backups} of the archive."))
    }

    fn print_backups(&self, pruned: &Pruned) -> Result<(), Failure> {
        let row = |id: &str, action: &str, why: &str| vec![id.to_owned(), action.to_owned(), why.to_owned()];
        let abandoned = pruned.abandoned.iter().map(|id| row(id, "remove", "never finished"));
        let removed = pruned.removed.iter().map(|id| row(id, "remove", "no rule keeps it"));
        let kept = pruned.kept.iter().map(|kept| row(&kept.id, "keep", &kept.reason));
        let action = if self.forget_missing { "remove" } else { "keep" };
        let missing = pruned.missing.iter().map(|id| row(id, action, "its manifest is missing"));
        let rows = abandoned.chain(missing).chain(removed).chain(kept).collect();
        output::print_table(&output::table(&["BACKUP", "ACTION", "REASON"], &[], rows))?;

        let backups = counted(pruned.removed.len() as u64, "backup");
        let bytes = output::bytes_for_people(pruned.freed_bytes + pruned.noncurrent_bytes);
        output::line(match (self.dry_run, pruned.noncurrent_bytes) {
            (true, 0) => format!("\nThis would remove {backups} and free {bytes}. Nothing was changed."),
            (false, 0) => format!("\nRemoved {backups} and freed {bytes}."),
            (true, _) => format!("\nThis would remove {backups} and delete {bytes}. {VERSIONS} Nothing was changed."),
            (false, _) => format!("\nRemoved {backups} and deleted {bytes}. {VERSIONS}"),
        })
    }
}
