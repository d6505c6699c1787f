//! Asks for the names and the descriptions of tables.

pub use dynamo_copy_and_trigger::description::{Description, list, text};
use dynamo_dynamodb_server::Operation;
use serde_json::{Value, json};

use super::api::{Api, CallError};
use crate::failure::Failure;

/// The names of all tables that the access key may see.
pub async fn names(api: &Api) -> Result<Vec<String>, CallError> {
    let mut names = Vec::new();
    let mut after = Value::Null;
    loop {
        let mut page = api.call(Operation::ListTables, &json!({ "ExclusiveStartTableName": after })).await?;
        names.extend(list(&page["TableNames"]).map(|name| text(name).to_owned()));
        after = page["LastEvaluatedTableName"].take();
        if after.is_null() {
            return Ok(names);
        }
    }
}

/// Asks for a table.
pub async fn of(api: &Api, name: &str) -> Result<Description, CallError> {
    Ok(Description(api.call(Operation::DescribeTable, &json!({ "TableName": name })).await?["Table"].take()))
}

/// Adds the settings that need calls of their own: the TTL and the tags.
pub async fn complete(api: &Api, table: &mut Description) -> Result<(), CallError> {
    let expiry =
        api.call(Operation::DescribeTimeToLive, &json!({ "TableName": table.name() })).await?["TimeToLiveDescription"]
            .take();
    table.0["TimeToLiveSpecification"] =
        json!({ "Enabled": expiry["TimeToLiveStatus"] == "ENABLED", "AttributeName": expiry["AttributeName"] });
    table.0["Tags"] =
        api.call(Operation::ListTagsOfResource, &json!({ "ResourceArn": table.0["TableArn"] })).await?["Tags"].take();
    Ok(())
}

/// The same for recovery. After a failure it shows as off.
pub async fn add_recovery(api: &Api, table: &mut Description) -> Result<(), CallError> {
    let backups = api.call(Operation::DescribeContinuousBackups, &json!({ "TableName": table.name() })).await;
    let mut recovery =
        backups.as_ref().unwrap_or(&Value::Null)["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]
            .clone();
    recovery["PointInTimeRecoveryEnabled"] = (recovery["PointInTimeRecoveryStatus"] == "ENABLED").into();
    table.0["PointInTimeRecoverySpecification"] = recovery;
    backups.map(drop)
}

/// `None` if there is no such table.
pub async fn find(api: &Api, name: &str) -> Result<Option<Description>, CallError> {
    match of(api, name).await {
        Err(CallError(error)) if error.is_not_found() => Ok(None),
        found => found.map(Some),
    }
}

/// The key that has these values, in the order of the key. A binary value is in base64.
pub fn whole_key(table: &Description, values: &[String]) -> Result<Value, Failure> {
    if values.len() == table.key_names().len() {
        return Ok(table.key_with(values).into());
    }
    Err(Failure::usage(format!(
        "the table {} has the key {}: give one value for each. `dynamo sql` reads several items",
        table.name(),
        table.key_of(&table.0)
    )))
}
