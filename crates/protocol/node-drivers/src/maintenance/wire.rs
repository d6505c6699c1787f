//! Puts the requests and responses of maintenance into the messages of the background stream.

use dynamo_maintenance::{MaintenanceRequest, MaintenanceResponse};
use dynamo_wire::v1::{KeepAnswer, KeepQuestion, ReplicaReply, ReplicaRequest, replica_reply, replica_request};

/// This bit marks the ids of maintenance's requests, because the stream also carries those of hinted handoff.
const MARK: u64 = 1 << 63;

/// The message for a request. `epoch` is that of the sender's ring.
pub fn request_to_wire(call: u64, epoch: u64, request: &MaintenanceRequest) -> ReplicaRequest {
    let body = KeepQuestion { question: request.encode().into() };
    ReplicaRequest { id: call | MARK, epoch, request: Some(replica_request::Request::Keep(body)) }
}

/// The message that answers the peer's request with this id.
pub fn response_to_wire(id: u64, response: &MaintenanceResponse) -> ReplicaReply {
    let body = KeepAnswer { answer: response.encode().into() };
    ReplicaReply { id, reply: Some(replica_reply::Reply::Keep(body)) }
}

/// The call of maintenance that a reply answers. `None` if it answers hinted handoff.
pub fn call_of(reply: &ReplicaReply) -> Option<u64> {
    if reply.id & MARK == 0 { None } else { Some(reply.id & !MARK) }
}

/// The response in a reply. `None` if the peer has refused the request, or the response can't be decoded.
pub fn response_from_wire(reply: Option<replica_reply::Reply>) -> Option<MaintenanceResponse> {
    match reply? {
        replica_reply::Reply::Keep(body) => MaintenanceResponse::decode(&body.answer).ok(),
        _ => None,
    }
}
