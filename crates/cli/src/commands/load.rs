//! `dynamo load`: writes the records of a file, one key for each.

use std::{collections::HashMap, path::PathBuf};

use bytes::Bytes;
use clap::Args;
use dynamo_client::{Client, Code, Error, Put};
use tokio::sync::mpsc;

use crate::{
    args,
    exchange::input::{self, Input},
    failure::Failure,
    records::{Record, key::Problem, lanes, summary::Progress, with_retries},
};

const EXAMPLES: &str = "\
Examples:
  dynamo load packages.jsonl --key-field Package
  dynamo load orders.json --key-field customer.id --replace
  zcat events.jsonl.gz | dynamo load - --key-field id --bucket events --concurrency 256

The file holds JSON lines, or one array of objects. The value of a record is its text, byte for byte, without the end \
    of \
the line. Of several records with one key the last wins.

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
        let progress = Progress::new(input.bytes);
        let ended = lanes::run(
            input,
            self.key_field,
            self.concurrency.into(),
            progress.clone(),
            |_| true,
            |records| {
                let writer = Writer {
                    client: client.clone(),
                    bucket: self.bucket.bucket.clone(),
                    w: self.w,
                    replace: self.replace,
                    written: HashMap::new(),
                    progress: progress.clone(),
                };
                writer.run(records)
            },
        )
        .await;
        let summary = progress.finish(&file);
        if summary.is_empty() && ended.is_err() {
            return ended;
        }
        if summary.siblings > 0 && !self.replace {
            dynamo_output::errln!(
                "note: these keys had other values, which are kept beside the new ones. To replace them, load again \
                 with \
                 --replace"
            );
        }
        let printed = summary.print("written", self.output.json());
        ended.and(printed)
    }
}

/// An earlier write of the same key.
struct Earlier {
    /// The context of that write. `None` if the write was tried more than once or has failed: then the next write has
    /// to read the key first.
    context: Option<Bytes>,
    has_siblings: bool,
}

/// Writes the records of one lane, one after the other.
struct Writer {
    client: Client,
    bucket: String,
    w: Option<u32>,
    replace: bool,
    written: HashMap<Bytes, Earlier>,
    progress: Progress,
}

impl Writer {
    async fn run(mut self, mut records: mpsc::Receiver<Record>) {
        while let Some(record) = records.recv().await {
            let line = record.line;
            match self.write(record).await {
                Ok(()) => self.progress.done(),
                // The error is the record's own, so other records may still succeed.
                Err(error) if matches!(error.code, Code::InvalidArgument) => {
                    self.progress.failed(line, Problem::Other(error.to_string()));
                }
                Err(error) => self.progress.refused(line, error.to_string()),
            }
        }
    }

    async fn write(&mut self, record: Record) -> Result<(), Error> {
        let earlier = self.written.get(&record.key);
        let had_siblings = earlier.is_some_and(|earlier| earlier.has_siblings);
        let context = match earlier {
            None if !self.replace => Bytes::new(),
            Some(Earlier { context: Some(context), .. }) => context.clone(),
            _ => with_retries(|| self.client.get(&self.bucket, record.key.clone(), None)).await.0?.context,
        };
        // In a table the context would be a condition, on which a repeated write could fail.
        let context = if dynamo_wire::is_table_context(&context) { Bytes::new() } else { context };
        let put = || Put {
            bucket: self.bucket.clone(),
            key: record.key.clone(),
            value: record.value.clone(),
            context: context.clone(),
            w: self.w,
        };
        let (ended, tries) = with_retries(|| self.client.put(put())).await;
        let context = ended.as_ref().ok().filter(|_| tries == 1).map(|written| written.context.clone());
        let has_siblings = ended.as_ref().map_or(had_siblings, |written| written.siblings > 1);
        self.progress.siblings(i64::from(has_siblings) - i64::from(had_siblings));
        // The key does not share memory with the line, so it does not keep the whole line in memory.
        self.written.insert(record.key, Earlier { context, has_siblings });
        ended.map(drop)
    }
}
