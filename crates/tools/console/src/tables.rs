//! Signs the pages' calls of the DynamoDB API with the user's access key, and passes them on. So a page never has the
//! secret, and the port need not allow its origin.

use dynamo_dynamodb_client::DynamoDb;
use dynamo_dynamodb_http::{Api, client, only_reads};
use dynamo_dynamodb_server::Operation;
use dynamo_table_admin::truncate::truncate;
use dynamo_terminal::{failure::Failure, progress::Progress};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Mutex;

use crate::Source;

/// What the pages need.
const OPERATIONS: [Operation; 16] = [
    Operation::ListTables,
    Operation::DescribeTable,
    Operation::DescribeTimeToLive,
    Operation::DescribeContinuousBackups,
    Operation::ListTagsOfResource,
    Operation::GetItem,
    Operation::Query,
    Operation::Scan,
    Operation::PutItem,
    Operation::UpdateItem,
    Operation::DeleteItem,
    Operation::ExecuteStatement,
    Operation::CreateTable,
    Operation::UpdateTable,
    Operation::DeleteTable,
    Operation::UpdateTimeToLive,
];

#[derive(Deserialize)]
pub struct TableCall {
    operation: String,
    /// The node gets these as they were parsed here, so a repeated key can't mean something else to it.
    parameters: Value,
}

impl TableCall {
    fn operation(&self) -> Option<Operation> {
        OPERATIONS.into_iter().find(|known| known.name() == self.operation)
    }

    pub fn only_reads(&self) -> bool {
        self.operation().is_some_and(|operation| only_reads(operation, &self.parameters))
    }
}

/// Its client changes with the nodes of a local cluster.
#[derive(Default)]
pub struct Tables(Mutex<Option<Api>>);

impl Tables {
    /// Returns the API's response, which may be one of its errors.
    pub async fn pass_on(&self, call: TableCall, source: &Source) -> Result<Value, Failure> {
        let operation =
            call.operation().ok_or_else(|| Failure::usage("the console lacks this operation: nothing was done"))?;
        Ok(self.api(source).await?.raw_response(None, operation, &call.parameters).await?)
    }

    /// Returns the number of deleted items.
    pub async fn truncate(&self, table: &str, source: &Source) -> Result<u64, Failure> {
        let api = self.api(source).await?;
        let silent = Progress::default();
        truncate(&client(&api, &silent), &api.describe_table(table).await?, &silent).await
    }

    async fn api(&self, source: &Source) -> Result<Api, Failure> {
        if let Source::Tables { api, .. } = source {
            return Ok(api.clone());
        }
        let urls = source.dynamodb()?;
        let mut known = self.0.lock().await;
        Ok(match known.as_ref().filter(|api| api.urls().eq(&urls)) {
            Some(api) => api.clone(),
            None => known.insert(Api::new(&urls, source.config()?.tls.as_ref())?).clone(),
        })
    }
}
