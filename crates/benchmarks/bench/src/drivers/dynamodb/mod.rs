//! This project's store, through the DynamoDB API.
//!
//! An item has the partition key `p`, its number as the sort key `s`, and the binary value `v`. All reads are
//! consistent. Like an SDK, a client does not know the ring: it always asks the same node.

pub mod api;
pub mod http;

use anyhow::Result;
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde::Deserialize;
use serde_json::json;

use self::api::Api;
use crate::workload::{Driver, draw::key};

/// The table that gets the load.
pub const TABLE: &str = "bench";
/// The items that one Query of [`Calls::Query`] reads.
pub const QUERY_ITEMS: u64 = 100;
/// The leader has to read the item for this. It always holds, so the same call can fill the table.
const CONDITION: &str = r#","ConditionExpression":"attribute_not_exists(frozen)""#;

/// Which calls the load makes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Calls {
    /// GetItem and PutItem. Each item has its own partition key.
    Plain,
    /// The same, but PutItem has a condition.
    Conditional,
    /// [`QUERY_ITEMS`] items share a partition key, and a read is a Query of them all.
    Query,
}

/// A client of all nodes.
#[derive(Clone)]
pub struct DynamoDb {
    api: Api,
    calls: Calls,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ApiResponse<'a> {
    #[serde(borrow)]
    item: Option<Item<'a>>,
    items: Vec<Item<'a>>,
}

#[derive(Deserialize)]
struct Item<'a> {
    #[serde(borrow)]
    v: Attribute<'a>,
}

#[derive(Deserialize)]
enum Attribute<'a> {
    B(&'a str),
}

impl DynamoDb {
    /// A client that makes these calls.
    pub fn new(api: Api, calls: Calls) -> Self {
        Self { api, calls }
    }

    /// Creates the table, unless it exists.
    ///
    /// # Errors
    /// The call failed. The same holds for the other methods.
    pub async fn create(&self) -> Result<()> {
        self.api.create(TABLE, true, json!({})).await
    }

    /// The item's value, if it exists.
    pub async fn get_item(&self, client: usize, number: u64) -> Result<Vec<Bytes>> {
        self.read(client, "GetItem", &format!(r#","Key":{{{}}}"#, self.key(number))).await
    }

    /// The values of the items that have the same partition key as this one.
    async fn query(&self, client: usize, number: u64) -> Result<Vec<Bytes>> {
        let key = self.partition_key(number);
        let fields = format!(r#","KeyConditionExpression":"p = :p","ExpressionAttributeValues":{{":p":{key}}}"#);
        self.read(client, "Query", &fields).await
    }

    async fn read(&self, client: usize, operation: &str, fields: &str) -> Result<Vec<Bytes>> {
        let body = format!(r#"{{"TableName":"{TABLE}","ConsistentRead":true{fields}}}"#);
        let response = self.api.node(client).call(operation, &body).await?;
        let ApiResponse { item, items } = serde_json::from_slice(&response)?;
        let decode = |Item { v: Attribute::B(text) }| STANDARD.decode(text).map(Bytes::from);
        Ok(item.into_iter().chain(items).map(decode).collect::<Result<_, _>>()?)
    }

    fn partition_key(&self, number: u64) -> String {
        let group = match self.calls {
            Calls::Plain | Calls::Conditional => number,
            Calls::Query => number / QUERY_ITEMS,
        };
        format!(r#"{{"S":"{}"}}"#, String::from_utf8_lossy(&key(group)))
    }

    fn key(&self, number: u64) -> String {
        format!(r#""p":{},"s":{{"N":"{number}"}}"#, self.partition_key(number))
    }

    fn item(&self, number: u64, value: &[u8]) -> String {
        format!(r#""Item":{{{},"v":{{"B":"{}"}}}}"#, self.key(number), STANDARD.encode(value))
    }
}

impl Driver for DynamoDb {
    async fn get(&self, client: usize, number: u64) -> Result<Option<usize>> {
        let (values, expected) = match self.calls {
            Calls::Query => (self.query(client, number).await?, QUERY_ITEMS as usize),
            _ => (self.get_item(client, number).await?, 1),
        };
        // A Query that lacks an item counts as a missing value.
        if values.len() != expected {
            return Ok(None);
        }
        Ok(values.iter().map(Bytes::len).min())
    }

    async fn put(&self, client: usize, number: u64, value: Bytes) -> Result<()> {
        let condition = if self.calls == Calls::Conditional { CONDITION } else { "" };
        let body = format!(r#"{{"TableName":"{TABLE}",{}{condition}}}"#, self.item(number, &value));
        self.api.node(client).call("PutItem", &body).await?;
        Ok(())
    }
}
