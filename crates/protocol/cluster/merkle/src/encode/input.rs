//! Reads the parts of messages. A count is accepted only if enough bytes follow for that many items.

use dynamo_byte_reader::Reader;

use super::{ASK_NODES, DecodeError, REFUSED, RESPONSE_NODES};
use crate::message::{
    Call, Covered, ENTRIES_MAX, Entry, KEY_BYTES_MAX, KEYS_BYTES_MAX, Key, LeafDiff, LeafPage, NODES_MAX, NodeSums,
    Reason, TreeRequestBody, TreeResponseBody,
};
use crate::shape::{FANOUT, Shape};

/// A message that is being read, and how much it may still claim.
pub(super) struct MessageReader<'a> {
    pub input: Reader<'a, DecodeError>,
    entries_left: usize,
    keys_bytes_left: usize,
}

impl<'a> MessageReader<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { input: Reader::new(bytes), entries_left: ENTRIES_MAX, keys_bytes_left: KEYS_BYTES_MAX }
    }

    fn count_of_nodes(&mut self, item_bytes_min: usize) -> Result<usize, DecodeError> {
        let count = self.input.count(item_bytes_min)?;
        if count > NODES_MAX { Err(DecodeError::TooMuch) } else { Ok(count) }
    }

    /// Reads the next of ascending numbers. `next` is the lowest that it can be.
    fn step(&mut self, next: &mut u64) -> Result<u32, DecodeError> {
        let value = next.checked_add(self.input.varint()?).and_then(|value| u32::try_from(value).ok());
        let value = value.ok_or(DecodeError::NotCanonical("a position out of its range"))?;
        *next = u64::from(value) + 1;
        Ok(value)
    }

    fn partition(&mut self, next: &mut u64) -> Result<u16, DecodeError> {
        u16::try_from(self.step(next)?).map_err(|_| DecodeError::NotCanonical("a partition out of its range"))
    }

    pub(super) fn roots(&mut self) -> Result<Vec<(u16, u64)>, DecodeError> {
        let mut next = 0;
        (0..self.input.count(9)?).map(|_| Ok((self.partition(&mut next)?, self.input.u64()?))).collect()
    }

    pub(super) fn partitions(&mut self) -> Result<Vec<u16>, DecodeError> {
        let mut next = 0;
        (0..self.input.count(1)?).map(|_| self.partition(&mut next)).collect()
    }

    pub(super) fn call(&mut self) -> Result<Call, DecodeError> {
        Ok(Call { partition: self.input.narrow()?, exchange: self.input.narrow()?, step: self.input.narrow()? })
    }

    pub(super) fn shape(&mut self) -> Result<Shape, DecodeError> {
        Shape::new(self.input.u8()?).ok_or(DecodeError::NotCanonical("a depth that no tree has"))
    }

    pub(super) fn ask(&mut self, kind: u8) -> Result<TreeRequestBody, DecodeError> {
        Ok(if kind == ASK_NODES {
            TreeRequestBody::Nodes((0..self.count_of_nodes(4)?).map(|_| self.node()).collect::<Result<_, _>>()?)
        } else {
            TreeRequestBody::Pages((0..self.count_of_nodes(4)?).map(|_| self.page()).collect::<Result<_, _>>()?)
        })
    }

    fn node(&mut self) -> Result<NodeSums, DecodeError> {
        let level = self.input.u8()?;
        let index = self.input.narrow()?;
        let mask = self.input.u16()?;
        let mut sums = [0; FANOUT];
        for sum in sums.iter_mut().enumerate().filter(|(slot, _)| mask & 1 << slot != 0).map(|(_, sum)| sum) {
            *sum = self.input.u64()?;
            if *sum == 0 {
                return Err(DecodeError::NotCanonical("a sum of 0 that is spelled out"));
            }
        }
        Ok(NodeSums { level, index, sums })
    }

    fn page(&mut self) -> Result<LeafPage, DecodeError> {
        let leaf = self.input.narrow()?;
        let after = self.key_or_none()?;
        let entries = self.entries()?;
        let end = match self.input.u8()? {
            0 => false,
            1 => true,
            _ => return Err(DecodeError::NotCanonical("neither an end nor none")),
        };
        Ok(LeafPage { leaf, after, entries, end })
    }

    fn key_or_none(&mut self) -> Result<Option<Key>, DecodeError> {
        let length = self.input.count(1)?;
        Ok(if length == 0 { None } else { Some(self.key(&[], length)?) })
    }

    /// Reads a key that begins like another one and has `length` more bytes.
    fn key(&mut self, common: &[u8], length: usize) -> Result<Key, DecodeError> {
        let rest = self.input.take(length)?;
        let whole = common.len() + length;
        self.keys_bytes_left = self.keys_bytes_left.checked_sub(whole).ok_or(DecodeError::TooMuch)?;
        if whole > KEY_BYTES_MAX { Err(DecodeError::TooMuch) } else { Ok([common, rest].concat().into()) }
    }

    fn entries(&mut self) -> Result<Vec<Entry>, DecodeError> {
        let count = self.input.count(11)?;
        self.entries_left = self.entries_left.checked_sub(count).ok_or(DecodeError::TooMuch)?;
        let mut entries: Vec<Entry> = Vec::with_capacity(count);
        for _ in 0..count {
            let before: &[u8] = entries.last().map_or(&[], |entry| &entry.key);
            let common = usize::try_from(self.input.varint()?).ok().and_then(|length| before.get(..length));
            let common = common.ok_or(DecodeError::NotCanonical("more in common than there is"))?;
            let length = self.input.count(1)?;
            let key = self.key(common, length)?;
            // Where the two keys part, this one must be the greater. So keys ascend, and the shared prefix is as long
            // as it can be.
            if key.get(common.len()) <= before.get(common.len()) {
                return Err(DecodeError::NotCanonical("keys out of order"));
            }
            entries.push(Entry { key, digest: self.input.u64()? });
        }
        Ok(entries)
    }

    pub(super) fn answer(&mut self, kind: u8) -> Result<TreeResponseBody, DecodeError> {
        Ok(match kind {
            RESPONSE_NODES => TreeResponseBody::Nodes(
                (0..self.count_of_nodes(2)?).map(|_| self.input.u16()).collect::<Result<_, _>>()?,
            ),
            REFUSED => TreeResponseBody::Refused { epoch: self.input.varint()?, reason: self.reason()? },
            _ => TreeResponseBody::Pages((0..self.count_of_nodes(4)?).map(|_| self.diff()).collect::<Result<_, _>>()?),
        })
    }

    fn reason(&mut self) -> Result<Reason, DecodeError> {
        Ok(match self.input.u8()? {
            0 => Reason::Epoch,
            1 => Reason::Shape,
            2 => Reason::Busy,
            3 => Reason::Failed,
            _ => return Err(DecodeError::NotCanonical("an unknown reason")),
        })
    }

    fn diff(&mut self) -> Result<LeafDiff, DecodeError> {
        let mut next_missing = 0;
        let mut next_differing = 0;
        let missing = (0..self.input.count(1)?).map(|_| self.step(&mut next_missing)).collect::<Result<Vec<_>, _>>()?;
        let differing = (0..self.input.count(9)?).map(|_| Ok((self.step(&mut next_differing)?, self.input.u64()?)));
        let differing = differing.collect::<Result<Vec<_>, DecodeError>>()?;
        let named = missing.len().max(differing.len());
        let extra = self.entries()?;
        let covered = self.key_or_none()?.map_or(Covered::Whole, Covered::UpTo);
        if named > ENTRIES_MAX {
            Err(DecodeError::TooMuch)
        } else {
            Ok(LeafDiff { missing, differing, extra, covered })
        }
    }
}
