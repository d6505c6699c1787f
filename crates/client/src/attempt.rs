//! Decides after a failed attempt whether the request may go to another node.
//!
//! A write is sent again only if no node can have begun it. Otherwise it might be written twice, as two versions. The
//! second one can bring back, or hide, what another client wrote between the two.

use std::time::Duration;

use dynamo_wire::v1::{ErrorCode, session_request::Request, session_response::Response};
use tokio::time::Instant;

use crate::error::{Code, Error};

/// The kind of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Get,
    Put,
    Delete,
    /// A conditional write, or an add.
    Write,
    Fetch,
    Update,
}

impl Kind {
    pub(crate) fn of(request: &Request) -> Self {
        match request {
            Request::Get(_) => Self::Get,
            Request::Put(_) => Self::Put,
            Request::Delete(_) => Self::Delete,
            Request::Write(_) => Self::Write,
            Request::Fetch(_) => Self::Fetch,
            Request::Update(_) => Self::Update,
        }
    }

    /// Whether the request changes nothing, so that it can be repeated freely.
    pub(crate) fn is_read(self) -> bool {
        matches!(self, Self::Get | Self::Fetch)
    }

    /// Whether the response fits the request. A refusal always does.
    pub(crate) fn is_answered_by(self, response: &Response) -> bool {
        match response {
            Response::Get(_) => self == Self::Get,
            Response::Put(_) => self == Self::Put,
            Response::Delete(_) => self == Self::Delete,
            Response::Write(_) => self == Self::Write,
            Response::Fetch(_) => self == Self::Fetch,
            Response::Update(_) => self == Self::Update,
            Response::Failure(_) => true,
            Response::End(_) => false,
        }
    }

    /// What happened to the data if a node may have begun the request.
    fn effect_on_data(self) -> &'static str {
        if self.is_read() {
            "nothing was changed; try again"
        } else {
            "the write may or may not have happened; read the key before you write it again"
        }
    }
}

/// Time limits for one attempt.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timeouts {
    /// A node that sends nothing at all for this long counts as silent. Requests that were not sent yet, and reads,
    /// then go to another node.
    pub(crate) silence: Duration,
    /// If the request was not sent by then, it goes to another node.
    pub(crate) send_deadline: Instant,
    /// The deadline for the answer.
    pub(crate) response_deadline: Instant,
}

/// Whether a request may be sent again after a failed attempt, and to how many other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    /// Any other node: this one has begun nothing.
    AnyNode,
    /// Another node, if the request is a read: this one may have begun it.
    AnyNodeIfRead,
    /// One other node, for any request. This node reaches too few replicas, and has begun nothing. It may have just
    /// come back, or be cut off.
    OneNode,
    /// One other node, if the request is a read. This node was able to answer, and reported a problem.
    OneNodeIfRead,
    /// No other node: all would answer the same.
    Never,
}

/// A failed attempt.
#[derive(Debug)]
pub(crate) struct FailedAttempt {
    pub(crate) error: Error,
    pub(crate) retry: Retry,
    /// Whether other requests should avoid the node for a while.
    pub(crate) avoid: bool,
}

impl FailedAttempt {
    /// The request was not sent.
    pub(crate) fn unsent(error: Error) -> Self {
        Self { error, retry: Retry::AnyNode, avoid: true }
    }

    /// The connection ended while the request waited in the queue.
    pub(crate) fn closed_before(node: &str, why: &str) -> Self {
        let message =
            format!("{node} was lost before the request was sent ({why}): nothing was read or written; try again");
        Self::unsent(Error::new(Code::Unreachable, message))
    }

    /// The connection takes no more data.
    pub(crate) fn stalled(node: &str) -> Self {
        let message = format!(
            "{node} takes no more requests (it has not read the earlier ones): nothing was read or written; try again \
             later"
        );
        Self::unsent(Error::new(Code::Overloaded, message))
    }

    /// The connection ended after the request was sent.
    pub(crate) fn lost(node: &str, why: &str, kind: Kind) -> Self {
        let message = format!("{node} was lost before it answered ({why}): {}", kind.effect_on_data());
        Self { error: Error::new(Code::CoordinatorLost, message), retry: Retry::AnyNodeIfRead, avoid: true }
    }

    /// No answer to a request that was sent.
    pub(crate) fn silent(node: &str, kind: Kind) -> Self {
        let message = format!("{node} did not answer in time: {}", kind.effect_on_data());
        Self { error: Error::new(Code::Timeout, message), retry: Retry::AnyNodeIfRead, avoid: true }
    }

    /// The answer does not fit the request.
    pub(crate) fn unexpected_response(node: &str, kind: Kind) -> Self {
        let message = format!(
            "{node} answered something that was not asked (is it of another version?): {}",
            kind.effect_on_data()
        );
        Self { error: Error::new(Code::Internal, message), retry: Retry::OneNodeIfRead, avoid: false }
    }

    /// The node answered with an error. The code on the wire distinguishes a write that was never begun from one that
    /// may be written. Both become [`Code::NotEnoughReplicas`].
    pub(crate) fn answered(code: i32, message: String) -> Self {
        let begun_nothing = ErrorCode::try_from(code) == Ok(ErrorCode::NotEnoughReplicas);
        let failed = Self::refused(Error::from_code(code, message));
        if begun_nothing { Self { retry: Retry::OneNode, ..failed } } else { failed }
    }

    /// The node's refusal, by its error.
    pub(crate) fn refused(error: Error) -> Self {
        let (retry, avoid) = match error.code {
            Code::NotReady | Code::Overloaded | Code::DiskFull | Code::Unreachable => (Retry::AnyNode, true),
            // While certificates are being replaced, single nodes may be behind.
            Code::BadEndpoint | Code::Untrusted => (Retry::AnyNode, true),
            // The node that answered is fine. It had forwarded the write to another node, which was lost.
            Code::CoordinatorLost | Code::Timeout => (Retry::AnyNodeIfRead, false),
            Code::NotEnoughReplicas | Code::NoMajority | Code::Internal => (Retry::OneNodeIfRead, false),
            Code::InvalidArgument
            | Code::UnknownBucket
            | Code::BadContext
            | Code::TooManySiblings
            | Code::BucketConflict
            | Code::NotAllowed
            | Code::BadCredentials
            | Code::RingConflict
            | Code::UnknownNode => (Retry::Never, false),
        };
        Self { error, retry, avoid }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CODES: [Code; 20] = [
        Code::InvalidArgument,
        Code::UnknownBucket,
        Code::BadContext,
        Code::NotEnoughReplicas,
        Code::DiskFull,
        Code::Overloaded,
        Code::TooManySiblings,
        Code::NotReady,
        Code::BucketConflict,
        Code::CoordinatorLost,
        Code::Internal,
        Code::Unreachable,
        Code::BadEndpoint,
        Code::Timeout,
        Code::RingConflict,
        Code::UnknownNode,
        Code::NoMajority,
        Code::NotAllowed,
        Code::BadCredentials,
        Code::Untrusted,
    ];

    #[test]
    fn no_write_that_may_have_happened_goes_to_another_node() {
        for code in CODES {
            let failed = FailedAttempt::refused(Error::new(code, "no"));
            assert!(!(failed.error.may_have_happened() && failed.retry == Retry::AnyNode), "{code:?}");
        }
        for failed in [
            FailedAttempt::lost("a:1", "reset", Kind::Put),
            FailedAttempt::silent("a:1", Kind::Put),
            FailedAttempt::unexpected_response("a:1", Kind::Put),
        ] {
            assert!(failed.error.may_have_happened());
            assert_ne!(failed.retry, Retry::AnyNode);
            assert!(failed.error.message.contains("may or may not have happened"), "{}", failed.error);
        }
    }

    #[test]
    fn who_reaches_too_few_and_began_nothing_is_not_the_only_one_asked() {
        let retry = |code: ErrorCode| FailedAttempt::answered(code as i32, "no".to_owned()).retry;
        assert_eq!(retry(ErrorCode::NotEnoughReplicas), Retry::OneNode);
        assert_eq!(retry(ErrorCode::MayBeWritten), Retry::OneNodeIfRead);
        assert_eq!(retry(ErrorCode::TooManySiblings), Retry::Never);
        // An unknown code of a newer version does not say whether the request was begun.
        assert_eq!(FailedAttempt::answered(4711, "no".to_owned()).retry, Retry::OneNodeIfRead);
    }

    #[test]
    fn what_another_try_can_not_mend_is_not_tried_again() {
        for code in CODES {
            let failed = FailedAttempt::refused(Error::new(code, "no"));
            assert!(!(failed.error.is_transient() && failed.retry == Retry::Never), "{code:?}");
        }
    }
}
