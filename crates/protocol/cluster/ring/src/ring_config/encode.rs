//! The encoding of a ring configuration ([`RingConfig`]): the payload of the register.
//!
//! `'C' | format u8 | ring | incarnations | gone | 0 or (1 | change) | barrier | leavers | check 8`. A ring is its own
//! encoding with a length u32 before it. Lists have a count before them, and numbers are big-endian. The check is the
//! first half of the MD5 of everything before it. Decoding never panics, and never allocates memory because of a count
//! alone.
//!
//! A configuration is written in the oldest format that can hold it:
//! - Format 1 has neither a barrier nor leavers.
//! - Format 2 has both.
//! - Format 3 also says that the change accepts a loss. A node that reads only up to format 2 must not drive such a
//!   change, nor mistake it for another one.
//! - Format 4 says that the cluster uses tables. A byte behind the change says whether that accepts a loss.
//! - Format 5 says that the cluster deletes buckets. It adds a byte behind the leavers: whether it uses tables.
//! - Format 6 says that the cluster uses tables with logs. That byte then says whether it deletes buckets.
//! - Format 7 says that it has sets, maps or counters. That byte has the bits 1 for tables, 2 for logs, 4 for deletion.
//! - Format 8 says that tables may have several regions. That byte has the bits 1 for deletion, 2 for sets and so on.
//! - Format 9 has the buckets. That byte has the bits 1 for tables, 2 for logs, 4 for deletion, 8 for sets and so on,
//!   and 16 for regions. Behind it are the cluster's id (u64, 0 for none) and [the buckets](super::encode_buckets).

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU64,
    sync::Arc,
};

use dynamo_byte_reader::{Reader, Unreadable};

use super::{Barrier, Gone, Move, Moves, RingChange, RingConfig, RingConfigError, encode_buckets};
use crate::{
    encode::{CHECK, check, member, put_member},
    id::{ClusterId, NodeId},
    position::Partition,
    ring::{Member, Ring},
};

/// The newest format that is written and read.
pub const RING_CONFIG_FORMAT: u8 = 9;
/// This format has neither an id nor buckets.
const FORMAT_8: u8 = 8;
/// The format without tables in several regions.
const FORMAT_7: u8 = 7;
/// This format has no sets, maps and counters.
const FORMAT_6: u8 = 6;
/// This format has no logs.
const FORMAT_5: u8 = 5;
/// This format has no deletion of buckets.
const FORMAT_4: u8 = 4;
/// This format has no tables.
const FORMAT_3: u8 = 3;
/// This format has no change that accepts a loss.
const FORMAT_2: u8 = 2;
/// This format has neither a barrier nor leavers.
const FORMAT_1: u8 = 1;
const KIND: u8 = b'C';

impl RingConfig {
    /// The configuration as bytes.
    pub fn encode(&self) -> Vec<u8> {
        let plain = self.barrier == Barrier::default() && self.leavers.is_empty();
        let format = match &self.change {
            _ if self.buckets.is_some() => RING_CONFIG_FORMAT,
            _ if self.regions => FORMAT_8,
            _ if self.types => FORMAT_7,
            _ if self.logs => FORMAT_6,
            _ if self.deletes_buckets => FORMAT_5,
            _ if self.tables => FORMAT_4,
            Some(change) if change.accept_loss => FORMAT_3,
            _ if plain => FORMAT_1,
            _ => FORMAT_2,
        };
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
            out.extend((format > FORMAT_3).then_some(u8::from(change.accept_loss)));
        }
        if format > FORMAT_1 {
            out.extend_from_slice(&self.barrier.epoch.to_be_bytes());
            out.extend_from_slice(&self.barrier.round.to_be_bytes());
            out.extend_from_slice(&(self.leavers.len() as u16).to_be_bytes());
            self.leavers.iter().for_each(|id| out.extend_from_slice(&id.0.to_be_bytes()));
        }
        match format {
            ..=FORMAT_4 => {}
            FORMAT_5 => out.push(self.tables.into()),
            FORMAT_6 => out.push(self.deletes_buckets.into()),
            FORMAT_7 => {
                out.push(u8::from(self.tables) | u8::from(self.logs) << 1 | u8::from(self.deletes_buckets) << 2)
            }
            FORMAT_8 => out.push(u8::from(self.deletes_buckets) | u8::from(self.types) << 1),
            _ => {
                let features = [self.tables, self.logs, self.deletes_buckets, self.types, self.regions];
                out.push(features.iter().enumerate().map(|(bit, is_on)| u8::from(*is_on) << bit).sum());
            }
        }
        if let Some(buckets) = &self.buckets {
            out.extend_from_slice(&self.id.map_or(0, |id| id.0.get()).to_be_bytes());
            encode_buckets::put(&mut out, buckets);
        }
        let check = check(&out);
        out.extend_from_slice(&check);
        out
    }

    /// Reads a configuration.
    ///
    /// # Errors
    /// The bytes are damaged, of a newer format, or hold something that is no ring.
    pub fn decode(bytes: &[u8]) -> Result<RingConfig, RingConfigError> {
        let format = match bytes {
            [KIND, format @ FORMAT_1..=RING_CONFIG_FORMAT, ..] if bytes.len() > CHECK + 2 => *format,
            [KIND, found, ..] if *found > RING_CONFIG_FORMAT => {
                return Err(RingConfigError::NewerFormat { found: *found });
            }
            _ => return Err(RingConfigError::Malformed("too short, or of no format")),
        };
        let (body, sum) = bytes.split_at(bytes.len() - CHECK);
        if check(body) != sum {
            return Err(RingConfigError::Malformed("its check does not fit"));
        }
        let mut input = Input::new(&body[2..]);
        let length = input.u32()? as usize;
        let ring = input.take(length)?;
        let ring = Ring::decode(ring)?;
        let incarnations = incarnations(&mut input)?;
        let mut gone = BTreeSet::new();
        for _ in 0..input.u32()? {
            gone.insert(Gone { id: id(&mut input)?, incarnation: input.u64()? });
        }
        let mut change = match input.array()? {
            [0] => None,
            [1] => Some(change(&mut input)?),
            _ => return Err(RingConfigError::Malformed("neither a change nor none")),
        };
        if format == FORMAT_3 || (format > FORMAT_3 && change.is_some() && input.array()? == [1]) {
            change.as_mut().ok_or(RingConfigError::Malformed("a loss is accepted, and nothing changes"))?.accept_loss =
                true;
        }
        let mut barrier = Barrier::default();
        let mut leavers = BTreeSet::new();
        if format > FORMAT_1 {
            let epoch = input.u64()?;
            barrier = Barrier { epoch, round: input.u64()? };
            for _ in 0..input.u16()? {
                leavers.insert(id(&mut input)?);
            }
        }
        let flags = if format > FORMAT_4 { input.u8()? } else { 0 };
        let has = |bit: u8| flags & bit != 0;
        let [tables, logs, deletes_buckets, types, regions] = match format {
            ..=FORMAT_4 => [format == FORMAT_4, false, false, false, false],
            FORMAT_5 => [flags == 1, false, true, false, false],
            FORMAT_6 => [true, true, flags == 1, false, false],
            FORMAT_7 => [has(1), has(2), has(4), true, false],
            FORMAT_8 => [true, true, has(1), has(2), true],
            _ => [1, 2, 4, 8, 16].map(has),
        };
        let mut cluster_id = None;
        let mut buckets = None;
        if format > FORMAT_8 {
            cluster_id = NonZeroU64::new(input.u64()?).map(ClusterId);
            buckets = Some(Arc::new(encode_buckets::table(&mut input)?));
        }
        input.end()?;
        let ring_config = RingConfig {
            ring,
            incarnations,
            gone,
            change,
            barrier,
            leavers,
            tables,
            logs,
            deletes_buckets,
            types,
            regions,
            id: cluster_id,
            buckets,
        };
        // Later code relies on every step making a ring, so all steps are checked here.
        let mut walker = ring_config.clone();
        while let Some(change) = &walker.change {
            let moves = change.steps.first().ok_or(RingConfigError::Malformed("a change without steps"))?;
            walker.after(change, moves, change.steps.len() == 1)?;
            walker = walker.switch_epoch().expect("there is a change");
        }
        Ok(ring_config)
    }
}

fn put_change(out: &mut Vec<u8>, change: &RingChange) {
    out.extend_from_slice(&change.id.to_be_bytes());
    let what = &change.what.as_bytes()[..change.what.floor_char_boundary(usize::from(u16::MAX))];
    out.extend_from_slice(&(what.len() as u16).to_be_bytes());
    out.extend_from_slice(what);
    for members in [&change.members, &change.origin] {
        out.extend_from_slice(&(members.len() as u16).to_be_bytes());
        members.iter().for_each(|member| put_member(out, member));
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
    out.extend_from_slice(&(change.lost.len() as u16).to_be_bytes());
    change.lost.iter().for_each(|id| out.extend_from_slice(&id.0.to_be_bytes()));
    put_incarnations(out, &change.incarnations);
    out.push(change.cancelled.into());
}

fn change(input: &mut Input<'_>) -> Result<RingChange, RingConfigError> {
    let number = input.u64()?;
    let length = usize::from(input.u16()?);
    let what = input.take(length)?;
    let what = String::from_utf8(what.to_vec()).map_err(|_| RingConfigError::Malformed("words that are no text"))?;
    let (members, origin) = (members(input)?, members(input)?);
    let (steps, undo) = (steps(input)?, steps(input)?);
    let lost = (0..input.u16()?).map(|_| id(input)).collect::<Result<_, _>>()?;
    let incarnations = incarnations(input)?;
    let cancelled = match input.array()? {
        [0] => false,
        [1] => true,
        _ => return Err(RingConfigError::Malformed("neither taken back nor not")),
    };
    Ok(RingChange { id: number, what, members, steps, undo, origin, lost, accept_loss: false, incarnations, cancelled })
}

fn put_incarnations(out: &mut Vec<u8>, incarnations: &BTreeMap<NodeId, u64>) {
    out.extend_from_slice(&(incarnations.len() as u16).to_be_bytes());
    for (id, incarnation) in incarnations {
        out.extend_from_slice(&id.0.to_be_bytes());
        out.extend_from_slice(&incarnation.to_be_bytes());
    }
}

fn incarnations(input: &mut Input<'_>) -> Result<BTreeMap<NodeId, u64>, RingConfigError> {
    let incarnation = |input: &mut Input<'_>| Ok((id(input)?, input.u64()?));
    (0..input.u16()?).map(|_| incarnation(input)).collect()
}

fn members(input: &mut Input<'_>) -> Result<Vec<Member>, RingConfigError> {
    let count = input.u16()?;
    (0..count).map(|_| member(input)).collect()
}

fn steps(input: &mut Input<'_>) -> Result<Vec<Moves>, RingConfigError> {
    let mut steps = Vec::new();
    for _ in 0..input.u32()? {
        let mut moves = Vec::new();
        for _ in 0..input.u32()? {
            let partition = Partition(input.u16()?);
            moves.push(Move { partition, to: id(input)? });
        }
        steps.push(moves);
    }
    Ok(steps)
}

fn id(input: &mut Input<'_>) -> Result<NodeId, RingConfigError> {
    Ok(NodeId(input.u128()?))
}

pub(super) type Input<'a> = Reader<'a, RingConfigError>;

impl From<Unreadable> for RingConfigError {
    fn from(unreadable: Unreadable) -> Self {
        Self::Malformed(unreadable.why())
    }
}
