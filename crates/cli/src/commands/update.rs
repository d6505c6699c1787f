//! `dynamo update`: changes a set, a map or a counter.

use std::{ffi::OsString, os::unix::ffi::OsStringExt};

use clap::Args;
use dynamo_client::Update;
use dynamo_reports::keys::parse_context;
use serde_json::json;

use super::explain;
use crate::{args, failure::Failure, output};

const EXAMPLES: &str = "\
Examples:
  dynamo update photo-7 --bucket tags --add sea --add summer
  dynamo update alice --bucket carts --put book=2 --remove pen
  dynamo update home --bucket visits --increment 1

The bucket needs the mode set, map or counter, and `dynamo get` shows the value. Removals come first. They take only \
what was read, so a concurrent add wins.";

/// Changes a set, a map or a counter
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(flatten)]
    key: args::Key,
    /// Bucket of the key
    #[arg(long, value_name = "NAME")]
    bucket: String,
    #[command(flatten)]
    changes: Changes,
    /// Context of the get that showed what to remove; without it, a removal reads the key first
    #[arg(long, allow_hyphen_values = true)]
    context: Option<String>,
    /// How many replicas have to answer that read [default: the bucket's R]
    #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
    r: Option<u32>,
    /// How many replicas have to hold the change [default: the bucket's W]
    #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
    w: Option<u32>,
    /// Also show which nodes were asked, and when they replied
    #[arg(long)]
    explain: bool,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

#[derive(Debug, Args)]
#[group(required = true)]
struct Changes {
    /// Add a member to a set; can be repeated
    #[arg(long, value_name = "MEMBER")]
    add: Vec<OsString>,
    /// Write an entry of a map; can be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    put: Vec<OsString>,
    /// Remove a member of a set, or a name of a map; can be repeated
    #[arg(long, value_name = "NAME")]
    remove: Vec<OsString>,
    /// Add to a counter; can be negative
    #[arg(long, value_name = "AMOUNT", allow_negative_numbers = true)]
    increment: Option<i64>,
    /// Remove everything first
    #[arg(long)]
    clear: bool,
}

impl Changes {
    fn added_to(self, mut update: Update) -> Result<Update, Failure> {
        for member in self.add {
            update = update.add_member(member.into_vec());
        }
        for name in self.remove {
            update = update.remove(name.into_vec());
        }
        if let Some(amount) = self.increment {
            update = update.increment(amount);
        }
        for entry in self.put.into_iter().map(OsString::into_vec) {
            let mut parts = entry.splitn(2, |byte| *byte == b'=');
            let (Some(Ok(name)), Some(value)) = (parts.next().map(str::from_utf8), parts.next()) else {
                let entry = output::key_line(&entry);
                return Err(Failure::usage(format!(
                    "--put {entry} is not NAME=VALUE, with a name in UTF-8: nothing was written"
                )));
            };
            update = update.put(name, value.to_vec());
        }
        Ok(if self.clear { update.clear() } else { update })
    }
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let key = self.key.bytes()?;
        let context = parse_context(self.context.as_deref())?;
        let update = Update::of(&self.bucket, key.clone()).context(context).quorums(self.r, self.w);
        let update = self.changes.added_to(update)?;
        let client = self.endpoint.connect().await?;
        let ((), timeline) = if self.explain {
            explain::report(client.explain_apply(update).await?, self.output)?
        } else {
            (client.apply(update).await?, None)
        };

        if !self.output.json() {
            return output::line(format!("updated {}", args::display_key(&key)));
        }
        let mut document = json!({ "key": output::bytes_to_json(&key), "bucket": self.bucket });
        if let Some(timeline) = timeline {
            document["explain"] = timeline;
        }
        output::document(&document)
    }
}
