//! The requests of a client, and their results.

use bytes::Bytes;

/// The result of a get.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Found {
    /// The values. None: the key is absent or deleted. More than one: siblings, which have to be reconciled.
    pub values: Vec<Bytes>,
    /// The context for the next put. Empty if the key was never written, except in a table.
    pub context: Bytes,
}

/// A put.
#[derive(Debug, Clone)]
pub struct Put {
    /// The name of the key's bucket.
    pub bucket: String,
    /// Bytes, which need not be text.
    pub key: Bytes,
    /// The bytes to store under the key.
    pub value: Bytes,
    /// The context from a get or put of this key. Empty if the key was not read. In a table, a put with a context
    /// fails if the item has changed since.
    pub context: Bytes,
    /// The number of replicas that have to acknowledge the write. `None`: the bucket's W.
    pub w: Option<u32>,
}

impl Put {
    /// A put without a context.
    pub fn new(bucket: impl Into<String>, key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self { bucket: bucket.into(), key: key.into(), value: value.into(), context: Bytes::new(), w: None }
    }
}

/// A delete.
#[derive(Debug, Clone)]
pub struct Delete {
    /// The name of the key's bucket.
    pub bucket: String,
    /// Bytes, which need not be text.
    pub key: Bytes,
    /// The context from a get.
    pub context: Bytes,
    /// The number of replicas that have to acknowledge the delete. `None`: the bucket's W.
    pub w: Option<u32>,
}

/// The result of a put or delete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written {
    /// The context. It covers the write, and what the write's own context covered.
    pub context: Bytes,
    /// The number of values at the coordinator. Above 1, the key has siblings. 0 for a delete.
    pub siblings: u32,
}
