//! `dynamo backup list`: shows the backups of a location.

use std::collections::BTreeSet;

use clap::Args;
use dynamo_backup::{
    Listed, Summary,
    archive::{ArchiveListing, Period},
};
use indicatif::HumanCount;
use serde_json::{Value, json};

use super::{session::Access, time};
use crate::{
    args,
    failure::Failure,
    output::{self, bytes_for_people},
};

const EXAMPLES: &str = "\
Examples:
  dynamo backup list /mnt/backups/shop
  dynamo backup list s3://backups/shop -o json

SIZE counts keys and values. STORED counts the objects that a backup uses. Backups share objects, so together they \
need less than the sum.

If the location has an archive, a second table shows the times to which each DynamoDB table can be restored. Between \
two rows of one table the archive has a gap. A restore takes all tables from one history. A new one begins when \
another cluster takes over, and after a rollback, a possible loss or wrong clocks.

States:
  good        finished, and no damage is known; `dynamo backup verify` reads it back
  partial     a node was down: sloppy buckets may lack writes, and with --best-effort all
  damaged     an object that it uses is damaged or missing
  unreadable  its manifest can't be read
  unfinished  running or interrupted";

/// Lists the backups in a location, oldest first
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The location: a folder, s3://BUCKET/PATH, gs://BUCKET/PATH, or a URL in Azure
    url: String,
    #[command(flatten)]
    access: Access,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let repository = self.access.open(&self.url).await?.repository;
        let backups = repository.list().await?;
        let archive = repository.archive().list().await?;
        let missing = Vec::from_iter(repository.missing().await?.into_iter().map(|backup| backup.id));
        if self.output.json() {
            let archive = archive_document(&archive);
            let document = json!({ "backups": documents(&backups), "missing": missing, "archive": archive });
            return output::document(&document);
        }

        if backups.is_empty() {
            let has_archive = !archive.periods.is_empty() || !archive.backups.is_empty();
            let besides = if has_archive { " besides its archive" } else { "" };
            output::line(format!("{} holds no backups{besides}.", self.url))?;
        } else {
            print(&backups)?;
        }
        if !archive.periods.is_empty() {
            print_periods(&archive)?;
        }
        if !archive.backups.is_empty() {
            let location = self.url.trim_end_matches('/');
            output::line(format!("\nThe DynamoDB API has made these backups in {location}/archive:"))?;
            print(&archive.backups)?;
        }

        let problem = |listed: &Listed| Some(format!("{}: {}", listed.id, listed.problem.as_ref()?));
        let mut warnings = Vec::from_iter(backups.iter().filter_map(problem));
        warnings.extend(missing.iter().map(|id| format!("{id}: its manifest is missing")));
        warnings.extend(archive.warnings);
        super::warn(&warnings);
        Ok(())
    }
}

/// Prints the times to which each table can be restored.
fn print_periods(archive: &ArchiveListing) -> Result<(), Failure> {
    let size = bytes_for_people(archive.segment_bytes);
    output::line(format!("\nThe archive has {size} of changes. Restore with --at:"))?;
    let header = ["TABLE", "FROM", "UNTIL", "CLUSTER", "HISTORY", "THEN"];
    output::print_table(&output::table(&header, &[], archive.periods.iter().map(period_row).collect()))?;

    // Several tables may have the same uncertainty, which gets one line.
    let mut uncertainties = BTreeSet::new();
    for period in &archive.periods {
        uncertainties.extend(period.uncertainties.iter().map(|uncertainty| (period.history, uncertainty)));
    }
    for (history, uncertainty) in uncertainties {
        output::line(format!("In history {history} the clocks were wrong or did not agree {uncertainty}."))?;
    }
    Ok(())
}

fn print(backups: &[Listed]) -> Result<(), Failure> {
    let header = ["BACKUP", "STATE", "STARTED", "KEYS", "SIZE", "STORED", "CLUSTER", "HOLDS"];
    output::print_table(&output::table(&header, &["KEYS", "SIZE", "STORED"], backups.iter().map(row).collect()))
}

fn period_row(Period { table, history, cluster, from, until, ending, .. }: &Period) -> Vec<String> {
    let then = ending.map_or("-".to_owned(), |ending| ending.to_string());
    vec![table.clone(), time(*from), time(*until), cluster.clone(), history.to_string(), then]
}

fn archive_document(ArchiveListing { periods, backups, segment_bytes, warnings }: &ArchiveListing) -> Value {
    json!({ "periods": periods, "backups": documents(backups), "piece_bytes": segment_bytes, "warnings": warnings })
}

fn documents(backups: &[Listed]) -> Value {
    backups.iter().map(document).collect()
}

fn document(listed: &Listed) -> Value {
    let state = json!({ "backup": listed.id, "state": listed.state.to_string(), "problem": listed.problem });
    super::merged([state].into_iter().chain(listed.summary.as_ref().map(super::document)))
}

fn row(listed: &Listed) -> Vec<String> {
    let mut row = vec![listed.id.clone(), listed.state.to_string()];
    if let Some(backup) = &listed.summary {
        row.extend([
            time(backup.started),
            HumanCount(backup.keys()).to_string(),
            bytes_for_people(backup.bytes()),
            bytes_for_people(backup.stored_bytes),
            backup.cluster.clone(),
            holds(backup),
        ]);
    }
    row
}

/// The buckets and tables of a backup, in a few words.
fn holds(backup: &Summary) -> String {
    let names: Vec<_> = backup.datasets.iter().map(|dataset| dataset.name.as_str()).collect();
    match names.len() {
        _ if backup.everything => "everything".to_owned(),
        ..=3 => names.join(","),
        all => format!("{} and {} more", names[..2].join(","), all - 2),
    }
}
