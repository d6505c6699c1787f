//! The encoding of a ring configuration ([`RingConfig`]): the payload of the register.
//!
//! `'C' | format u8 | ring | incarnations | gone | 0 or (1 | change) | barrier | leavers | checksum`. A ring is its own
//! encoding with a length u32 before it. Lists have a count before them, and numbers are big-endian. The checksum is
//! the first 8 bytes of the MD5 of everything before it. Decoding never panics, and never allocates memory because of a
//! count alone.
//!
//! A configuration is written in the oldest format that can hold it:
//! - Format 1 has neither a barrier nor leavers.
//! - Format 2 has both.
//! - Format 3 also says that the change accepts a loss. A node that reads only up to format 2 must not drive such a
//!   change, nor mistake it for another one.
//! - Format 4 says that the cluster uses tables. A byte behind the change says whether that accepts a loss.
//! - Format 5 says that the cluster deletes buckets. From here on, a byte of *flags* follows the leavers. It has the
//!   features that the format does not imply ([`Features::to_flags`]).
//! - Format 6 says that the cluster uses tables with logs.
//! - Format 7 says that it has sets, maps or counters.
//! - Format 8 says that tables may have several regions.
//! - Format 9 has the cluster's id (u64, 0 for none) and [the buckets](super::encode_buckets) behind the flags.

use std::{collections::BTreeMap, num::NonZeroU64, sync::Arc};

use dynamo_byte_reader::{Reader, Unreadable};

use super::{Barrier, Features, Gone, Move, Moves, RingChange, RingConfig, RingConfigError, encode_buckets};
use crate::{
    encode::{CHECKSUM_BYTES, checksum, put_member, read_member, with_checksum},
    id::{ClusterId, NodeId},
    position::Partition,
    ring::{Member, Ring},
};

/// The newest format that is written and read.
pub const RING_CONFIG_FORMAT: u8 = FORMAT_BUCKETS;

// Each format is named for what it adds to the one before.
const FORMAT_FIRST: u8 = 1;
const FORMAT_BARRIER: u8 = 2;
const FORMAT_ACCEPT_LOSS: u8 = 3;
const FORMAT_TABLES: u8 = 4;
const FORMAT_BUCKET_DELETION: u8 = 5;
const FORMAT_LOGS: u8 = 6;
const FORMAT_TYPES: u8 = 7;
const FORMAT_REGIONS: u8 = 8;
const FORMAT_BUCKETS: u8 = 9;

const KIND: u8 = b'C';
/// The kind and the format.
const HEADER_BYTES: usize = 2;

impl RingConfig {
    /// The configuration as bytes.
    pub fn encode(&self) -> Vec<u8> {
        let format = self.oldest_format();
        let mut out = vec![KIND, format];
        let ring = self.ring.encode();
        out.extend_from_slice(&(ring.len() as u32).to_be_bytes());
        out.extend_from_slice(&ring);
        put_incarnations(&mut out, &self.incarnations);
        out.extend_from_slice(&(self.gone.len() as u32).to_be_bytes());
        for Gone { id, incarnation } in &self.gone {
            out.extend_from_slice(&id.0.to_be_bytes());
            out.extend_from_slice(&incarnation.to_be_bytes());
        }

        out.push(self.change.is_some().into());
        if let Some(change) = &self.change {
            put_change(&mut out, change);
            if format >= FORMAT_TABLES {
                out.push(change.accept_loss.into());
            }
        }

        if format >= FORMAT_BARRIER {
            out.extend_from_slice(&self.barrier.epoch.to_be_bytes());
            out.extend_from_slice(&self.barrier.round.to_be_bytes());
            put_ids(&mut out, self.leavers.iter());
        }
        if format >= FORMAT_BUCKET_DELETION {
            out.push(self.features.to_flags(format));
        }
        if let Some(buckets) = &self.buckets {
            out.extend_from_slice(&self.id.map_or(0, |id| id.0.get()).to_be_bytes());
            encode_buckets::put_table(&mut out, buckets);
        }
        with_checksum(out)
    }

    /// The oldest format that can hold this configuration, so that nodes of older releases can read it if possible.
    fn oldest_format(&self) -> u8 {
        if self.buckets.is_some() {
            FORMAT_BUCKETS
        } else if self.features.regions {
            FORMAT_REGIONS
        } else if self.features.types {
            FORMAT_TYPES
        } else if self.features.logs {
            FORMAT_LOGS
        } else if self.features.deletes_buckets {
            FORMAT_BUCKET_DELETION
        } else if self.features.tables {
            FORMAT_TABLES
        } else if self.change.as_ref().is_some_and(|change| change.accept_loss) {
            FORMAT_ACCEPT_LOSS
        } else if self.barrier != Barrier::default() || !self.leavers.is_empty() {
            FORMAT_BARRIER
        } else {
            FORMAT_FIRST
        }
    }

    /// Reads a configuration.
    ///
    /// # Errors
    /// The bytes are damaged, of a newer format, or hold something that is no ring.
    pub fn decode(bytes: &[u8]) -> Result<RingConfig, RingConfigError> {
        let (format, mut input) = open(bytes)?;
        let ring_length = input.u32()? as usize;
        let mut config = RingConfig::first(Ring::decode(input.take(ring_length)?)?);
        config.incarnations = read_incarnations(&mut input)?;
        for _ in 0..input.u32()? {
            config.gone.insert(Gone { id: read_id(&mut input)?, incarnation: input.u64()? });
        }
        config.change = read_optional_change(&mut input, format)?;

        if format >= FORMAT_BARRIER {
            config.barrier = Barrier { epoch: input.u64()?, round: input.u64()? };
            config.leavers = read_ids(&mut input)?;
        }
        let flags = if format >= FORMAT_BUCKET_DELETION { input.u8()? } else { 0 };
        config.features = Features::from_flags(format, flags);
        if format >= FORMAT_BUCKETS {
            config.id = NonZeroU64::new(input.u64()?).map(ClusterId);
            config.buckets = Some(Arc::new(encode_buckets::read_table(&mut input)?));
        }
        input.end()?;

        config.check_steps()?;
        Ok(config)
    }
}

impl Features {
    /// The byte of flags. Each format has its own bits, from the lowest on.
    fn to_flags(self, format: u8) -> u8 {
        let Features { tables, logs, deletes_buckets, types, regions } = self;
        let bits: &[bool] = match format {
            FORMAT_BUCKET_DELETION => &[tables],
            FORMAT_LOGS => &[deletes_buckets],
            FORMAT_TYPES => &[tables, logs, deletes_buckets],
            FORMAT_REGIONS => &[deletes_buckets, types],
            _ => &[tables, logs, deletes_buckets, types, regions],
        };
        bits.iter().enumerate().map(|(bit, is_on)| u8::from(*is_on) << bit).sum()
    }

    /// The features that the format implies, and those in its flags.
    fn from_flags(format: u8, flags: u8) -> Features {
        let bit = |index: u8| flags & (1 << index) != 0;
        let none = Features::default();
        match format {
            ..FORMAT_TABLES => none,
            FORMAT_TABLES => Features { tables: true, ..none },
            FORMAT_BUCKET_DELETION => Features { tables: flags == 1, deletes_buckets: true, ..none },
            FORMAT_LOGS => Features { tables: true, logs: true, deletes_buckets: flags == 1, ..none },
            FORMAT_TYPES => Features { tables: bit(0), logs: bit(1), deletes_buckets: bit(2), types: true, ..none },
            FORMAT_REGIONS => {
                Features { tables: true, logs: true, deletes_buckets: bit(0), types: bit(1), regions: true }
            }
            _ => Features { tables: bit(0), logs: bit(1), deletes_buckets: bit(2), types: bit(3), regions: bit(4) },
        }
    }
}

/// Checks kind, format and checksum. Returns the format, and the bytes between header and checksum.
fn open(bytes: &[u8]) -> Result<(u8, Input<'_>), RingConfigError> {
    let format = match bytes {
        [KIND, format @ FORMAT_FIRST..=RING_CONFIG_FORMAT, ..] if bytes.len() > HEADER_BYTES + CHECKSUM_BYTES => {
            *format
        }
        [KIND, found, ..] if *found > RING_CONFIG_FORMAT => return Err(RingConfigError::NewerFormat { found: *found }),
        _ => return Err(RingConfigError::Malformed("too short, or of no format")),
    };
    let (body, stored_checksum) = bytes.split_at(bytes.len() - CHECKSUM_BYTES);
    if checksum(body) != stored_checksum {
        return Err(RingConfigError::Malformed("its check does not fit"));
    }
    Ok((format, Input::new(&body[HEADER_BYTES..])))
}

fn put_change(out: &mut Vec<u8>, change: &RingChange) {
    out.extend_from_slice(&change.id.to_be_bytes());
    let what = &change.description.as_bytes()[..change.description.floor_char_boundary(usize::from(u16::MAX))];
    out.extend_from_slice(&(what.len() as u16).to_be_bytes());
    out.extend_from_slice(what);
    for members in [&change.members, &change.original_members] {
        out.extend_from_slice(&(members.len() as u16).to_be_bytes());
        for member in members {
            put_member(out, member);
        }
    }
    for steps in [&change.steps, &change.undo] {
        out.extend_from_slice(&(steps.len() as u32).to_be_bytes());
        for moves in steps {
            out.extend_from_slice(&(moves.len() as u32).to_be_bytes());
            for Move { partition, to } in moves {
                out.extend_from_slice(&partition.0.to_be_bytes());
                out.extend_from_slice(&to.0.to_be_bytes());
            }
        }
    }
    put_ids(out, change.lost.iter());
    put_incarnations(out, &change.incarnations);
    out.push(change.cancelled.into());
}

fn read_optional_change(input: &mut Input<'_>, format: u8) -> Result<Option<RingChange>, RingConfigError> {
    match input.u8()? {
        0 if format == FORMAT_ACCEPT_LOSS => Err(RingConfigError::Malformed("a loss is accepted, and nothing changes")),
        0 => Ok(None),
        1 => read_change(input, format).map(Some),
        _ => Err(RingConfigError::Malformed("neither a change nor none")),
    }
}

fn read_change(input: &mut Input<'_>, format: u8) -> Result<RingChange, RingConfigError> {
    let id = input.u64()?;
    let length = usize::from(input.u16()?);
    let what = input.take(length)?;
    let what = String::from_utf8(what.to_vec()).map_err(|_| RingConfigError::Malformed("words that are no text"))?;
    let members = read_members(input)?;
    let origin = read_members(input)?;
    let steps = read_steps(input)?;
    let undo = read_steps(input)?;
    let lost = read_ids(input)?;
    let incarnations = read_incarnations(input)?;
    let cancelled = match input.array()? {
        [0] => false,
        [1] => true,
        _ => return Err(RingConfigError::Malformed("neither taken back nor not")),
    };
    let accept_loss = if format >= FORMAT_TABLES { input.u8()? == 1 } else { format == FORMAT_ACCEPT_LOSS };
    Ok(RingChange {
        id,
        description: what,
        members,
        steps,
        undo,
        original_members: origin,
        lost,
        accept_loss,
        incarnations,
        cancelled,
    })
}

fn put_incarnations(out: &mut Vec<u8>, incarnations: &BTreeMap<NodeId, u64>) {
    out.extend_from_slice(&(incarnations.len() as u16).to_be_bytes());
    for (id, incarnation) in incarnations {
        out.extend_from_slice(&id.0.to_be_bytes());
        out.extend_from_slice(&incarnation.to_be_bytes());
    }
}

fn read_incarnations(input: &mut Input<'_>) -> Result<BTreeMap<NodeId, u64>, RingConfigError> {
    (0..input.u16()?).map(|_| Ok((read_id(input)?, input.u64()?))).collect()
}

fn read_members(input: &mut Input<'_>) -> Result<Vec<Member>, RingConfigError> {
    (0..input.u16()?).map(|_| read_member(input)).collect()
}

fn read_steps(input: &mut Input<'_>) -> Result<Vec<Moves>, RingConfigError> {
    let mut steps = Vec::new();
    for _ in 0..input.u32()? {
        let mut moves = Vec::new();
        for _ in 0..input.u32()? {
            let partition = Partition(input.u16()?);
            moves.push(Move { partition, to: read_id(input)? });
        }
        steps.push(moves);
    }
    Ok(steps)
}

fn put_ids<'a>(out: &mut Vec<u8>, ids: impl ExactSizeIterator<Item = &'a NodeId>) {
    out.extend_from_slice(&(ids.len() as u16).to_be_bytes());
    for id in ids {
        out.extend_from_slice(&id.0.to_be_bytes());
    }
}

fn read_ids<C: FromIterator<NodeId>>(input: &mut Input<'_>) -> Result<C, RingConfigError> {
    (0..input.u16()?).map(|_| read_id(input)).collect()
}

fn read_id(input: &mut Input<'_>) -> Result<NodeId, RingConfigError> {
    Ok(NodeId(input.u128()?))
}

pub(super) type Input<'a> = Reader<'a, RingConfigError>;

impl From<Unreadable> for RingConfigError {
    fn from(unreadable: Unreadable) -> Self {
        Self::Malformed(unreadable.why())
    }
}
