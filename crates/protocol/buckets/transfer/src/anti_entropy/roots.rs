//! The first request between two replicas, which asks whether the roots of all shared partitions are the same (§4.7).
//!
//! The node first sends a digest over all roots, so replicas that agree exchange only a few bytes. If the digest
//! differs, it sends the roots.

use bytes::Bytes;
use dynamo_merkle::{self as merkle, Message, Roots, RootsResponse};

use crate::encode::{DecodeError, MessageReader, Output};

/// A request about the roots of shared partitions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RootsRequest {
    /// Asks whether the receiver has this digest for everything that the two nodes share.
    Digest {
        /// Tells the response to this request from others.
        round: u32,
        /// The epoch of the ring that says what the two nodes share.
        epoch: u64,
        /// The result of [`digest_of`] for the roots.
        digest: u64,
    },
    /// Asks which of these roots differ from the receiver's.
    Each(Roots),
}

/// The response to a request about roots.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RootsReply {
    /// The response to [`RootsRequest::Digest`].
    Digest {
        /// The round that is answered.
        round: u32,
        /// The ring's epoch at the answering node. If it is not that of the request, `same` says nothing.
        epoch: u64,
        /// Whether the digests are the same.
        same: bool,
    },
    /// The response to [`RootsRequest::Each`].
    Each(RootsResponse),
}

/// A digest of the roots of partitions, in any order.
pub fn digest_of(roots: impl IntoIterator<Item = (u16, u64)>) -> u64 {
    let sums = roots.into_iter().map(|(partition, root)| merkle::entry_sum(partition.into(), root));
    sums.fold(0, u64::wrapping_add)
}

// The kinds of messages. They follow those of `crate::encode`.
const REQUEST_DIGEST: u8 = 10;
const REQUEST_EACH: u8 = 11;
const RESPONSE_DIGEST: u8 = 12;
const RESPONSE_EACH: u8 = 13;

impl RootsRequest {
    /// The canonical encoding, which has the same form as that of a [`crate::SyncRequest`].
    pub fn encode(&self) -> Vec<u8> {
        match self {
            RootsRequest::Digest { round, epoch, digest } => {
                let mut out = Output::begin(REQUEST_DIGEST);
                out.varint((*round).into());
                out.varint(*epoch);
                out.digest(*digest);
                out.0
            }
            RootsRequest::Each(roots) => {
                let mut out = Output::begin(REQUEST_EACH);
                out.0.extend(Message::Roots(roots.clone()).encode());
                out.0
            }
        }
    }

    /// Reads an encoding.
    pub fn decode(bytes: &Bytes) -> Result<RootsRequest, DecodeError> {
        let (kind, mut reader) = MessageReader::begin(bytes)?;
        match kind {
            REQUEST_DIGEST => {
                let round = reader.input.narrow()?;
                let epoch = reader.input.varint()?;
                let digest = reader.input.u64()?;
                reader.input.end()?;
                Ok(RootsRequest::Digest { round, epoch, digest })
            }
            REQUEST_EACH => match Message::decode(reader.input.rest())? {
                Message::Roots(roots) => Ok(RootsRequest::Each(roots)),
                _ => Err(DecodeError::NotCanonical("no roots")),
            },
            _ => Err(DecodeError::NotCanonical("a question of unknown kind")),
        }
    }
}

impl RootsReply {
    /// The ring's epoch at the answering node.
    pub(super) fn epoch(&self) -> u64 {
        match self {
            RootsReply::Digest { epoch, .. } => *epoch,
            RootsReply::Each(response) => response.epoch,
        }
    }

    /// The canonical encoding, which has the same form as that of a [`crate::SyncResponse`].
    pub fn encode(&self) -> Vec<u8> {
        match self {
            RootsReply::Digest { round, epoch, same } => {
                let mut out = Output::begin(RESPONSE_DIGEST);
                out.varint((*round).into());
                out.varint(*epoch);
                out.u8((*same).into());
                out.0
            }
            RootsReply::Each(response) => {
                let mut out = Output::begin(RESPONSE_EACH);
                out.0.extend(Message::RootsResponse(response.clone()).encode());
                out.0
            }
        }
    }

    /// Reads an encoding.
    pub fn decode(bytes: &Bytes) -> Result<RootsReply, DecodeError> {
        let (kind, mut reader) = MessageReader::begin(bytes)?;
        match kind {
            RESPONSE_DIGEST => {
                let round = reader.input.narrow()?;
                let epoch = reader.input.varint()?;
                let same = reader.flag()?;
                reader.input.end()?;
                Ok(RootsReply::Digest { round, epoch, same })
            }
            RESPONSE_EACH => match Message::decode(reader.input.rest())? {
                Message::RootsResponse(response) => Ok(RootsReply::Each(response)),
                _ => Err(DecodeError::NotCanonical("no answer to roots")),
            },
            _ => Err(DecodeError::NotCanonical("an answer of unknown kind")),
        }
    }
}
