//! Any call of the DynamoDB API on any table, as JSON. A method fails if a node refuses or does not answer.

use std::{iter, sync::Arc};

use anyhow::{Result, ensure};
use futures_util::{TryStreamExt, stream};
use serde_json::{Value, json};

use super::http::Endpoint;
use crate::stores::check::with_retries;

/// The most items of a BatchWriteItem.
pub const BATCH: usize = 25;
const BATCHES_AT_ONCE: usize = 24;

/// A client of all nodes.
#[derive(Clone)]
pub struct Api(Arc<[Endpoint]>);

impl Api {
    /// Connects only when a call needs it.
    pub fn new(addresses: impl IntoIterator<Item = String>) -> Self {
        Self(addresses.into_iter().map(Endpoint::new).collect())
    }

    /// A client of the same nodes that signs as a session.
    pub fn in_session(&self, key_id: &str, secret: &str, token: &str) -> Self {
        Self(self.0.iter().map(|node| node.in_session(key_id, secret, token)).collect())
    }

    /// The node that a client always asks.
    pub fn node(&self, client: usize) -> &Endpoint {
        &self.0[client % self.0.len()]
    }

    /// Makes a call, and returns its response.
    pub async fn call(&self, client: usize, operation: &str, body: &Value) -> Result<Value> {
        Ok(serde_json::from_slice(&self.node(client).call(operation, &body.to_string()).await?)?)
    }

    /// Creates a table with the string `p` as its partition key, and if it is sorted, the number `s` as its sort key.
    /// A table that exists stays as it is.
    pub async fn create(&self, table: &str, sorted: bool, more: Value) -> Result<()> {
        let keys = &[("p", "HASH", "S"), ("s", "RANGE", "N")][..=usize::from(sorted)];
        let schema = keys.iter().map(|(name, role, _)| json!({ "AttributeName": name, "KeyType": role }));
        let types = keys.iter().map(|(name, _, kind)| json!({ "AttributeName": name, "AttributeType": kind }));
        let table = json!({
            "TableName": table, "BillingMode": "PAY_PER_REQUEST",
            "KeySchema": Value::from_iter(schema), "AttributeDefinitions": Value::from_iter(types),
        });
        let table = merged(table, more);

        let mentions = |error: &anyhow::Error, kind: &str| format!("{error:#}").contains(kind);
        // Nodes that are ready may not all have reached each other yet, or may be slow. Only a refusal is final.
        // The outer error is retried, and the inner one is not.
        let create = || async {
            match self.call(0, "CreateTable", &table).await {
                Err(error) if !mentions(&error, "status 4") => Err(error),
                Err(error) if !mentions(&error, "ResourceInUseException") => Ok(Err(error)),
                _ => Ok(Ok(())),
            }
        };
        with_retries(create).await?
    }

    /// One BatchWriteItem. It fails unless all of it is done.
    pub async fn batch(&self, client: usize, table: &str, writes: &[Value]) -> Result<()> {
        let response = self.call(client, "BatchWriteItem", &json!({ "RequestItems": { table: writes } })).await?;
        ensure!(response["UnprocessedItems"][table].is_null(), "BatchWriteItem has not written all items");
        Ok(())
    }

    /// Sends any number of writes in parallel batches, and repeats those that fail.
    pub async fn write_all(&self, table: &str, mut writes: impl Iterator<Item = Value>) -> Result<()> {
        let batches = iter::repeat_with(|| Vec::from_iter(writes.by_ref().take(BATCH)));
        let batches = stream::iter(batches.take_while(|batch| !batch.is_empty()).enumerate().map(Ok));
        let send =
            |(client, batch): (_, Vec<_>)| async move { with_retries(|| self.batch(client, table, &batch)).await };
        batches.try_for_each_concurrent(BATCHES_AT_ONCE, send).await
    }

    /// Follows the pages of a Query or a Scan until it has enough items, or all.
    pub async fn items(&self, client: usize, operation: &str, mut body: Value, enough: usize) -> Result<Vec<Value>> {
        let mut items = Vec::new();
        loop {
            let mut page = self.call(client, operation, &body).await?;
            items.extend(serde_json::from_value::<Vec<Value>>(page["Items"].take())?);
            if items.len() >= enough || page["LastEvaluatedKey"].is_null() {
                return Ok(items);
            }
            body["ExclusiveStartKey"] = page["LastEvaluatedKey"].take();
        }
    }
}

/// The members of two objects. Those of the second one win.
pub fn merged(mut object: Value, more: Value) -> Value {
    let (Value::Object(members), Value::Object(more)) = (&mut object, more) else { panic!("both are objects") };
    members.extend(more);
    object
}

/// A key of a sorted table.
pub fn sorted_key(partition: &str, number: u64) -> Value {
    json!({ "p": { "S": partition }, "s": { "N": number.to_string() } })
}

/// A write for a batch: these attributes, and the text `v`.
pub fn put(attributes: Value, text: &str) -> Value {
    json!({ "PutRequest": { "Item": merged(attributes, json!({ "v": { "S": text } })) } })
}

/// A Query for the items whose attribute has this text.
pub fn query(table: &str, attribute: &str, text: &str, more: Value) -> Value {
    let test = format!("{attribute} = :k");
    let values = json!({ ":k": { "S": text } });
    merged(json!({ "TableName": table, "KeyConditionExpression": test, "ExpressionAttributeValues": values }), more)
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncWriteExt, copy, sink},
        net::TcpListener,
    };

    use super::*;

    /// Creates a table at a node that gives these responses, one for each connection.
    async fn create(responses: &'static [Option<(u16, &str)>]) -> Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let api = Api::new([listener.local_addr()?.to_string()]);
        tokio::spawn(async move {
            for response in responses {
                let mut stream = listener.accept().await.unwrap().0;
                if let Some((status, body)) = response {
                    let head = format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}", body.len());
                    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
                    copy(&mut stream, &mut sink()).await.unwrap();
                }
            }
        });
        api.create("table", false, json!({})).await
    }

    #[tokio::test]
    async fn a_table_is_asked_for_again_until_a_node_has_it_or_refuses() {
        create(&[None, Some((500, "InternalServerError")), Some((400, "ResourceInUseException"))]).await.unwrap();
        let refused = create(&[Some((400, "ValidationException")), Some((200, "{}"))]).await.unwrap_err();
        assert!(format!("{refused:#}").contains("ValidationException"), "{refused:#}");
    }
}
