//! `dynamo export`: writes all keys of a bucket, or all items of a DynamoDB table.

use std::{
    ffi::OsString,
    io::{self, IsTerminal},
    path::PathBuf,
    time::Instant,
};

use clap::Args;
use dynamo_import_export::{
    Name,
    export::{Export, Exported, Format},
};
use serde_json::json;

use crate::{
    args,
    failure::Failure,
    output,
    progress::{Progress, counted},
    tables::{find::ApiEndpoint, listeners::Listeners},
    timeout::Timeout,
};

const EXAMPLES: &str = "\
Examples:
  dynamo export --bucket carts carts.jsonl           # or carts.jsonl.gz
  dynamo export --bucket carts | dynamo import --endpoint OTHER:7400
  dynamo export --prefix cart: | jq -c 'select(.values | length > 1)'
  dynamo export --table Orders --format dynamodb exports/

Each key is a line: {\"key\": \"k\", \"values\": [\"text\", {\"base64\": \"/w==\"}]}. The first line has the settings, \
and the last one the number of keys. An export has every write that was acknowledged before it began. It is no \
snapshot, so it may have later writes, too.";

/// Writes a bucket or a DynamoDB table to a file
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The file, or with --format dynamodb the folder [default: standard output]
    #[arg(value_parser = args::path())]
    path: Option<PathBuf>,
    /// The bucket, of any mode [default: default]
    #[arg(long, value_name = "NAME")]
    bucket: Option<String>,
    /// A table of the DynamoDB API instead
    #[arg(long, value_name = "NAME", conflicts_with = "bucket")]
    table: Option<String>,
    /// The form of the export
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    /// Only keys, or partition keys, that begin with this. The nodes still read all keys
    #[arg(long)]
    prefix: Option<OsString>,
    /// The prefix is given in base64, for keys that are not text
    #[arg(long, requires = "prefix")]
    key_base64: bool,
    /// Go on where an interrupted export to this path has stopped
    #[arg(long)]
    resume: bool,
    /// Replace an existing file, or an unfinished export
    #[arg(long)]
    force: bool,
    /// Partitions that are read at once
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=64))]
    concurrency: u16,
    #[command(flatten)]
    timeout: Timeout,
    #[command(flatten)]
    endpoint: ApiEndpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let progress = Progress::default();
        let path = self.path.filter(|path| path != "-" && path != "/dev/stdout");
        let name = Name::given(self.bucket, self.table);
        let export = Export {
            is_name_given: name.is_some(),
            name: name.unwrap_or_default(),
            prefix: args::key_bytes(self.prefix.as_deref().unwrap_or_default(), self.key_base64)?,
            format: self.format,
            // Lines that reach the terminal would tear a progress bar.
            shows_progress: path.is_some() || !io::stderr().is_terminal() || super::list::is_redirected_to_file(),
            path,
            resume: self.resume,
            force: self.force,
            concurrency: self.concurrency.into(),
        };

        let listeners = Listeners { endpoint: &self.endpoint, timeout: self.timeout, progress: &progress };
        let started = Instant::now();
        let exported = export.run(&listeners, &progress).await;
        progress.finish();

        let summary = summary(&export.name, &exported?, started.elapsed().as_secs_f64(), self.output.json());
        if export.path.is_some() {
            return output::line(summary);
        }
        // The export itself has gone to standard output.
        progress.note(summary);
        Ok(())
    }
}

fn summary(name: &Name, Exported { counts, resumed_keys, path }: &Exported, seconds: f64, json: bool) -> String {
    let path = path.as_ref().map(|path| path.display().to_string());
    if json {
        let (kind, name) = name.parts();
        let document = json!({
            kind: name,
            "path": path,
            "keys": counts.keys,
            "siblings": counts.keys_with_siblings,
            "bytes": counts.bytes,
            "resumed_keys": resumed_keys,
            "seconds": seconds,
        });
        return document.to_string();
    }
    let keys = counted(counts.keys, "key");
    let bytes = output::bytes_for_people(counts.bytes);
    let to = path.map(|path| format!(" to {path}")).unwrap_or_default();
    let siblings = match counts.keys_with_siblings {
        0 => String::new(),
        some => format!(", {} with siblings", counted(some, "key")),
    };
    format!("exported {keys} ({bytes}) of the {name}{to} in {seconds:.1} s{siblings}")
}
