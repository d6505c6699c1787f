//! Answers the calls of DynamoDB Streams on the clients' port, for `dynamo watch`.

use std::time::Duration;

use dynamo_bucket_requests::Refused;
use dynamo_dynamodb_server::{CallEnvironment, Operation};
use dynamo_wire::v1::{ReadStreamRequest, ReadStreamResponse};

use super::{NodeRecords, datasets::api_refusal, invalid};
use crate::front::Permit;

/// The region in ARNs. It is the one that AWS's own tools know for a local database.
const REGION: &str = "ddblocal";

impl NodeRecords {
    pub(super) async fn read_stream(
        &self,
        permit: &Permit,
        request: ReadStreamRequest,
    ) -> Result<ReadStreamResponse, Refused> {
        self.check_serving()?;
        let operation = Operation::from_target(&format!("DynamoDBStreams_20120810.{}", request.operation));
        let operation = operation.map_err(|_| invalid("streams have no such operation", "upgrade the node"))?;
        let timeout = Duration::from_micros(self.node.requests.settings.deadline_us);
        let _memory = self.node.memory.wait_for_request(operation.memory_bytes(&request.parameters), timeout).await?;
        match self
            .dynamodb
            .call(permit, operation, request.parameters, &CallEnvironment::of_region(REGION))
            .await
            .result
        {
            Ok(response) => Ok(ReadStreamResponse { answer: response, ..ReadStreamResponse::default() }),
            Err(error) if error.is_retryable() => Err(api_refusal(error)),
            Err(error) => {
                let message = error.message().to_owned();
                Ok(ReadStreamResponse { error: error.name().to_owned(), message, ..ReadStreamResponse::default() })
            }
        }
    }
}
