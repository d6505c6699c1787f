//! The errors of the HTTP API. Only the status 500 leaves open whether a write has happened, so a proxy may repeat a
//! request after a 503.

use std::fmt::Display;

use dynamo_bucket_requests::Refused;
use dynamo_wire::v1::ErrorCode;
use http::StatusCode;
use serde_json::{Value, json};

use crate::front::Refusal;

/// An error, with the HTTP status that stands for it.
pub(super) struct Problem {
    pub status: StatusCode,
    pub refused: Refused,
    /// For the header `Allow`.
    pub methods: Option<&'static str>,
}

impl Problem {
    /// A refusal of a request that was not begun.
    pub fn new(code: ErrorCode, what: impl Display, advice: &str) -> Self {
        Refused::new(code, format!("{what}: nothing was read or written; {advice}")).into()
    }

    pub fn invalid(what: impl Display, advice: &str) -> Self {
        Self::new(ErrorCode::InvalidArgument, what, advice)
    }

    pub fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    pub fn document(&self) -> Value {
        let Refused { code, message } = &self.refused;
        json!({ "code": code.as_str_name().trim_start_matches("ERROR_CODE_"), "message": message })
    }
}

impl From<Refused> for Problem {
    fn from(refused: Refused) -> Self {
        let status = match refused.code {
            ErrorCode::InvalidArgument | ErrorCode::BadContext => StatusCode::BAD_REQUEST,
            ErrorCode::NotAllowed => StatusCode::FORBIDDEN,
            ErrorCode::UnknownBucket => StatusCode::NOT_FOUND,
            ErrorCode::TooManySiblings | ErrorCode::BucketConflict | ErrorCode::OtherCluster => StatusCode::CONFLICT,
            ErrorCode::NotEnoughReplicas | ErrorCode::NotReady | ErrorCode::Overloaded | ErrorCode::DiskFull => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            ErrorCode::MayBeWritten | ErrorCode::CoordinatorLost | ErrorCode::Internal | ErrorCode::Unspecified => {
                StatusCode::INTERNAL_SERVER_ERROR
            }
        };
        Self { status, refused, methods: None }
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let lacks_credentials = refusal.lacks_credentials();
        let problem = Self::from(Refused::from(refusal));
        if lacks_credentials { problem.with_status(StatusCode::UNAUTHORIZED) } else { problem }
    }
}
