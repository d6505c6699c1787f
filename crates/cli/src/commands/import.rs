//! `dynamo import`: writes what `dynamo export` or DynamoDB has exported.

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
    time::Instant,
};

use clap::Args;
use dynamo_import_export::{
    Name,
    definitions::Definitions,
    import::{Counts, Import, Imported, TYPES, TypedName, Winner},
};
use serde_json::{Value, json};

use crate::{
    args,
    failure::{Exit, Failure},
    hints, output,
    progress::{Progress, counted},
    tables::{find::ApiEndpoint, listeners::Listeners},
    timeout::Timeout,
};

const EXAMPLES: &str = "\
Examples:
  dynamo import carts.jsonl                      # creates the bucket with its settings
  dynamo import carts.jsonl.gz --bucket carts-copy
  echo '{\"key\": \"greeting\", \"values\": [\"hello\"]}' | dynamo import --winner file
  dynamo import from-aws/ --partition-key customer:S --sort-key order:N
  dynamo import orders.csv more.csv --table Orders --type amount:N
  aws dynamodb scan --table-name Orders | dynamo import --table Orders

A table also takes items in plain or DynamoDB JSON, answers to Scan and Query, requests to BatchWriteItem, and CSV \
with a header. The cells of CSV become strings, unless their column is a key or has a type.

The whole file is checked before anything is written. A stream is imported up to its first bad line.

A key that already has another value stays as it is, and the exit code is 1, until you choose with --winner. An import \
deletes no keys, and it is safe to repeat. For a file of any JSON documents, use `dynamo load`.";

/// Writes the items of JSON or CSV files to a table, or an export to a bucket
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
    #[arg(long, value_name = "NAME:TYPE", value_parser = args::key_attribute, conflicts_with = "bucket")]
    partition_key: Option<TypedName>,
    /// The new table's sort key
    #[arg(long, value_name = "NAME:TYPE", value_parser = args::key_attribute, requires = "partition_key")]
    sort_key: Option<TypedName>,
    /// The type of a column of CSV, such as amount:N or paid:BOOL; may be given often
    #[arg(long = "type", value_name = "NAME:TYPE", value_parser = column_type, conflicts_with = "bucket")]
    types: Vec<TypedName>,
    /// Remove the apostrophe before a text such as +47 or =1, also from CSV without a header such as id:S
    #[arg(long, conflicts_with = "bucket")]
    strip_apostrophes: bool,
    /// What happens to a key that already has another value
    #[arg(long, value_enum)]
    winner: Option<Winner>,
    /// Only keys, or partition keys, that begin with this
    #[arg(long)]
    prefix: Option<OsString>,
    /// The prefix is given in base64, for keys that are not text
    #[arg(long, requires = "prefix")]
    key_base64: bool,
    /// Import the good lines of a damaged or incomplete input, and list the others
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
    timeout: Timeout,
    #[command(flatten)]
    endpoint: ApiEndpoint,
    #[command(flatten)]
    output: args::Output,
}

fn column_type(text: &str) -> Result<TypedName, String> {
    let column = text.rsplit_once(':').map(|(name, kind)| TypedName::new(name, &kind.to_uppercase()));
    let wrong = || format!("give a name and a type, such as amount:N. The types are {}", TYPES.join(", "));
    column.filter(|column| TYPES.contains(&column.kind.as_str())).ok_or_else(wrong)
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let import = Import {
            paths: self.paths,
            name: Name::given(self.bucket, self.table),
            keys: self.partition_key.into_iter().chain(self.sort_key).collect(),
            types: self.types,
            strips_apostrophes: self.strip_apostrophes,
            refuses_misfits: false,
            is_one_of_several: false,
            prefix: args::key_bytes(self.prefix.as_deref().unwrap_or_default(), self.key_base64)?,
            winner: self.winner,
            skip_bad_lines: self.skip_bad_lines,
            dry_run: self.dry_run,
            resume: self.resume,
            concurrency: self.concurrency.into(),
        };
        let progress = Progress::default();
        let listeners = Listeners { endpoint: &self.endpoint, timeout: self.timeout, progress: &progress };
        let paths = import.paths.clone();
        let imports = import.for_each_table(&listeners, &progress).await.inspect_err(|_| progress.finish())?;

        // A table with missing keys does not keep the next one from being imported. The first failure is reported.
        let mut result = Ok(());
        for import in imports {
            let started = Instant::now();
            let imported = import.run(&listeners, &progress).await;
            progress.finish();
            let imported = match imported {
                Ok(imported) => imported,
                Err(failure) => return Err(stopped(result, or_definition(failure, &paths, &self.endpoint))),
            };
            let seconds = started.elapsed().as_secs_f64();
            let printed = if self.output.json() {
                output::document(&document(&imported, import.dry_run, seconds))
            } else {
                output::line(sentence(&imported, &import, seconds))
            };
            // Missing keys decide the exit code, even if the summary could not be written.
            result = first_failure(result, check_complete(imported, import.winner));
            result = first_failure(result, printed);
        }
        result
    }
}

/// A closed pipe ends the command with the exit code 0, so it must not hide a later failure.
fn first_failure(earlier: Result<(), Failure>, later: Result<(), Failure>) -> Result<(), Failure> {
    match earlier {
        Ok(()) | Err(Failure::BrokenPipe) if later.is_err() => later,
        _ => earlier,
    }
}

/// For a `failure` that keeps the remaining tables from being imported. An earlier failure keeps its exit code, and
/// the message tells of both.
fn stopped(earlier: Result<(), Failure>, failure: Failure) -> Failure {
    match (earlier, failure) {
        (Ok(()) | Err(Failure::BrokenPipe), failure) => failure,
        (Err(Failure::Silent(exit)), Failure::Message(_, why)) => Failure::Message(exit, why),
        (Err(first), Failure::Message(_, why)) => first.and(&format!("The import has stopped at a later table: {why}")),
        (Err(first), Failure::Silent(_) | Failure::BrokenPipe) => first,
    }
}

/// Names the right command if the input was refused because it defines tables.
fn or_definition(failure: Failure, paths: &[PathBuf], endpoint: &ApiEndpoint) -> Failure {
    // A stream can't be read a second time.
    let defines_tables = |path: &Path| (path.is_file() || path.is_dir()) && Definitions::are_in(path);
    match (&failure, paths) {
        (Failure::Message(Exit::Usage, _), [path]) if defines_tables(path) => {
            let create = endpoint.command(&format!("table create --from {}", hints::shell_quote(path)));
            failure.and(&format!("The input defines tables. To create them, use\n  {create}"))
        }
        _ => failure,
    }
}

/// The lines that were not written, because their key had another value.
enum Conflicts {
    None,
    /// No line repeats a key, so each of them stands for a key whose value in the cluster stays.
    Keys(u64),
    /// Some lines repeat a key, so the value that stays may be that of an earlier line.
    Lines(u64),
}

impl Conflicts {
    fn of(counts: &Counts) -> Self {
        if counts.kept == 0 {
            Self::None
        } else if counts.repeated == 0 {
            Self::Keys(counts.kept)
        } else {
            Self::Lines(counts.kept)
        }
    }
}

/// Fails if a key of the input has not reached the cluster, unless the user has accepted that with `--winner`.
fn check_complete(Imported { counts, result: ended, .. }: Imported, winner: Option<Winner>) -> Result<(), Failure> {
    ended?;
    if winner.is_none() {
        match Conflicts::of(&counts) {
            Conflicts::None => {}
            Conflicts::Lines(lines) => {
                return Err(Failure::general(format!(
                    "{} met another value, from the cluster or from an earlier line, which stays. If the keys are \
                     right, run the import again with --winner file to replace such values, or with --winner cluster \
                     to accept them",
                    counted(lines, "line")
                )));
            }
            Conflicts::Keys(keys) => {
                return Err(Failure::general(format!(
                    "{} had another value in the cluster, and kept it. Run the import again with \
                     --winner file to replace such values, or with --winner cluster to accept them",
                    counted(keys, "key")
                )));
            }
        }
    }
    if counts.failures > 0 { Err(Failure::Silent(Exit::General)) } else { Ok(()) }
}

fn document(
    Imported { name, created, counts, resumed_keys, result: ended }: &Imported,
    dry_run: bool,
    seconds: f64,
) -> Value {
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
    let keys = counted(counts.keys, "key");
    let bytes = output::bytes_for_people(counts.bytes);
    let mut sentence = if import.dry_run {
        format!("would import {keys} ({bytes}) into the {name}")
    } else {
        let new = if *created { "new " } else { "" };
        format!("imported {keys} ({bytes}) into the {new}{name} in {seconds:.1} s")
    };

    let mut mention = |count: u64, noun: &str, what: &str| {
        if count > 0 {
            sentence += &format!(", {} {what}", counted(count, noun));
        }
    };
    let replaces = import.winner == Some(Winner::File) && !import.dry_run;
    mention(counts.keys_with_siblings, "key", "with siblings");
    mention(counts.repeated, "line", if replaces { "replaced an earlier one" } else { "repeated a key" });
    match Conflicts::of(counts) {
        Conflicts::None => {}
        Conflicts::Keys(keys) => mention(keys, "key", "kept another value"),
        Conflicts::Lines(lines) => mention(lines, "line", "left out"),
    }
    mention(counts.failures, "line", "failed");
    sentence
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_that_stops_the_import_does_not_replace_an_earlier_one() {
        let stop = || Failure::unavailable("no node answers");
        let both = stopped(Err(Failure::general("1 key was kept")), stop());
        assert!(matches!(both, Failure::Message(Exit::General, _)));
        assert_eq!(both.message(), "1 key was kept. The import has stopped at a later table: no node answers");

        let after_bad_lines = stopped(Err(Failure::Silent(Exit::General)), stop());
        assert!(matches!(after_bad_lines, Failure::Message(Exit::General, why) if why == "no node answers"));
        for earlier in [Ok(()), Err(Failure::BrokenPipe)] {
            assert!(matches!(stopped(earlier, stop()), Failure::Message(Exit::Unavailable, _)));
        }
    }

    #[test]
    fn a_closed_pipe_does_not_hide_the_missing_keys_of_a_later_table() {
        let missing_keys = || Err(Failure::Silent(Exit::General));
        assert!(matches!(first_failure(Err(Failure::BrokenPipe), missing_keys()), Err(Failure::Silent(_))));
        assert!(matches!(first_failure(missing_keys(), Err(Failure::BrokenPipe)), Err(Failure::Silent(_))));
        assert!(matches!(first_failure(Err(Failure::BrokenPipe), Ok(())), Err(Failure::BrokenPipe)));
    }
}
