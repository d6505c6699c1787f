//! `dynamo delete --prefix`: counts the keys that have a prefix, asks, and deletes them.

use bytes::Bytes;
use clap::Args;
use serde_json::json;

use crate::{
    args,
    bulk::Keys,
    confirm,
    failure::{Failure, exit_of},
    output,
    progress::{Progress, counted},
    timeout::Timeout,
};

#[derive(Debug, Args)]
pub struct Flags {
    /// With --prefix: do not ask
    #[arg(short, long)]
    yes: bool,
    /// With --prefix: only count the keys and show some
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    timeout: Timeout,
}

impl Flags {
    pub async fn run(
        &self,
        bucket: &str,
        prefix: Bytes,
        endpoint: &args::Endpoint,
        format: args::Output,
    ) -> Result<(), Failure> {
        refuse_empty(bucket, &prefix, endpoint)?;
        let client = endpoint.connect().await?;
        let progress = Progress::default();
        let settings = self.timeout.repeat(&progress, || client.describe_bucket(bucket)).await?;
        let mut keys = Keys::of(settings, &client, self.timeout, &progress).await?;
        keys.prefix = prefix.clone();

        let count = keys.count().await?;
        let found = counted(count.keys, "key");
        count.show(&format!("Bucket {bucket} has {found} with the prefix \"{}\"", output::key_line(&prefix)));
        let mut left = count.keys;
        if count.keys > 0 && !self.dry_run {
            confirm::ask(&format!("Delete {found}? This can't be undone."), self.yes)?;
            left = delete_and_recount(&keys).await?;
        }

        if format.json() {
            let prefix = output::bytes_to_json(&prefix);
            let deleted = keys.deleted();
            return output::document(
                &json!({ "bucket": bucket, "prefix": prefix, "found": count.keys, "deleted": deleted, "left": left }),
            );
        }
        let deleted = counted(keys.deleted(), "key");
        output::line(match left {
            _ if self.dry_run => format!("would delete {found}"),
            0 => format!("deleted {deleted}"),
            _ => format!("deleted what was read of {deleted}, but other writes have left {}", counted(left, "key")),
        })
    }
}

/// Returns the number of keys that are left. An error says how far the deletion has come.
async fn delete_and_recount(keys: &Keys) -> Result<u64, Failure> {
    keys.delete("deleting").await.map_err(|error| {
        let rest = match keys.deleted() {
            0 if !error.is_transient() => String::new(),
            deleted => format!(". Deleted so far: at least {deleted}. Run the command again for the rest"),
        };
        Failure::Message(exit_of(&error.code), format!("{error}{rest}"))
    })?;

    // A concurrent write survives the deletion of its key, and only another scan shows that.
    let recount = keys.count().await.map_err(|error| {
        let deleted = counted(keys.deleted(), "key");
        Failure::Message(exit_of(&error.code), format!("{error}. Deleted: {deleted}. Others may be left"))
    })?;
    Ok(recount.keys)
}

/// An empty argument is most likely a shell variable that is not set. An empty bucket would mean the default one.
fn refuse_empty(bucket: &str, prefix: &[u8], endpoint: &args::Endpoint) -> Result<(), Failure> {
    if prefix.is_empty() {
        return Err(Failure::usage(format!(
            "the prefix is empty, and would match every key: nothing was deleted. Is a shell variable not set? To \
             delete a whole bucket, use `{}`",
            endpoint.command("bucket delete NAME")
        )));
    }
    if bucket.is_empty() {
        return Err(Failure::usage("the bucket's name is empty: nothing was deleted. Is a shell variable not set?"));
    }
    Ok(())
}
