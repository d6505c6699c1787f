//! The format of the log: one record for each batch. Numbers are little-endian.
//!
//! ```text
//! record   marker u64 | number u64 | lead u32 | link u32 | body length u32 | XXH3 of the body u64 | check u32 | body
//! body     change, ...
//! change   space u8 | key with its length | 0 for a deletion, or 1 + the value's length | value
//! ```
//!
//! - The *marker* is a random number of the store. It lets a reader find records behind damage. No client knows it, so
//!   no value can pass for a record.
//! - `lead` says how far the record was ahead of the newest one that was known to be durable.
//! - `link` is the check of the record before it. A log that was cut uses the numbers again, and the link keeps the
//!   records that it gave up from ever joining it.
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

/// The newest record of a log, or of a part of it. The default stands before the first one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LastRecord {
    /// Its number.
    pub number: u64,
    check: [u8; 4],
}

impl LastRecord {
    /// The form that the sorted files keep: number u64 | check u32.
    pub(crate) fn encode(self) -> Bytes {
        [&self.number.to_le_bytes()[..], &self.check].concat().into()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<LastRecord> {
        let (number, check) = bytes.split_first_chunk()?;
        Some(LastRecord { number: u64::from_le_bytes(*number), check: check.try_into().ok()? })
    }
}

/// What a record says about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub number: u64,
    pub durable: u64,
    body_bytes: u32,
    body_hash: u64,
    link: [u8; 4],
    check: [u8; 4],
}

impl Header {
    /// Reads the header with which `bytes` begin. `None` if there is no valid one for this place.
    pub(super) fn read(bytes: &[u8], place: Place) -> Option<Header> {
        let (fields, check) = bytes.get(..HEADER_BYTES)?.split_at(CHECKED_BYTES);
        let number_at = |at: usize| u64::from_le_bytes(fields[at..at + 8].try_into().expect("eight bytes"));
        let expected = place.check(fields);
        (*check == expected).then(|| Header {
            number: number_at(8),
            durable: number_at(8).saturating_sub((number_at(16) as u32).into()),
            body_bytes: number_at(24) as u32,
            body_hash: number_at(28),
            link: fields[20..24].try_into().expect("four bytes"),
            check: expected,
        })
    }

    pub(super) fn follows(&self, before: LastRecord) -> bool {
        self.number == before.number + 1 && self.link == before.check
    }

    pub(super) fn as_last(&self) -> LastRecord {
        LastRecord { number: self.number, check: self.check }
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
    pub before: LastRecord,
    pub durable: u64,
    pub place: Place,
}

/// Appends the record of a batch, and returns it.
pub(super) fn put(out: &mut Vec<u8>, stamp: &Stamp, batch: &Batch) -> LastRecord {
    let number = stamp.before.number + 1;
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
    let lead = u32::try_from(number - stamp.durable).expect("a flush syncs the log, so few records are not durable");
    header[..8].copy_from_slice(&stamp.marker.to_le_bytes());
    header[8..16].copy_from_slice(&number.to_le_bytes());
    header[16..20].copy_from_slice(&lead.to_le_bytes());
    header[20..24].copy_from_slice(&stamp.before.check);
    header[24..28].copy_from_slice(&body_bytes.to_le_bytes());
    header[28..CHECKED_BYTES].copy_from_slice(&xxh3_64(body).to_le_bytes());
    let check = stamp.place.check(&header[..CHECKED_BYTES]);
    header[CHECKED_BYTES..].copy_from_slice(&check);
    LastRecord { number, check }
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
