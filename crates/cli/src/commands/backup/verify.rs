//! `dynamo backup verify`: reads backups back, and names the keys that damage affects.

use std::sync::atomic::{AtomicBool, Ordering};

use clap::Args;
use dynamo_backup::{AffectedKey, Damage, Error, Refusal, Verified};
use dynamo_output::{out, outln};
use serde_json::json;

use super::session::Access;
use crate::{args, failure::Failure, output::bytes_for_people, progress::counted};

const EXAMPLES: &str = "\
Examples:
  dynamo backup verify /mnt/backups/shop
  dynamo backup verify s3://backups/shop --backup before-migration

It needs no cluster. If an object is damaged or missing, the command prints each key that is affected, and the exit \
code is 1.";

/// Reads backups back and checks every checksum
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The location: a folder, s3://BUCKET/PATH, gs://BUCKET/PATH, or a URL in Azure
    url: String,
    /// Only this backup [default: all, and the archive]
    #[arg(long, value_name = "ID")]
    backup: Option<String>,
    #[command(flatten)]
    access: Access,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    /// A reader that closes the pipe must not turn damage into exit code 0, so this prints without `?`.
    pub async fn run(self) -> Result<(), Failure> {
        let session = self.access.open(&self.url).await?;
        let document = Document::default();
        let affected = |key: AffectedKey| {
            // The bar would overwrite the keys.
            session.progress.finish();
            if self.output.json() { document.add(&key) } else { print_key(&key) }
        };
        let repository = &session.repository;
        let archive = session.repository.archive();
        let work = async {
            let has_archive = self.backup.is_none() && archive.exists().await?;
            let mut verified = match repository.verify(self.backup.as_deref(), &affected).await {
                // A location with an archive needs no finished backup.
                Err(Error::Refused(Refusal::NoSuchBackup | Refusal::Incomplete, _)) if has_archive => {
                    repository.verify_ledger().await?
                }
                verified => verified?,
            };
            if has_archive {
                archive.verify(&affected, &mut verified).await?;
            }
            Ok(verified)
        };
        let verified = session.run(work, || "Not everything was verified").await?;

        super::warn(&verified.warnings);
        if self.output.json() {
            document.end(&verified);
        } else {
            print(&verified);
        }
        if verified.damage.is_empty() {
            return Ok(());
        }
        let advice = "Create a new backup now. To get what is left of a damaged one, restore it with --skip-damaged";
        Err(Failure::general(format!("{} holds damaged backups. {advice}", self.url)))
    }
}

/// The JSON output. It is printed key by key, because the affected keys may not fit into memory.
#[derive(Default)]
struct Document {
    has_begun: AtomicBool,
}

impl Document {
    const START: &str = r#"{"affected":["#;

    fn add(&self, key: &AffectedKey) {
        let prefix = if self.has_begun.swap(true, Ordering::Relaxed) { "," } else { Self::START };
        out!("{prefix}{}", json!(key));
    }

    fn end(self, verified: &Verified) {
        let prefix = if self.has_begun.into_inner() { "" } else { Self::START };
        // The fields of `verified` continue the same object.
        outln!("{prefix}],{}", json!(verified).to_string().trim_start_matches('{'));
    }
}

fn print_key(AffectedKey { backup, dataset, key, lost, .. }: &AffectedKey) {
    outln!("{backup}\t{}\t{dataset}\t{key}", if *lost { "lost" } else { "restorable" });
}

fn print(verified: &Verified) {
    for Damage { backup, object, problem, keys, named, .. } in &verified.damage {
        let effect = match (keys, named) {
            (0, _) => String::new(),
            (_, true) => format!(" This affects {}.", counted(*keys, "key")),
            (_, false) => format!(" This affects {}, and their names are lost, too.", counted(*keys, "key")),
        };
        let owner = if backup == "archive" { "The archive".to_owned() } else { format!("Backup {backup}") };
        outln!("{owner}: {object} {problem}.{effect}");
    }
    let backups = counted(verified.backups.len() as u64, "backup");
    let bytes = bytes_for_people(verified.read_bytes);
    let segments = if verified.segments > 0 {
        format!(" and {} of the archive", counted(verified.segments, "piece"))
    } else {
        String::new()
    };
    outln!(
        "Read {backups}{segments}, {bytes}: {}.",
        if verified.damage.is_empty() { "no damage" } else { "damage found" }
    );
}
