//! The operations that describe a feature that the store does not have. Tools call them for each table, so they get
//! DynamoDB's response for a feature that is off. The operations that would switch it on are unknown.

use dynamo_policy::{Action, ResourceKind};
use serde_json::{Value as Json, json};

use super::{allowed_name, find, global, input::Input};
use crate::{
    Operation,
    api::Context,
    error::{ApiError, ErrorKind, Result},
    parameters::{check_name, required},
    streams,
};

pub(super) async fn describe(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let not_global = |name: &str| format!("Global table with name: '{name}' does not exist.");
    Ok(match context.call.operation {
        Operation::DescribeContributorInsights => insights(context, input).await?,
        Operation::ListContributorInsights => {
            if input.table_name.is_some() {
                let name = input.name(context.call.operation)?;
                // The list's own action would tell any caller whether the table exists.
                context.authorize(Action::DescribeContributorInsights, name).await?;
                find(context, input).await?;
            } else {
                context.authorize_other(ResourceKind::Table, "*")?;
            }
            json!({ "ContributorInsightsSummaries": [] })
        }
        Operation::DescribeKinesisStreamingDestination => {
            let table = find(context, input).await?;
            json!({ "TableName": *table.name, "KinesisDataStreamDestinations": [] })
        }
        // `tables::run` answers for a table, so this is a stream, which has no tags.
        Operation::ListTagsOfResource => {
            streams::find(context, input.resource_arn()?, true).await?;
            json!({ "Tags": [] })
        }
        Operation::ListGlobalTables => {
            context.authorize_other(ResourceKind::GlobalTable, "*")?;
            json!({ "GlobalTables": [] })
        }
        operation @ (Operation::DescribeGlobalTable | Operation::DescribeGlobalTableSettings) => {
            let name = required(input.global_table_name.as_deref(), "globalTableName")?;
            check_name(name, "globalTableName")?;
            context.authorize_other(ResourceKind::GlobalTable, name)?;
            let prefix = if operation == Operation::DescribeGlobalTable { "Global table not found: " } else { "" };
            return Err(ApiError::new(ErrorKind::GlobalTableNotFound, not_global(name)).prefixed(prefix));
        }
        Operation::DescribeTableReplicaAutoScaling => {
            let name = allowed_name(context, input).await?;
            return Err(ApiError::new(ErrorKind::NotFound, not_global(name)));
        }
        other => unreachable!("{other:?} is not about tables"),
    })
}

async fn insights(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let table = find(context, input).await?;
    let mut response = json!({ "TableName": *table.name, "ContributorInsightsStatus": "DISABLED" });
    if let Some(index) = &input.index_name {
        if !global::is_taken(index, &table.definition) {
            let message = format!("Requested resource not found: Index {index} for table {}", table.name);
            return Err(ApiError::new(ErrorKind::NotFound, message));
        }
        response["IndexName"] = index.as_str().into();
    }
    Ok(response)
}
