//! The front door. Every call of a client passes it, through one of four doors:
//!
//! | module | door |
//! | --- | --- |
//! | `grpc` | unary calls and listings, for data and for administration |
//! | `frames` | the sessions of the client library |
//! | `http` | buckets over HTTP with JSON |
//! | `dynamodb` | the DynamoDB API, on a port of its own. The other three share the clients' `port` |
//!
//! A door finds out who calls (a [`Visitor`]) and what the call wants (an [`Intent`]), and asks [`admit`] for a
//! [`Ticket`]. The functions that begin requests, move records or change the cluster take a ticket, so no door can go
//! around this. [`dynamo_admission`] makes the decisions.
//!
//! Only calls are admitted. The requests that a call makes are not, so nothing here holds up the release of a lock.

mod cluster_check;
pub mod dynamodb;
mod frames;
pub mod grpc;
mod http;
pub mod port;
mod slow_log;
mod ticket;
mod visitor;

use std::sync::Arc;

use dynamo_admission::{Caller, Denial, Intent, Kind, Right, Rights};
use dynamo_request::{Answer, ClientRequest, Refused};
use dynamo_wire::v1::ErrorCode;
use metrics::{counter, describe_counter};

use self::slow_log::SlowLog;
pub use self::{
    slow_log::{RequestIds, SlowPart},
    ticket::Ticket,
    visitor::{Door, Visitor},
};
use crate::{local_node::LocalNode, requests, tls::NodeTls};

/// What the doors share.
pub struct Front {
    /// Identifies the callers of the clients' port. Without it, each of them may do everything.
    tls: Option<Arc<NodeTls>>,
    anonymous: Caller,
    slow_log: SlowLog,
}

impl Front {
    /// Registers the metrics.
    pub fn new(tls: Option<Arc<NodeTls>>) -> Self {
        describe_counter!("dynamo_calls_not_allowed_total", "Calls refused as unauthenticated or unauthorized");
        Self { tls, anonymous: Caller::new(Caller::ANONYMOUS, Arc::new(Rights::all())), slow_log: SlowLog::new() }
    }
}

/// Why a call was not begun. Each door has its own form for this.
#[derive(Debug)]
pub enum Refusal {
    /// The caller lacks a right.
    Denied(Denial),
}

impl Refusal {
    fn lacks_credentials(&self) -> bool {
        matches!(self, Self::Denied(Denial { is_known: false, .. }))
    }
}

impl From<Refusal> for Refused {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Denied(denial) => Refused::new(ErrorCode::NotAllowed, denial.message),
        }
    }
}

/// Checks the caller's right alone. A door does this before it reads a message or a body.
///
/// # Errors
/// The caller may not make this call.
pub fn check(_: &LocalNode, visitor: &Visitor, _operation: &'static str, needed: Right) -> Result<(), Refusal> {
    visitor.caller.check(needed).map_err(|denial| {
        counter!("dynamo_calls_not_allowed_total").increment(1);
        Refusal::Denied(denial)
    })
}

/// Decides whether a call may begin. `then` gets the call back with the decision, and must not block.
fn admit_then<T: Send + 'static>(
    node: &Arc<LocalNode>,
    visitor: &Arc<Visitor>,
    call: T,
    intent_of: impl FnOnce(&T) -> Intent<'_>,
    then: impl FnOnce(&Arc<LocalNode>, T, Result<Ticket, Refusal>) + Send + 'static,
) {
    let intent = intent_of(&call);
    let checked = intent.needs.map_or(Ok(()), |needed| check(node, visitor, intent.operation, needed));
    let admitted = checked.map(|()| Ticket::new(node, visitor, &intent));
    then(node, call, admitted);
}

/// The same for a door that waits.
///
/// # Errors
/// The call may not begin.
pub async fn admit(node: &Arc<LocalNode>, visitor: &Arc<Visitor>, intent: Intent<'_>) -> Result<Ticket, Refusal> {
    intent.needs.map_or(Ok(()), |needed| check(node, visitor, intent.operation, needed))?;
    Ok(Ticket::new(node, visitor, &intent))
}

/// The same for a request to a bucket.
///
/// # Errors
/// The request may not begin.
pub async fn admit_request(
    node: &Arc<LocalNode>,
    visitor: &Arc<Visitor>,
    request: &ClientRequest,
) -> Result<Ticket, Refused> {
    admit(node, visitor, intent_of(request)).await.map_err(|refusal| requests::counted(node, refusal.into()))
}

/// Admits a request to a bucket, and waits for its answer.
async fn call(node: &Arc<LocalNode>, visitor: &Arc<Visitor>, request: ClientRequest) -> Answer {
    let ticket = admit_request(node, visitor, &request).await?;
    requests::call(node, ticket, request).await
}

fn intent_of(request: &ClientRequest) -> Intent<'_> {
    match request {
        ClientRequest::Get(_) | ClientRequest::Fetch(_) => {
            Intent { operation: "get", kind: Kind::Read, needs: Some(Right::Read), dataset: request.bucket() }
        }
        _ => intent_to_write(request.bucket()),
    }
}

fn intent_to_write(bucket: &str) -> Intent<'_> {
    Intent { operation: "put", kind: Kind::Write, needs: Some(Right::Write), dataset: bucket }
}
