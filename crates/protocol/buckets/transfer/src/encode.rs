//! The canonical encoding of requests and answers. Equal ones have equal bytes.
//!
//! A message is `format u8 | kind u8 | fields`.
//! - Numbers are varints (LEB128 in the shortest form). Digests are 8 bytes, big-endian. Lists begin with their count.
//! - Keys and states have their length before them. No key is empty, so length 0 means that there is no key.
//! - A request is `partition | comparison | number | epoch`, then what is asked.
//! - A response is `epoch | sealed and whole u8`, then the request's name and what is answered.
//! - A step down the tree and its response are messages of `merkle`, which come last.
//!
//! Decoding accepts only what encoding produces, and never panics. It allocates at most a few times the reader. States
//! are slices of the reader.

mod input;
mod output;

use std::fmt;

use bytes::Bytes;
use dynamo_byte_reader::Unreadable;
use dynamo_merkle::{self as merkle, Message};

use crate::message::{Page, Refused, SyncRequest, SyncRequestBody, SyncResponse, SyncResponseBody};
pub(crate) use input::MessageReader;
pub(crate) use output::Output;

/// The format of requests and answers that is written, and the newest that is read.
pub const FORMAT: u8 = 1;

const ASK_TREE: u8 = 1;
const ASK_FETCH: u8 = 2;
const ASK_PUSH: u8 = 3;
const ASK_PAGE: u8 = 4;
const TREE: u8 = 5;
const FETCHED: u8 = 6;
const PUSHED: u8 = 7;
const PAGE: u8 = 8;
const REFUSED: u8 = 9;

const REASONS: [Refused; 7] = [
    Refused::Epoch,
    Refused::NotServed,
    Refused::Sealed,
    Refused::Shape,
    Refused::Busy,
    Refused::DiskFull,
    Refused::Failed,
];

/// Why bytes are no request or answer. Nothing was done with them. Close the connection.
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
                let mut out = Output::begin(ASK_TREE);
                out.0.extend(Message::Request(request).encode());
                out
            }
            SyncRequestBody::Fetch { keys, bytes_max } => {
                let mut out = Output::named(ASK_FETCH, call, *epoch);
                out.number((*bytes_max).into());
                out.number(keys.len() as u64);
                keys.iter().for_each(|key| out.bytes(key));
                out
            }
            SyncRequestBody::Push(records) => {
                let mut out = Output::named(ASK_PUSH, call, *epoch);
                out.records(records);
                out
            }
            SyncRequestBody::Page { after, bytes_max } => {
                let mut out = Output::named(ASK_PAGE, call, *epoch);
                out.number((*bytes_max).into());
                out.bytes(after.as_deref().unwrap_or_default());
                out
            }
        };
        out.0
    }

    /// Reads an encoding.
    pub fn decode(bytes: &Bytes) -> Result<SyncRequest, DecodeError> {
        let (kind, mut reader) = MessageReader::begin(bytes)?;
        if kind == ASK_TREE {
            let Message::Request(request) = Message::decode(reader.input.rest())? else {
                return Err(DecodeError::NotCanonical("no step down the tree"));
            };
            let merkle::TreeRequest { call, epoch, shape, body } = request;
            return Ok(SyncRequest { call, epoch, body: SyncRequestBody::Tree { shape, body } });
        }
        let call = reader.call()?;
        let epoch = reader.input.varint()?;
        let body = match kind {
            ASK_FETCH => {
                SyncRequestBody::Fetch { bytes_max: reader.input.narrow()?, keys: reader.list(2, MessageReader::key)? }
            }
            ASK_PUSH => SyncRequestBody::Push(reader.records()?),
            ASK_PAGE => SyncRequestBody::Page { bytes_max: reader.input.narrow()?, after: reader.key_or_none()? },
            _ => return Err(DecodeError::NotCanonical("a question of unknown kind")),
        };
        reader.input.end().map(|()| SyncRequest { call, epoch, body })
    }
}

impl SyncResponse {
    /// The canonical encoding.
    pub fn encode(&self) -> Vec<u8> {
        let SyncResponse { call, epoch, sealed, whole, body: reply } = self;
        let mut out = Output::begin(match reply {
            SyncResponseBody::Tree(_) => TREE,
            SyncResponseBody::Fetched(_) => FETCHED,
            SyncResponseBody::Pushed { .. } => PUSHED,
            SyncResponseBody::Page(_) => PAGE,
            SyncResponseBody::Refused(_) => REFUSED,
        });
        out.number(*epoch);
        out.u8(u8::from(*sealed) | u8::from(*whole) << 1);
        if let SyncResponseBody::Tree(response) = reply {
            out.0.extend(Message::Reply(merkle::TreeResponse { call: *call, body: response.clone() }).encode());
            return out.0;
        }
        out.call(call);
        match reply {
            SyncResponseBody::Fetched(states) => {
                out.number(states.len() as u64);
                states.iter().for_each(|stored| out.stored(stored));
            }
            SyncResponseBody::Pushed { refused } => out.number((*refused).into()),
            SyncResponseBody::Page(Page { records, damaged, go_on }) => {
                out.number((*damaged).into());
                out.bytes(go_on.as_deref().unwrap_or_default());
                out.records(records);
            }
            SyncResponseBody::Refused(reason) => {
                let at = REASONS.iter().position(|known| known == reason).expect("all are listed");
                out.u8(at as u8);
            }
            SyncResponseBody::Tree(_) => unreachable!("returned above"),
        }
        out.0
    }

    /// Reads an encoding.
    pub fn decode(bytes: &Bytes) -> Result<SyncResponse, DecodeError> {
        let (kind, mut reader) = MessageReader::begin(bytes)?;
        let epoch = reader.input.varint()?;
        let bits = reader.input.u8()?;
        if bits > 3 {
            return Err(DecodeError::NotCanonical("an unknown bit"));
        }
        let sealed = bits & 1 != 0;
        let whole = bits & 2 != 0;
        if kind == TREE {
            return match Message::decode(reader.input.rest())? {
                Message::Reply(merkle::TreeResponse { body: merkle::TreeResponseBody::Refused { .. }, .. }) => {
                    Err(DecodeError::NotCanonical("a refusal within an answer"))
                }
                Message::Reply(merkle::TreeResponse { call, body: response }) => {
                    Ok(SyncResponse { call, epoch, sealed, whole, body: SyncResponseBody::Tree(response) })
                }
                _ => Err(DecodeError::NotCanonical("no answer to a step down the tree")),
            };
        }
        let call = reader.call()?;
        let reply = match kind {
            FETCHED => SyncResponseBody::Fetched(reader.list(1, MessageReader::stored)?),
            PUSHED => SyncResponseBody::Pushed { refused: reader.input.narrow()? },
            PAGE => {
                let damaged = reader.input.narrow()?;
                let go_on = reader.key_or_none()?;
                SyncResponseBody::Page(Page { records: reader.records()?, damaged, go_on })
            }
            REFUSED => {
                let reason = REASONS.get(usize::from(reader.input.u8()?)).copied();
                SyncResponseBody::Refused(reason.ok_or(DecodeError::NotCanonical("an unknown reason"))?)
            }
            _ => return Err(DecodeError::NotCanonical("an answer of unknown kind")),
        };
        reader.input.end().map(|()| SyncResponse { call, epoch, sealed, whole, body: reply })
    }
}
