//! The requests of clients to buckets, their responses, and their errors. A write that a peer has forwarded counts as a
//! client's request too.

use dynamo_store::StoreError;
use dynamo_wire::{
    Fetched,
    v1::{
        DeleteRequest, ErrorCode, FetchRequest, ForwardedPut, ForwardedResult, GetRequest, GetResponse, PutRequest,
        ReplicaReply, UpdateRequest, replica_reply::Reply,
    },
};

/// A request of a client.
#[derive(Debug)]
pub enum ClientRequest {
    /// Read all siblings.
    Get(GetRequest),
    /// Write a version.
    Put(PutRequest),
    /// Write a tombstone.
    Delete(DeleteRequest),
    /// A put or delete that a peer forwarded, because it is no replica of the key.
    Forwarded(ForwardedPut),
    /// Read a set, a map or a counter.
    Fetch(FetchRequest),
    /// Change one.
    Update(Box<UpdateRequest>),
    /// Write one back, with the changes of [`replacing_with`](crate::types::replacing_with). It reads nothing first.
    Restore(Box<UpdateRequest>),
    /// An `Update` or a `Restore` that a peer forwarded.
    ForwardedUpdate {
        /// The client's update, for the replica to apply.
        update: Box<UpdateRequest>,
        /// Whether it is a `Restore`.
        restores: bool,
    },
}

impl ClientRequest {
    /// The bucket's name, as the client gave it.
    pub fn bucket(&self) -> &str {
        match self {
            Self::Get(get) => &get.bucket,
            Self::Put(put) => &put.bucket,
            Self::Delete(delete) => &delete.bucket,
            Self::Forwarded(put) => &put.bucket,
            Self::Fetch(fetch) => &fetch.bucket,
            Self::Update(update) | Self::Restore(update) | Self::ForwardedUpdate { update, .. } => &update.bucket,
        }
    }

    /// The key, which is not checked yet.
    pub fn key(&self) -> &[u8] {
        match self {
            Self::Get(get) => &get.key,
            Self::Put(put) => &put.key,
            Self::Delete(delete) => &delete.key,
            Self::Forwarded(put) => &put.key,
            Self::Fetch(fetch) => &fetch.key,
            Self::Update(update) | Self::Restore(update) | Self::ForwardedUpdate { update, .. } => &update.key,
        }
    }

    /// The bytes that it writes, or `None` for a read.
    pub fn written_bytes(&self) -> Option<usize> {
        match self {
            Self::Get(_) | Self::Fetch(_) => None,
            Self::Put(put) => Some(put.value.len()),
            Self::Update(update) | Self::Restore(update) => Some(update.written_bytes()),
            Self::Delete(_) | Self::Forwarded(_) | Self::ForwardedUpdate { .. } => Some(0),
        }
    }
}

/// The response to a request.
#[derive(Debug)]
pub enum ClientResponse {
    /// To a get.
    Get(GetResponse),
    /// To a fetch.
    Fetched(Box<Fetched>),
    /// To any write, forwarded or not. After an update, the fields are empty.
    Written {
        /// The sealed context. It covers the write and the writer's context.
        context: bytes::Bytes,
        /// The number of versions at the coordinator after the write.
        siblings: u32,
    },
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq)]
pub struct Refused {
    /// The code, for programs.
    pub code: ErrorCode,
    /// What failed, what happened to the data, and what to do.
    pub message: String,
}

impl Refused {
    /// A refusal with its sentence.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }

    /// The error of a request for which no memory was free in time.
    pub fn no_memory() -> Self {
        Self::new(ErrorCode::Overloaded, StoreError::NoMemory.to_string())
    }

    /// The error of a request that the node has not finished when it stops.
    pub fn lost() -> Self {
        // Not `NotReady`: that would say that nothing was begun, and the client would write again.
        Self::new(
            ErrorCode::CoordinatorLost,
            "the node stopped before it could answer: a write may or may not have happened; read the key, or \
             ask another node",
        )
    }
}

/// The outcome of a client's request.
pub type ClientResult = Result<ClientResponse, Refused>;

/// The reply to the write that a peer forwarded as its request `id`.
pub fn forwarded_reply(id: u64, response: ClientResult) -> ReplicaReply {
    ReplicaReply { id, reply: Some(Reply::Put(forwarded_result(response))) }
}

fn forwarded_result(response: ClientResult) -> ForwardedResult {
    match response {
        Ok(ClientResponse::Written { context, siblings }) => {
            ForwardedResult { context, siblings, error: 0, message: String::new() }
        }
        Ok(ClientResponse::Get(_) | ClientResponse::Fetched(_)) => unreachable!("only writes are forwarded"),
        Err(Refused { code, message }) => {
            ForwardedResult { context: bytes::Bytes::new(), siblings: 0, error: code as u32, message }
        }
    }
}

/// Reads a peer's response to a forwarded write.
pub(crate) fn forwarded_response(result: ForwardedResult) -> ClientResult {
    if result.error == 0 {
        return Ok(ClientResponse::Written { context: result.context, siblings: result.siblings });
    }
    let code = i32::try_from(result.error).ok().and_then(|code| ErrorCode::try_from(code).ok());
    Err(Refused::new(code.unwrap_or(ErrorCode::Internal), result.message))
}
