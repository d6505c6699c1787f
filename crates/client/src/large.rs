//! Sends a large request as a gRPC call of its own. It may be larger than the node accepts, and would then end a
//! session that it shares with other requests.

use dynamo_wire::v1::{
    kv_client::KvClient,
    session_request::Request,
    session_response::Response,
    tables_client::TablesClient,
    types_client::TypesClient,
    write_request::{Change, Condition},
};
use tokio::time::timeout_at;
use tonic::Status;

use crate::{
    attempt::{FailedAttempt, Kind, Retry, Timeouts},
    channel::NodeChannel,
    error::{Code, Error, cause_of, not_a_node_message},
    one_connection::was_not_sent,
};

/// Larger requests are sent as calls of their own. A node can be configured for any message size from this one on. A
/// larger message than it accepts ends the session, with all requests in it.
pub(crate) const SESSION_REQUEST_BYTES_MAX: usize = 64 << 10;
/// The largest answer to a get that a node sends.
pub(crate) const RESPONSE_BYTES: usize = 256 << 20;
/// Room for numbers, and for the tags and lengths of the fields.
const ENCODING_OVERHEAD_BYTES: usize = 64;
/// No node can be configured to accept more than this: a value of 64 MiB, with key and context.
const REQUEST_BYTES: usize = 80 << 20;

/// Sends the request, and waits for the answer.
pub(crate) async fn send(
    channel: &NodeChannel,
    node: &str,
    request: Request,
    timeouts: Timeouts,
) -> Result<Response, FailedAttempt> {
    let kind = Kind::of(&request);
    let bytes = bytes_of(&request);
    if bytes > REQUEST_BYTES {
        return Err(FailedAttempt::refused(too_large(bytes, "no node takes more than 64 MiB")));
    }
    match timeout_at(timeouts.response_deadline, call(channel, request)).await {
        Ok(Ok(response)) => Ok(response),
        Ok(Err(status)) => Err(classify_status(&status, node, kind, bytes)),
        Err(_) => Err(FailedAttempt::silent(node, kind)),
    }
}

/// An upper bound of the encoded size of a request.
pub(crate) fn bytes_of(request: &Request) -> usize {
    ENCODING_OVERHEAD_BYTES
        + match request {
            Request::Get(get) => get.bucket.len() + get.key.len(),
            Request::Put(put) => put.bucket.len() + put.key.len() + put.value.len() + put.context.len(),
            Request::Delete(delete) => delete.bucket.len() + delete.key.len() + delete.context.len(),
            Request::Fetch(fetch) => fetch.bucket.len() + fetch.key.len(),
            Request::Update(update) => update.message_bytes(),
            Request::Write(write) => {
                let value = if let Some(Change::Put(value)) = &write.change { value.len() } else { 0 };
                let version =
                    if let Some(Condition::IfVersion(version)) = &write.condition { version.len() } else { 0 };
                write.bucket.len() + write.key.len() + value + version
            }
        }
}

async fn call(channel: &NodeChannel, request: Request) -> Result<Response, Status> {
    let mut client = KvClient::new(channel.clone())
        .max_decoding_message_size(RESPONSE_BYTES)
        .max_encoding_message_size(REQUEST_BYTES + 1024);
    let types = || TypesClient::new(channel.clone()).max_decoding_message_size(RESPONSE_BYTES);
    Ok(match request {
        Request::Get(get) => Response::Get(client.get(get).await?.into_inner()),
        Request::Put(put) => Response::Put(client.put(put).await?.into_inner()),
        Request::Delete(delete) => Response::Delete(client.delete(delete).await?.into_inner()),
        Request::Write(write) => Response::Write(TablesClient::new(channel.clone()).write(write).await?.into_inner()),
        Request::Fetch(fetch) => Response::Fetch(Box::new(types().fetch(fetch).await?.into_inner())),
        Request::Update(update) => Response::Update(types().update(*update).await?.into_inner()),
    })
}

fn classify_status(status: &Status, node: &str, kind: Kind, bytes: usize) -> FailedAttempt {
    if let Some(error) = Error::from_metadata(status, node) {
        return FailedAttempt::refused(error);
    }
    if was_not_sent(status) {
        return FailedAttempt::closed_before(node, &cause_of(status));
    }
    match status.code() {
        // The status with which tonic reports that a message is larger than its receiver accepts.
        tonic::Code::OutOfRange => {
            let error = too_large(bytes, &format!("{node} refuses a request of this size: {}", status.message()));
            FailedAttempt { error, retry: Retry::Never, avoid: false }
        }
        tonic::Code::Unimplemented => FailedAttempt::unsent(Error::new(Code::BadEndpoint, not_a_node_message(node))),
        _ => FailedAttempt::lost(node, &cause_of(status), kind),
    }
}

fn too_large(bytes: usize, why: &str) -> Error {
    let message = format!(
        "the request has {bytes} bytes ({why}): nothing was read or written; split the value, or store it elsewhere \
         and keep a reference here"
    );
    Error::new(Code::InvalidArgument, message)
}
