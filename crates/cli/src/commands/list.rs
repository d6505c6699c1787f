//! `dynamo list`: prints the keys of a bucket as they arrive.

use std::{ffi::OsString, io};

use clap::Args;
use dynamo_client::Listing;
use serde_json::json;

use crate::{
    args,
    failure::{Failure, exit_of},
    output,
    progress::{Progress, counted},
    tables::find::ApiEndpoint,
    timeout::Timeout,
};

const EXAMPLES: &str = "\
Examples:
  dynamo list
  dynamo list --bucket carts --prefix cart: | sort
  dynamo list --count
  dynamo list --null | xargs -0 -n1 dynamo get --

Each key that exists from the start of the listing to its end appears once. The keys are not sorted. A key that is not \
printable text is quoted as for a shell: $'a\\x0ab'.";

/// Lists the keys of a bucket
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The bucket
    #[arg(long, default_value = dynamo_wire::DEFAULT_BUCKET, value_name = "NAME")]
    bucket: String,
    /// Only keys that begin with this. The nodes still read all keys
    #[arg(long)]
    prefix: Option<OsString>,
    /// The prefix is given in base64, for keys that are not text
    #[arg(long, requires = "prefix")]
    key_base64: bool,
    /// Print only the number of keys
    #[arg(long)]
    count: bool,
    /// End each key with a zero byte, and quote none
    #[arg(long, conflicts_with_all = ["count", "output"])]
    null: bool,
    #[command(flatten)]
    timeout: Timeout,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let endpoint = ApiEndpoint { dynamodb_endpoint: None, cluster: self.endpoint.clone() };
        super::items::or_table(self.list().await, &endpoint, &self.bucket, "sql 'SELECT * FROM \"TABLE\"'").await
    }

    async fn list(&self) -> Result<(), Failure> {
        let prefix = args::key_bytes(self.prefix.as_deref().unwrap_or_default(), self.key_base64)?;
        let client = self.endpoint.connect().await?;
        let progress = Progress::default();
        if self.count || is_redirected_to_file() {
            progress.stage("listing");
        }
        let listing = self.timeout.records(&client, &progress).list_keys(&self.bucket, prefix);
        let count = self.print_keys(listing, &progress).await;
        progress.finish();
        self.print_end(count?)
    }

    /// Prints what follows the keys, or takes their place.
    fn print_end(&self, count: u64) -> Result<(), Failure> {
        if !self.output.json() {
            return if self.count { output::line(count.to_string()) } else { Ok(()) };
        }
        if self.count {
            output::document(&json!({ "bucket": self.bucket, "count": count }))
        } else if count == 0 {
            output::document(&json!({ "bucket": self.bucket, "keys": [], "count": 0 }))
        } else {
            // The first key has opened the document.
            output::line(format!("\n],\"count\":{count}}}"))
        }
    }

    /// Returns the number of keys.
    async fn print_keys(&self, mut listing: Listing, progress: &Progress) -> Result<u64, Failure> {
        let mut count = 0;
        while let Some(page) = listing.next().await.map_err(|error| incomplete(error, count))? {
            if !self.count {
                let mut text = Vec::new();
                for (index, key) in (count..).zip(&page.keys) {
                    self.write_key(index, key, &mut text)?;
                }
                output::raw(&text)?;
            }
            count += page.keys.len() as u64;
            progress.add(page.keys.len() as u64, 0);
            progress.position(page.partitions_done.into(), page.partitions.into());
        }
        Ok(count)
    }

    fn write_key(&self, index: u64, key: &[u8], text: &mut Vec<u8>) -> Result<(), Failure> {
        if self.output.json() {
            // The document is closed only after the last key, so an incomplete listing is no valid JSON.
            let before = if index == 0 { &format!("{{\"bucket\":{},\"keys\":[", json!(self.bucket)) } else { "," };
            text.extend(format!("{before}\n{}", output::bytes_to_json(key)).bytes());
        } else if !self.null {
            text.extend(output::key_line(key).bytes().chain(*b"\n"));
        } else if key.contains(&0) {
            return Err(Failure::usage(format!(
                "the key {} has a zero byte, so --null would print it as two: the listing is incomplete. Use -o json",
                output::key_line(key)
            )));
        } else {
            text.extend(key.iter().chain(&[0]));
        }
        Ok(())
    }
}

/// Whether standard output is a file. Otherwise the keys may reach the terminal, also through a pipe, and would tear a
/// progress bar.
pub(super) fn is_redirected_to_file() -> bool {
    rustix::fs::fstat(io::stdout()).is_ok_and(|stat| rustix::fs::FileType::from_raw_mode(stat.st_mode).is_file())
}

fn incomplete(error: dynamo_client::Error, count: u64) -> Failure {
    match count {
        0 => error.into(),
        _ => Failure::Message(
            exit_of(&error.code),
            format!("the listing ends early, after {}: {error}", counted(count, "key")),
        ),
    }
}
