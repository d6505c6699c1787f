//! `dynamo delete`: writes a tombstone that replaces what its context covers.

use std::ffi::OsString;

use bytes::Bytes;
use clap::Args;
use dynamo_client::{Delete, Update, Version};
use dynamo_reports::keys::{self, Content};
use dynamo_version::text;
use serde_json::json;

use super::{
    conditional, delete_prefix,
    items::{self, Item},
};
use crate::{args, failure::Failure, output, tables::find::ApiEndpoint};

const EXAMPLES: &str = "\
Examples:
  dynamo delete --table Orders alice 17        # an item, by the values of its key
  dynamo delete greeting                       # reads it first and deletes all that it has read
  dynamo delete greeting --context CONTEXT     # deletes what that get saw, and nothing newer
  dynamo delete lock --bucket jobs --if-version VERSION
  dynamo delete --prefix session: --bucket web # counts the keys, shows some, and asks

In a bucket, a write that the deletion has not read stays. The command reads the key again, and says so (\"exists\" \
in JSON).

Exit code 1 when the key is not there, and 4 when the condition does not hold.";

/// Deletes an item of a table, or keys of a bucket
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The key; one that begins with a hyphen comes after --
    #[arg(required_unless_present = "prefix", conflicts_with_all = ["prefix", "yes", "dry_run", "patience"])]
    key: Option<OsString>,
    /// With --table: the value of the sort key
    #[arg(allow_negative_numbers = true)]
    sort_key: Option<OsString>,
    /// Delete an item of this DynamoDB table. A binary key is in base64
    #[arg(long, value_name = "NAME", conflicts_with_all = ["bucket", "key_base64", "prefix", "context"])]
    #[arg(conflicts_with_all = ["if_version", "r", "w"])]
    table: Option<String>,
    /// The key or prefix is given in base64, for keys that are not text
    #[arg(long)]
    key_base64: bool,
    /// Delete all keys that begin with this
    #[arg(long, conflicts_with_all = ["context", "if_version", "r", "w"])]
    prefix: Option<OsString>,
    #[command(flatten)]
    many: delete_prefix::Flags,
    #[command(flatten)]
    bucket: args::Bucket,
    /// Context of the get that this supersedes; without it, the key is read first
    #[arg(long, allow_hyphen_values = true)]
    context: Option<String>,
    /// In a table: delete only if the item still has this version
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["context", "r", "w"])]
    if_version: Option<Version>,
    /// How many replicas have to answer the reads before and after [default: the bucket's R]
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
    endpoint: ApiEndpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        if let Some(table) = &self.table {
            let values = self.key.iter().chain(&self.sort_key).map(OsString::as_os_str);
            return Item::new(&self.endpoint, table, values, self.output).await?.delete().await;
        }
        let endpoint = self.endpoint.clone();
        let bucket = self.bucket.bucket.clone();
        items::or_table(self.delete().await, &endpoint, &bucket, "delete --table TABLE KEY").await
    }

    async fn delete(self) -> Result<(), Failure> {
        items::check_no_sort_key(self.sort_key.as_deref())?;
        if let Some(prefix) = &self.prefix {
            let prefix = args::key_bytes(prefix, self.key_base64)?;
            return self.many.run(&self.bucket.bucket, prefix, &self.endpoint.cluster, self.output).await;
        }
        let given = keys::parse_context(self.context.as_deref())?;
        let key = args::key_bytes(&self.key.unwrap_or_default(), self.key_base64)?;
        let client = self.endpoint.cluster.connect().await?;
        let bucket = self.bucket.bucket;
        if let Some(version) = self.if_version {
            let result = client.delete_if_version(&bucket, key.clone(), version).await?;
            return conditional::report(&result, &bucket, &key, self.output);
        }
        let (context, is_typed) = match self.context {
            Some(_) => (given, false),
            None => match keys::read(&client, &bucket, &key, self.r).await? {
                Content::Typed(fetched) if fetched.exists => (fetched.context, true),
                // In a table the context would be a condition, for which the user has not asked.
                Content::Plain(found) if found.version().is_some() => (Bytes::new(), false),
                Content::Plain(found) if !found.values.is_empty() => (found.context, false),
                _ => {
                    let key = args::shown(&key);
                    return Err(Failure::not_found(format!("the key {key} is not there; nothing to delete")));
                }
            },
        };
        let delete = Delete { bucket: bucket.clone(), key: key.clone(), context: context.clone(), w: self.w };
        let deleted =
            if is_typed { Ok(Bytes::new()) } else { client.delete(delete).await.map(|written| written.context) };
        let context = if is_typed || keys::is_refused_as_typed(&deleted, &client, &bucket).await {
            client.apply(Update::of(&bucket, key.clone()).clear().context(context).quorums(None, self.w)).await?;
            Bytes::new()
        } else {
            deleted?
        };
        // A concurrent write survives the deletion, and only a read shows that.
        let exists = keys::read(&client, &bucket, &key, self.r).await.map(|content| content.exists());
        if self.output.json() {
            return output::document(&json!({
                "key": output::bytes_to_json(&key),
                "bucket": bucket,
                "context": text::encode(&context),
                "exists": exists.ok(),
            }));
        }
        let key = args::shown(&key);
        output::line(match exists {
            Ok(false) => format!("deleted {key}"),
            Ok(true) => format!("deleted what was read of {key}, but the key still has a value from another write"),
            Err(error) => format!("deleted what was read of {key}, but can't tell whether a value stays: {error}"),
        })
    }
}
