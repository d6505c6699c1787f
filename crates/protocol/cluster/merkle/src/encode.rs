//! The canonical encoding of messages. Equal messages have equal bytes.
//!
//! A message is `format u8 | kind u8 | fields`. Requests and responses begin with `partition | exchange | step`. A
//! request goes on with `epoch | depth u8`. The list comes last.
//! - Numbers are varints (LEB128 in the shortest form). Sums and digests are 8 bytes, big-endian. Lists begin with
//!   their count.
//! - In a list of ascending numbers, each is stored as its distance from the one before, less one.
//! - In a list of keys, each is stored as the length of the prefix that it shares with the key before, then the length
//!   and the bytes of the rest. The first key shares nothing.
//! - Of a node's sums only those that are not 0 are stored, after two bytes that tell which these are.
//!
//! Decoding accepts only what encoding a sorted message produces, and never panics. It allocates at most some ten times
//! the input, and for keys at most [`KEYS_BYTES_MAX`](crate::KEYS_BYTES_MAX).

mod input;
mod output;

use std::fmt;

use crate::message::{Message, TreeRequest, TreeResponse};
use crate::roots::{Roots, RootsResponse};
use dynamo_byte_reader::Unreadable;
use input::MessageReader;
use output::Output;

/// The format of messages that is written, and the newest that is read.
pub const FORMAT: u8 = 1;

// The kinds of messages.
const ROOTS: u8 = 1;
const ROOTS_RESPONSE: u8 = 2;
const REQUEST_NODES: u8 = 3;
const REQUEST_PAGES: u8 = 4;
const RESPONSE_NODES: u8 = 5;
const RESPONSE_PAGES: u8 = 6;
const REFUSED: u8 = 7;

/// Why bytes can't be decoded as a message.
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
    /// They name more nodes, keys or bytes of keys than one message may.
    TooMuch,
    /// They are not in canonical form: unsorted, unknown, or a number with more bytes than it needs.
    NotCanonical(&'static str),
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated => f.write_str("the message ends too early"),
            Self::TrailingBytes => f.write_str("the message has bytes after its end"),
            Self::NewerFormat { found } => {
                write!(f, "the message has format {found}, this version reads up to {FORMAT}: upgrade this node")
            }
            Self::TooMuch => f.write_str("the message names more than one message may"),
            Self::NotCanonical(what) => write!(f, "the message is damaged: {what}"),
        }
    }
}

impl std::error::Error for DecodeError {}

impl From<Unreadable> for DecodeError {
    fn from(unreadable: Unreadable) -> Self {
        match unreadable {
            Unreadable::Truncated => Self::Truncated,
            Unreadable::TrailingBytes => Self::TrailingBytes,
            Unreadable::NotCanonical(what) => Self::NotCanonical(what),
        }
    }
}

impl Message {
    /// The canonical encoding.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Output(Vec::new());
        out.u8(FORMAT);
        match self {
            Message::Roots(Roots { round, epoch, roots }) => {
                out.u8(ROOTS);
                out.varint((*round).into());
                out.varint(*epoch);
                out.roots(roots);
            }
            Message::RootsResponse(RootsResponse { round, epoch, differing, refused }) => {
                out.u8(ROOTS_RESPONSE);
                out.varint((*round).into());
                out.varint(*epoch);
                out.ascending(differing.iter().map(|&partition| partition.into()));
                out.ascending(refused.iter().map(|&partition| partition.into()));
            }
            Message::Request(request) => out.request(request),
            Message::Reply(response) => out.response(response),
        }
        out.0
    }

    /// Reads an encoding.
    pub fn decode(bytes: &[u8]) -> Result<Message, DecodeError> {
        let mut reader = MessageReader::new(bytes);
        match reader.input.u8()? {
            FORMAT => {}
            0 => return Err(DecodeError::NotCanonical("format 0")),
            found => return Err(DecodeError::NewerFormat { found }),
        }
        let message = match reader.input.u8()? {
            ROOTS => {
                let round = reader.input.narrow()?;
                let epoch = reader.input.varint()?;
                Message::Roots(Roots { round, epoch, roots: reader.roots()? })
            }
            ROOTS_RESPONSE => {
                let round = reader.input.narrow()?;
                let epoch = reader.input.varint()?;
                let differing = reader.partitions()?;
                let refused = reader.partitions()?;
                Message::RootsResponse(RootsResponse { round, epoch, differing, refused })
            }
            kind @ (REQUEST_NODES | REQUEST_PAGES) => {
                let call = reader.call()?;
                let epoch = reader.input.varint()?;
                let shape = reader.shape()?;
                Message::Request(TreeRequest { call, epoch, shape, body: reader.request_body(kind)? })
            }
            kind @ (RESPONSE_NODES | RESPONSE_PAGES | REFUSED) => {
                Message::Reply(TreeResponse { call: reader.call()?, body: reader.response_body(kind)? })
            }
            _ => return Err(DecodeError::NotCanonical("a message of unknown kind")),
        };
        reader.input.end()?;
        Ok(message)
    }
}
