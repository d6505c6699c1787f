//! Errors of requests: a code for programs, and a message for users.

use std::fmt;

use dynamo_wire::{CODE_METADATA, v1::ErrorCode};
use tonic::Status;

use crate::connect::untrusted;

/// Why a request failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Code {
    /// The key, the value, R or W is outside its limits. Nothing was written.
    InvalidArgument,
    /// No such bucket. Nothing was written.
    UnknownBucket,
    /// The context does not belong to this key, or the item of a table has changed since. Nothing was written.
    BadContext,
    /// Fewer than R or W replicas answered. A write may become visible later.
    NotEnoughReplicas,
    /// No space. Nothing was written.
    DiskFull,
    /// A queue is full. Nothing was written.
    Overloaded,
    /// The key has too many siblings. Nothing was written.
    TooManySiblings,
    /// The node is starting or stopping. Nothing was written.
    NotReady,
    /// The bucket exists with other settings. Nothing was changed.
    BucketConflict,
    /// The coordinator was lost: a write may or may not have happened.
    CoordinatorLost,
    /// A defect, or a damaged disk.
    Internal,
    /// No node could be reached. Nothing was written.
    Unreachable,
    /// The endpoint is no address, no node of a Dynamo cluster, or a node of another cluster than the client's.
    /// Nothing was written.
    BadEndpoint,
    /// No answer in time: a write may or may not have happened.
    Timeout,
    /// A change of the ring does not fit the ring as it is. Nothing was changed.
    RingConflict,
    /// No node has this name. Nothing was changed.
    UnknownNode,
    /// The node does not know this client, or its credentials do not allow the request. Nothing was written.
    NotAllowed,
    /// The TLS handshake failed, because one side does not accept the other's certificate. Nothing was written.
    Untrusted,
    /// The client's credentials or its trusted authorities can't be read. Nothing was written.
    BadCredentials,
    /// No majority of the members answers, or the node in question does not. A ring change may or may not have been
    /// made.
    NoMajority,
}

/// A failed request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error {
    /// The code, for programs.
    pub code: Code,
    /// What failed, what happened to the data, and what to do.
    pub message: String,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

impl Error {
    /// An error with its sentence.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    /// Whether another attempt may succeed. A write may still have happened: check [`Error::may_have_happened`] before
    /// you try again.
    pub fn is_transient(&self) -> bool {
        matches!(
            self.code,
            Code::NotReady
                | Code::Overloaded
                | Code::CoordinatorLost
                | Code::Timeout
                | Code::Unreachable
                | Code::DiskFull
                | Code::NotEnoughReplicas
                | Code::NoMajority
        )
    }

    /// Whether a write may have happened, or may become visible later. If you write the same again, that is a second
    /// version. In a bucket that keeps siblings, it can bring back a value that another client has replaced meanwhile.
    /// In a bucket where the last write wins, it can hide a newer value. So read the key first.
    pub fn may_have_happened(&self) -> bool {
        matches!(
            self.code,
            Code::NotEnoughReplicas | Code::CoordinatorLost | Code::Timeout | Code::Internal | Code::NoMajority
        )
    }

    /// Which error to report after another node has failed with `next`. A wrong address matters more than nodes that
    /// can't be reached.
    pub(crate) fn followed_by(self, next: Self) -> Self {
        if self.code == Code::BadEndpoint && next.code == Code::Unreachable { self } else { next }
    }

    pub(crate) fn from_code(code: i32, message: String) -> Self {
        let code = match ErrorCode::try_from(code).unwrap_or_default() {
            ErrorCode::InvalidArgument => Code::InvalidArgument,
            ErrorCode::UnknownBucket => Code::UnknownBucket,
            ErrorCode::BadContext => Code::BadContext,
            // `attempt` distinguishes the two when it chooses the next node.
            ErrorCode::NotEnoughReplicas | ErrorCode::MayBeWritten => Code::NotEnoughReplicas,
            ErrorCode::DiskFull => Code::DiskFull,
            ErrorCode::Overloaded => Code::Overloaded,
            ErrorCode::TooManySiblings => Code::TooManySiblings,
            ErrorCode::NotReady => Code::NotReady,
            ErrorCode::BucketConflict => Code::BucketConflict,
            ErrorCode::CoordinatorLost => Code::CoordinatorLost,
            ErrorCode::NotAllowed => Code::NotAllowed,
            ErrorCode::OtherCluster => Code::BadEndpoint,
            ErrorCode::Internal | ErrorCode::Unspecified => Code::Internal,
        };
        Self { code, message }
    }

    /// The error of a unary call that only reads, or that can be repeated.
    pub(crate) fn from_status(status: &Status, endpoint: &str) -> Self {
        if let Some(error) = Self::from_metadata(status, endpoint) {
            return error;
        }
        if status.code() == tonic::Code::Unimplemented {
            return Self::new(Code::BadEndpoint, not_a_node_message(endpoint));
        }
        if let Some(why) = dynamo_tls::refusal(status) {
            return untrusted(endpoint, &why);
        }
        let cause = cause_of(status);
        let message =
            format!("{endpoint} was lost before it answered ({cause}): a change may or may not have been made");
        Self::new(Code::CoordinatorLost, message + "; try again, or name another endpoint")
    }

    /// The error that a node has sent, by the code's name in the metadata. `None` if the status has no such name.
    pub(crate) fn from_metadata(status: &Status, endpoint: &str) -> Option<Self> {
        let name = status.metadata().get(CODE_METADATA).and_then(|name| name.to_str().ok());
        let code = name.and_then(ErrorCode::from_str_name)?;
        let message = match code {
            // The message does not say which node it is.
            ErrorCode::OtherCluster => format!("{endpoint}: {}", status.message()),
            _ => status.message().to_owned(),
        };
        Some(Self::from_code(code as i32, message))
    }
}

/// The error of a call before it has tried any node. It is reported only if there is no node to try.
pub(crate) fn no_known_node() -> Error {
    Error::new(Code::Unreachable, "no node of the cluster is known: nothing was read or written")
}

/// The message if something answers, but not like a node.
pub(crate) fn not_a_node_message(endpoint: &str) -> String {
    format!(
        "{endpoint} is no node of a Dynamo cluster, or is older than this client: nothing was read or written; check \
         the address"
    )
}

/// The innermost cause of a failed call: "connection refused", not "transport error".
pub(crate) fn cause_of(error: &(dyn std::error::Error + 'static)) -> String {
    let mut root = error;
    while let Some(source) = root.source() {
        root = source;
    }
    let cause = match root.downcast_ref::<Status>() {
        Some(status) => status.message().to_owned(),
        None => root.to_string(),
    };
    if cause.is_empty() { "without a reason".to_owned() } else { cause }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_newer_node_says_in_words_that_this_client_does_not_know_is_told_on() {
        let error = Error::from_code(4711, "the moon is in the way".to_owned());
        assert_eq!((error.code, error.to_string().as_str()), (Code::Internal, "the moon is in the way"));
        assert!(error.may_have_happened());
    }

    #[test]
    fn a_status_without_a_message_has_a_cause_all_the_same() {
        assert_eq!(cause_of(&Status::unknown("")), "without a reason");
        assert_eq!(cause_of(&Status::unknown("broken")), "broken");
        let refused = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        assert_eq!(cause_of(&Status::from_error(refused.into())), "connection refused");
    }
}
