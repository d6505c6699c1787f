//! `dynamo table delete` and `dynamo table truncate`.

use clap::Args;
use dynamo_copy_and_trigger::calls::Client;
use dynamo_dynamodb_server::Operation;
use serde_json::json;

use crate::{
    args, confirm, consumers,
    failure::Failure,
    output,
    progress::{Progress, counted},
    tables::{
        api::Api,
        description::{self, Description},
        find::ApiEndpoint,
        truncate::truncate,
    },
    timeout::Timeout,
};

/// Deletes a table with its items, indexes and stream
#[derive(Debug, Args)]
pub struct Command {
    /// The table
    name: String,
    /// Do not ask
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    endpoint: ApiEndpoint,
    #[command(flatten)]
    output: args::Output,
}

/// Deletes all items of a table, and keeps the table. Its stream and its other regions get each deletion
#[derive(Debug, Args)]
pub struct Truncate {
    #[command(flatten)]
    table: Command,
    #[command(flatten)]
    timeout: Timeout,
}

impl Truncate {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.table.endpoint.api().await?;
        let (table, _) = self.table.confirmed(&api, "delete them all, in each of its regions").await?;
        let progress = Progress::default();
        let client =
            Client { timeout_ms: self.timeout.patience.as_millis() as u64, ..consumers::client(&api, &progress) };
        progress.stage(format!("emptying {}", table.name()));
        let deleted = truncate(&client, &table, &progress).await;
        progress.finish();
        match self.table.output.json() {
            true => output::document(&json!({ "table": table.name(), "deleted": deleted? })),
            false => output::line(format!("deleted {} of the table {}", counted(deleted?, "item"), table.name())),
        }
    }
}

impl Command {
    /// Checks the protection, and asks. Returns the table, and its number of items in words.
    async fn confirmed(&self, api: &Api, deed: &str) -> Result<(Description, String), Failure> {
        let name = &self.name;
        let table = description::of(api, name).await?;
        if table.0["DeletionProtectionEnabled"] == true {
            let release = self.endpoint.command(&format!("table update {name} --no-protect"));
            return Err(Failure::usage(format!(
                "nothing was deleted: the table {name} is protected. First run\n  {release}"
            )));
        }
        let least = if table.0["CountsAreIncomplete"] == true { "at least " } else { "" };
        let items = format!("{least}{}", counted(table.0["ItemCount"].as_u64().unwrap_or(0), "item"));
        if !self.yes {
            let place = api.urls().next().map(|url| url.authority().to_owned()).unwrap_or_default();
            let prompt = format!("The table {name} at {place} has {items}. Type its name to {deed}: ");
            if confirm::answer(&prompt, "Confirm with --yes")? != *name {
                return Err(confirm::declined());
            }
        }
        Ok((table, items))
    }

    pub async fn run(self) -> Result<(), Failure> {
        let api = self.endpoint.api().await?;
        let name = &self.name;
        let (table, items) = self.confirmed(&api, "delete it").await?;
        api.call(Operation::DeleteTable, &json!({ "TableName": name })).await?;
        if table.0.get("Replicas").is_some() {
            dynamo_output::errln!(
                "note: the other regions keep {name}. This copy goes when they have its last writes: see `dynamo \
                 region status`"
            );
        }
        if self.output.json() {
            return output::document(&json!({ "table": name, "deleted": table.0["ItemCount"] }));
        }
        output::line(format!("deleted the table {name} with {items}"))
    }
}
