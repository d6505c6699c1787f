//! What travels through the simulated network: the real messages, with a note for the checkers.

use dynamo_wire::v1::ReplicaRequest;
use smallvec::SmallVec;

use crate::history::WriteId;

/// The operation of a client that a request belongs to. Only the checkers and the trace see it.
#[derive(Debug, Clone, Copy, Default)]
pub struct About {
    pub key: u16,
    /// `None` for a get.
    pub write: Option<WriteId>,
}

impl std::fmt::Display for About {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.write {
            Some(write) => write!(f, "write {write} of key-{}", self.key),
            None => write!(f, "a get of key-{}", self.key),
        }
    }
}

/// A client's request.
#[derive(Debug)]
pub struct ClientRequest {
    /// The client, and the number of its attempt.
    pub client: u8,
    pub attempt: u32,
    pub about: About,
    pub request: dynamo_bucket_requests::ClientRequest,
}

/// The response to a client.
#[derive(Debug)]
pub struct ClientReply {
    pub response: dynamo_bucket_requests::ClientResult,
    /// What a context covers beside values: the deletes among the siblings, or all updates of a typed key.
    pub covered: SmallVec<WriteId, 1>,
}

/// A request to a peer.
#[derive(Debug)]
pub struct PeerRequest {
    /// Only a forwarded write needs it.
    pub about: About,
    pub request: ReplicaRequest,
}

/// Where the reply to a peer goes: a stream, as long as it has this generation.
#[derive(Debug, Clone, Copy)]
pub struct ReplyStream {
    pub stream: u16,
    pub generation: u32,
}
