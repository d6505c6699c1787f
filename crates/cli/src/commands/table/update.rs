//! `dynamo table update`: switches a table's features on and off.

use clap::Args;
use dynamo_dynamodb::Operation;
use serde_json::{Value, json};

use super::{
    features::{self, Features},
    show,
};
use crate::{
    args,
    failure::Failure,
    tables::{api::Api, description, find::ApiEndpoint},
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

    /// One call for each change.
    async fn calls(&self, api: &Api) -> Result<Vec<(Operation, Value)>, Failure> {
        let table = description::of(api, &self.name).await?;
        let mut calls = Vec::new();
        for name in &self.no_indexes {
            calls.push((
                Operation::UpdateTable,
                json!({ "GlobalSecondaryIndexUpdates": [{ "Delete": { "IndexName": name } }] }),
            ));
        }
        for index in &self.features.indexes {
            let (mut create, attributes) = (index.definition(), features::attributes(&index.keys));
            if table.0["ProvisionedThroughput"]["ReadCapacityUnits"] != 0 {
                create["ProvisionedThroughput"] = table.0["ProvisionedThroughput"].clone();
            }
            let update =
                json!({ "AttributeDefinitions": attributes, "GlobalSecondaryIndexUpdates": [{ "Create": create }] });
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
            let wanted = if is_ended { off } else { on[setting].take() };
            calls.extend((!wanted.is_null()).then(|| (operation, json!({ setting: wanted }))));
        }
        Ok(calls)
    }
}
