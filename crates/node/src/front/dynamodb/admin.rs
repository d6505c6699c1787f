//! Lets administrators manage tables over gRPC, see which access keys are loaded, and ask what these may do
//! (`dynamodb_admin.proto`). The operator uses this, so it needs no access key of its own.

use std::sync::Arc;

use dynamo_admission::Intent;
use dynamo_bucket_requests::Refused;
use dynamo_credentials::{EntryKind, check::Question};
use dynamo_dynamodb_server::{ApiError, CallEnvironment, Operation, recovery::is_archiver_silent};
use dynamo_wire::v1::{
    AccessKeyRights, CheckPolicyRequest, CheckPolicyResponse, DescribeArchiverRequest, DescribeArchiverResponse,
    DynamoDbCallRequest, DynamoDbCallResponse, DynamoDbError, ErrorCode, ListAccessKeysRequest, ListAccessKeysResponse,
    SuspendRequest, SuspendResponse, dynamo_db_admin_server::DynamoDbAdmin, dynamo_db_call_response,
};
use tonic::{Request, Response, Status};

use super::Port;
use crate::{
    dynamodb::NodeApi,
    front::{self, Principal, grpc::admitted},
    requests::reply::status,
};

/// The operations that this service runs. They need no share of the port's memory.
const OPERATIONS: [Operation; 16] = [
    Operation::CreateTable,
    Operation::DescribeTable,
    Operation::UpdateTable,
    Operation::DeleteTable,
    Operation::UpdateTimeToLive,
    Operation::DescribeTimeToLive,
    Operation::TagResource,
    Operation::UntagResource,
    Operation::ListTagsOfResource,
    Operation::DescribeContinuousBackups,
    Operation::UpdateContinuousBackups,
    Operation::GetResourcePolicy,
    Operation::PutResourcePolicy,
    Operation::DeleteResourcePolicy,
    Operation::ListTables,
    Operation::GetItem,
];

/// The longest suspension, so that the port opens again if the operator is gone.
const SUSPENDED_S_MAX: u32 = 60;

/// Serves `dynamo.v1.DynamoDbAdmin`.
pub struct DynamoDbAdminService {
    /// Runs the calls.
    pub api: Arc<NodeApi>,
    /// The port with the access keys, if the node has one.
    pub port: Option<Arc<Port>>,
}

impl DynamoDbAdminService {
    async fn run(&self, principal: &Arc<Principal>, operation: Operation, json: String) -> Result<String, ApiError> {
        if !self.api.is_serving() {
            return Err(ApiError::unavailable(
                "the node is starting or stopping: nothing was changed; ask another one",
            ));
        }
        let (kind, dataset) = operation.preview(json.as_bytes());
        let intent = Intent::new(operation.name(), kind, dataset);
        let permit = front::admit(&self.api.node, principal, intent).await?;

        let site = dynamo_dynamodb_server::regions::site(&self.api.background()).await?;
        let setting = CallEnvironment::of_region(site.as_ref().map_or("us-east-1", |site| &site.region));
        let outcome = self.api.call(&permit, operation, json.into(), &setting).await;
        outcome.result.map(|json| String::from_utf8_lossy(&json).into_owned())
    }
}

/// Clients take a status without our code for a lost node.
fn invalid(why: impl Into<String>) -> Status {
    status(Refused::new(ErrorCode::InvalidArgument, why))
}

/// Whether a call is about the table in which a trigger keeps its state.
fn names_table_of_triggers(json: &str) -> bool {
    let Ok(call) = serde_json::from_str::<serde_json::Value>(json) else { return false };
    call["TableName"].as_str().is_some_and(|name| name.ends_with(dynamo_wire::TRIGGERS_SUFFIX))
}

#[tonic::async_trait]
impl DynamoDbAdmin for DynamoDbAdminService {
    async fn call(&self, request: Request<DynamoDbCallRequest>) -> Result<Response<DynamoDbCallResponse>, Status> {
        let (permit, DynamoDbCallRequest { operation, json }) = admitted(request);
        let Some(operation) = OPERATIONS.into_iter().find(|known| known.name() == operation) else {
            let known = OPERATIONS.map(Operation::name).join(", ");
            return Err(invalid(format!("nothing was done: the operation must be one of {known}")));
        };
        if operation == Operation::GetItem && !names_table_of_triggers(&json) {
            return Err(invalid("nothing was done: GetItem reads only the tables of triggers here"));
        }
        let result = match self.run(permit.principal(), operation, json).await {
            Ok(json) => dynamo_db_call_response::Result::Json(json),
            Err(error) => dynamo_db_call_response::Result::Error(DynamoDbError {
                name: error.name().to_owned(),
                message: error.message().to_owned(),
                may_pass: error.is_retryable(),
            }),
        };
        Ok(Response::new(DynamoDbCallResponse { result: Some(result) }))
    }

    async fn list_access_keys(
        &self,
        _: Request<ListAccessKeysRequest>,
    ) -> Result<Response<ListAccessKeysResponse>, Status> {
        let mut response = ListAccessKeysResponse::default();
        for entry in self.api.node.front.directory.load().entries() {
            response.revisions.extend(entry.revision.clone());
            let EntryKind::Key(key, lists) = &entry.kind else { continue };
            response.keys.push(AccessKeyRights {
                id: key.id.clone(),
                read: lists.read.clone(),
                write: lists.write.clone(),
                manage: lists.manage.clone(),
                read_units: key.caller.read_units.unwrap_or_default(),
                write_units: key.caller.write_units.unwrap_or_default(),
                export_to: key.caller.rights.export_to.clone(),
                import_from: key.caller.rights.import_from.clone(),
            });
        }
        Ok(Response::new(response))
    }

    async fn check_policy(
        &self,
        request: Request<CheckPolicyRequest>,
    ) -> Result<Response<CheckPolicyResponse>, Status> {
        let CheckPolicyRequest { caller, tags, session_policy, action, resource, context } = request.into_inner();
        let context = Vec::from_iter(context.into_iter().map(|pair| (pair.key, pair.value)));
        let question = Question::new(&action, &resource, &context).map_err(invalid)?;
        let directory = self.api.node.front.directory.load_full();
        let session_policy = (!session_policy.is_empty()).then_some(session_policy.as_str());
        let identity = directory.identity(&caller, &Vec::from_iter(tags), session_policy).map_err(invalid)?;

        let verdict = match question.table_path() {
            Some(path) => {
                let backend = self.api.background();
                let judged = self.api.api().with_resource(&backend, path, |resource, attached| {
                    question.judge_in(resource.region, &identity, attached)
                });
                judged.await.map_err(|error| match error.is_retryable() {
                    true => status(Refused::new(ErrorCode::NotReady, error.message())),
                    false => invalid(error.message()),
                })?
            }
            None => question.judge(&identity, Some(&directory)),
        };
        Ok(Response::new(CheckPolicyResponse { allowed: verdict.is_allowed, reason: verdict.reason }))
    }

    async fn suspend(&self, request: Request<SuspendRequest>) -> Result<Response<SuspendResponse>, Status> {
        let (permit, SuspendRequest { seconds }) = admitted(request);
        permit.note_change(format!("{seconds} s"));
        if let Some(port) = &self.port {
            port.suspend(seconds.min(SUSPENDED_S_MAX));
        }
        Ok(Response::new(SuspendResponse {}))
    }

    async fn describe_archiver(
        &self,
        request: Request<DescribeArchiverRequest>,
    ) -> Result<Response<DescribeArchiverResponse>, Status> {
        let (_permit, DescribeArchiverRequest { all_tables }) = admitted(request);
        let silent = is_archiver_silent(self.api.database(), &self.api.background(), all_tables).await;
        let silent = silent.map_err(|error| Status::unavailable(error.message()))?;
        Ok(Response::new(DescribeArchiverResponse { silent }))
    }
}
