//! `dynamo verify`: reads the records that `load` wrote, and compares them byte for byte.

use std::path::PathBuf;

use clap::Args;
use dynamo_import_export::{
    input,
    load::{Indexed, Load},
};

use super::load::print_summary;
use crate::{args, failure::Failure};

const EXAMPLES: &str = "\
Examples:
  dynamo verify packages.jsonl --key-field Package

Of several records with one key the last is compared. A record that is not as it should be is listed with its line and \
a reason (missing; differs; N different siblings; read failed), and the exit code is 1. Nothing is written. How lines \
end makes no difference.";

/// Reads a loaded file's records back and compares them
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The file, or - for standard input
    #[arg(value_parser = args::path())]
    file: PathBuf,
    /// Which field of a record is its key: a string or a number. user.id is the field id in the object user
    #[arg(long, value_name = "FIELD")]
    key_field: String,
    #[command(flatten)]
    bucket: args::Bucket,
    /// Reads under way at once
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=4096))]
    concurrency: u16,
    /// How many replicas have to answer a read [default: the bucket's R]
    #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
    r: Option<u32>,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let name = input::name(&self.file);
        let key_field = self.key_field.clone();
        let indexing = tokio::task::spawn_blocking(move || Indexed::read(&self.file, &key_field));
        let indexed = indexing.await.expect("indexing does not panic");
        let indexed = indexed.map_err(|error| Failure::usage(format!("can't read {name}: {error}")))?;
        let client = self.endpoint.connect().await?;
        client.describe_bucket(&self.bucket.bucket).await?;
        let load = Load {
            client,
            bucket: self.bucket.bucket,
            key_field: self.key_field,
            concurrency: self.concurrency.into(),
        };

        let report = load.verify(indexed, &name, self.r).await;
        let printed = print_summary(&report.summary, "verified", self.output.json());
        report.input.and(printed)
    }
}
