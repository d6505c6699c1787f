//! How a fake node reacts to a request.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use dynamo_wire::v1::{
    DeleteResponse, ErrorCode, Failure, GetResponse, PutResponse, WriteResponse, session_request::Request,
    session_response::Response,
};

/// The reaction to a request.
#[derive(Debug, Clone)]
pub enum Reply {
    /// Answers.
    Respond(Response),
    /// Sends a response without content, as a node of a later version might.
    Empty,
    /// Answers after this time (real time), and answers other requests meanwhile.
    Late(Duration, Response),
    /// Does not answer.
    Never,
    /// Sends a response to an unknown request, and then the right one.
    Astray(Response),
    /// Answers twice; the second answer is a refusal.
    Twice(Response),
    /// Ends the stream in order: every request that was begun is answered.
    End,
    /// Ends the stream without notice.
    HangUp,
    /// Cuts all connections of the node.
    Cut,
    /// Sends rubbish over its connections.
    Babble,
}

/// Chooses the reaction to each request.
pub type Script = Arc<dyn Fn(&Request) -> Reply + Send + Sync>;

/// A normal answer, which contains the key of the request.
pub fn normal(request: &Request) -> Response {
    let context = |key: &Bytes| Bytes::from([b"context of ", &key[..]].concat());
    match request {
        Request::Get(get) => Response::Get(GetResponse { values: vec![get.key.clone()], context: context(&get.key) }),
        Request::Put(put) => Response::Put(PutResponse { context: context(&put.key), siblings: 1 }),
        Request::Delete(delete) => Response::Delete(DeleteResponse { context: context(&delete.key) }),
        Request::Write(_) => Response::Write(WriteResponse { applied: true, ..WriteResponse::default() }),
        Request::Fetch(_) => Response::Fetch(Box::default()),
        Request::Update(_) => Response::Update(Default::default()),
    }
}

/// A refusal with a message.
pub fn fail(code: ErrorCode) -> Response {
    Response::Failure(Failure { code: code as i32, message: format!("the fake node says {}", code.as_str_name()) })
}

/// The key of a request.
pub fn key_of(request: &Request) -> &Bytes {
    match request {
        Request::Get(get) => &get.key,
        Request::Put(put) => &put.key,
        Request::Delete(delete) => &delete.key,
        Request::Write(write) => &write.key,
        Request::Fetch(fetch) => &fetch.key,
        Request::Update(update) => &update.key,
    }
}
