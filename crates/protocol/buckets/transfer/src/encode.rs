//! The canonical encoding of requests and responses. Equal ones have equal bytes.
//!
//! A message is `format u8 | kind u8 | fields`.
//! - Numbers are varints (LEB128 in the shortest form). Digests are 8 bytes, big-endian. Lists begin with their count.
//! - Keys and states have their length before them. No key is empty, so length 0 means that there is no key.
//! - A request is `partition | comparison | number | epoch`, then what is asked.
//! - A response is `epoch | sealed and whole u8`, then the request's name and what is answered.
//! - A step down the tree and its response are messages of `merkle`, which come last.
//!
//! Decoding accepts only what encoding produces, and never panics. It allocates at most a few times the size of the
//! input. States are slices of the input.

mod input;
mod output;

use std::fmt;

use bytes::Bytes;
use dynamo_byte_reader::Unreadable;
use dynamo_merkle::{self as merkle, Message};

use crate::message::{Page, Refused, SyncRequest, SyncRequestBody, SyncResponse, SyncResponseBody};
pub(crate) use input::MessageReader;
pub(crate) use output::Output;

/// The format of messages that is written, and the newest that is read.
pub const FORMAT: u8 = 1;

// The kinds of messages. Those of `anti_entropy::roots` follow.
const REQUEST_TREE: u8 = 1;
const REQUEST_FETCH: u8 = 2;
const REQUEST_PUSH: u8 = 3;
const REQUEST_PAGE: u8 = 4;
const RESPONSE_TREE: u8 = 5;
const RESPONSE_FETCHED: u8 = 6;
const RESPONSE_PUSHED: u8 = 7;
const RESPONSE_PAGE: u8 = 8;
const RESPONSE_REFUSED: u8 = 9;

// The bits of a response's flags.
const FLAG_SEALED: u8 = 1;
const FLAG_WHOLE: u8 = 2;

// The fewest bytes that each item of a list takes.
const KEY_BYTES_MIN: usize = 2;
const STORED_BYTES_MIN: usize = 1;
const RECORD_BYTES_MIN: usize = 11;

/// A reason is sent as its index here.
const REASONS: [Refused; 7] = [
    Refused::Epoch,
    Refused::NotServed,
    Refused::Sealed,
    Refused::Shape,
    Refused::Busy,
    Refused::DiskFull,
    Refused::Failed,
];

/// Why bytes can't be decoded as a message. Nothing was done with them. Close the connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DecodeError {
    /// They end too early.
    Truncated,
    /// They go on after the end.
    TrailingBytes,
    /// They were written by a newer version.
    NewerFormat {
        /// The format found.
        found: u8,
    },
    /// They are not in canonical form: unknown, out of range, or a number with more bytes than it needs.
    NotCanonical(&'static str),
    /// The step down the tree can't be read.
    Tree(merkle::DecodeError),
}

impl From<Unreadable> for DecodeError {
    fn from(unreadable: Unreadable) -> Self {
        match unreadable {
            Unreadable::Truncated => Self::Truncated,
            Unreadable::TrailingBytes => Self::TrailingBytes,
            Unreadable::NotCanonical(what) => Self::NotCanonical(what),
        }
    }
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated => f.write_str("the message ends too early; nothing was done with it"),
            Self::TrailingBytes => f.write_str("the message has bytes after its end; nothing was done with it"),
            Self::NewerFormat { found } => {
                write!(f, "the message has format {found}, this version reads up to {FORMAT}: upgrade this node")
            }
            Self::NotCanonical(what) => write!(f, "the message is damaged, nothing was done with it: {what}"),
            Self::Tree(error) => write!(f, "a step down the tree cannot be read, nothing was done with it: {error}"),
        }
    }
}

impl std::error::Error for DecodeError {}

impl From<merkle::DecodeError> for DecodeError {
    fn from(error: merkle::DecodeError) -> DecodeError {
        DecodeError::Tree(error)
    }
}

impl SyncRequest {
    /// The canonical encoding.
    pub fn encode(&self) -> Vec<u8> {
        let SyncRequest { call, epoch, body } = self;
        let out = match body {
            SyncRequestBody::Tree { shape, body } => {
                let request = merkle::TreeRequest { call: *call, epoch: *epoch, shape: *shape, body: body.clone() };
                let mut out = Output::begin(REQUEST_TREE);
                out.0.extend(Message::Request(request).encode());
                out
            }
            SyncRequestBody::Fetch { keys, bytes_max } => {
                let mut out = Output::begin_request(REQUEST_FETCH, call, *epoch);
                out.varint((*bytes_max).into());
                out.varint(keys.len() as u64);
                for key in keys {
                    out.bytes(key);
                }
                out
            }
            SyncRequestBody::Push(records) => {
                let mut out = Output::begin_request(REQUEST_PUSH, call, *epoch);
                out.records(records);
                out
            }
            SyncRequestBody::Page { after, bytes_max } => {
                let mut out = Output::begin_request(REQUEST_PAGE, call, *epoch);
                out.varint((*bytes_max).into());
                out.bytes(after.as_deref().unwrap_or_default());
                out
            }
        };
        out.0
    }

    /// Reads an encoding.
    pub fn decode(bytes: &Bytes) -> Result<SyncRequest, DecodeError> {
        let (kind, mut reader) = MessageReader::begin(bytes)?;
        if kind == REQUEST_TREE {
            let Message::Request(request) = Message::decode(reader.input.rest())? else {
                return Err(DecodeError::NotCanonical("no step down the tree"));
            };
            let merkle::TreeRequest { call, epoch, shape, body } = request;
            return Ok(SyncRequest { call, epoch, body: SyncRequestBody::Tree { shape, body } });
        }

        let call = reader.call()?;
        let epoch = reader.input.varint()?;
        let body = match kind {
            REQUEST_FETCH => {
                let bytes_max = reader.input.narrow()?;
                SyncRequestBody::Fetch { bytes_max, keys: reader.list(KEY_BYTES_MIN, MessageReader::key)? }
            }
            REQUEST_PUSH => SyncRequestBody::Push(reader.records()?),
            REQUEST_PAGE => SyncRequestBody::Page { bytes_max: reader.input.narrow()?, after: reader.key_or_none()? },
            _ => return Err(DecodeError::NotCanonical("a question of unknown kind")),
        };
        reader.input.end()?;
        Ok(SyncRequest { call, epoch, body })
    }
}

impl SyncResponse {
    /// The canonical encoding.
    pub fn encode(&self) -> Vec<u8> {
        let SyncResponse { call, epoch, sealed, is_complete: whole, body } = self;
        let mut out = Output::begin(match body {
            SyncResponseBody::Tree(_) => RESPONSE_TREE,
            SyncResponseBody::Fetched(_) => RESPONSE_FETCHED,
            SyncResponseBody::Pushed { .. } => RESPONSE_PUSHED,
            SyncResponseBody::Page(_) => RESPONSE_PAGE,
            SyncResponseBody::Refused(_) => RESPONSE_REFUSED,
        });
        out.varint(*epoch);
        out.u8((u8::from(*sealed) * FLAG_SEALED) | (u8::from(*whole) * FLAG_WHOLE));

        match body {
            // The message of `merkle` has the request's name itself.
            SyncResponseBody::Tree(body) => {
                out.0.extend(Message::Reply(merkle::TreeResponse { call: *call, body: body.clone() }).encode());
            }
            SyncResponseBody::Fetched(states) => {
                out.call(call);
                out.varint(states.len() as u64);
                for stored in states {
                    out.stored(stored);
                }
            }
            SyncResponseBody::Pushed { refused } => {
                out.call(call);
                out.varint((*refused).into());
            }
            SyncResponseBody::Page(Page { records, damaged, resume_after: go_on }) => {
                out.call(call);
                out.varint((*damaged).into());
                out.bytes(go_on.as_deref().unwrap_or_default());
                out.records(records);
            }
            SyncResponseBody::Refused(reason) => {
                out.call(call);
                let index = REASONS.iter().position(|known| known == reason).expect("all reasons are listed");
                out.u8(index as u8);
            }
        }
        out.0
    }

    /// Reads an encoding.
    pub fn decode(bytes: &Bytes) -> Result<SyncResponse, DecodeError> {
        let (kind, mut reader) = MessageReader::begin(bytes)?;
        let epoch = reader.input.varint()?;
        let flags = reader.input.u8()?;
        if flags & !(FLAG_SEALED | FLAG_WHOLE) != 0 {
            return Err(DecodeError::NotCanonical("an unknown bit"));
        }
        let sealed = flags & FLAG_SEALED != 0;
        let whole = flags & FLAG_WHOLE != 0;

        if kind == RESPONSE_TREE {
            let merkle::TreeResponse { call, body } = decode_tree_response(reader.input.rest())?;
            return Ok(SyncResponse { call, epoch, sealed, is_complete: whole, body: SyncResponseBody::Tree(body) });
        }

        let call = reader.call()?;
        let body = match kind {
            RESPONSE_FETCHED => SyncResponseBody::Fetched(reader.list(STORED_BYTES_MIN, MessageReader::stored)?),
            RESPONSE_PUSHED => SyncResponseBody::Pushed { refused: reader.input.narrow()? },
            RESPONSE_PAGE => {
                let damaged = reader.input.narrow()?;
                let go_on = reader.key_or_none()?;
                SyncResponseBody::Page(Page { records: reader.records()?, damaged, resume_after: go_on })
            }
            RESPONSE_REFUSED => {
                let reason = REASONS.get(usize::from(reader.input.u8()?)).copied();
                SyncResponseBody::Refused(reason.ok_or(DecodeError::NotCanonical("an unknown reason"))?)
            }
            _ => return Err(DecodeError::NotCanonical("an answer of unknown kind")),
        };
        reader.input.end()?;
        Ok(SyncResponse { call, epoch, sealed, is_complete: whole, body })
    }
}

fn decode_tree_response(bytes: &[u8]) -> Result<merkle::TreeResponse, DecodeError> {
    let Message::Reply(response) = Message::decode(bytes)? else {
        return Err(DecodeError::NotCanonical("no answer to a step down the tree"));
    };
    // A refusal has an encoding of its own, and must not have a second one.
    if matches!(response.body, merkle::TreeResponseBody::Refused { .. }) {
        return Err(DecodeError::NotCanonical("a refusal within an answer"));
    }
    Ok(response)
}
