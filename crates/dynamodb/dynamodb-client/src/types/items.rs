//! The calls that return items. Each moves them out of its response, because serde would build each item again.
//!
//! `PutItem` and `BatchWriteItem` have no types, because a typed request would copy its items.

use std::collections::BTreeMap;

use dynamo_dynamodb_server::Operation;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{ConsumedCapacity, Request, read_rest};
use crate::{Result, json::take_list};

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct GetItem {
    pub table_name: String,
    pub key: Value,
    pub consistent_read: bool,
}

impl Request for GetItem {
    const OPERATION: Operation = Operation::GetItem;
    /// The item, if it exists.
    type Response = Option<Value>;

    fn read_response(response: Value) -> Result<Option<Value>> {
        Ok(take_item(response, "Item"))
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteItem {
    pub table_name: String,
    pub key: Value,
    pub return_values: Option<&'static str>,
}

impl Request for DeleteItem {
    const OPERATION: Operation = Operation::DeleteItem;
    /// The deleted item, if there was one and the request has asked for `ALL_OLD`.
    type Response = Option<Value>;

    fn read_response(response: Value) -> Result<Option<Value>> {
        Ok(take_item(response, "Attributes"))
    }
}

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Query {
    pub table_name: String,
    pub consistent_read: bool,
    pub key_condition_expression: &'static str,
    pub expression_attribute_names: BTreeMap<&'static str, &'static str>,
    pub expression_attribute_values: BTreeMap<&'static str, Value>,
    pub exclusive_start_key: Option<Value>,
    pub limit: Option<usize>,
    pub select: Option<&'static str>,
}

impl Request for Query {
    const OPERATION: Operation = Operation::Query;
    type Response = QueryPage;

    fn read_response(mut response: Value) -> Result<QueryPage> {
        let items = take_items(&mut response);
        Ok(QueryPage { items, ..read_rest::<Self>(response)? })
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct QueryPage {
    pub items: Vec<Value>,
    pub count: u64,
    /// `None` on the last page.
    pub last_evaluated_key: Option<Value>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ExecuteStatement<'a> {
    pub statement: &'a str,
    /// The API refuses an empty list.
    #[serde(skip_serializing_if = "<[Value]>::is_empty")]
    pub parameters: &'a [Value],
    pub consistent_read: Option<bool>,
    pub next_token: Option<String>,
}

impl Request for ExecuteStatement<'_> {
    const OPERATION: Operation = Operation::ExecuteStatement;
    type Response = StatementPage;

    fn read_response(mut response: Value) -> Result<StatementPage> {
        let items = take_items(&mut response);
        Ok(StatementPage { items, ..read_rest::<Self>(response)? })
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StatementPage {
    pub items: Vec<Value>,
    /// `None` on the last page.
    pub next_token: Option<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct BatchGetItem<'a> {
    request_items: BTreeMap<&'a str, RequestedKeys<'a>>,
    return_consumed_capacity: &'static str,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct RequestedKeys<'a> {
    keys: &'a [Value],
    consistent_read: bool,
}

impl<'a> BatchGetItem<'a> {
    /// Reads keys of one table consistently, and asks for the cost.
    pub fn consistent(table: &'a str, keys: &'a [Value]) -> Self {
        let request_items = BTreeMap::from([(table, RequestedKeys { keys, consistent_read: true })]);
        Self { request_items, return_consumed_capacity: "TOTAL" }
    }
}

impl Request for BatchGetItem<'_> {
    const OPERATION: Operation = Operation::BatchGetItem;
    type Response = BatchGetItemResponse;

    fn read_response(mut response: Value) -> Result<BatchGetItemResponse> {
        let mut responses = BTreeMap::new();
        if let Some(Value::Object(tables)) = response.get_mut("Responses").map(Value::take) {
            responses.extend(tables.into_iter().map(|(table, mut items)| (table, take_list(&mut items))));
        }
        Ok(BatchGetItemResponse { responses, ..read_rest::<Self>(response)? })
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BatchGetItemResponse {
    /// The items that exist, by table.
    pub responses: BTreeMap<String, Vec<Value>>,
    pub unprocessed_keys: BTreeMap<String, UnprocessedKeys>,
    pub consumed_capacity: Vec<ConsumedCapacity>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct UnprocessedKeys {
    pub keys: Vec<Value>,
}

fn take_item(mut response: Value, member: &str) -> Option<Value> {
    response.get_mut(member).map(Value::take).filter(|item| !item.is_null())
}

pub(super) fn take_items(response: &mut Value) -> Vec<Value> {
    response.get_mut("Items").map(take_list).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_batch_keeps_its_items_and_its_unprocessed_keys_apart() {
        let keys = [json!({ "id": { "S": "a" } }), json!({ "id": { "S": "b" } })];
        let wanted = json!({ "t": { "Keys": keys, "ConsistentRead": true } });
        assert_eq!(
            BatchGetItem::consistent("t", &keys).to_call().parameters,
            json!({ "RequestItems": wanted, "ReturnConsumedCapacity": "TOTAL" })
        );

        let response = BatchGetItem::read_response(json!({
            "Responses": { "t": [keys[0]] },
            "UnprocessedKeys": { "t": { "Keys": [keys[1]], "ConsistentRead": true } },
            "ConsumedCapacity": [{ "TableName": "t", "CapacityUnits": 1 }],
        }));
        let response = response.unwrap();
        assert_eq!(response.responses["t"], keys[..1]);
        assert_eq!(response.unprocessed_keys["t"].keys, keys[1..]);
        assert_eq!(response.consumed_capacity[0].capacity_units, 1.0);
    }

    #[test]
    fn a_missing_or_null_item_does_not_exist() {
        assert_eq!(GetItem::read_response(json!({})), Ok(None));
        assert_eq!(GetItem::read_response(json!({ "Item": null })), Ok(None));
        assert_eq!(GetItem::read_response(json!({ "Item": {} })), Ok(Some(json!({}))));
    }
}
