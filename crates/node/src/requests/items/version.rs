//! The contexts of a table. A context names the state in which a client has seen an item: a version, or its absence.
//!
//! Format: `tag u8 | position, if the item exists | checksum u64`. The checksum also covers table and key, because
//! items of different partitions may have the same log position. It needs no secret: a made-up version is only a
//! condition.

use bytes::Bytes;
use dynamo_bucket_requests::Refused;
use dynamo_item::{Condition, LogPosition, TableId, codec::Codec};
use dynamo_wire::{CONTEXT_OF_ITEM, CONTEXT_OF_NO_ITEM, v1::ErrorCode};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Writes and reads the contexts of one key.
#[derive(Clone, Copy)]
pub struct Contexts(u64);

impl Contexts {
    pub fn of(table: TableId, key: &[u8]) -> Self {
        Self(xxh3_64_with_seed(key, table.0))
    }

    pub fn encode(self, version: Option<LogPosition>) -> Bytes {
        let mut out = Vec::with_capacity(1 + size_of::<LogPosition>() + size_of::<u64>());
        out.push(if version.is_some() { CONTEXT_OF_ITEM } else { CONTEXT_OF_NO_ITEM });
        if let Some(version) = version {
            version.put(&mut out);
        }
        xxh3_64_with_seed(&out, self.0).put(&mut out);
        out.into()
    }

    /// The condition that the item is as the context says.
    pub fn condition(self, context: &Bytes) -> Result<Condition, Refused> {
        // A valid context is exactly what its version encodes to. That checks tag, length and checksum at once.
        let version = <(u8, LogPosition)>::take(&mut context.clone()).map(|(_, version)| version);
        if self.encode(version) == *context {
            return Ok(version.map_or(Condition::Absent, Condition::Version));
        }
        let why = "the version is damaged, or belongs to another key or bucket: nothing was written; get the key \
                   again and use the version that the get returns";
        Err(Refused::new(ErrorCode::BadContext, why))
    }
}

#[cfg(test)]
mod tests {
    use dynamo_item::Ballot;

    use super::*;

    #[test]
    fn a_context_counts_only_unchanged_and_for_its_own_key_and_table() {
        let contexts = Contexts::of(TableId(1), b"k");
        let position = Ballot { epoch: 1, number: 2 }.at(3);
        for (version, condition) in [(None, Condition::Absent), (Some(position), Condition::Version(position))] {
            let context = contexts.encode(version);
            assert_eq!(contexts.condition(&context), Ok(condition));
            assert!(Contexts::of(TableId(2), b"k").condition(&context).is_err());
            assert!(Contexts::of(TableId(1), b"l").condition(&context).is_err());
            for at in 0..context.len() {
                let mut changed = context.to_vec();
                changed[at] ^= 1;
                assert!(contexts.condition(&changed.into()).is_err());
                assert!(contexts.condition(&context.slice(..at)).is_err());
            }
        }
    }
}
