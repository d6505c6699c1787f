//! `dynamo backup`: the flags, questions and output around the crate `dynamo-backup`. Each action has a file.

mod archive;
mod create;
mod list;
mod prune;
mod report;
mod restore;
mod session;
mod verify;

use clap::{Args, Subcommand};
use dynamo_backup::{Error, Selection, Summary};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::failure::Failure;

const EXAMPLES: &str = "\
Examples:
  dynamo backup create --to /mnt/backups/shop
  dynamo backup create --to s3://backups/shop --keep-within 30d
  dynamo backup list s3://backups/shop
  dynamo backup verify s3://backups/shop
  dynamo backup restore --from s3://backups/shop --bucket carts --as old-carts
  dynamo backup archive --to s3://backups/shop --all-tables
  dynamo backup restore --from s3://backups/shop --table orders --at 2027-01-15T08:00:00Z --as old

A location is the path of a folder, file:///PATH, s3://BUCKET/PATH, gs://BUCKET/PATH or \
https://ACCOUNT.blob.core.windows.net/CONTAINER/PATH. This program reads and writes it, not the nodes.

Exit codes:
  0  done
  1  a backup is damaged or missing, or the cluster differs from it after a restore
  2  refused, and the same command would fail again: flags, keys, rights, a full disk
  3  failed or interrupted, and the same command may succeed later
  124  no progress for --stall-timeout";

/// Creates, lists, verifies, prunes and restores backups, and archives the changes between them
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    Create(Box<create::Command>),
    Archive(Box<archive::Command>),
    List(Box<list::Command>),
    Verify(Box<verify::Command>),
    Prune(Box<prune::Command>),
    Restore(Box<restore::Command>),
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        match self.action {
            Action::Create(command) => command.run().await,
            Action::Archive(command) => command.run().await,
            Action::List(command) => command.run().await,
            Action::Verify(command) => command.run().await,
            Action::Prune(command) => command.run().await,
            Action::Restore(command) => command.run().await,
        }
    }
}

/// Which buckets and DynamoDB tables.
#[derive(Debug, Args)]
struct Datasets {
    /// Only this bucket; may be repeated [default: all buckets and DynamoDB tables]
    #[arg(long = "bucket", value_name = "NAME", value_delimiter = ',')]
    buckets: Vec<String>,
    /// Only this DynamoDB table; may be repeated
    #[arg(long = "table", value_name = "NAME", value_delimiter = ',')]
    tables: Vec<String>,
}

impl Datasets {
    fn selection(&self) -> Selection {
        Selection { buckets: self.buckets.clone(), tables: self.tables.clone() }
    }
}

/// Adds what has become of the data. The location and the cluster can't know that.
fn with_state(error: Error, state: &str) -> Failure {
    let is_midway = matches!(error, Error::Location(_) | Error::Cluster(_));
    match Failure::from(error) {
        Failure::Message(exit, message) if is_midway => Failure::Message(exit, format!("{message}. {state}")),
        failure => failure,
    }
}

fn warn(warnings: &[String]) {
    for warning in warnings {
        dynamo_output::errln!("warning: {warning}");
    }
}

/// RFC 3339 in whole seconds, which Kubernetes and `jq` can read.
fn time(at: Timestamp) -> String {
    format!("{at:.0}")
}

fn elapsed(from: Timestamp, to: Timestamp) -> String {
    let window = to.duration_since(from);
    match window.as_secs() {
        ..120 => format!("{:.1} s", window.as_secs_f64().max(0.0)),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds @ 7200..172_800 => format!("{} h", seconds / 3600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

/// One JSON object with the fields of several.
fn merged(objects: impl IntoIterator<Item = Value>) -> Value {
    objects.into_iter().filter_map(|object| object.as_object().cloned()).flatten().collect()
}

/// A backup as JSON.
fn document(backup: &Summary) -> Value {
    let datasets = backup.datasets.iter().map(|dataset| {
        let label = dataset.label();
        let mut shown =
            json!({ "name": label.name, "dynamodb": label.dynamodb, "keys": dataset.keys, "bytes": dataset.bytes });
        if !dataset.regions().is_empty() {
            shown["regions"] = dataset.regions().into();
        }
        shown
    });
    json!({
        "backup": backup.id,
        "cluster": backup.cluster,
        "cluster_id": backup.cluster_id,
        "started": time(backup.started),
        "finished": time(backup.finished),
        "keys": backup.keys(),
        "bytes": backup.bytes(),
        "stored_bytes": backup.stored_bytes,
        "partial": backup.partial,
        "partial_buckets": backup.partial_buckets,
        "datasets": datasets.collect::<Value>(),
    })
}
