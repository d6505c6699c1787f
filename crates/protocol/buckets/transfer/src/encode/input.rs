//! Reads the parts of requests and responses. A count is accepted only if enough bytes follow for that many items.

use bytes::Bytes;
use dynamo_byte_reader::Reader;
use dynamo_merkle::{Call, KEY_BYTES_MAX, Key};

use super::{DecodeError, FORMAT, RECORD_BYTES_MIN};
use crate::message::{Record, Stored};

/// A message that is being read. The sets of its records share its bytes.
pub(crate) struct MessageReader<'a> {
    message: &'a Bytes,
    pub input: Reader<'a, DecodeError>,
}

impl<'a> MessageReader<'a> {
    /// Reads the format and the kind.
    pub(crate) fn begin(message: &'a Bytes) -> Result<(u8, Self), DecodeError> {
        let mut input = Reader::<DecodeError>::new(message);
        match input.u8()? {
            FORMAT => Ok((input.u8()?, Self { message, input })),
            0 => Err(DecodeError::NotCanonical("format 0")),
            found => Err(DecodeError::NewerFormat { found }),
        }
    }

    pub(crate) fn flag(&mut self) -> Result<bool, DecodeError> {
        match self.input.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(DecodeError::NotCanonical("neither yes nor no")),
        }
    }

    pub(super) fn call(&mut self) -> Result<Call, DecodeError> {
        Ok(Call { partition: self.input.narrow()?, exchange: self.input.narrow()?, step: self.input.narrow()? })
    }

    /// Reads a count and that many items. Each has at least `item_bytes_min` bytes.
    pub(super) fn list<T>(
        &mut self,
        item_bytes_min: usize,
        mut item: impl FnMut(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        let count = self.input.count(item_bytes_min)?;
        // No memory is reserved in advance, because an item may take more in memory than its fewest bytes here.
        let mut items = Vec::new();
        for _ in 0..count {
            items.push(item(self)?);
        }
        Ok(items)
    }

    pub(super) fn key_or_none(&mut self) -> Result<Option<Key>, DecodeError> {
        match self.input.bytes()? {
            [] => Ok(None),
            key if key.len() > KEY_BYTES_MAX => Err(DecodeError::NotCanonical("a key that is too long")),
            key => Ok(Some(key.into())),
        }
    }

    pub(super) fn key(&mut self) -> Result<Key, DecodeError> {
        self.key_or_none()?.ok_or(DecodeError::NotCanonical("a key of no bytes"))
    }

    fn set(&mut self) -> Result<Bytes, DecodeError> {
        let set = self.input.bytes()?;
        Ok(self.message.slice_ref(set))
    }

    pub(super) fn records(&mut self) -> Result<Vec<Record>, DecodeError> {
        self.list(RECORD_BYTES_MIN, |reader| {
            Ok(Record { key: reader.key()?, set: reader.set()?, digest: reader.input.u64()? })
        })
    }

    pub(super) fn stored(&mut self) -> Result<Stored, DecodeError> {
        Ok(match self.input.u8()? {
            0 => Stored::Absent,
            1 => Stored::Damaged,
            2 => Stored::State { set: self.set()?, digest: self.input.u64()? },
            _ => return Err(DecodeError::NotCanonical("neither a state nor none")),
        })
    }
}
