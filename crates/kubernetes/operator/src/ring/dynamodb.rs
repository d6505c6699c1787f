//! Asks nodes about the tables and the access keys of the DynamoDB API.

use std::{collections::BTreeMap, time::Duration};

use dynamo_dynamodb_server::regions::RegionStatus;
use dynamo_operator_planner::PodId;
use dynamo_wire::v1::{
    DescribeArchiverRequest, DynamoDbCallRequest, DynamoDbError, ListAccessKeysRequest, ListAccessKeysResponse,
    ListTasksRequest, RegionMessage, SuspendRequest, dynamo_db_admin_client::DynamoDbAdminClient,
    dynamo_db_call_response, regions_client::RegionsClient, tasks_client::TasksClient,
};
use futures_util::future::join_all;
use serde_json::Value;
use tokio::time::timeout;
use tonic::{Response, Status};

use super::{Nodes, RESPONSE_BYTES, link::Target};

/// The timeout of a call. The first table of a cluster takes some seconds.
const CALL: Duration = Duration::from_secs(10);
/// The timeout of a request that a node answers from its memory, or that must not hold up a reconcile.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a suspension of the API lasts unless the operator renews it.
const SUSPENDED_S: u32 = 30;

/// Why a call has no response.
#[derive(Debug, Clone, PartialEq)]
pub enum CallError {
    /// The API's own error.
    Api(DynamoDbError),
    /// The node was not reached, or did not answer in time. The call may have been made.
    Unanswered(String),
}

impl Nodes<'_> {
    /// Makes one call of the DynamoDB API through one node. The next call goes to another one.
    ///
    /// # Errors
    /// The call has failed.
    pub async fn call(&self, operation: &str, parameters: &Value) -> Result<Value, CallError> {
        let target = self.next_target()?;
        let request = DynamoDbCallRequest { operation: operation.to_owned(), json: parameters.to_string() };
        let mut client = DynamoDbAdminClient::new(self.connection(target));
        match self.await_response(target, CALL, client.call(request)).await?.result {
            Some(dynamo_db_call_response::Result::Json(json)) => serde_json::from_str(&json).ok(),
            Some(dynamo_db_call_response::Result::Error(error)) => return Err(CallError::Api(error)),
            None => None,
        }
        .ok_or_else(|| CallError::Unanswered(format!("the answer of {} can't be read", target.pod)))
    }

    /// What the cluster knows about its regions.
    ///
    /// # Errors
    /// No node answers.
    pub async fn regions(&self) -> Result<RegionStatus, CallError> {
        let target = self.next_target()?;
        let mut client = RegionsClient::new(self.connection(target)).max_decoding_message_size(RESPONSE_BYTES);
        let response = self.await_response(target, QUERY_TIMEOUT, client.describe(RegionMessage::default())).await?;
        serde_json::from_slice(&response.body)
            .map_err(|why| CallError::Unanswered(format!("the answer about regions can't be read: {why}")))
    }

    /// Whether an archiver has work, and reports no progress.
    ///
    /// # Errors
    /// No node answers.
    pub async fn is_archiver_silent(&self, all_tables: bool) -> Result<bool, CallError> {
        let target = self.next_target()?;
        let mut client = DynamoDbAdminClient::new(self.connection(target));
        let request = client.describe_archiver(DescribeArchiverRequest { all_tables });
        Ok(self.await_response(target, QUERY_TIMEOUT, request).await?.silent)
    }

    fn next_target(&self) -> Result<&Target, CallError> {
        self.order().first().copied().ok_or_else(|| CallError::Unanswered("the cluster has no pod".to_owned()))
    }

    /// The access keys and the other entries that each node has loaded.
    pub async fn access_keys(&self) -> BTreeMap<PodId, Result<ListAccessKeysResponse, CallError>> {
        let request = async |target: &Target| {
            let mut client =
                DynamoDbAdminClient::new(self.connection(target)).max_decoding_message_size(RESPONSE_BYTES);
            let response =
                self.await_response(target, QUERY_TIMEOUT, client.list_access_keys(ListAccessKeysRequest {})).await;
            (target.pod.clone(), response)
        };
        join_all(self.targets.iter().map(request)).await.into_iter().collect()
    }

    /// Makes the nodes refuse the calls of clients for a while.
    pub async fn suspend_api(&self) {
        let request = async |target: &Target| {
            let mut client = DynamoDbAdminClient::new(self.connection(target));
            let response = self
                .await_response(target, QUERY_TIMEOUT, client.suspend(SuspendRequest { seconds: SUSPENDED_S }))
                .await;
            if let Err(CallError::Unanswered(why)) = response {
                tracing::warn!("a node may still take writes that the archiver misses: {why}");
            }
        };
        join_all(self.targets.iter().map(request)).await;
    }

    /// How many items the nodes that answer have still to copy into a table's new indexes.
    pub async fn left_to_fill(&self, table: &str) -> u64 {
        let request = async |target: &Target| {
            let mut client = TasksClient::new(self.connection(target)).max_decoding_message_size(RESPONSE_BYTES);
            self.await_response(target, QUERY_TIMEOUT, client.list(ListTasksRequest {})).await
        };
        let tasks =
            join_all(self.targets.iter().map(request)).await.into_iter().flatten().flat_map(|response| response.tasks);
        tasks.filter(|task| task.kind == "index-fill" && task.table == table).map(|task| task.left).sum()
    }

    /// Waits for a node's response, and drops its connection if that may be broken.
    async fn await_response<T>(
        &self,
        target: &Target,
        time_limit: Duration,
        request: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, CallError> {
        match timeout(time_limit, request).await.unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time")))
        {
            Ok(response) => Ok(response.into_inner()),
            Err(status) => {
                self.failed(target, &status);
                Err(CallError::Unanswered(format!("{}: {}", target.pod, status.message())))
            }
        }
    }
}
