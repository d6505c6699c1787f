//! Sends the load of `dynamo bench --table` to a DynamoDB table, as GetItem and PutItem.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use dynamo_dynamodb_client::{DynamoDb, Error};
use dynamo_dynamodb_http::{Api, CallError};
use dynamo_dynamodb_server::Operation;
use dynamo_load_generator::{
    RequestError,
    workload::{Store, key_name},
};
use serde_json::{Value, json};

use crate::failure::Failure;

/// The table's partition key, which is a string.
pub const PARTITION_KEY: &str = "id";

/// A table whose items the load overwrites.
pub struct TableStore {
    /// Knows all nodes.
    pub api: Api,
    pub name: String,
    pub key_bytes: usize,
    pub reads_consistently: bool,
}

impl TableStore {
    /// Writes an item before the run. Unlike a measured write, it is repeated while the cluster throttles it.
    pub async fn preload(&self, key: u64, value: Bytes) -> Result<(), Failure> {
        self.api.call(Operation::PutItem, &self.put_item(key, &value)).await?;
        Ok(())
    }

    fn key(&self, key: u64) -> Value {
        json!({ PARTITION_KEY: { "S": key_name(key, self.key_bytes) } })
    }

    fn put_item(&self, key: u64, value: &[u8]) -> Value {
        let mut item = self.key(key);
        item["value"] = json!({ "B": STANDARD.encode(value) });
        json!({ "TableName": self.name, "Item": item })
    }

    /// Makes a call once, at a random node, as through a load balancer.
    async fn call(&self, operation: Operation, parameters: &Value) -> Result<(), RequestError> {
        let node = usize::from(rand::random::<u16>());
        self.api.call_once(Some(node), operation, parameters).await.map_err(request_error)?;
        Ok(())
    }
}

impl Store for TableStore {
    async fn read(&self, key: u64) -> Result<(), RequestError> {
        let get = json!({ "TableName": self.name, "Key": self.key(key), "ConsistentRead": self.reads_consistently });
        self.call(Operation::GetItem, &get).await
    }

    async fn write(&self, _client: usize, key: u64, value: Bytes) -> Result<(), RequestError> {
        self.call(Operation::PutItem, &self.put_item(key, &value)).await
    }
}

fn request_error(error: CallError) -> RequestError {
    let code = match &error.0 {
        Error::Api { name, .. } => name.clone(),
        _ => "Unreachable".to_owned(),
    };
    RequestError { code, message: Failure::from(error).message().to_owned() }
}
