//! Decides how much memory a request reserves from the [`Host`], at the node that coordinates it.
//!
//! A request learns the size of its record only when it reads it. So it reserves the size that the key had last time,
//! and asks for more if the record is larger. If the host has no more, the request gives back all of its memory. It
//! waits until the whole amount is free, and begins again. So no request waits while it holds memory.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_store::RecordKey;

use crate::Host;

/// A record or a message up to this size reserves nothing. The limits on the number of requests bound these.
pub const UNCOUNTED_BYTES: usize = 2 << 10;
/// The copy of a record up to this size fits into the buffer that each connection has anyway.
pub const BUFFERED_BYTES: usize = 64 << 10;

/// Memory that returns to the host when the last clone is dropped.
pub type Lease = Arc<dyn Send + Sync>;

/// The memory for a record that is sent over this many connections. Each encodes a copy.
pub fn when_sent(record_bytes: usize, connections: usize) -> usize {
    if record_bytes <= BUFFERED_BYTES { record_bytes } else { record_bytes * (1 + connections) }
}

/// The same bytes. `companion` is dropped with the last slice of them.
pub fn holding(bytes: Bytes, companion: impl Send + 'static) -> Bytes {
    struct Holding<T>(Bytes, T);
    impl<T> AsRef<[u8]> for Holding<T> {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }
    Bytes::from_owner(Holding(bytes, companion))
}

/// The memory that one request needs, and its lease while the request has it.
#[derive(Default)]
pub(crate) struct Claim {
    bytes: usize,
    lease: Option<Lease>,
}

impl Claim {
    /// Reserves this much in all, or what the request has needed before if that is more. On failure it holds nothing.
    #[inline]
    pub fn reserve(&mut self, bytes: usize, host: &mut impl Host) -> bool {
        let is_small = bytes.max(self.bytes) <= UNCOUNTED_BYTES;
        if is_small || (bytes <= self.bytes && self.lease.is_some()) {
            return true;
        }
        self.bytes = self.bytes.max(bytes);
        // The old lease goes first, so that its memory counts as free for the new one.
        self.lease = None;
        self.lease = host.reserve(self.bytes);
        self.lease.is_some()
    }

    /// Tells the host the size of a record, for the next requests. Small records that were small before cost nothing.
    #[inline]
    pub fn note(&self, record: &RecordKey, bytes: usize, host: &mut impl Host) {
        if bytes.max(self.bytes) > BUFFERED_BYTES {
            host.note_size(record, bytes);
        }
    }

    pub fn is_held(&self) -> bool {
        self.lease.is_some()
    }

    /// Gives the memory back, and remembers the amount.
    pub fn release(&mut self) {
        self.lease = None;
    }

    /// Keeps the memory reserved for as long as this part of a response exists.
    #[inline]
    pub fn attach(&self, part: Bytes) -> Bytes {
        match &self.lease {
            None => part,
            Some(lease) => holding(part, lease.clone()),
        }
    }
}
