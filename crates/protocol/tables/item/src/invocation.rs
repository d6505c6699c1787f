//! Names a client's write across its attempts, so that a leader can tell a retry from a new write.

use crate::struct_codec;

/// One attempt of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Invocation {
    /// The same in each attempt. It must depend on the caller, the table, the item and the change.
    pub id: u128,
    /// Whether the client says that it has tried before. A proxy that repeats a request does not say so.
    pub is_retry: bool,
    /// The second in which the client has signed it, by the client's own clock.
    pub signed_s: u32,
    /// A coordinator of release 0.5 sends the time that the attempt has waited. Later releases send `u64::MAX`, so that
    /// a leader of release 0.5 takes any retry for one that has overtaken the attempt.
    pub waited_us: u64,
}

struct_codec!(Invocation { id, is_retry, signed_s, waited_us });

impl Invocation {
    /// An attempt of a write whose `id` no other write has.
    pub fn new(id: u128, is_retry: bool, signed_s: u32) -> Self {
        Self { id, is_retry, signed_s, waited_us: u64::MAX }
    }

    /// Whether no other write has its id. A node of release 0.5 also sends the ids of clients that repeat them.
    pub fn is_unique(&self) -> bool {
        self.waited_us == u64::MAX
    }
}
