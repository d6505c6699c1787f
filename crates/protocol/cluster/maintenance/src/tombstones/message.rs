//! The messages of a round of tombstone collection, and their encoding. Numbers are big-endian, and lists have a count
//! before them.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::message::{Input, Malformed, put_partitions, read_partitions};

/// The flags of a [`RoundReply`].
const DONE: u8 = 1;
const MORE: u8 = 2;

/// The stages of a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// Which members are there, and which process is each?
    Open = 1,
    /// The owners of tokens find what is spent, and check that all replicas have it alike.
    List = 2,
    /// All members say for which partitions they hold nothing for others.
    Promise = 3,
    /// The epoch has switched. All members say whether anything came in between.
    Passed = 4,
    /// The owners have all replicas remove what was found.
    Collect = 5,
}

/// A request of the round's caller to a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoundRequest {
    /// The round's random number.
    pub round: u64,
    /// The register's version under which the caller asks.
    pub version: u64,
    /// The step of the round that the receiver is asked to take.
    pub stage: Stage,
    /// For [`Stage::Collect`]: the partitions.
    pub partitions: BTreeSet<u16>,
}

/// A member's reply to the caller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoundReply {
    /// The round's number.
    pub round: u64,
    /// The register's version that the member has adopted.
    pub version: u64,
    /// The stage of which the reply speaks.
    pub stage: Stage,
    /// The run of the member's process. Replies of an earlier run are void.
    pub boot: u64,
    /// Whether the member has done what the stage asks. If not, the rest of the reply means nothing.
    pub done: bool,
    /// How many keys it has found or removed.
    pub found: u32,
    /// Whether there were more than fit into a round.
    pub more: bool,
    /// The partitions in which it has found something, or for whose keys it holds nothing for others.
    pub partitions: BTreeSet<u16>,
}

/// A state of a key that no node needs any more: a tombstone, or a state that names actors which are gone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Item {
    /// The key, as the engine stores it.
    pub key: Bytes,
    /// The state's digest.
    pub digest: u64,
}

/// Items of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Items {
    /// The register's version under which the owner asks.
    pub version: u64,
    /// Which partition.
    pub partition: u16,
    /// Which items.
    pub items: Vec<Item>,
}

impl Stage {
    fn of(byte: u8) -> Result<Stage, Malformed> {
        [Stage::Open, Stage::List, Stage::Promise, Stage::Passed, Stage::Collect]
            .into_iter()
            .find(|stage| *stage as u8 == byte)
            .ok_or_else(|| Malformed(format!("a stage {byte} of a round, which this version does not know")))
    }
}

impl RoundRequest {
    /// As bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = [self.round.to_be_bytes(), self.version.to_be_bytes()].concat();
        out.push(self.stage as u8);
        put_partitions(&mut out, &self.partitions);
        out
    }

    /// Reads a request.
    ///
    /// # Errors
    /// The bytes are none.
    pub fn decode(bytes: &[u8]) -> Result<RoundRequest, Malformed> {
        let mut input = Input::new(bytes);
        let [round, version] = [input.u64()?, input.u64()?];
        let stage = Stage::of(input.u8()?)?;
        let partitions = read_partitions(&mut input)?;
        let read = RoundRequest { round, version, stage, partitions };
        input.end().map(|()| read)
    }
}

impl RoundReply {
    /// As bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = [self.round.to_be_bytes(), self.version.to_be_bytes(), self.boot.to_be_bytes()].concat();
        let done = if self.done { DONE } else { 0 };
        let more = if self.more { MORE } else { 0 };
        out.extend_from_slice(&[self.stage as u8, done | more]);
        out.extend_from_slice(&self.found.to_be_bytes());
        put_partitions(&mut out, &self.partitions);
        out
    }

    /// Reads a reply.
    ///
    /// # Errors
    /// The bytes are none.
    pub fn decode(bytes: &[u8]) -> Result<RoundReply, Malformed> {
        let mut input = Input::new(bytes);
        let [round, version, boot] = [input.u64()?, input.u64()?, input.u64()?];
        let stage = Stage::of(input.u8()?)?;
        let flags = input.u8()?;
        if flags & !(DONE | MORE) != 0 {
            return Err(Malformed("flags of a round that this version does not know".into()));
        }
        let done = flags & DONE != 0;
        let more = flags & MORE != 0;
        let found = input.u32()?;
        let partitions = read_partitions(&mut input)?;
        let read = RoundReply { round, version, stage, boot, done, found, more, partitions };
        input.end().map(|()| read)
    }
}

impl Items {
    /// As bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = self.version.to_be_bytes().to_vec();
        out.extend_from_slice(&self.partition.to_be_bytes());
        out.extend_from_slice(&(self.items.len() as u32).to_be_bytes());
        for Item { key, digest } in &self.items {
            out.extend_from_slice(&digest.to_be_bytes());
            out.extend_from_slice(&(key.len() as u32).to_be_bytes());
            out.extend_from_slice(key);
        }
        out
    }

    /// Reads items. The keys are copied, because they outlive the message.
    ///
    /// # Errors
    /// The bytes are none.
    pub fn decode(bytes: &[u8]) -> Result<Items, Malformed> {
        let mut input = Input::new(bytes);
        let version = input.u64()?;
        let partition = input.u16()?;
        let mut items = Vec::new();
        for _ in 0..input.u32()? {
            let digest = input.u64()?;
            let length = input.u32()? as usize;
            let key = input.take(length)?;
            items.push(Item { key: Bytes::copy_from_slice(key), digest });
        }
        let read = Items { version, partition, items };
        input.end().map(|()| read)
    }
}

/// `version u64 | a byte for each item`
pub(crate) fn encode_same(version: u64, same: &[bool]) -> Vec<u8> {
    let mut out = version.to_be_bytes().to_vec();
    out.extend(same.iter().map(|same| u8::from(*same)));
    out
}

pub(crate) fn decode_same(bytes: &[u8]) -> Result<(u64, Vec<bool>), Malformed> {
    let mut input = Input::new(bytes);
    let version = input.u64()?;
    let same = input.rest().iter().map(|byte| match byte {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(Malformed("an item that is neither the same nor another".into())),
    });
    Ok((version, same.collect::<Result<_, _>>()?))
}
