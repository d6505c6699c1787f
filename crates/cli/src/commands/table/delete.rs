//! `dynamo table delete`.

use clap::Args;
use dynamo_dynamodb::Operation;
use serde_json::json;

use crate::{
    args, confirm,
    failure::Failure,
    output,
    progress::counted,
    tables::{description, find::ApiEndpoint},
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

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let (api, name) = (self.endpoint.api().await?, &self.name);
        let table = description::of(&api, name).await?;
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
            let prompt = format!("The table {name} at {place} has {items}. Type its name to delete it: ");
            if confirm::answer(&prompt, "Confirm with --yes")? != *name {
                return Err(confirm::declined());
            }
        }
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
