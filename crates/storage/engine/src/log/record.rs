//! The format of the log: one record for each batch. Numbers are little-endian.
//!
//! ```text
//! record   marker u64 | number u64 | durable u64 | body length u32 | XXH3 of the body u64 | check u32 | body
//! body     change, ...
//! change   space u8 | key with its length | 0 for a deletion, or 1 + the value's length | value
//! ```
//!
//! - The *marker* is a random number of the store. It lets a reader find records behind damage. No client knows it, so
//!   no value can pass for a record.
//! - `durable` is the newest record that was known to be durable when this one was made.
//! - `check` is the low half of the XXH3 of the fields before it. Its seed is the record's place, so a copy of a record
//!   is not valid anywhere else.
//!
//! The lengths in a change have 7 bits in each byte.

use bytes::Bytes;
use dynamo_byte_reader::{Reader, Unreadable, put_bytes, put_varint};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::SEGMENTS;
use crate::{Batch, Space};

pub(super) const HEADER_BYTES: usize = 40;
const CHECKED_BYTES: usize = 36;

/// Where a record begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Place {
    pub segment: usize,
    pub offset: u64,
}

impl Place {
    fn check(self, fields: &[u8]) -> [u8; 4] {
        let seed = self.offset * SEGMENTS as u64 + self.segment as u64;
        (xxh3_64_with_seed(fields, seed) as u32).to_le_bytes()
    }
}

/// What a record says about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub number: u64,
    pub durable: u64,
    body_bytes: u32,
    body_hash: u64,
}

impl Header {
    /// Reads the header with which `bytes` begin. `None` if there is no valid one for this place.
    pub(super) fn read(bytes: &[u8], place: Place) -> Option<Header> {
        let (fields, check) = bytes.get(..HEADER_BYTES)?.split_at(CHECKED_BYTES);
        let number_at = |at: usize| u64::from_le_bytes(fields[at..at + 8].try_into().expect("eight bytes"));
        (*check == place.check(fields)).then(|| Header {
            number: number_at(8),
            durable: number_at(16),
            body_bytes: number_at(24) as u32,
            body_hash: number_at(28),
        })
    }

    /// The body of the record with which `bytes` begin. `None` if it is incomplete or damaged.
    pub(super) fn body<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        bytes.get(HEADER_BYTES..self.record_bytes()).filter(|body| xxh3_64(body) == self.body_hash)
    }

    pub(super) fn record_bytes(&self) -> usize {
        HEADER_BYTES + self.body_bytes as usize
    }
}

/// The fields of a new record that do not come from its batch.
pub(super) struct Stamp {
    pub marker: u64,
    pub number: u64,
    pub durable: u64,
    pub place: Place,
}

/// Appends the record of a batch.
pub(super) fn put(out: &mut Vec<u8>, stamp: &Stamp, batch: &Batch) {
    let start = out.len();
    out.reserve(HEADER_BYTES + batch.bytes() + 8 * batch.len());
    out.extend_from_slice(&[0; HEADER_BYTES]);
    for change in batch.changes() {
        out.push(change.space as u8);
        put_bytes(out, &change.key);
        put_varint(out, change.value.as_ref().map_or(0, |value| 1 + value.len() as u64));
        out.extend_from_slice(change.value.as_deref().unwrap_or_default());
    }

    let (header, body) = out[start..].split_at_mut(HEADER_BYTES);
    let body_bytes = u32::try_from(body.len()).expect("a batch is smaller than 4 GiB");
    header[..8].copy_from_slice(&stamp.marker.to_le_bytes());
    header[8..16].copy_from_slice(&stamp.number.to_le_bytes());
    header[16..24].copy_from_slice(&stamp.durable.to_le_bytes());
    header[24..28].copy_from_slice(&body_bytes.to_le_bytes());
    header[28..CHECKED_BYTES].copy_from_slice(&xxh3_64(body).to_le_bytes());
    let check = stamp.place.check(&header[..CHECKED_BYTES]);
    header[CHECKED_BYTES..].copy_from_slice(&check);
}

/// The batch in a body. It shares no memory with the body.
pub(super) fn batch_in(body: &[u8]) -> Result<Batch, Unreadable> {
    let mut reader = Reader::<Unreadable>::new(body);
    let mut batch = Batch::new();
    while !reader.rest().is_empty() {
        let tag = reader.u8()?;
        let space = Space::ALL
            .into_iter()
            .find(|space| *space as u8 == tag)
            .ok_or(Unreadable::NotCanonical("an unknown space"))?;
        let key = Bytes::copy_from_slice(reader.bytes()?);
        match reader.narrow::<usize>()?.checked_sub(1) {
            Some(length) => batch.put(space, key, Bytes::copy_from_slice(reader.take(length)?)),
            None => batch.delete(space, key),
        }
    }
    Ok(batch)
}
