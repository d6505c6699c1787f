//! Names a client's write across its attempts, so that a leader can tell a retry from a new write.

use crate::struct_codec;

/// One attempt of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Invocation {
    /// The same in each attempt. It must depend on the caller, the table, the item and the change.
    pub id: u128,
    /// Whether the client says that it has tried before. Cloned processes repeat ids, so an id alone proves nothing.
    pub is_retry: bool,
    /// The second in which the client has signed it, by the client's own clock.
    pub signed_s: u32,
    /// How long the attempt has waited at its coordinator, which sets this.
    pub waited_us: u64,
}

struct_codec!(Invocation { id, is_retry, signed_s, waited_us });
