//! The stores as the load generator sees them. To add a store, write a module here that implements [`Driver`], add an
//! arm to [`Connected`], and start and stop the store in `stores`.

pub mod cassandra;
pub mod dynamodb;
pub mod etcd;
pub mod grpc;
pub mod ours;

use anyhow::Result;
use bytes::Bytes;
use dynamo_load_generator::{RequestError, Tally};

use self::{
    dynamodb::{Calls, http::Refusal},
    ours::Bucket,
};
use crate::workload::Driver;

/// How the load reaches this project's store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Interface {
    /// The client library.
    Client(Bucket),
    /// The DynamoDB API.
    Api(Calls),
}

impl Default for Interface {
    fn default() -> Self {
        Self::Client(Bucket::Default)
    }
}

impl Interface {
    /// Plain gets and puts, of the DynamoDB API or of the default bucket.
    pub fn plain(is_api: bool) -> Self {
        if is_api { Self::Api(Calls::Plain) } else { Self::default() }
    }

    /// The store's name in the rows.
    pub fn store(self) -> &'static str {
        match self {
            Self::Client(Bucket::Default) => "dynamo",
            Self::Client(Bucket::Strict) => "dynamo-strict",
            Self::Client(Bucket::Table) => "dynamo-table",
            Self::Api(Calls::Plain) => "dynamo-api",
            Self::Api(Calls::Conditional) => "dynamo-api-conditional",
            Self::Api(Calls::Query) => "dynamo-api-query",
        }
    }
}

/// A connection to one of the stores.
#[derive(Clone)]
pub enum Connected {
    /// This project's store.
    Ours(ours::Ours),
    /// The same, through the DynamoDB API.
    DynamoDb(dynamodb::DynamoDb),
    /// The same, through the gRPC calls of one node.
    Grpc(grpc::Grpc),
    /// Apache Cassandra.
    Cassandra(cassandra::Cassandra),
    /// etcd.
    Etcd(etcd::Etcd),
}

impl Connected {
    /// Creates the bucket or the table, if connecting has not done that.
    ///
    /// # Errors
    /// The store refuses.
    pub async fn create(&self) -> Result<()> {
        match self {
            Self::Ours(driver) => driver.create().await,
            Self::DynamoDb(driver) => driver.create().await,
            Self::Grpc(_) | Self::Cassandra(_) | Self::Etcd(_) => Ok(()),
        }
    }

    /// All versions of a key.
    ///
    /// # Errors
    /// The key can't be read.
    pub async fn siblings(&self, client: usize, key: u64) -> Result<Vec<Bytes>> {
        match self {
            Self::Ours(driver) => driver.siblings(key).await,
            Self::DynamoDb(driver) => driver.get_item(client, key).await,
            Self::Grpc(driver) => driver.siblings(key).await,
            Self::Etcd(driver) => driver.value(client, key).await.map(Vec::from_iter),
            Self::Cassandra(_) => unreachable!("Cassandra is not checked for lost writes"),
        }
    }
}

impl Driver for Connected {
    async fn get(&self, client: usize, key: u64) -> Result<Option<usize>> {
        match self {
            Self::Ours(driver) => driver.get(client, key).await,
            Self::DynamoDb(driver) => driver.get(client, key).await,
            Self::Grpc(driver) => driver.get(client, key).await,
            Self::Cassandra(driver) => driver.get(client, key).await,
            Self::Etcd(driver) => driver.get(client, key).await,
        }
    }

    async fn put(&self, client: usize, key: u64, value: Bytes) -> Result<()> {
        match self {
            Self::Ours(driver) => driver.put(client, key, value).await,
            Self::DynamoDb(driver) => driver.put(client, key, value).await,
            Self::Grpc(driver) => driver.put(client, key, value).await,
            Self::Cassandra(driver) => driver.put(client, key, value).await,
            Self::Etcd(driver) => driver.put(client, key, value).await,
        }
    }
}

/// The error of a driver, with the code that the store gave it.
pub fn request_error(error: anyhow::Error) -> RequestError {
    let code = if let Some(refusal) = error.downcast_ref::<Refusal>() {
        refusal.code()
    } else if let Some(status) = error.downcast_ref::<tonic::Status>() {
        // Our nodes have finer codes than gRPC.
        let ours = status.metadata().get(dynamo_wire::CODE_METADATA).and_then(|code| code.to_str().ok());
        ours.map_or_else(|| format!("{:?}", status.code()), str::to_owned)
    } else {
        return RequestError::other(error);
    };
    RequestError { code, message: format!("{error:#}") }
}

/// The requests whose code of [`request_error`] means that the store was too busy, and has done nothing.
pub fn throttled(tally: &Tally) -> u64 {
    let codes = ["400 ThrottlingException", "ERROR_CODE_OVERLOADED", "ResourceExhausted"];
    codes.into_iter().filter_map(|code| tally.failed_by_code.get(code)).sum()
}
