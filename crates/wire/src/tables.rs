//! How the released messages tell of tables.

use crate::v1::Bucket;

/// The first byte of a context that is the version of an item in a table. Other buckets refuse such a context.
pub const CONTEXT_OF_ITEM: u8 = b'T';
/// The first byte of a context that says that a table has no item with the key.
pub const CONTEXT_OF_NO_ITEM: u8 = b'U';

/// `BUCKET_MODE_TABLE`. The Rust enum has no variant for it: see `wire.rs` in `xtask`.
const MODE_TABLE: i32 = 3;

/// Whether a context comes from a table. A write with it fails if the item has changed since.
pub fn is_table_context(context: &[u8]) -> bool {
    matches!(context.first(), Some(&(CONTEXT_OF_ITEM | CONTEXT_OF_NO_ITEM)))
}

impl Bucket {
    /// The settings of a table. It always uses a majority of the home replicas.
    pub fn table(name: impl Into<String>) -> Self {
        Self { name: name.into(), mode: MODE_TABLE, r: 0, w: 0, strict: true }
    }

    /// Whether the bucket is a table. [`Bucket::mode()`] returns `Unspecified` for one.
    pub fn is_table(&self) -> bool {
        self.mode == MODE_TABLE
    }
}
