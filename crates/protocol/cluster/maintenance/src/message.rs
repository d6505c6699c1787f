//! The questions and answers that two nodes exchange for maintenance. They travel as bytes, each in one message.

use std::fmt;

use bytes::Bytes;
use dynamo_byte_reader::{Reader, Unreadable};
use dynamo_item::codec::Codec;
use dynamo_ring::{
    NodeId,
    register::{self, Value},
};
use dynamo_transfer::{RootsQuestion, RootsReply};

use crate::{
    loss::DiskReport,
    stale_disk::rollback::{Mark, Started},
    tombstones::{Items, RoundAsk, RoundReply, decode_same, encode_same},
    topology::report::Report,
};

/// A question of one node to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Question {
    /// To a voter of the ring's register.
    Vote(register::Request),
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
    Tell(Value),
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
    Compare(dynamo_transfer::Question),
    /// Do the partitions that we share have the same roots?
    Roots(RootsQuestion),
    /// This is how the asking node started. What do you remember of its incarnation?
    Boot(Started),
    /// To a member, from the caller of a round of tombstone collection.
    Round(RoundAsk),
    /// To another replica: do you have exactly these items?
    Held(Items),
    /// To another replica: these items have passed a round, so remove them.
    Collect(Items),
    /// This is the state of the asking node's disk. What is that of yours?
    Disk(DiskReport),
}

/// An answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// To [`Question::Vote`].
    Vote(register::Reply),
    /// To [`Question::Attest`]: the incarnation of the asking node's disk of which this node heard first.
    Attested {
        /// Its incarnation.
        incarnation: u64,
    },
    /// To [`Question::Pull`] and [`Question::Tell`]: a newer value, if there is one.
    Newer(Option<Value>),
    /// To [`Question::Report`] and [`Question::Seal`].
    Report(Report),
    /// To [`Question::Compare`].
    Compare(dynamo_transfer::Answer),
    /// To [`Question::Roots`].
    Roots(RootsReply),
    /// To [`Question::Boot`].
    BootNoted {
        /// What was known of the same incarnation before. If this start can follow it, the start is noted durably.
        mark: Option<Mark>,
        /// The highest incarnation of the asking node that this node knows. 0 means none.
        newest_incarnation: u64,
    },
    /// To [`Question::Round`].
    Round(RoundReply),
    /// To [`Question::Held`].
    Held {
        /// The register's version by which the replica goes.
        version: u64,
        /// For each item, whether the replica has it. Empty if the replica can't say.
        same: Vec<bool>,
    },
    /// To [`Question::Collect`].
    Collected {
        /// How many records were removed, or lost names of actors.
        changed: u32,
    },
    /// To [`Question::Disk`].
    Disk(DiskReport),
    /// There is no answer: the node is starting or stopping, or its disk failed.
    Unable,
}

/// Why bytes are no question or answer. Nothing was done with them.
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
    partitions.for_each(|partition| out.extend_from_slice(&partition.to_be_bytes()));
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

const VOTE: u8 = 1;
const ATTEST: u8 = 2;
const PULL: u8 = 3;
const TELL: u8 = 4;
const REPORT: u8 = 5;
const SEAL: u8 = 6;
const COMPARE: u8 = 7;
const UNABLE: u8 = 8;
const ROOTS: u8 = 9;
const BOOT: u8 = 10;
const UNHEARD: u8 = 11;
const ROUND: u8 = 12;
const HELD: u8 = 13;
const COLLECT: u8 = 14;
const DISK: u8 = 15;

impl Question {
    /// As bytes: a byte for the kind, then its own encoding.
    pub fn encode(&self) -> Vec<u8> {
        let number = |kind: u8, number: u64| [&[kind][..], &number.to_be_bytes()].concat();
        match self {
            Question::Vote(request) => kind(VOTE, request.encode()),
            Question::Attest { incarnation } => number(ATTEST, *incarnation),
            Question::Pull { version } => number(PULL, *version),
            Question::Tell(value) => kind(TELL, value.encode()),
            Question::Report { version } => number(REPORT, *version),
            Question::Seal { version } => number(SEAL, *version),
            Question::Compare(question) => kind(COMPARE, question.encode()),
            Question::Roots(question) => kind(ROOTS, question.encode()),
            Question::Boot(started) => {
                let Started { incarnation, boot, nonce, found, durable } = *started;
                kind(BOOT, words(&[incarnation, boot, nonce, found, durable]))
            }
            Question::Round(ask) => kind(ROUND, ask.encode()),
            Question::Held(items) => kind(HELD, items.encode()),
            Question::Collect(items) => kind(COLLECT, items.encode()),
            Question::Disk(report) => kind(DISK, report.encode().into()),
        }
    }

    /// Reads a question.
    ///
    /// # Errors
    /// The bytes are none, or belong to a newer version.
    pub fn decode(bytes: &Bytes) -> Result<Question, Malformed> {
        let (kind, rest) = split(bytes)?;
        Ok(match kind {
            VOTE => Question::Vote(register::Request::decode(&rest).map_err(malformed)?),
            ATTEST => Question::Attest { incarnation: number(&rest)? },
            PULL => Question::Pull { version: number(&rest)? },
            TELL => Question::Tell(Value::decode(&rest).map_err(malformed)?),
            REPORT => Question::Report { version: number(&rest)? },
            SEAL => Question::Seal { version: number(&rest)? },
            COMPARE => Question::Compare(dynamo_transfer::Question::decode(&rest).map_err(malformed)?),
            ROOTS => Question::Roots(RootsQuestion::decode(&rest).map_err(malformed)?),
            BOOT => {
                let [incarnation, boot, nonce, found, durable] = numbers(&rest)?;
                Question::Boot(Started { incarnation, boot, nonce, found, durable })
            }
            ROUND => Question::Round(RoundAsk::decode(&rest)?),
            HELD => Question::Held(Items::decode(&rest)?),
            COLLECT => Question::Collect(Items::decode(&rest)?),
            DISK => Question::Disk(disk_report(rest)?),
            kind => return Err(Malformed(format!("a question of kind {kind}, which this version does not know"))),
        })
    }
}

impl Answer {
    /// As bytes.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Answer::Vote(reply) => kind(VOTE, reply.encode()),
            Answer::Attested { incarnation } => kind(ATTEST, incarnation.to_be_bytes().to_vec()),
            Answer::Newer(value) => kind(PULL, value.as_ref().map(Value::encode).unwrap_or_default()),
            Answer::Report(report) => kind(REPORT, report.encode()),
            Answer::Compare(answer) => kind(COMPARE, answer.encode()),
            Answer::Roots(reply) => kind(ROOTS, reply.encode()),
            Answer::BootNoted { mark: None, newest_incarnation } => kind(UNHEARD, words(&[*newest_incarnation])),
            Answer::BootNoted { mark: Some(Mark { boot, nonce, durable }), newest_incarnation } => {
                kind(BOOT, words(&[*newest_incarnation, *boot, *nonce, *durable]))
            }
            Answer::Round(reply) => kind(ROUND, reply.encode()),
            Answer::Held { version, same } => kind(HELD, encode_same(*version, same)),
            Answer::Collected { changed } => kind(COLLECT, changed.to_be_bytes().to_vec()),
            Answer::Disk(report) => kind(DISK, report.encode().into()),
            Answer::Unable => vec![UNABLE],
        }
    }

    /// Reads an answer.
    ///
    /// # Errors
    /// The bytes are none, or belong to a newer version.
    pub fn decode(bytes: &Bytes) -> Result<Answer, Malformed> {
        let (kind, rest) = split(bytes)?;
        Ok(match kind {
            VOTE => Answer::Vote(register::Reply::decode(&rest).map_err(malformed)?),
            ATTEST => Answer::Attested { incarnation: number(&rest)? },
            PULL if rest.is_empty() => Answer::Newer(None),
            PULL => Answer::Newer(Some(Value::decode(&rest).map_err(malformed)?)),
            REPORT => Answer::Report(Report::decode(&rest)?),
            COMPARE => Answer::Compare(dynamo_transfer::Answer::decode(&rest).map_err(malformed)?),
            ROOTS => Answer::Roots(RootsReply::decode(&rest).map_err(malformed)?),
            UNHEARD => Answer::BootNoted { mark: None, newest_incarnation: number(&rest)? },
            BOOT => {
                let [newest_incarnation, boot, nonce, durable] = numbers(&rest)?;
                Answer::BootNoted { mark: Some(Mark { boot, nonce, durable }), newest_incarnation }
            }
            ROUND => Answer::Round(RoundReply::decode(&rest)?),
            HELD => decode_same(&rest).map(|(version, same)| Answer::Held { version, same })?,
            COLLECT => Answer::Collected { changed: u32::from_be_bytes(number_of(&rest)?) },
            DISK => Answer::Disk(disk_report(rest)?),
            UNABLE if rest.is_empty() => Answer::Unable,
            kind => return Err(Malformed(format!("an answer of kind {kind}, which this version does not know"))),
        })
    }
}

fn kind(kind: u8, body: Vec<u8>) -> Vec<u8> {
    let mut out = Vec::with_capacity(1 + body.len());
    out.push(kind);
    out.extend_from_slice(&body);
    out
}

fn split(bytes: &Bytes) -> Result<(u8, Bytes), Malformed> {
    let kind = *bytes.first().ok_or_else(|| Malformed("it is empty".into()))?;
    Ok((kind, bytes.slice(1..)))
}

fn number(rest: &[u8]) -> Result<u64, Malformed> {
    Ok(u64::from_be_bytes(number_of(rest)?))
}

fn number_of<const LENGTH: usize>(rest: &[u8]) -> Result<[u8; LENGTH], Malformed> {
    rest.try_into().map_err(|_| Malformed(format!("a number of another length than {LENGTH} bytes")))
}

fn words(numbers: &[u64]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_be_bytes()).collect()
}

fn numbers<const N: usize>(rest: &[u8]) -> Result<[u64; N], Malformed> {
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

/// Names a question that is under way, to tell its answer from others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Call {
    /// The node that was asked.
    pub to: NodeId,
    /// The question's number.
    pub number: u64,
}
