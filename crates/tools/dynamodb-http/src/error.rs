//! Converts between the errors of the typed client and the failures of a command.

use std::borrow::Borrow;

use dynamo_dynamodb_client::Error;
use dynamo_terminal::{
    failure::{Exit, Failure},
    hints,
};

/// Why a call has failed. As a [`Failure`], it gets an exit code and the advice for our own clusters.
#[derive(Debug)]
pub struct CallError(pub Error);

impl CallError {
    /// Whether it is this error of the API.
    pub fn is(&self, error: &str) -> bool {
        self.0.is(error)
    }
}

impl From<Error> for CallError {
    fn from(error: Error) -> Self {
        Self(error)
    }
}

impl Borrow<Error> for CallError {
    fn borrow(&self) -> &Error {
        &self.0
    }
}

impl From<CallError> for Failure {
    fn from(CallError(error): CallError) -> Self {
        match error {
            Error::Differs(why) => Self::general(why),
            _ if error.is("ConditionalCheckFailedException") || error.is("DuplicateItemException") => {
                Self::Message(Exit::ConditionFailed, format!("{error}. Nothing was changed"))
            }
            _ if error.is_not_found() => {
                Self::usage(format!("{error}. `{} table list` shows the tables", hints::program()))
            }
            _ if error.is_wrong_key() => Self::usage(format!(
                "{error}. Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to an access key of this cluster"
            )),
            _ if error.is_expired() => Self::unavailable(format!("{error}. Renew the credentials")),
            _ if error.is_throttled() || error.is_unsure() => Self::unavailable(error.to_string()),
            _ => Self::usage(error.to_string()),
        }
    }
}

/// Gives an error of the typed client its exit code and its advice.
pub fn failure(error: Error) -> Failure {
    CallError(error).into()
}

/// For a failure that keeps a call from being sent.
pub fn unsent(failure: Failure) -> Error {
    match failure {
        Failure::Message(Exit::Unavailable, why) => Error::Unavailable(why),
        failure => Error::Usage(failure.message().to_owned()),
    }
}

/// The text of the innermost error. The outer errors of the HTTP client only say that a request has failed.
pub fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}
