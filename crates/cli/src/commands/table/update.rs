//! `dynamo table update`: switches a table's features on and off.

use clap::Args;
use dynamo_dynamodb_client::{
    DynamoDb,
    definition::Definition,
    types::{Call, Request, TableDescription, UpdateContinuousBackups, UpdateTable, UpdateTimeToLive},
};
use dynamo_dynamodb_http::Api;
use dynamo_dynamodb_server::portable::{
    definition_in,
    settings::{self, list},
};
use serde_json::json;

use super::{
    features::{self, Features, Index},
    show,
};
use crate::{args, failure::Failure, tables::find::ApiEndpoint};

const EXAMPLES: &str = "\
Examples:
  dynamo table update Orders --index by_state=state:S,time:N   # filled while the table serves
  dynamo table update Orders --stream=new-image --ttl expires
  dynamo table update Orders --no-protect

It ends with the table's description. `dynamo tasks` shows how far a new index is.";

/// Adds or removes indexes, the stream, TTL, recovery and protection
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The table
    name: String,
    #[command(flatten)]
    features: Features,
    /// Delete this global index; may be given often
    #[arg(long = "no-index", value_name = "NAME")]
    no_indexes: Vec<String>,
    /// End the stream
    #[arg(long, conflicts_with = "stream")]
    no_stream: bool,
    /// Let no item expire
    #[arg(long, conflicts_with = "ttl")]
    no_ttl: bool,
    /// End the table's history
    #[arg(long, conflicts_with = "recovery")]
    no_recovery: bool,
    /// Allow to delete the table
    #[arg(long, conflicts_with = "protect")]
    no_protect: bool,
    #[command(flatten)]
    endpoint: ApiEndpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.endpoint.api().await?;
        let calls = self.calls(&api).await?;
        if calls.is_empty() {
            return Err(Failure::usage("nothing was changed: say what to change. --help lists the flags"));
        }
        for (done, Call { operation, parameters }) in calls.into_iter().enumerate() {
            api.call(operation, &parameters).await.map_err(|error| {
                let fate = match done {
                    0 if error.0.is_unsure() => "See `dynamo table describe` for the table's state",
                    0 => "Nothing was changed",
                    _ => "Some changes were made: see `dynamo table describe`",
                };
                Failure::from(error).and(fate)
            })?;
        }
        show::describe(&api, &self.name, self.output).await
    }

    /// One call for each change. Those that delete something come last, so a refused addition costs nothing.
    async fn calls(&self, api: &Api) -> Result<Vec<Call>, Failure> {
        let Self { name, features, .. } = self;
        let table = api.describe_table(name).await?;
        self.check_indexes(&table).map_err(|why| Failure::usage(format!("nothing was changed: {why}")))?;

        let mut additions = Vec::new();
        let mut removals =
            Vec::from_iter(self.no_indexes.iter().map(|index| UpdateTable::delete_index(name, index).to_call()));
        let throughput = Definition::of(&table).throughput;
        for index in &features.indexes {
            let call = UpdateTable::create_index(name, &index.for_table(throughput)).to_call();
            // The API takes such an index only after the one in its way is gone.
            if self.no_indexes.contains(&index.name) || changes_a_type(&table, index) {
                removals.push(call);
            } else {
                additions.push(call);
            }
        }

        if self.no_stream {
            removals.push(UpdateTable::set_stream(name, None).to_call());
        } else if let Some(view) = features.view() {
            additions.push(UpdateTable::set_stream(name, Some(&view)).to_call());
        }
        if self.no_protect {
            removals.push(UpdateTable::set_deletion_protection(name, false).to_call());
        } else if features.protect {
            additions.push(UpdateTable::set_deletion_protection(name, true).to_call());
        }
        if self.no_ttl {
            let no_ttl = || Failure::usage(format!("nothing was changed: the table {name} has no TTL"));
            let attribute = api.time_to_live(name).await?.attribute().ok_or_else(no_ttl)?;
            removals.push(UpdateTimeToLive::disable(name, &attribute).to_call());
        } else if let Some(attribute) = &features.ttl {
            additions.push(UpdateTimeToLive::enable(name, attribute).to_call());
        }
        if self.no_recovery {
            removals.push(UpdateContinuousBackups::disable(name).to_call());
        } else if features.recovery {
            additions.push(UpdateContinuousBackups::enable(name, None).to_call());
        }
        additions.append(&mut removals);
        Ok(additions)
    }

    /// Checks the indexes that the table would have. An index that replaces another can be created only after that one
    /// is gone, and then the API's refusal would come too late.
    fn check_indexes(&self, table: &TableDescription) -> Result<(), String> {
        if self.no_indexes.is_empty() {
            return Ok(());
        }
        // The server's own check of a definition takes JSON.
        let table = table.to_json();
        let mut indexes = Vec::from_iter(list(&table["GlobalSecondaryIndexes"]).cloned());
        for name in &self.no_indexes {
            let found = indexes.iter().position(|index| index["IndexName"] == *name);
            indexes.remove(found.ok_or_else(|| format!("the table {} has no global index {name}", self.name))?);
        }
        let remaining = json!({
            "AttributeDefinitions": table["AttributeDefinitions"],
            "KeySchema": table["KeySchema"],
            "LocalSecondaryIndexes": table["LocalSecondaryIndexes"],
            "GlobalSecondaryIndexes": indexes,
            "BillingMode": "PAY_PER_REQUEST",
        });
        // This drops the attributes that only the deleted indexes had.
        let mut future = settings::read(&self.name, &remaining, &mut Vec::new())?;
        let mut attributes = Vec::from_iter(list(&future["AttributeDefinitions"]).cloned());
        let mut indexes = Vec::from_iter(list(&future["GlobalSecondaryIndexes"]).cloned());
        for index in &self.features.indexes {
            indexes.push(index.definition());
            for attribute in list(&features::attributes(&index.keys)) {
                if !attributes.contains(attribute) {
                    attributes.push(attribute.clone());
                }
            }
        }
        future["AttributeDefinitions"] = attributes.into();
        if !indexes.is_empty() {
            future["GlobalSecondaryIndexes"] = indexes.into();
        }
        definition_in(&future).map_err(|error| error.to_string())?;
        Ok(())
    }
}

/// Whether the table has an attribute of the index's key with another type.
fn changes_a_type(table: &TableDescription, index: &Index) -> bool {
    index.keys.iter().any(|key| !table.type_of(&key.name).is_empty() && table.type_of(&key.name) != key.kind)
}
