//! The size of a request, and the errors of a request that meets a limit.

use dynamo_bucket_requests::Refused;
use dynamo_dynamodb_server::ApiError;

use crate::{front::Refusal, net::budget::Overrun};

/// DynamoDB's limit for a request.
pub(super) const BYTES_MAX: usize = 16 << 20;

impl From<Overrun> for ApiError {
    fn from(overrun: Overrun) -> Self {
        match overrun {
            Overrun::Size => Self::too_large(),
            Overrun::Time => Self::unavailable(
                "the request's body did not arrive in time (dynamodb.transfer_ms): nothing was read or written; send \
                 it again",
            ),
            Overrun::Framing => Self::validation(
                "the request's body is cut off or is not valid HTTP: nothing was read or written; send it again",
            ),
            Overrun::Memory => Self::throttling(
                "the node's memory for requests is in use (dynamodb.memory_mib): nothing was read or written; try \
                 again later",
            ),
        }
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        let kind = match refusal {
            Refusal::Denied(_) => Self::forbidden,
            Refusal::Overloaded => Self::throttling,
            Refusal::Stopping => Self::unavailable,
        };
        kind(Refused::from(refusal).message)
    }
}
