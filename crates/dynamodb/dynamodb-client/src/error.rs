//! Why a call has failed, or a job that is made of calls, such as a copy.

use dynamo_text::escape_controls;

const THROTTLED: [&str; 3] = ["ThrottlingException", "ProvisionedThroughputExceededException", "RequestLimitExceeded"];
const BROKEN: [&str; 3] = ["InternalServerError", "InternalFailure", "ServiceUnavailable"];
const CONFLICTS: [&str; 4] = [
    "LimitExceededException",
    "TransactionConflictException",
    "ReplicatedWriteConflictException",
    "ContinuousBackupsUnavailableException",
];
const EXPIRED: [&str; 2] = ["ExpiredTokenException", "ExpiredToken"];
const WRONG_KEY: [&str; 2] = ["UnrecognizedClientException", "InvalidSignatureException"];

/// The result of this crate's functions.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A failure, with a message for users.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The server has answered with an error of the API.
    #[error("{}", escape_controls(message.trim_end_matches('.')))]
    Api {
        /// Such as `ValidationException`.
        name: String,
        /// As the server has sent it.
        message: String,
    },
    /// The same command fails again.
    #[error("{0}")]
    Usage(String),
    /// The same command may succeed later. A call may or may not have taken effect.
    #[error("{0}")]
    Unavailable(String),
    /// The data is not as it should be.
    #[error("{0}")]
    Differs(String),
}

impl Error {
    /// Whether it is this error of the API.
    pub fn is(&self, error: &str) -> bool {
        self.is_any(&[error])
    }

    fn is_any(&self, errors: &[&str]) -> bool {
        matches!(self, Self::Api { name, .. } if errors.contains(&name.as_str()))
    }

    /// Whether the table, stream or shard does not exist.
    pub fn is_not_found(&self) -> bool {
        self.is("ResourceNotFoundException")
    }

    /// Whether the server has refused the call because of a rate.
    pub fn is_throttled(&self) -> bool {
        self.is_any(&THROTTLED)
    }

    /// Whether the server has reported a failure of its own.
    pub fn is_server_error(&self) -> bool {
        self.is_any(&BROKEN)
    }

    /// Whether the call may have taken effect, or still may.
    pub fn is_unsure(&self) -> bool {
        self.is_server_error() || matches!(self, Self::Unavailable(_))
    }

    /// Whether the credentials have expired.
    pub fn is_expired(&self) -> bool {
        self.is_any(&EXPIRED)
    }

    /// Whether the server does not accept the access key.
    pub fn is_wrong_key(&self) -> bool {
        self.is_any(&WRONG_KEY)
    }

    /// Whether the same call may succeed later.
    pub fn is_transient(&self) -> bool {
        self.is_unsure() || self.is_throttled() || self.is_any(&CONFLICTS)
    }

    /// Adds what has happened to the data, or what to do. The result is no longer an error of the API.
    #[must_use]
    pub fn and(self, more: &str) -> Self {
        self.reword(|message| format!("{}. {more}", message.trim_end_matches('.')))
    }

    /// Changes the message. The result is no longer an error of the API.
    #[must_use]
    pub fn reword(self, change: impl FnOnce(&str) -> String) -> Self {
        let message = change(&self.to_string());
        match self {
            Self::Differs(_) => Self::Differs(message),
            _ if self.is_transient() || self.is_expired() => Self::Unavailable(message),
            _ => Self::Usage(message),
        }
    }
}
