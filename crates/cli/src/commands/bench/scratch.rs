//! The bucket or table that one run of `dynamo bench` writes to. It is created for the run, so the run touches no data
//! of users. It is deleted however the run ends, except by `kill -9`.

use std::time::Duration;

use dynamo_client::{Client, Code};
use dynamo_dynamodb_client::DynamoDb;
use dynamo_dynamodb_http::Api;
use dynamo_dynamodb_server::Operation;
use dynamo_process::signals::Stop;
use dynamo_wire::v1;
use serde_json::json;

use super::table::PARTITION_KEY;
use crate::{
    commands::bucket_delete,
    failure::{Exit, Failure},
    tables::find::ApiEndpoint,
    timeout::Timeout,
};

/// Deleting a bucket needs all nodes. This outlasts a node's restart.
const DELETION_TIMEOUT: Timeout = Timeout { patience: Duration::from_secs(30) };

/// A name that nothing else has. It is random, so that several runs can share a cluster.
pub fn new_name() -> String {
    format!("bench-{:016x}", rand::random::<u64>())
}

/// A bucket or a table with a name from [`new_name`].
pub enum Scratch<'a> {
    Bucket { client: &'a Client, bucket: v1::Bucket },
    Table { api: &'a Api, name: &'a str },
}

impl Scratch<'_> {
    /// Creates the bucket or table, awaits the measurement, and deletes it again. A signal ends the measurement early.
    pub async fn run(
        &self,
        endpoint: &ApiEndpoint,
        measurement: impl Future<Output = Result<(), Failure>>,
    ) -> Result<(), Failure> {
        // From here on, a signal does not end the process before the deletion.
        let mut signals = Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?;

        // A signal does not interrupt the creation, because that could then overtake the deletion.
        let measured = match self.create().await {
            Ok(()) => tokio::select! {
                measured = measurement => measured,
                _ = signals.received() => Err(Failure::unavailable("stopped before the measurement had ended")),
            },
            Err(refusal @ Failure::Message(Exit::Usage, _)) => {
                let kind = self.kind();
                return Err(refusal.and(&format!("Nothing was written: the benchmark has to create its own {kind}")));
            }
            // The creation may have happened all the same.
            Err(failure) => Err(failure),
        };

        let deleted = tokio::select! {
            deleted = self.delete() => deleted,
            _ = signals.received() => Err(Failure::unavailable("stopped during the deletion")),
        };
        let Err(failure) = deleted else { return measured };
        if let Err(earlier) = measured {
            let _ = earlier.report();
        }
        let kind = self.kind();
        let name = self.name();
        let command = endpoint.command(&format!("{kind} delete {name} --yes"));
        Err(failure.and(&format!("The benchmark's {kind} {name} may be left. Delete it with\n  {command}")))
    }

    fn kind(&self) -> &'static str {
        match self {
            Self::Bucket { .. } => "bucket",
            Self::Table { .. } => "table",
        }
    }

    fn name(&self) -> &str {
        match self {
            Self::Bucket { bucket, .. } => &bucket.name,
            Self::Table { name, .. } => name,
        }
    }

    async fn create(&self) -> Result<(), Failure> {
        match self {
            Self::Bucket { client, bucket } => {
                client.create_bucket(bucket.clone()).await?;
            }
            Self::Table { api, name } => {
                let definition = json!({
                    "TableName": name,
                    "BillingMode": "PAY_PER_REQUEST",
                    "KeySchema": [{ "AttributeName": PARTITION_KEY, "KeyType": "HASH" }],
                    "AttributeDefinitions": [{ "AttributeName": PARTITION_KEY, "AttributeType": "S" }],
                });
                api.call(Operation::CreateTable, &definition).await?;
            }
        }
        Ok(())
    }

    /// Also succeeds if there is nothing to delete.
    async fn delete(&self) -> Result<(), Failure> {
        match self {
            Self::Bucket { client, bucket } => {
                match bucket_delete::delete_unasked(client, &bucket.name, DELETION_TIMEOUT).await {
                    Err(error) if error.code != Code::UnknownBucket => Err(error.into()),
                    _ => Ok(()),
                }
            }
            Self::Table { api, name } => match api.call(Operation::DeleteTable, &json!({ "TableName": name })).await {
                Err(error) if !error.0.is_not_found() => Err(error.into()),
                _ => Ok(()),
            },
        }
    }
}
