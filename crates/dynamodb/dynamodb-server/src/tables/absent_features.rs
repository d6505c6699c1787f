//! The operations that describe a feature that the store does not have. Tools call them for each table, so they get
//! DynamoDB's response for a feature that is off. The operations that would switch it on are unknown.

use dynamo_admission::Access;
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
                find(context, input, Access::Describe).await?;
            }
            json!({ "ContributorInsightsSummaries": [] })
        }
        Operation::DescribeKinesisStreamingDestination => {
            let table = find(context, input, Access::Describe).await?;
            json!({ "TableName": *table.name, "KinesisDataStreamDestinations": [] })
        }
        // `tables::run` answers for a table, so this is a stream, which has no tags.
        Operation::ListTagsOfResource => {
            find_resource(context, input).await?;
            json!({ "Tags": [] })
        }
        Operation::GetResourcePolicy => {
            find_resource(context, input).await?;
            let message =
                format!("Resource-based policy not found for the provided ResourceArn: {}", input.resource_arn()?);
            return Err(ApiError::new(ErrorKind::PolicyNotFound, message));
        }
        Operation::ListGlobalTables => json!({ "GlobalTables": [] }),
        operation @ (Operation::DescribeGlobalTable | Operation::DescribeGlobalTableSettings) => {
            let name = required(input.global_table_name.as_deref(), "globalTableName")?;
            check_name(name, "globalTableName")?;
            let prefix = if operation == Operation::DescribeGlobalTable { "Global table not found: " } else { "" };
            return Err(ApiError::new(ErrorKind::GlobalTableNotFound, not_global(name)).prefixed(prefix));
        }
        Operation::DescribeTableReplicaAutoScaling => {
            let name = allowed_name(context, input, Access::Describe)?;
            return Err(ApiError::new(ErrorKind::NotFound, not_global(name)));
        }
        other => unreachable!("{other:?} is not about tables"),
    })
}

/// Fails unless `ResourceArn` names a table or a stream that the caller may describe.
async fn find_resource(context: &mut Context<'_>, input: &Input) -> Result<()> {
    if let Some(arn) = input.stream_arn() {
        streams::find(context, arn, Access::Describe, true).await?;
    } else {
        find(context, input, Access::Describe).await?;
    }
    Ok(())
}

async fn insights(context: &mut Context<'_>, input: &Input) -> Result<Json> {
    let table = find(context, input, Access::Describe).await?;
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
