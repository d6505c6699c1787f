//! What a leader's write has replaced. With that, a follower applies the write without reading its own records
//! (TABLES.md, "Replication", rule 4).
//!
//! ```text
//! replaced   the sum of the leaves of all changes, before the write (u64) | for each change: its old record, if any
//! ```
//!
//! A leaf is a sum over its items. So a follower whose leaves give the same sum has the same old records. Any other
//! follower reads its own.

use bytes::Bytes;
use dynamo_item::{IndexKey, codec::Codec, struct_codec};

use super::ItemRecord;

/// What the leaf, the counts and the local indexes have of a stored record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OldRecord {
    /// The bytes of its key and value.
    pub bytes: u32,
    /// `None` if its head is damaged.
    pub digest: Option<u64>,
    pub index_keys: Vec<IndexKey>,
}

struct_codec!(OldRecord { bytes, digest, index_keys });

impl OldRecord {
    /// Also returns whether it has found the record damaged.
    pub fn of(storage_key: &[u8], stored: Bytes) -> (OldRecord, bool) {
        let bytes = (storage_key.len() + stored.len()) as u32;
        let Ok(record) = ItemRecord::decode_unverified(storage_key, stored) else {
            return (OldRecord { bytes, digest: None, index_keys: Vec::new() }, true);
        };
        let mut index_keys: Vec<_> = IndexKey::in_record(record.body.clone()).collect();
        // The keys in a damaged record might be those of other items.
        let is_damaged = !index_keys.is_empty() && !record.is_intact();
        if is_damaged {
            index_keys.clear();
        }
        (OldRecord { bytes, digest: Some(record.digest), index_keys }, is_damaged)
    }
}

/// The encoded form. It is empty if the leader says nothing, as after a damaged record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replaced(pub Bytes);

impl Replaced {
    pub(crate) fn new(leaves_sum: u64, records: &[Option<OldRecord>]) -> Replaced {
        let mut out = Vec::with_capacity(size_of::<u64>() + 18 * records.len());
        leaves_sum.put(&mut out);
        for record in records {
            record.put(&mut out);
        }
        Replaced(out.into())
    }

    /// The old record for each of so many changes, if the leader's leaves had this sum.
    pub(crate) fn records(self, changes: usize, leaves_sum: impl FnOnce() -> u64) -> Option<Vec<Option<OldRecord>>> {
        let mut input = self.0;
        if u64::take(&mut input)? != leaves_sum() {
            return None;
        }
        let records = (0..changes).map(|_| Codec::take(&mut input)).collect();
        if input.is_empty() { records } else { None }
    }
}

/// It takes no bytes in a message's body, because it travels beside that.
impl Codec for Replaced {
    fn put(&self, _: &mut Vec<u8>) {}

    fn take(_: &mut Bytes) -> Option<Replaced> {
        Some(Replaced::default())
    }
}
