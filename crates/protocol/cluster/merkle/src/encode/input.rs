//! Reads the parts of messages. A count is accepted only if enough bytes follow for that many items.

use dynamo_byte_reader::Reader;

use super::{DecodeError, REFUSED, REQUEST_NODES, RESPONSE_NODES};
use crate::message::{
    Call, Covered, ENTRIES_MAX, Entry, KEY_BYTES_MAX, KEYS_BYTES_MAX, Key, LeafDiff, LeafPage, NODES_MAX, NodeSums,
    Reason, TreeRequestBody, TreeResponseBody,
};
use crate::shape::{FANOUT, Shape};

// The fewest bytes that each item of a list takes.
const POSITION_BYTES_MIN: usize = 1;
const MASK_BYTES: usize = 2;
/// Also of a page, and of a diff.
const NODE_BYTES_MIN: usize = 4;
/// A partition with its root, or a position with its digest.
const POSITION_AND_WORD_BYTES_MIN: usize = 9;
const ENTRY_BYTES_MIN: usize = 11;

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

    /// Reads a list of nodes or pages, or of the responses to them.
    fn list<T>(
        &mut self,
        item_bytes_min: usize,
        read_item: impl Fn(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        let count = self.input.count(item_bytes_min)?;
        if count > NODES_MAX {
            return Err(DecodeError::TooMuch);
        }
        (0..count).map(|_| read_item(self)).collect()
    }

    /// Reads the next of ascending numbers. `lowest` is the lowest that it can be, and moves on.
    fn ascending(&mut self, lowest: &mut u64) -> Result<u32, DecodeError> {
        let value = lowest.checked_add(self.input.varint()?).and_then(|value| u32::try_from(value).ok());
        let value = value.ok_or(DecodeError::NotCanonical("a position out of its range"))?;
        *lowest = u64::from(value) + 1;
        Ok(value)
    }

    fn partition(&mut self, lowest: &mut u64) -> Result<u16, DecodeError> {
        u16::try_from(self.ascending(lowest)?).map_err(|_| DecodeError::NotCanonical("a partition out of its range"))
    }

    pub(super) fn roots(&mut self) -> Result<Vec<(u16, u64)>, DecodeError> {
        let count = self.input.count(POSITION_AND_WORD_BYTES_MIN)?;
        let mut lowest = 0;
        (0..count).map(|_| Ok((self.partition(&mut lowest)?, self.input.u64()?))).collect()
    }

    pub(super) fn partitions(&mut self) -> Result<Vec<u16>, DecodeError> {
        let count = self.input.count(POSITION_BYTES_MIN)?;
        let mut lowest = 0;
        (0..count).map(|_| self.partition(&mut lowest)).collect()
    }

    pub(super) fn call(&mut self) -> Result<Call, DecodeError> {
        Ok(Call { partition: self.input.narrow()?, exchange: self.input.narrow()?, step: self.input.narrow()? })
    }

    pub(super) fn shape(&mut self) -> Result<Shape, DecodeError> {
        Shape::new(self.input.u8()?).ok_or(DecodeError::NotCanonical("a depth that no tree has"))
    }

    pub(super) fn request_body(&mut self, kind: u8) -> Result<TreeRequestBody, DecodeError> {
        Ok(if kind == REQUEST_NODES {
            TreeRequestBody::Nodes(self.list(NODE_BYTES_MIN, Self::node)?)
        } else {
            TreeRequestBody::Pages(self.list(NODE_BYTES_MIN, Self::page)?)
        })
    }

    fn node(&mut self) -> Result<NodeSums, DecodeError> {
        let level = self.input.u8()?;
        let index = self.input.narrow()?;
        let mask = self.input.u16()?;
        let mut sums = [0; FANOUT];
        for (child, sum) in sums.iter_mut().enumerate() {
            if mask & (1 << child) == 0 {
                continue;
            }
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

    /// Reads a key that begins with `prefix` and has `length` more bytes.
    fn key(&mut self, prefix: &[u8], length: usize) -> Result<Key, DecodeError> {
        let rest = self.input.take(length)?;
        let key_bytes = prefix.len() + length;
        self.keys_bytes_left = self.keys_bytes_left.checked_sub(key_bytes).ok_or(DecodeError::TooMuch)?;
        if key_bytes > KEY_BYTES_MAX {
            return Err(DecodeError::TooMuch);
        }
        Ok([prefix, rest].concat().into())
    }

    fn entries(&mut self) -> Result<Vec<Entry>, DecodeError> {
        let count = self.input.count(ENTRY_BYTES_MIN)?;
        self.entries_left = self.entries_left.checked_sub(count).ok_or(DecodeError::TooMuch)?;
        let mut entries: Vec<Entry> = Vec::with_capacity(count);
        for _ in 0..count {
            let previous_key: &[u8] = entries.last().map_or(&[], |entry| &entry.key);
            let prefix = usize::try_from(self.input.varint()?).ok().and_then(|length| previous_key.get(..length));
            let prefix = prefix.ok_or(DecodeError::NotCanonical("more in common than there is"))?;
            let length = self.input.count(1)?;
            let key = self.key(prefix, length)?;
            // Where the two keys part, this one must be the greater. So keys ascend, and the shared prefix is as long
            // as it can be.
            if key.get(prefix.len()) <= previous_key.get(prefix.len()) {
                return Err(DecodeError::NotCanonical("keys out of order"));
            }
            entries.push(Entry { key, digest: self.input.u64()? });
        }
        Ok(entries)
    }

    pub(super) fn response_body(&mut self, kind: u8) -> Result<TreeResponseBody, DecodeError> {
        Ok(match kind {
            RESPONSE_NODES => TreeResponseBody::Nodes(self.list(MASK_BYTES, |reader| reader.input.u16())?),
            REFUSED => TreeResponseBody::Refused { epoch: self.input.varint()?, reason: self.reason()? },
            _ => TreeResponseBody::Pages(self.list(NODE_BYTES_MIN, Self::diff)?),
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
        let mut missing = Vec::new();
        let mut lowest = 0;
        for _ in 0..self.input.count(POSITION_BYTES_MIN)? {
            missing.push(self.ascending(&mut lowest)?);
        }

        let mut differing = Vec::new();
        let mut lowest = 0;
        for _ in 0..self.input.count(POSITION_AND_WORD_BYTES_MIN)? {
            differing.push((self.ascending(&mut lowest)?, self.input.u64()?));
        }

        let extra = self.entries()?;
        let covered = self.key_or_none()?.map_or(Covered::Whole, Covered::UpTo);
        if missing.len() > ENTRIES_MAX || differing.len() > ENTRIES_MAX {
            return Err(DecodeError::TooMuch);
        }
        Ok(LeafDiff { missing, differing, extra, covered })
    }
}
