//! Where the response to a request goes: to a unary call, a session, or a peer that has forwarded it.

use dynamo_bucket_requests::{ClientResponse, ClientResult, Refused, forwarded_reply};
use dynamo_wire::v1::{
    DeleteResponse, ErrorCode, Failure, PutResponse, ReplicaReply, SessionResponse, TimelineEvent, UpdateResponse,
    WriteResponse, session_response,
};
use tokio::sync::{mpsc, oneshot};
use tonic::{Code, Status};

use crate::{front::Permit, net::budget::Reservation};

/// The other gets of a batch hold their memory until the whole batch is answered, so waiting for long would not help.
const BATCH_TIMEOUT_US: u64 = 500_000;

/// Where a response goes. The permit for it is reserved beforehand, so that giving the response never waits.
pub enum ReplyTo {
    /// To a client whose request was admitted.
    Client(Permit, Destination),
    /// To the peer that forwarded the request.
    Peer {
        /// The peer's number for the request.
        id: u64,
        /// The reserved permit in the stream's queue.
        permit: mpsc::OwnedPermit<ReplicaReply>,
    },
}

/// Where a client's response goes.
pub enum Destination {
    /// To a unary call, which waits for it.
    Call(oneshot::Sender<ClientResult>),
    /// The same for a get of a batch.
    InBatch(oneshot::Sender<ClientResult>),
    /// The same with the request's timeline.
    Explained(oneshot::Sender<(ClientResult, Vec<TimelineEvent>)>),
    /// To a client's session.
    Session(ReplyPermit),
}

/// The reserved permit for a response in a session's queue. If it is dropped without a response, the client gets an
/// error that says so. Otherwise the client would believe at the end of the session that the request was never begun.
pub struct ReplyPermit {
    /// The client's number for the request.
    id: u64,
    kind: WriteKind,
    permit: Option<mpsc::OwnedPermit<SessionResponse>>,
    /// For the request's message.
    _memory: Option<Reservation>,
}

/// Each write has its own type of response in a session.
#[derive(Clone, Copy)]
pub enum WriteKind {
    Put,
    Delete,
    Update,
}

impl ReplyPermit {
    /// The permit for the response to the client's request `id`.
    pub fn new(
        id: u64,
        kind: WriteKind,
        permit: mpsc::OwnedPermit<SessionResponse>,
        memory: Option<Reservation>,
    ) -> Self {
        Self { id, kind, permit: Some(permit), _memory: memory }
    }

    /// Answers the request.
    pub fn fill(mut self, response: ClientResult) {
        self.send(session_response(response, self.kind));
    }

    /// Answers a conditional write or an add.
    pub fn fill_write(mut self, response: Result<WriteResponse, Refused>) {
        match response {
            Ok(written) => self.send(session_response::Response::Write(written)),
            Err(refused) => self.fill(Err(refused)),
        }
    }

    fn send(&mut self, response: session_response::Response) {
        let permit = self.permit.take().expect("a request is answered once");
        permit.send(SessionResponse { id: self.id, response: Some(response) });
    }
}

impl Drop for ReplyPermit {
    fn drop(&mut self) {
        if self.permit.is_some() {
            self.send(session_response::Response::Failure(failure(Refused::lost())));
        }
    }
}

impl ReplyTo {
    /// The permit of a client's request.
    pub fn permit(&self) -> Option<&Permit> {
        if let Self::Client(permit, _) = self { Some(permit) } else { None }
    }

    /// How long the request may wait for memory, if its deadline allows it.
    pub fn timeout_us(&self) -> u64 {
        if matches!(self, Self::Client(_, Destination::InBatch(_))) { BATCH_TIMEOUT_US } else { u64::MAX }
    }

    /// Gives the response, and returns the permit. The response is dropped if the caller has closed its connection.
    /// The timeline is made only if the caller wants it.
    pub fn give(self, response: ClientResult, timeline: impl FnOnce() -> Vec<TimelineEvent>) -> Option<Permit> {
        let (permit, destination) = match self {
            Self::Client(call_permit, destination) => (call_permit, destination),
            Self::Peer { id, permit: reply_permit } => {
                reply_permit.send(forwarded_reply(id, response));
                return None;
            }
        };
        if let Ok(ClientResponse::Get(found)) = &response {
            permit.note_read(found.values.iter().map(|value| value.len()).sum());
        }
        match destination {
            Destination::Explained(caller) => drop(caller.send((response, timeline()))),
            Destination::Call(caller) | Destination::InBatch(caller) => drop(caller.send(response)),
            Destination::Session(reply_permit) => reply_permit.fill(response),
        }
        Some(permit)
    }
}

fn session_response(response: ClientResult, kind: WriteKind) -> session_response::Response {
    use session_response::Response;
    match response {
        Ok(ClientResponse::Get(get)) => Response::Get(get),
        Ok(ClientResponse::Fetched(fetched)) => Response::Fetch(Box::new(fetched.into_response())),
        Ok(ClientResponse::Written { context, siblings }) => match kind {
            WriteKind::Put => Response::Put(PutResponse { context, siblings }),
            WriteKind::Delete => Response::Delete(DeleteResponse { context }),
            WriteKind::Update => Response::Update(UpdateResponse {}),
        },
        Err(refused) => Response::Failure(failure(refused)),
    }
}

/// An error in the form for batches and sessions.
pub fn failure(refused: Refused) -> Failure {
    Failure { code: refused.code as i32, message: refused.message }
}

/// An error in the form for unary calls: a gRPC status, with the name of the code in the metadata.
pub fn status(refused: Refused) -> Status {
    let code = match refused.code {
        ErrorCode::InvalidArgument | ErrorCode::BadContext => Code::InvalidArgument,
        ErrorCode::UnknownBucket => Code::NotFound,
        ErrorCode::NotEnoughReplicas | ErrorCode::NotReady => Code::Unavailable,
        ErrorCode::DiskFull | ErrorCode::Overloaded => Code::ResourceExhausted,
        ErrorCode::TooManySiblings | ErrorCode::OtherCluster => Code::FailedPrecondition,
        ErrorCode::BucketConflict => Code::AlreadyExists,
        ErrorCode::CoordinatorLost | ErrorCode::MayBeWritten => Code::Aborted,
        ErrorCode::NotAllowed => Code::PermissionDenied,
        ErrorCode::Internal | ErrorCode::Unspecified => Code::Internal,
    };
    status_with_code(code, refused)
}

/// As [`status`], with a gRPC code that the caller chooses.
pub fn status_with_code(code: Code, refused: Refused) -> Status {
    let mut status = Status::new(code, refused.message);
    if let Ok(name) = refused.code.as_str_name().parse() {
        status.metadata_mut().insert(dynamo_wire::CODE_METADATA, name);
    }
    status
}
