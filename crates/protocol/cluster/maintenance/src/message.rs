//! The requests and responses that two nodes exchange for maintenance. Each is a byte for its kind, and then its body.
//!
//! A new message needs a variant, an unused kind, and its arms in `encode` and `decode`. `router/events.rs` passes it
//! to its part.

use std::fmt;

use bytes::Bytes;
use dynamo_byte_reader::{Reader, Unreadable};
use dynamo_item::codec::Codec;
use dynamo_ring::register::{self, Value};
use dynamo_transfer::{RootsReply, RootsRequest};

use crate::{
    loss::DiskReport,
    stale_disk::rollback::{Mark, Started},
    tombstones::{Items, RoundReply, RoundRequest, decode_same, encode_same},
    topology::report::Report,
};

/// A request of one node to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MaintenanceRequest {
    /// To a voter of the ring's register.
    Vote(register::RegisterRequest),
    /// Which incarnation of this node's disk did you hear of first?
    Attest {
        /// The present incarnation of the asking node.
        incarnation: u64,
    },
    /// Do you know a newer value of the register than this version?
    Pull {
        /// The version that the asking node has.
        version: u64,
    },
    /// This value is chosen.
    Announce(Value),
    /// How far are you with the present step?
    Report {
        /// The register's version at the asking node.
        version: u64,
    },
    /// All gaining nodes have caught up: stop serving what the step moves.
    Seal {
        /// The register's version to which the step belongs.
        version: u64,
    },
    /// A step of a comparison of two replicas.
    Compare(dynamo_transfer::SyncRequest),
    /// Do the partitions that we share have the same roots?
    Roots(RootsRequest),
    /// This is how the asking node started. What do you remember of its incarnation?
    Boot(Started),
    /// To a member, from the caller of a round of tombstone collection.
    Round(RoundRequest),
    /// To another replica: do you have exactly these items?
    Held(Items),
    /// To another replica: these items have passed a round, so remove them.
    Collect(Items),
    /// This is the state of the asking node's disk. What is that of yours?
    Disk(DiskReport),
}

/// A response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MaintenanceResponse {
    /// To [`MaintenanceRequest::Vote`].
    Vote(register::RegisterResponse),
    /// To [`MaintenanceRequest::Attest`]: the incarnation of the asking node's disk of which this node heard first.
    Attested {
        /// The first incarnation of the asking node that this node has seen.
        incarnation: u64,
    },
    /// To [`MaintenanceRequest::Pull`] and [`MaintenanceRequest::Announce`]: a newer value, if there is one.
    Newer(Option<Value>),
    /// To [`MaintenanceRequest::Report`] and [`MaintenanceRequest::Seal`].
    Report(Report),
    /// To [`MaintenanceRequest::Compare`].
    Compare(dynamo_transfer::SyncResponse),
    /// To [`MaintenanceRequest::Roots`].
    Roots(RootsReply),
    /// To [`MaintenanceRequest::Boot`].
    BootNoted {
        /// What was known of the same incarnation before. If this start can follow it, the start is noted durably.
        mark: Option<Mark>,
        /// The highest incarnation of the asking node that this node knows. 0 means none.
        newest_incarnation: u64,
    },
    /// To [`MaintenanceRequest::Round`].
    Round(RoundReply),
    /// To [`MaintenanceRequest::Held`].
    Held {
        /// The register's version that the replica has adopted.
        version: u64,
        /// For each item, whether the replica has it. Empty if the replica can't say.
        same: Vec<bool>,
    },
    /// To [`MaintenanceRequest::Collect`].
    Collected {
        /// How many records were removed, or lost names of actors.
        changed: u32,
    },
    /// To [`MaintenanceRequest::Disk`].
    Disk(DiskReport),
    /// There is no response: the node is starting or stopping, or its disk failed.
    Unable,
}

/// Why bytes are no request or response. Nothing was done with them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Malformed(pub String);

impl From<Unreadable> for Malformed {
    fn from(unreadable: Unreadable) -> Self {
        Self(unreadable.why().into())
    }
}

pub(crate) type Input<'a> = Reader<'a, Malformed>;

pub(crate) fn put_partitions<'a>(
    out: &mut Vec<u8>,
    partitions: impl IntoIterator<Item = &'a u16, IntoIter: ExactSizeIterator>,
) {
    let partitions = partitions.into_iter();
    out.extend_from_slice(&(partitions.len() as u32).to_be_bytes());
    for partition in partitions {
        out.extend_from_slice(&partition.to_be_bytes());
    }
}

pub(crate) fn read_partitions<T: FromIterator<u16>>(input: &mut Input<'_>) -> Result<T, Malformed> {
    (0..input.u32()?).map(|_| input.u16()).collect()
}

impl fmt::Display for Malformed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a message between nodes makes no sense and nothing was done with it: {}", self.0)
    }
}

impl std::error::Error for Malformed {}

// The first byte of a message. Most responses have the kind of their request.
const VOTE: u8 = 1;
const ATTEST: u8 = 2;
const PULL: u8 = 3;
const ANNOUNCE: u8 = 4;
const REPORT: u8 = 5;
const SEAL: u8 = 6;
const COMPARE: u8 = 7;
const UNABLE: u8 = 8;
const ROOTS: u8 = 9;
const BOOT: u8 = 10;
/// The response to `BOOT` of a node that remembers nothing of that incarnation.
const UNHEARD: u8 = 11;
const ROUND: u8 = 12;
const HELD: u8 = 13;
const COLLECT: u8 = 14;
const DISK: u8 = 15;

impl MaintenanceRequest {
    /// As bytes: a byte for the kind, then its own encoding.
    pub fn encode(&self) -> Vec<u8> {
        let number = |kind: u8, number: u64| with_kind(kind, encode_numbers(&[number]));
        match self {
            MaintenanceRequest::Vote(request) => with_kind(VOTE, request.encode()),
            MaintenanceRequest::Attest { incarnation } => number(ATTEST, *incarnation),
            MaintenanceRequest::Pull { version } => number(PULL, *version),
            MaintenanceRequest::Announce(value) => with_kind(ANNOUNCE, value.encode()),
            MaintenanceRequest::Report { version } => number(REPORT, *version),
            MaintenanceRequest::Seal { version } => number(SEAL, *version),
            MaintenanceRequest::Compare(request) => with_kind(COMPARE, request.encode()),
            MaintenanceRequest::Roots(request) => with_kind(ROOTS, request.encode()),
            MaintenanceRequest::Boot(started) => {
                let Started { incarnation, boot, nonce, found, durable } = *started;
                with_kind(BOOT, encode_numbers(&[incarnation, boot, nonce, found, durable]))
            }
            MaintenanceRequest::Round(request) => with_kind(ROUND, request.encode()),
            MaintenanceRequest::Held(items) => with_kind(HELD, items.encode()),
            MaintenanceRequest::Collect(items) => with_kind(COLLECT, items.encode()),
            MaintenanceRequest::Disk(report) => with_kind(DISK, report.encode().into()),
        }
    }

    /// Reads a request.
    ///
    /// # Errors
    /// The bytes are none, or belong to a newer version.
    pub fn decode(bytes: &Bytes) -> Result<MaintenanceRequest, Malformed> {
        let (kind, rest) = split(bytes)?;
        Ok(match kind {
            VOTE => MaintenanceRequest::Vote(register::RegisterRequest::decode(&rest).map_err(malformed)?),
            ATTEST => MaintenanceRequest::Attest { incarnation: decode_number(&rest)? },
            PULL => MaintenanceRequest::Pull { version: decode_number(&rest)? },
            ANNOUNCE => MaintenanceRequest::Announce(Value::decode(&rest).map_err(malformed)?),
            REPORT => MaintenanceRequest::Report { version: decode_number(&rest)? },
            SEAL => MaintenanceRequest::Seal { version: decode_number(&rest)? },
            COMPARE => MaintenanceRequest::Compare(dynamo_transfer::SyncRequest::decode(&rest).map_err(malformed)?),
            ROOTS => MaintenanceRequest::Roots(RootsRequest::decode(&rest).map_err(malformed)?),
            BOOT => {
                let [incarnation, boot, nonce, found, durable] = decode_numbers(&rest)?;
                MaintenanceRequest::Boot(Started { incarnation, boot, nonce, found, durable })
            }
            ROUND => MaintenanceRequest::Round(RoundRequest::decode(&rest)?),
            HELD => MaintenanceRequest::Held(Items::decode(&rest)?),
            COLLECT => MaintenanceRequest::Collect(Items::decode(&rest)?),
            DISK => MaintenanceRequest::Disk(disk_report(rest)?),
            kind => return Err(Malformed(format!("a question of kind {kind}, which this version does not know"))),
        })
    }
}

impl MaintenanceResponse {
    /// As bytes.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            MaintenanceResponse::Vote(reply) => with_kind(VOTE, reply.encode()),
            MaintenanceResponse::Attested { incarnation } => with_kind(ATTEST, incarnation.to_be_bytes().to_vec()),
            MaintenanceResponse::Newer(value) => with_kind(PULL, value.as_ref().map(Value::encode).unwrap_or_default()),
            MaintenanceResponse::Report(report) => with_kind(REPORT, report.encode()),
            MaintenanceResponse::Compare(response) => with_kind(COMPARE, response.encode()),
            MaintenanceResponse::Roots(reply) => with_kind(ROOTS, reply.encode()),
            MaintenanceResponse::BootNoted { mark: None, newest_incarnation } => {
                with_kind(UNHEARD, encode_numbers(&[*newest_incarnation]))
            }
            MaintenanceResponse::BootNoted { mark: Some(Mark { boot, nonce, durable }), newest_incarnation } => {
                with_kind(BOOT, encode_numbers(&[*newest_incarnation, *boot, *nonce, *durable]))
            }
            MaintenanceResponse::Round(reply) => with_kind(ROUND, reply.encode()),
            MaintenanceResponse::Held { version, same } => with_kind(HELD, encode_same(*version, same)),
            MaintenanceResponse::Collected { changed } => with_kind(COLLECT, changed.to_be_bytes().to_vec()),
            MaintenanceResponse::Disk(report) => with_kind(DISK, report.encode().into()),
            MaintenanceResponse::Unable => vec![UNABLE],
        }
    }

    /// Reads a response.
    ///
    /// # Errors
    /// The bytes are none, or belong to a newer version.
    pub fn decode(bytes: &Bytes) -> Result<MaintenanceResponse, Malformed> {
        let (kind, rest) = split(bytes)?;
        Ok(match kind {
            VOTE => MaintenanceResponse::Vote(register::RegisterResponse::decode(&rest).map_err(malformed)?),
            ATTEST => MaintenanceResponse::Attested { incarnation: decode_number(&rest)? },
            PULL if rest.is_empty() => MaintenanceResponse::Newer(None),
            PULL => MaintenanceResponse::Newer(Some(Value::decode(&rest).map_err(malformed)?)),
            REPORT => MaintenanceResponse::Report(Report::decode(&rest)?),
            COMPARE => MaintenanceResponse::Compare(dynamo_transfer::SyncResponse::decode(&rest).map_err(malformed)?),
            ROOTS => MaintenanceResponse::Roots(RootsReply::decode(&rest).map_err(malformed)?),
            UNHEARD => MaintenanceResponse::BootNoted { mark: None, newest_incarnation: decode_number(&rest)? },
            BOOT => {
                let [newest_incarnation, boot, nonce, durable] = decode_numbers(&rest)?;
                MaintenanceResponse::BootNoted { mark: Some(Mark { boot, nonce, durable }), newest_incarnation }
            }
            ROUND => MaintenanceResponse::Round(RoundReply::decode(&rest)?),
            HELD => decode_same(&rest).map(|(version, same)| MaintenanceResponse::Held { version, same })?,
            COLLECT => MaintenanceResponse::Collected { changed: u32::from_be_bytes(exact_bytes(&rest)?) },
            DISK => MaintenanceResponse::Disk(disk_report(rest)?),
            UNABLE if rest.is_empty() => MaintenanceResponse::Unable,
            kind => return Err(Malformed(format!("an answer of kind {kind}, which this version does not know"))),
        })
    }
}

fn with_kind(kind: u8, body: Vec<u8>) -> Vec<u8> {
    let mut out = Vec::with_capacity(1 + body.len());
    out.push(kind);
    out.extend_from_slice(&body);
    out
}

fn split(bytes: &Bytes) -> Result<(u8, Bytes), Malformed> {
    let kind = *bytes.first().ok_or_else(|| Malformed("it is empty".into()))?;
    Ok((kind, bytes.slice(1..)))
}

fn decode_number(rest: &[u8]) -> Result<u64, Malformed> {
    Ok(u64::from_be_bytes(exact_bytes(rest)?))
}

fn exact_bytes<const LENGTH: usize>(rest: &[u8]) -> Result<[u8; LENGTH], Malformed> {
    rest.try_into().map_err(|_| Malformed(format!("a number of another length than {LENGTH} bytes")))
}

fn encode_numbers(numbers: &[u64]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_be_bytes()).collect()
}

fn decode_numbers<const N: usize>(rest: &[u8]) -> Result<[u64; N], Malformed> {
    let (numbers, []) = rest.as_chunks::<8>() else { return Err(Malformed("a number is cut short".into())) };
    let numbers: Vec<u64> = numbers.iter().map(|number| u64::from_be_bytes(*number)).collect();
    numbers.try_into().map_err(|_| Malformed(format!("not {N} numbers")))
}

fn disk_report(rest: Bytes) -> Result<DiskReport, Malformed> {
    DiskReport::decode(rest).ok_or_else(|| Malformed("a report about a disk can't be read".into()))
}

fn malformed(error: impl fmt::Display) -> Malformed {
    Malformed(error.to_string())
}
