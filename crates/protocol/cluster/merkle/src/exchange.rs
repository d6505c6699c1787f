//! What both sides of an exchange share: settings, reads of the store, and the errors of a peer.

use std::fmt;

use crate::message::{ENTRIES_MAX, Entry, KEY_BYTES_MAX, KEYS_BYTES_MAX, Key, NODES_MAX};
use crate::shape::{DEPTH_MAX, Shape};

/// The hash of a key. Both sides must use the same one, and [`Tree::apply`](crate::Tree::apply) must be given it. Its
/// first bits choose the leaf ([`Shape::leaf_of`]).
pub type KeyHash = fn(&[u8]) -> u64;

/// Bounds of an exchange. The two sides may use different ones, but must use the same hash.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Finds the leaf of a key that a peer names, so that keys of other leaves can be refused.
    pub hash: KeyHash,
    /// Inner nodes, or leaves, in one request; 1 to [`NODES_MAX`]. An inner node takes some 130 bytes.
    pub nodes_max: usize,
    /// Keys in one request or reply; 1 to half of [`ENTRIES_MAX`].
    pub entries_max: usize,
    /// Bytes of keys in one request or reply; 1 to half of [`KEYS_BYTES_MAX`]. One more key may exceed this.
    pub keys_bytes_max: usize,
    /// Requests after which an exchange pauses, so that none takes a slot for ever. It can continue where it was. This
    /// is at least one more than the levels of any tree, so that each exchange makes progress.
    pub requests_max: u32,
    /// How long the peer may be silent before the exchange ends.
    pub reply_timeout_us: u64,
}

impl Settings {
    /// Messages of up to some 50 KB, ten thousand requests, and ten seconds of silence.
    pub fn new(hash: KeyHash) -> Settings {
        Settings {
            hash,
            nodes_max: 64,
            entries_max: 1_024,
            keys_bytes_max: 64 << 10,
            requests_max: 10_000,
            reply_timeout_us: 10_000_000,
        }
    }

    pub(crate) fn clamped(self) -> Settings {
        Settings {
            nodes_max: self.nodes_max.clamp(1, NODES_MAX),
            entries_max: self.entries_max.clamp(1, ENTRIES_MAX / 2),
            keys_bytes_max: self.keys_bytes_max.clamp(1, KEYS_BYTES_MAX / 2),
            requests_max: self.requests_max.max(u32::from(DEPTH_MAX) + 1),
            ..self
        }
    }
}

/// How far an exchange has come. Everything before the cursor was compared, and the differences found there are
/// settled.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Cursor {
    /// The first leaf that is not finished.
    pub leaf: u32,
    /// In that leaf, only keys greater than this are left.
    pub after: Option<Key>,
}

/// A key in which the two replicas differ.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Difference {
    /// A key in which the two sides differ.
    pub key: Key,
    /// Digest of this node's state when it was read. None if it had none.
    pub mine: Option<u64>,
    /// Digest of the peer's state. None if it had none.
    pub theirs: Option<u64>,
}

/// A request to read keys of one leaf from the store. Pages of a leaf need not come from one snapshot. If a store's
/// keys begin with the hash's first bits, a leaf's keys are in one range.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeafRead {
    /// Comes back with the page.
    pub io_id: u32,
    /// Which leaf.
    pub leaf: u32,
    /// Only keys greater than this.
    pub after: Option<Key>,
    /// At most this many keys, and at least 1.
    pub entries_max: usize,
    /// No further key once the keys have this many bytes.
    pub bytes_max: usize,
}

impl LeafRead {
    /// Cuts a page that is longer than was asked for. Returns whether the page still goes to the leaf's end.
    ///
    /// Panics if the store gave keys out of order: an exchange over them would find nonsense.
    pub(crate) fn truncate(&self, page: &mut Vec<Entry>, end: bool) -> bool {
        assert!(is_sorted(self.after.as_deref(), page), "the store gave a leaf's keys out of order");
        let mut kept = 0;
        let mut kept_bytes = 0;
        while kept < page.len().min(self.entries_max) && kept_bytes < self.bytes_max {
            kept_bytes += page[kept].key.len();
            kept += 1;
        }
        let reaches_end = page.is_empty() || (end && kept == page.len());
        page.truncate(kept);
        reaches_end
    }
}

/// Why a message of the peer is impossible. The exchange is over and nothing was changed. The connection should be
/// closed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PeerError {
    /// A node or leaf that a tree of this shape does not have.
    OutOfRange,
    /// Keys, positions or partitions that are not in order.
    Unsorted,
    /// More nodes, keys or bytes than a message may have.
    TooMuch,
    /// A key that does not belong to the leaf in which it was named, or is too long. The sides may hash keys
    /// differently.
    ForeignKey,
    /// A response to something that was not asked.
    NotAsked,
    /// A response that contradicts itself or the request.
    Contradiction,
    /// A request that came before the last one was answered.
    OverlappingRequest,
}

impl fmt::Display for PeerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self {
            Self::OutOfRange => "a node that its tree cannot have",
            Self::Unsorted => "keys or positions that are not in order",
            Self::TooMuch => "more in one message than is allowed",
            Self::ForeignKey => "a key of another leaf: does it run another version?",
            Self::NotAsked => "an answer to what was not asked",
            Self::Contradiction => "an answer that contradicts itself",
            Self::OverlappingRequest => "a request before the last one was answered",
        };
        write!(f, "the peer sent {what}; the comparison was given up, no data was changed")
    }
}

impl std::error::Error for PeerError {}

/// Whether the keys ascend strictly, from beyond `after`.
pub(crate) fn is_sorted(after: Option<&[u8]>, entries: &[Entry]) -> bool {
    let starts_in_range = entries.first().is_none_or(|first| after.is_none_or(|after| *first.key > *after));
    starts_in_range && entries.is_sorted_by(|one, next| one.key < next.key)
}

/// Checks that these are no more keys than one message may have.
pub(crate) fn check_size<'a>(entries: impl Iterator<Item = &'a Entry> + Clone) -> Result<(), PeerError> {
    let key_bytes: usize = entries.clone().map(|entry| entry.key.len()).sum();
    if entries.count() > ENTRIES_MAX || key_bytes > KEYS_BYTES_MAX {
        return Err(PeerError::TooMuch);
    }
    Ok(())
}

/// Checks the keys that a peer names in a leaf.
pub(crate) fn check_keys(
    hash: KeyHash,
    shape: Shape,
    leaf: u32,
    after: Option<&[u8]>,
    entries: &[Entry],
) -> Result<(), PeerError> {
    if !is_sorted(after, entries) {
        return Err(PeerError::Unsorted);
    }
    let is_of_leaf = |key: &[u8]| (1..=KEY_BYTES_MAX).contains(&key.len()) && shape.leaf_of(hash(key)) == leaf;
    if !entries.iter().all(|entry| is_of_leaf(&entry.key)) {
        return Err(PeerError::ForeignKey);
    }
    Ok(())
}
