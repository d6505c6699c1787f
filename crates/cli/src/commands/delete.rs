//! `dynamo delete`: writes a tombstone that replaces what its context covers.

use bytes::Bytes;
use clap::Args;
use dynamo_client::{Delete, Version};
use dynamo_version::text;
use serde_json::json;

use super::conditional;
use crate::{args, failure::Failure, output};

const EXAMPLES: &str = "\
Examples:
  dynamo delete greeting                       # reads it first and deletes all that it has read
  dynamo delete greeting --context CONTEXT     # deletes what that get saw, and nothing newer
  dynamo delete lock --bucket jobs --if-version VERSION

Exit code 1 when there is nothing to delete, and 4 when the condition does not hold.";

/// Deletes a key
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(flatten)]
    key: args::Key,
    #[command(flatten)]
    bucket: args::Bucket,
    /// Context of the get that this supersedes; without it, the key is read first
    #[arg(long, allow_hyphen_values = true)]
    context: Option<String>,
    /// In a table: delete only if the item still has this version
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["context", "r", "w"])]
    if_version: Option<Version>,
    /// How many replicas have to answer the first read [default: the bucket's R]
    #[arg(
        short,
        value_parser = clap::value_parser!(u32).range(1..),
        value_name = "REPLICAS",
        conflicts_with = "context"
    )]
    r: Option<u32>,
    /// How many replicas have to hold the deletion [default: the bucket's W]
    #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
    w: Option<u32>,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let given = args::context(self.context.as_deref())?;
        let key = self.key.bytes()?;
        let client = self.endpoint.connect().await?;
        let bucket = self.bucket.bucket;
        if let Some(version) = self.if_version {
            let result = client.delete_if_version(&bucket, key.clone(), version).await?;
            return conditional::report(&result, &bucket, &key, self.output);
        }
        let context = match self.context {
            Some(_) => Bytes::from(given),
            None => {
                let found = client.get(&bucket, key.clone(), self.r).await?;
                if found.values.is_empty() {
                    let key = args::shown(&key);
                    return Err(Failure::not_found(format!("the key {key} is not there; nothing to delete")));
                }
                // In a table the context would be a condition, for which the user has not asked.
                if found.version().is_some() { Bytes::new() } else { found.context }
            }
        };
        let delete = Delete { bucket: bucket.clone(), key: key.clone(), context, w: self.w };
        let written = client.delete(delete).await?;
        if self.output.json() {
            let context = text::encode(&written.context);
            return output::document(
                &json!({ "key": output::bytes_to_json(&key), "bucket": bucket, "context": context }),
            );
        }
        output::line(format!("deleted {}", args::shown(&key)))
    }
}
