//! The encoding of the buckets in a ring configuration: a count u32, and for each entry
//!
//! `name | mode u8 | R u8 | W u8 | strict u8 | created u64 | creator u128 | generation u64 | state`.
//!
//! The name has its length before it, as a varint. R and W are 0 for a majority. The state is 0 (live), 1 (deleting),
//! or 2 and the number u64 of the deletion.

use dynamo_byte_reader::put_bytes;

use super::{RingConfigError, encode::Input};
use crate::{
    buckets::{Bucket, BucketMode, BucketState, BucketTable},
    id::NodeId,
};

/// A mode is stored as its index here.
const MODES: [BucketMode; 6] = [
    BucketMode::Siblings,
    BucketMode::LastWriteWins,
    BucketMode::Table,
    BucketMode::Set,
    BucketMode::Map,
    BucketMode::Counter,
];

pub(super) fn put_table(out: &mut Vec<u8>, table: &BucketTable) {
    out.extend_from_slice(&(table.entries().count() as u32).to_be_bytes());
    for bucket in table.entries() {
        let mode = MODES.iter().position(|mode| *mode == bucket.mode).expect("all modes are listed");
        let (created_ms, creator) = bucket.created;
        put_bytes(out, bucket.name.as_bytes());
        out.extend_from_slice(&[mode as u8, bucket.r.unwrap_or(0), bucket.w.unwrap_or(0), bucket.strict.into()]);
        out.extend_from_slice(&created_ms.to_be_bytes());
        out.extend_from_slice(&creator.0.to_be_bytes());
        out.extend_from_slice(&bucket.generation.to_be_bytes());
        match bucket.state {
            BucketState::Live => out.push(0),
            BucketState::Deleting => out.push(1),
            BucketState::Deleted(number) => {
                out.push(2);
                out.extend_from_slice(&number.to_be_bytes());
            }
        }
    }
}

pub(super) fn read_table(input: &mut Input<'_>) -> Result<BucketTable, RingConfigError> {
    let mut entries = Vec::new();
    for _ in 0..input.u32()? {
        entries.push(read_bucket(input)?);
    }
    let mut table = BucketTable::default();
    table.merge(entries);
    Ok(table)
}

fn read_bucket(input: &mut Input<'_>) -> Result<Bucket, RingConfigError> {
    let name = str::from_utf8(input.bytes()?).map_err(|_| RingConfigError::Malformed("a name that is no text"))?;
    let [mode, r, w, strict] = input.array()?;
    Ok(Bucket {
        name: name.to_owned(),
        mode: *MODES.get(usize::from(mode)).ok_or(RingConfigError::Malformed("a bucket of an unknown mode"))?,
        r: (r > 0).then_some(r),
        w: (w > 0).then_some(w),
        strict: strict != 0,
        created: (input.u64()?, NodeId(input.u128()?)),
        generation: input.u64()?,
        state: match input.u8()? {
            0 => BucketState::Live,
            1 => BucketState::Deleting,
            2 => BucketState::Deleted(input.u64()?),
            _ => return Err(RingConfigError::Malformed("a bucket in an unknown state")),
        },
    })
}
