//! `dynamo import`: writes what `dynamo export` or DynamoDB has exported.

use std::{ffi::OsString, path::PathBuf, time::Instant};

use clap::Args;
use serde_json::{Value, json};

use crate::{
    args,
    exchange::{
        Name,
        import::{Import, Imported, Winner},
    },
    failure::{Exit, Failure},
    output,
    patience::Patience,
    progress::{Progress, counted},
};

const EXAMPLES: &str = "\
Examples:
  dynamo import carts.jsonl                      # creates the bucket with its settings
  dynamo import carts.jsonl.gz --bucket carts-copy
  echo '{\"key\": \"greeting\", \"values\": [\"hello\"]}' | dynamo import --winner file
  dynamo import from-aws/ --partition-key customer:S --sort-key order:N
  dynamo import orders.csv more.csv --table Orders
  aws dynamodb scan --table-name Orders | dynamo import --table Orders

A table also takes items in DynamoDB JSON, answers to Scan and Query, requests to BatchWriteItem, and CSV with a \
header. The cells of CSV become strings, except for the keys of the table and of its indexes.

The whole file is checked before anything is written. A stream is imported up to its first bad line.

A key that already has another value stays as it is, and the exit code is 1, until you choose with --winner. An import \
deletes no keys, and it is safe to repeat. For a file of any JSON documents, use `dynamo load`.";

/// Reads an export into a bucket or a DynamoDB table
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// Files of JSON or CSV, plain or gzip; a folder of such files, or in DynamoDB's export format; or - for standard
    /// input
    #[arg(default_value = "-", value_name = "PATH", value_parser = args::path())]
    paths: Vec<PathBuf>,
    /// The bucket [default: the one that the export names, or else default]
    #[arg(long, value_name = "NAME")]
    bucket: Option<String>,
    /// The table of the DynamoDB API [default: the one that the export names]
    #[arg(long, value_name = "NAME", conflicts_with = "bucket")]
    table: Option<String>,
    /// Create the table with this partition key. The type is S, N or B
    #[arg(long, value_name = "NAME:TYPE", value_parser = key_attribute, conflicts_with = "bucket")]
    partition_key: Option<(String, String)>,
    /// The new table's sort key
    #[arg(long, value_name = "NAME:TYPE", value_parser = key_attribute, requires = "partition_key")]
    sort_key: Option<(String, String)>,
    /// What happens to a key that already has another value
    #[arg(long, value_enum)]
    winner: Option<Winner>,
    /// Only keys, or partition keys, that begin with this
    #[arg(long)]
    prefix: Option<OsString>,
    /// The prefix is given in base64, for keys that are not text
    #[arg(long, requires = "prefix")]
    key_base64: bool,
    /// Import the good lines of a damaged input, and list the others
    #[arg(long)]
    skip_bad_lines: bool,
    /// Only check the input. It is not compared with the cluster's values
    #[arg(long, conflicts_with_all = ["resume", "skip_bad_lines"])]
    dry_run: bool,
    /// Go on where an interrupted import of this file has stopped
    #[arg(long)]
    resume: bool,
    /// Batches that are written at once, each of up to 500 keys
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=16))]
    concurrency: u16,
    #[command(flatten)]
    patience: Patience,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

fn key_attribute(text: &str) -> Result<(String, String), &'static str> {
    let attribute = text.rsplit_once(':').map(|(name, kind)| (name.to_owned(), kind.to_uppercase()));
    let attribute = attribute.filter(|(name, kind)| !name.is_empty() && ["S", "N", "B"].contains(&kind.as_str()));
    attribute.ok_or("give a name and a type, such as id:S for strings, id:N for numbers or id:B for binary keys")
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let import = Import {
            paths: self.paths,
            name: Name::given(self.bucket, self.table),
            keys: self.partition_key.into_iter().chain(self.sort_key).collect(),
            prefix: args::key_bytes(self.prefix.as_deref().unwrap_or_default(), self.key_base64)?,
            winner: self.winner,
            skip_bad_lines: self.skip_bad_lines,
            dry_run: self.dry_run,
            resume: self.resume,
            concurrency: self.concurrency.into(),
        };
        let (client, progress, started) = (self.endpoint.connect().await?, Progress::default(), Instant::now());
        let imported = import.run(self.patience.records(&client, &progress), &progress).await;
        progress.finish();
        let (imported, seconds) = (imported?, started.elapsed().as_secs_f64());
        let printed = match self.output.json() {
            true => output::document(&document(&imported, import.dry_run, seconds)),
            false => output::line(sentence(&imported, &import, seconds)),
        };
        // Missing keys decide the exit code, even if the summary could not be written.
        verdict(imported, import.winner).and(printed)
    }
}

fn verdict(Imported { counts, ended, .. }: Imported, winner: Option<Winner>) -> Result<(), Failure> {
    ended?;
    if counts.kept > 0 && counts.repeated > 0 && winner.is_none() {
        return Err(Failure::not_found(format!(
            "{} met another value, from the cluster or from an earlier line, which stays. If the keys are right, run \
             the import again with --winner file to replace such values, or with --winner cluster to accept them",
            counted(counts.kept, "line")
        )));
    }
    if counts.kept > 0 && winner.is_none() {
        return Err(Failure::not_found(format!(
            "{} had another value in the cluster, and kept it. Run the import again with \
             --winner file to replace such values, or with --winner cluster to accept them",
            counted(counts.kept, "key")
        )));
    }
    if counts.failures > 0 { Err(Failure::Silent(Exit::NotFound)) } else { Ok(()) }
}

fn document(Imported { name, created, counts, resumed_keys, ended }: &Imported, dry_run: bool, seconds: f64) -> Value {
    let (kind, name) = name.parts();
    json!({
        kind: name,
        "created": created,
        "keys": counts.keys,
        "siblings": counts.keys_with_siblings,
        "bytes": counts.bytes,
        "kept": counts.kept,
        "repeated": counts.repeated,
        "failures": counts.failures,
        "resumed_keys": resumed_keys,
        "complete": ended.is_ok(),
        "dry_run": dry_run,
        "seconds": seconds,
    })
}

fn sentence(Imported { name, created, counts, .. }: &Imported, import: &Import, seconds: f64) -> String {
    let (keys, bytes) = (counted(counts.keys, "key"), output::bytes_for_people(counts.bytes));
    let mut sentence = match (import.dry_run, if *created { "new " } else { "" }) {
        (true, _) => format!("would import {keys} ({bytes}) into the {name}"),
        (false, new) => format!("imported {keys} ({bytes}) into the {new}{name} in {seconds:.1} s"),
    };
    let replaces = import.winner == Some(Winner::File) && !import.dry_run;
    for (count, noun, what) in [
        (counts.keys_with_siblings, "key", "with siblings"),
        (counts.repeated, "line", if replaces { "replaced an earlier one" } else { "repeated a key" }),
        if counts.repeated == 0 {
            (counts.kept, "key", "kept another value")
        } else {
            (counts.kept, "line", "left out")
        },
        (counts.failures, "line", "failed"),
    ] {
        sentence.extend((count > 0).then(|| format!(", {} {what}", counted(count, noun))));
    }
    sentence
}
