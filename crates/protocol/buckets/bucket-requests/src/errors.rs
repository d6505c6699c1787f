//! Turns failures into errors for clients and peers. A message says what failed, what happened to the data, and what
//! to do next.

use dynamo_quorum::{NotEnough, Operation, Refusal};
use dynamo_store::StoreError;
use dynamo_version::{ContextError, UpdateError};
use dynamo_wire::v1::{ErrorCode, ReplicaRefusal, replica_refusal::Reason};

use crate::Refused;

/// R or W could not be met.
pub(crate) fn not_enough(error: &NotEnough) -> Refused {
    let code = match (error.operation, error.begun) {
        (Operation::Write, true) => ErrorCode::MayBeWritten,
        (Operation::Write, false) | (Operation::Read, _) => ErrorCode::NotEnoughReplicas,
    };
    Refused::new(code, error.to_string())
}

/// A write has a version but can't be continued. `error` is the result of its last attempt.
pub(crate) fn retry_abandoned(error: &NotEnough, why: &str) -> Refused {
    let error = NotEnough { begun: true, ..*error };
    Refused::new(ErrorCode::MayBeWritten, format!("{error}; tried again under the newer ring: {why}"))
}

/// The coordinator's own engine created no version, or failed while it did. The write may go to another node, unless
/// the code says that it may be written.
pub(crate) fn refused_by_store(error: &StoreError) -> Refused {
    let code = match error {
        StoreError::InDoubt(_) => ErrorCode::MayBeWritten,
        StoreError::DiskFull | StoreError::HintsFull { .. } => ErrorCode::DiskFull,
        StoreError::DiskFailing(_) | StoreError::Closed | StoreError::Sealed { .. } => ErrorCode::NotReady,
        StoreError::TooManySiblings { .. } | StoreError::SiblingsTooLarge { .. } => ErrorCode::TooManySiblings,
        StoreError::Update(UpdateError::TooManyRemovals) => ErrorCode::BadContext,
        StoreError::Update(_) => ErrorCode::InvalidArgument,
        StoreError::Overloaded | StoreError::NoMemory => ErrorCode::Overloaded,
        _ => ErrorCode::Internal,
    };
    Refused::new(code, error.to_string())
}

/// The context of a write is invalid.
pub(crate) fn bad_context(error: &ContextError) -> Refused {
    Refused::new(
        ErrorCode::BadContext,
        format!("{error}: nothing was written; get the key again and use the context that the get returns"),
    )
}

/// How a failed engine operation counts in a quorum.
pub(crate) fn refusal_of_store(error: &StoreError) -> Refusal {
    match error {
        StoreError::DiskFull => Refusal::DiskFull,
        StoreError::DiskFailing(_) | StoreError::InDoubt(_) => Refusal::DiskFailing,
        StoreError::HintsFull { .. } => Refusal::HintsFull,
        StoreError::Corrupt { .. } => Refusal::Corrupt,
        StoreError::Overloaded | StoreError::NoMemory => Refusal::Overloaded,
        StoreError::Sealed { .. } => Refusal::Sealed,
        StoreError::Closed => Refusal::Stopping,
        _ => Refusal::Invalid,
    }
}

/// A refusal in the form that peers get.
pub(crate) fn wire_refusal(refusal: Refusal, message: String) -> ReplicaRefusal {
    let reason = match refusal {
        Refusal::DiskFull => Reason::DiskFull,
        Refusal::DiskFailing => Reason::DiskFailing,
        Refusal::HintsFull => Reason::HintsFull,
        Refusal::Overloaded | Refusal::Unreachable => Reason::Overloaded,
        Refusal::Corrupt => Reason::Corrupt,
        Refusal::Sealed => Reason::Sealed,
        Refusal::Stopping => Reason::Stopping,
        Refusal::Refilling => Reason::Refilling,
        Refusal::Invalid => Reason::Invalid,
    };
    ReplicaRefusal { reason: reason as i32, message, epoch: 0 }
}

/// Reads a peer's refusal.
pub(crate) fn refusal_of_wire(refusal: &ReplicaRefusal) -> Refusal {
    match refusal.reason() {
        Reason::DiskFull => Refusal::DiskFull,
        Reason::DiskFailing => Refusal::DiskFailing,
        Reason::HintsFull => Refusal::HintsFull,
        Reason::Overloaded => Refusal::Overloaded,
        Reason::Corrupt => Refusal::Corrupt,
        Reason::Sealed | Reason::Behind => Refusal::Sealed,
        Reason::Refilling => Refusal::Refilling,
        Reason::Stopping => Refusal::Stopping,
        Reason::Invalid | Reason::Unspecified => Refusal::Invalid,
    }
}
