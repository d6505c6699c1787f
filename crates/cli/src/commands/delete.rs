//! `dynamo delete`: writes a tombstone that replaces what its context covers.

use std::ffi::OsString;

use bytes::Bytes;
use clap::Args;
use dynamo_client::{Client, Delete, Update, Version};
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
        items::or_table(self.delete().await, &self.endpoint, &self.bucket.bucket, "delete --table TABLE KEY").await
    }

    /// Deletes one key of a bucket, or all with a prefix.
    async fn delete(&self) -> Result<(), Failure> {
        items::check_no_sort_key(self.sort_key.as_deref())?;
        if let Some(prefix) = &self.prefix {
            let prefix = args::key_bytes(prefix, self.key_base64)?;
            return self.many.run(&self.bucket.bucket, prefix, &self.endpoint.cluster, self.output).await;
        }
        let given_context = keys::parse_context(self.context.as_deref())?;
        let key = args::key_bytes(self.key.as_deref().unwrap_or_default(), self.key_base64)?;
        let client = self.endpoint.cluster.connect().await?;
        let bucket = &self.bucket.bucket;
        if let Some(version) = self.if_version.clone() {
            let result = client.delete_if_version(bucket, key.clone(), version).await?;
            return conditional::report(&result, bucket, &key, self.output);
        }

        let context = if self.context.is_some() {
            self.delete_with(&client, &key, given_context).await?
        } else {
            self.read_and_delete(&client, &key).await?
        };
        self.report(&client, &key, &context).await
    }

    /// Deletes all that a read finds. Returns the context of the tombstone.
    async fn read_and_delete(&self, client: &Client, key: &Bytes) -> Result<Bytes, Failure> {
        match keys::read(client, &self.bucket.bucket, key, self.r).await? {
            Content::Typed(fetched) if fetched.exists => self.clear(client, key, fetched.context).await,
            // In a table the context would be a condition, for which the user has not asked.
            Content::Plain(found) if found.version().is_some() => self.delete_with(client, key, Bytes::new()).await,
            Content::Plain(found) if !found.values.is_empty() => self.delete_with(client, key, found.context).await,
            _ => Err(Failure::not_found(format!("the key {} is not there; nothing to delete", args::display_key(key)))),
        }
    }

    /// Deletes what a context covers, in a bucket of any mode. Returns the context of the tombstone.
    async fn delete_with(&self, client: &Client, key: &Bytes, context: Bytes) -> Result<Bytes, Failure> {
        let bucket = &self.bucket.bucket;
        let delete = Delete { bucket: bucket.clone(), key: key.clone(), context: context.clone(), w: self.w };
        let result = client.delete(delete).await;
        if keys::is_refused_as_typed(&result, client, bucket).await {
            return self.clear(client, key, context).await;
        }
        Ok(result?.context)
    }

    /// Empties a set, a map or a counter. Such an update returns no context, so the result is empty.
    async fn clear(&self, client: &Client, key: &Bytes, context: Bytes) -> Result<Bytes, Failure> {
        let update = Update::of(&self.bucket.bucket, key.clone()).clear().context(context);
        client.apply(update.quorums(None, self.w)).await?;
        Ok(Bytes::new())
    }

    async fn report(&self, client: &Client, key: &Bytes, context: &[u8]) -> Result<(), Failure> {
        let bucket = &self.bucket.bucket;
        // A concurrent write survives the deletion, and only a read shows that.
        let exists = keys::read(client, bucket, key, self.r).await.map(|content| content.exists());
        if self.output.json() {
            return output::document(&json!({
                "key": output::bytes_to_json(key),
                "bucket": bucket,
                "context": text::encode(context),
                "exists": exists.ok(),
            }));
        }
        let key = args::display_key(key);
        output::line(match exists {
            Ok(false) => format!("deleted {key}"),
            Ok(true) => format!("deleted what was read of {key}, but the key still has a value from another write"),
            Err(error) => format!("deleted what was read of {key}, but can't tell whether a value stays: {error}"),
        })
    }
}
