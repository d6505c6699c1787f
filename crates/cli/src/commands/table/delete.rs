//! `dynamo table delete` and `dynamo table truncate`.

use clap::Args;
use dynamo_dynamodb_client::{
    Client, DynamoDb,
    types::{DeleteTable, TableDescription},
};
use dynamo_dynamodb_http::Api;
use dynamo_table_admin::truncate::truncate;
use serde_json::json;

use crate::{
    args, confirm,
    failure::Failure,
    output,
    progress::{Progress, counted},
    tables::find::ApiEndpoint,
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
        let client = Client {
            timeout_ms: self.timeout.patience.as_millis() as u64,
            ..dynamo_dynamodb_http::client(&api, &progress)
        };
        progress.stage(format!("emptying {}", table.name()));
        let deleted = truncate(&client, &table, &progress).await;
        progress.finish();
        let deleted = deleted?;
        if self.table.output.json() {
            return output::document(&json!({ "table": table.name(), "deleted": deleted }));
        }
        output::line(format!("deleted {} of the table {}", counted(deleted, "item"), table.name()))
    }
}

impl Command {
    /// Checks the protection, and asks. Returns the table, and its number of items in words.
    async fn confirmed(&self, api: &Api, action: &str) -> Result<(TableDescription, String), Failure> {
        let name = &self.name;
        let table = api.describe_table(name).await?;
        if table.deletion_protection_enabled {
            let release = self.endpoint.command(&format!("table update {name} --no-protect"));
            return Err(Failure::usage(format!(
                "nothing was deleted: the table {name} is protected. First run\n  {release}"
            )));
        }
        let least = if table.counts_are_incomplete { "at least " } else { "" };
        let items = format!("{least}{}", counted(table.item_count, "item"));
        if !self.yes {
            let address = api.urls().next().map(|url| url.authority().to_owned()).unwrap_or_default();
            let prompt = format!("The table {name} at {address} has {items}. Type its name to {action}: ");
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
        api.send(&DeleteTable { table_name: name.clone() }).await?;
        if table.replicas.is_some() {
            dynamo_output::errln!(
                "note: the other regions keep {name}. This copy goes when they have its last writes: see `dynamo \
                 region status`"
            );
        }
        if self.output.json() {
            return output::document(&json!({ "table": name, "deleted": table.item_count }));
        }
        output::line(format!("deleted the table {name} with {items}"))
    }
}
