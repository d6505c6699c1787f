//! `dynamo table update`: switches a table's features on and off.

use clap::Args;
use dynamo_dynamodb_server::{
    Operation,
    portable::{
        definition_in,
        settings::{self, list},
    },
};
use serde_json::{Value, json};

use super::{
    features::{self, Features},
    show,
};
use crate::{
    args,
    failure::Failure,
    tables::{
        api::Api,
        description::{self, Description},
        find::ApiEndpoint,
    },
};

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
        for (done, (operation, mut parameters)) in calls.into_iter().enumerate() {
            parameters["TableName"] = self.name.as_str().into();
            let fate =
                if done == 0 { "Nothing was changed" } else { "Some changes were made: see `dynamo table describe`" };
            api.call(operation, &parameters).await.map_err(|error| Failure::from(error).and(fate))?;
        }
        show::describe(&api, &self.name, self.output).await
    }

    /// One call for each change. Those that delete something come last, so a refused addition costs nothing.
    async fn calls(&self, api: &Api) -> Result<Vec<(Operation, Value)>, Failure> {
        let table = description::of(api, &self.name).await?;
        self.check_indexes(&table).map_err(|why| Failure::usage(format!("nothing was changed: {why}")))?;
        let mut additions = Vec::new();
        let mut removals = Vec::new();
        for name in &self.no_indexes {
            let update = json!({ "GlobalSecondaryIndexUpdates": [{ "Delete": { "IndexName": name } }] });
            removals.push((Operation::UpdateTable, update));
        }
        for index in &self.features.indexes {
            let mut create = index.definition();
            if table.0["ProvisionedThroughput"]["ReadCapacityUnits"] != 0 {
                create["ProvisionedThroughput"] = table.0["ProvisionedThroughput"].clone();
            }
            let attributes = features::attributes(&index.keys);
            let needs_room = self.no_indexes.contains(&index.name) || changes_a_type(&table, &attributes);
            let update =
                json!({ "AttributeDefinitions": attributes, "GlobalSecondaryIndexUpdates": [{ "Create": create }] });
            let calls = if needs_room { &mut removals } else { &mut additions };
            calls.push((Operation::UpdateTable, update));
        }
        let expiry = api.call(Operation::DescribeTimeToLive, &json!({ "TableName": self.name })).await?;
        let attribute = expiry["TimeToLiveDescription"].get("AttributeName");
        if self.no_ttl && attribute.is_none() {
            return Err(Failure::usage(format!("nothing was changed: the table {} has no TTL", self.name)));
        }
        let mut on = self.features.settings();
        for (operation, setting, is_ended, off) in [
            (Operation::UpdateTable, "StreamSpecification", self.no_stream, json!({ "StreamEnabled": false })),
            (Operation::UpdateTable, "DeletionProtectionEnabled", self.no_protect, json!(false)),
            (
                Operation::UpdateTimeToLive,
                "TimeToLiveSpecification",
                self.no_ttl,
                json!({ "Enabled": false, "AttributeName": attribute }),
            ),
            (
                Operation::UpdateContinuousBackups,
                "PointInTimeRecoverySpecification",
                self.no_recovery,
                json!({ "PointInTimeRecoveryEnabled": false }),
            ),
        ] {
            if is_ended {
                removals.push((operation, json!({ setting: off })));
            } else if !on[setting].is_null() {
                additions.push((operation, json!({ setting: on[setting].take() })));
            }
        }
        additions.append(&mut removals);
        Ok(additions)
    }

    /// Checks the indexes that the table would have. An index that replaces another can be created only after that one
    /// is gone, and then the API's refusal would come too late.
    fn check_indexes(&self, table: &Description) -> Result<(), String> {
        if self.no_indexes.is_empty() {
            return Ok(());
        }
        let mut indexes = Vec::from_iter(list(&table.0["GlobalSecondaryIndexes"]).cloned());
        for name in &self.no_indexes {
            let found = indexes.iter().position(|index| index["IndexName"] == *name);
            indexes.remove(found.ok_or_else(|| format!("the table {} has no global index {name}", self.name))?);
        }
        let remaining = json!({
            "AttributeDefinitions": table.0["AttributeDefinitions"],
            "KeySchema": table.0["KeySchema"],
            "LocalSecondaryIndexes": table.0["LocalSecondaryIndexes"],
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
        definition_in(&future).map(drop).map_err(|error| error.to_string())
    }
}

/// Whether the table has one of these attributes with another type.
fn changes_a_type(table: &Description, attributes: &Value) -> bool {
    list(&table.0["AttributeDefinitions"])
        .any(|old| list(attributes).any(|new| new["AttributeName"] == old["AttributeName"] && new != old))
}
