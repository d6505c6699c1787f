//! What a benchmark reads and writes: the keys of a bucket, or the items of a DynamoDB table.

use std::sync::Mutex;

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use dynamo_client::{Client, Put};
use dynamo_dynamodb_client::{DynamoDb, Error, types::TableDescription};
use dynamo_dynamodb_server::Operation;
use serde_json::{Value, json};

use crate::{
    failure::Failure,
    records::with_retries,
    tables::api::{Api, CallError},
};

/// Where the requests go.
pub enum Store {
    /// A bucket.
    Bucket(Bucket),
    /// A table whose key attributes are strings.
    Table {
        /// Knows all nodes.
        api: Box<Api>,
        /// The table.
        table: Box<TableDescription>,
        /// Whether reads are.
        is_consistent: bool,
    },
}

/// A bucket, and what the benchmark knows of its keys.
pub struct Bucket {
    /// The connected client.
    pub client: Client,
    /// The bucket's name.
    pub name: String,
    /// The R of reads. `None`: the bucket's.
    pub r: Option<u32>,
    /// The W of writes. `None`: the bucket's.
    pub w: Option<u32>,
    /// The newest context of each key. Writes without one would create siblings.
    pub contexts: Vec<Mutex<Bytes>>,
}

/// A request that has failed.
pub struct Miss {
    /// The code or type of its error.
    pub code: String,
    /// What to tell the user.
    pub failure: Failure,
}

impl From<dynamo_client::Error> for Miss {
    fn from(error: dynamo_client::Error) -> Self {
        Self { code: format!("{:?}", error.code), failure: error.into() }
    }
}

impl From<CallError> for Miss {
    fn from(error: CallError) -> Self {
        let code = if let Error::Api { name, .. } = &error.0 { name.clone() } else { "Unreachable".to_owned() };
        Self { code, failure: error.into() }
    }
}

impl Store {
    /// Reads the key with this number and text.
    pub async fn read(&self, number: usize, key: Bytes) -> Result<(), Miss> {
        match self {
            Self::Bucket(bucket) => Ok(bucket.get(number, key).await?),
            Self::Table { api, table, is_consistent } => {
                let get =
                    json!({ "TableName": table.name(), "Key": key_of(table, &key), "ConsistentRead": is_consistent });
                Ok(api.call_once(Some(rand::random::<u16>().into()), Operation::GetItem, &get).await.map(drop)?)
            }
        }
    }

    /// Returns the number of siblings.
    pub async fn write(&self, number: usize, key: Bytes, value: Bytes) -> Result<u32, Miss> {
        match self {
            Self::Bucket(bucket) => Ok(bucket.put(number, key, value).await?),
            Self::Table { api, table, .. } => Ok(api
                .call_once(Some(rand::random::<u16>().into()), Operation::PutItem, &put_of(table, &key, &value))
                .await
                .map(|_| 1)?),
        }
    }

    /// Replaces the values of an earlier run, and repeats what fails.
    pub async fn replace(&self, number: usize, key: Bytes, value: Bytes) -> Result<(), Failure> {
        match self {
            Self::Table { api, table, .. } => {
                Ok(api.call(Operation::PutItem, &put_of(table, &key, &value)).await.map(drop)?)
            }
            Self::Bucket(bucket) => {
                with_retries(|| bucket.get(number, key.clone())).await.0?;
                Ok(with_retries(|| bucket.put(number, key.clone(), value.clone())).await.0.map(drop)?)
            }
        }
    }
}

impl Bucket {
    async fn get(&self, number: usize, key: Bytes) -> Result<(), dynamo_client::Error> {
        self.remember(number, self.client.get(&self.name, key, self.r).await?.context);
        Ok(())
    }

    async fn put(&self, number: usize, key: Bytes, value: Bytes) -> Result<u32, dynamo_client::Error> {
        let context = self.contexts[number].lock().expect("no holder panics").clone();
        let written = self.client.put(Put { bucket: self.name.clone(), key, value, context, w: self.w }).await?;
        self.remember(number, written.context);
        Ok(written.siblings)
    }

    fn remember(&self, number: usize, context: Bytes) {
        // In a table the context would be a condition, and writers of one key would refuse each other.
        if !dynamo_wire::is_table_context(&context) {
            *self.contexts[number].lock().expect("no holder panics") = context;
        }
    }
}

/// The prefix keeps the benchmark's items apart from an application's.
fn key_of(table: &TableDescription, key: &[u8]) -> Value {
    table.key_with(&[format!("bench-{}", String::from_utf8_lossy(key)), "bench".to_owned()]).into()
}

fn put_of(table: &TableDescription, key: &[u8], value: &[u8]) -> Value {
    let mut item = key_of(table, key);
    item["bench"] = json!({ "B": STANDARD.encode(value) });
    json!({ "TableName": table.name(), "Item": item })
}
