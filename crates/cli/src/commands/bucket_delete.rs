//! `dynamo bucket delete`: closes a bucket to its clients, deletes its keys, and frees its name.

use clap::Args;
use dynamo_client::{Client, Code, Error};
use dynamo_wire::{
    generation_name,
    v1::{Bucket, BucketState, Coverage},
};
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

const EXAMPLES: &str = "\
Examples:
  dynamo bucket delete sessions          # counts its keys, and asks
  dynamo bucket delete sessions --yes

All nodes have to be up. The bucket refuses its clients as soon as you confirm. If the command is interrupted, the \
nodes finish the deletion.";

/// Deletes a bucket with all its keys
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// Its name
    name: String,
    /// Do not ask
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    timeout: Timeout,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let client = self.endpoint.connect().await?;
        let progress = Progress::default();
        let state = self.timeout.repeat(&progress, || client.plan_bucket_deletion(&self.name)).await?;
        let deletion = Deletion { name: &self.name, state, client, timeout: self.timeout, progress };
        let found = deletion.confirm(self.yes).await?;
        let deleted = deletion.run().await.map_err(|error| {
            let again = self.endpoint.command(&format!("bucket delete {}", self.name));
            let message =
                format!("{error}. The bucket may be partly deleted, and refuse its clients. Run `{again}` again");
            Failure::Message(exit_of(&error.code), message)
        })?;
        // The nodes help with a deletion that takes long, so this command may have deleted only a part.
        let deleted = deleted.max(found);
        if self.output.json() {
            return output::document(&json!({ "bucket": self.name, "deleted": deleted }));
        }
        output::line(format!("deleted bucket {} with {}", self.name, counted(deleted, "key")))
    }
}

/// Deletes a bucket that the calling command has created for itself.
pub async fn delete_unasked(client: &Client, name: &str, timeout: Timeout) -> Result<u64, Error> {
    let progress = Progress::default();
    let state = timeout.repeat(&progress, || client.plan_bucket_deletion(name)).await?;
    Deletion { name, state, client: client.clone(), timeout, progress }.run().await
}

/// The deletion of one generation. However long it takes, it can't reach a later bucket of the same name.
struct Deletion<'a> {
    name: &'a str,
    state: BucketState,
    client: Client,
    timeout: Timeout,
    progress: Progress,
}

impl Deletion<'_> {
    /// Counts the keys, and asks the user. Returns their number.
    async fn confirm(&self, yes: bool) -> Result<u64, Failure> {
        let name = self.name;
        let count = self.keys(self.state.deleting).await?.count().await?;
        let keys = counted(count.keys, "key");
        if self.state.deleting {
            count.show(&format!("Bucket {name} is being deleted, and has {keys} left"));
            confirm::ask("Finish the deletion?", yes)?;
            return Ok(count.keys);
        }
        count.show(&format!("Bucket {name} has {keys}"));
        if yes {
            return Ok(count.keys);
        }
        let prompt = format!("This can't be undone. Type the bucket's name to delete it ({name}): ");
        if confirm::answer(&prompt, "Confirm with --yes")? == name { Ok(count.keys) } else { Err(confirm::declined()) }
    }

    /// Returns the number of keys that it has deleted.
    async fn run(&self) -> Result<u64, Error> {
        let Self { name, state, client, timeout, progress } = self;
        timeout.repeat(progress, || client.begin_bucket_deletion(name, state.generation)).await?;
        let keys = self.keys(true).await?;

        // Scans again until a scan finds no key.
        let mut stage = "deleting";
        loop {
            match keys.delete(stage).await {
                Ok(true) => stage = "checking that no key is left",
                Ok(false) => break,
                Err(error) if error.code == Code::UnknownBucket && self.is_finished().await? => break,
                Err(error) => return Err(error),
            }
        }
        timeout.repeat(progress, || client.finish_bucket_deletion(name, state.generation)).await?;
        Ok(keys.deleted())
    }

    /// Whether another command has finished this deletion.
    async fn is_finished(&self) -> Result<bool, Error> {
        let Self { name, state, client, timeout, progress } = self;
        // Repeating the first step gives all members the same table.
        timeout.repeat(progress, || client.begin_bucket_deletion(name, state.generation)).await?;
        let is_ours = |other: &BucketState| {
            other.generation == state.generation && other.bucket.as_ref().is_some_and(|bucket| bucket.name == *name)
        };
        Ok(!client.bucket_states().await?.iter().any(is_ours))
    }

    /// A bucket that is being deleted refuses its own name, and is reached by the name of its generation.
    async fn keys(&self, deleting: bool) -> Result<Keys, Error> {
        let name = if deleting { generation_name(self.name, self.state.generation) } else { self.name.to_owned() };
        let bucket = Bucket { name, ..self.state.bucket.clone().unwrap_or_default() };
        let mut keys = Keys::of(bucket, &self.client, self.timeout, &self.progress).await?;
        keys.coverage = Coverage::AllNodes;
        Ok(keys)
    }
}
