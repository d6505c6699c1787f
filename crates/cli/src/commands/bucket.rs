//! `dynamo bucket`: creates, shows and deletes buckets.

use clap::{Args, Subcommand, ValueEnum};
use dynamo_json::bucket as document;
use dynamo_wire::{DataType, v1};
use serde_json::{Value, json};

use super::bucket_delete;
use crate::{args, failure::Failure, output};

const EXAMPLES: &str = "\
Examples:
  dynamo bucket create sessions --mode last-write-wins
  dynamo bucket create ledger -r 2 -w 2 --strict
  dynamo bucket create accounts --mode table
  dynamo bucket create carts --mode map
  dynamo bucket list
  dynamo bucket delete sessions

A bucket's settings are fixed when it is created. Creating it again with the same ones succeeds; with others it is \
refused. The bucket `default` keeps siblings, and R and W are a majority of N.";

/// Creates, shows and deletes buckets
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Creates a bucket
    #[command(after_help = EXAMPLES)]
    Create {
        /// 1 to 64 characters of a-z A-Z 0-9 _ . -
        name: String,
        /// What becomes of concurrent writes
        #[arg(long, value_enum, default_value_t)]
        mode: Mode,
        /// Replicas that a read waits for [default: a majority of N]
        #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
        r: Option<u32>,
        /// Replicas that a write waits for [default: a majority of N]
        #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
        w: Option<u32>,
        /// Count home replicas only: with R+W over N a read sees every acknowledged write, and fewer failures are
        /// tolerated
        #[arg(long)]
        strict: bool,
        #[command(flatten)]
        endpoint: args::Endpoint,
        #[command(flatten)]
        output: args::Output,
    },
    /// Lists the buckets
    List {
        #[command(flatten)]
        endpoint: args::Endpoint,
        #[command(flatten)]
        output: args::Output,
    },
    /// Shows one bucket
    Describe {
        /// Its name
        name: String,
        #[command(flatten)]
        endpoint: args::Endpoint,
        #[command(flatten)]
        output: args::Output,
    },
    Delete(bucket_delete::Command),
}

/// What becomes of concurrent writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, Default)]
enum Mode {
    /// All are kept, for the client to reconcile
    #[default]
    Siblings,
    /// The latest by hybrid logical clock is kept
    LastWriteWins,
    /// They happen one after the other, and can have conditions. Needs a majority of a key's replicas
    Table,
    /// Each key is a set. An add wins over a concurrent removal
    Set,
    /// Each key is a map. The same holds for its names, and the latest put wins a name's value
    Map,
    /// Each key is a number. All increments count
    Counter,
}

impl Mode {
    fn to_wire(self, bucket: &str) -> i32 {
        match self {
            Mode::Siblings => v1::BucketMode::Siblings.into(),
            Mode::LastWriteWins => v1::BucketMode::LastWriteWins.into(),
            Mode::Table => v1::Bucket::table(bucket).mode,
            Mode::Set => DataType::Set as i32,
            Mode::Map => DataType::Map as i32,
            Mode::Counter => DataType::Counter as i32,
        }
    }
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        match self.action {
            Action::Create { name, mode, r, w, strict, endpoint, output } => {
                let mode = mode.to_wire(&name);
                // An R or W of 0 stands for a majority.
                let bucket = v1::Bucket { name, mode, r: r.unwrap_or(0), w: w.unwrap_or(0), strict };
                let (bucket, created) = endpoint.connect().await?.create_bucket(bucket).await?;
                if output.json() {
                    let mut document = document(&bucket);
                    document["created"] = created.into();
                    return output::document(&document);
                }
                let outcome = if created { "created" } else { "was there already, with the same settings" };
                output::line(format!("{} {outcome}", bucket.name))
            }
            Action::List { endpoint, output } => {
                let buckets = endpoint.connect().await?.bucket_states().await?;
                if output.json() {
                    let buckets: Vec<Value> = buckets.iter().map(document_with_state).collect();
                    return output::document(&json!({ "buckets": buckets }));
                }
                print(&buckets)
            }
            Action::Describe { name, endpoint, output } => {
                let bucket = endpoint.connect().await?.describe_bucket(&name).await?;
                if output.json() {
                    output::document(&document(&bucket))
                } else {
                    print(&[v1::BucketState { bucket: Some(bucket), ..Default::default() }])
                }
            }
            Action::Delete(command) => command.run().await,
        }
    }
}

fn document_with_state(state: &v1::BucketState) -> Value {
    let mut document = document(&state.bucket.clone().unwrap_or_default());
    if state.deleting {
        document["deleting"] = true.into();
    }
    document
}

/// The column STATE appears only while a bucket is being deleted.
fn print(buckets: &[v1::BucketState]) -> Result<(), Failure> {
    let replicas_cell = |replicas: u32| if replicas == 0 { "majority".to_owned() } else { replicas.to_string() };
    let quorum_cell = |strict: bool| if strict { "strict" } else { "sloppy" }.to_owned();
    let mut header = vec!["NAME", "MODE", "R", "W", "QUORUM"];
    if buckets.iter().any(|state| state.deleting) {
        header.push("STATE");
    }
    let row = |state: &v1::BucketState| {
        let bucket = state.bucket.as_ref()?;
        let state = if state.deleting { "deleting" } else { "live" };
        let r = replicas_cell(bucket.r);
        let w = replicas_cell(bucket.w);
        let cells = [bucket.name.clone(), bucket.mode_name().into(), r, w, quorum_cell(bucket.strict), state.into()];
        Some(cells[..header.len()].to_vec())
    };
    output::print_table(&output::table(&header, &[], buckets.iter().filter_map(row).collect()))
}
