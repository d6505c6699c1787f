//! `dynamo load`: writes the records of a file, one key for each.

use std::path::PathBuf;

use clap::Args;
use dynamo_import_export::{
    input::{self, Input},
    load::{Load, Summary},
};

use crate::{
    args,
    failure::{Exit, Failure},
    output,
};

const EXAMPLES: &str = "\
Examples:
  dynamo load packages.jsonl --key-field Package
  dynamo load orders.json --key-field customer.id --replace
  zcat events.jsonl.gz | dynamo load - --key-field id --bucket events --concurrency 256

The file holds JSON lines, or one array of objects. The value of a record is its text, byte for byte, without the end \
of the line. Of several records with one key the last wins.

The first write of a key has read nothing: where the bucket holds another value, both become siblings, and the summary \
says how many keys have them. --replace reads each key first, and replaces what it finds.

Failures are listed as `line N: ...`, the rest goes on, and the exit code is 1. If all records fail, one message says \
why. Memory grows with the number of keys (some 200 bytes each), not with the file.";

/// Writes a file of JSON records
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The file, or - for standard input
    #[arg(value_parser = args::path())]
    file: PathBuf,
    /// Which field of a record is its key: a string or a number. user.id is the field id in the object user
    #[arg(long, value_name = "FIELD")]
    key_field: String,
    /// Read each key first, and replace what it has
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    bucket: args::Bucket,
    /// Writes under way at once
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=4096))]
    concurrency: u16,
    /// How many replicas have to hold a write [default: the bucket's W]
    #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
    w: Option<u32>,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let file = input::name(&self.file);
        let input = Input::open(&self.file)
            .map_err(|error| Failure::usage(format!("can't read {file}: {error}. Nothing was written")))?;
        let client = self.endpoint.connect().await?;
        client.describe_bucket(&self.bucket.bucket).await?;
        let load = Load {
            client,
            bucket: self.bucket.bucket,
            key_field: self.key_field,
            concurrency: self.concurrency.into(),
        };

        let report = load.write(input, &file, self.w, self.replace).await;
        if report.summary.is_empty() && report.input.is_err() {
            return report.input;
        }
        if report.summary.siblings > 0 && !self.replace {
            dynamo_output::errln!(
                "note: these keys had other values, which are kept beside the new ones. To replace them, load again \
                 with --replace"
            );
        }
        let printed = print_summary(&report.summary, "written", self.output.json());
        report.input.and(printed)
    }
}

/// Fails if a record has failed, even if the reader of the summary has gone.
pub fn print_summary(summary: &Summary, verb: &str, as_json: bool) -> Result<(), Failure> {
    let printed = if as_json { output::document(&summary.document()) } else { output::line(summary.text(verb)) };
    match printed {
        Err(Failure::BrokenPipe) | Ok(()) if summary.failures > 0 => Err(Failure::Silent(Exit::General)),
        printed => printed,
    }
}
