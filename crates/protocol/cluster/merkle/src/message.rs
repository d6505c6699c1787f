//! The messages that two replicas send each other while they compare (§4.7). The module of [`crate::FORMAT`] describes
//! their encoding.

use crate::roots::{Roots, RootsResponse};
use crate::shape::{FANOUT, Shape};

/// A record's key, as the store spells and orders it.
pub type Key = Box<[u8]>;

/// The longest key, in bytes. The shortest has one byte.
pub const KEY_BYTES_MAX: usize = 65_535;
/// Nodes, or pages of leaves, in one message.
pub const NODES_MAX: usize = 256;
/// Keys in one message.
pub const ENTRIES_MAX: usize = 8_192;
/// Bytes of all keys in one message, as they are in memory. Neighbouring keys share their prefixes in the encoding, so
/// without this bound a small message could claim much memory.
pub const KEYS_BYTES_MAX: usize = 1 << 20;

/// A message. Roots and requests go to the answering side, the others to the asking side. So both sides may ask at
/// once.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Message {
    /// Asks whether the receiver has the same roots.
    Roots(Roots),
    /// Names the roots that differ.
    RootsResponse(RootsResponse),
    /// A step of an exchange; for a [`Responder`](crate::Responder).
    Request(TreeRequest),
    /// Its response; for the [`Initiator`](crate::Initiator) of [`Call::partition`].
    Reply(TreeResponse),
}

/// Names a request and its reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Call {
    /// The partition that is compared.
    pub partition: u16,
    /// Which exchange of this partition on this connection. This tells messages of an exchange that was given up from
    /// later ones.
    pub exchange: u32,
    /// Which request of the exchange, counted from 0.
    pub step: u32,
}

/// What the initiator asks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TreeRequest {
    /// Identifies the request, so that its response can be matched.
    pub call: Call,
    /// The ring's epoch at the initiator. A responder that serves the partition in another epoch refuses.
    pub epoch: u64,
    /// The shape of the initiator's tree. A responder whose tree has another shape refuses.
    pub shape: Shape,
    /// What the responder is asked about its tree.
    pub body: TreeRequestBody,
}

/// What the initiator wants to have compared.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TreeRequestBody {
    /// Asks which children of these nodes differ.
    Nodes(Vec<NodeSums>),
    /// Asks which keys of these leaves differ. Only the last page may end before its leaf does.
    Pages(Vec<LeafPage>),
}

/// The children's sums of an inner node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NodeSums {
    /// The node's level; the root has 0.
    pub level: u8,
    /// Its index in the level.
    pub index: u32,
    /// The sums of its children.
    pub sums: [u64; FANOUT],
}

/// A key and the digest of its state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// The key.
    pub key: Key,
    /// Digest of its state.
    pub digest: u64,
}

/// All keys that the initiator has in a range of a leaf. The range begins after `after`, and goes up to the last entry
/// or to the leaf's end.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeafPage {
    /// Which leaf.
    pub leaf: u32,
    /// Only keys greater than this.
    pub after: Option<Key>,
    /// The keys, in order.
    pub entries: Vec<Entry>,
    /// Whether the range goes to the leaf's end. If not, it goes to the last entry, and there is one.
    pub end: bool,
}

/// What the responder answers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TreeResponse {
    /// The request's name.
    pub call: Call,
    /// The response to its request.
    pub body: TreeResponseBody,
}

/// The result of a comparison at the responder.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TreeResponseBody {
    /// The response to [`TreeRequestBody::Nodes`]. For each node it has one bit for each child that differs, the lowest
    /// bit for the first child.
    Nodes(Vec<u16>),
    /// The response to [`TreeRequestBody::Pages`], for the first page or first few pages. The others have to be asked
    /// for again.
    Pages(Vec<LeafDiff>),
    /// The responder refuses. The exchange is over.
    Refused {
        /// The responder's epoch.
        epoch: u64,
        /// Why.
        reason: Reason,
    },
}

/// How the responder's keys differ in the range of a page.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LeafDiff {
    /// Entries of the page whose keys the responder does not have, by position, in order.
    pub missing: Vec<u32>,
    /// Entries of which the responder has another state, with that state's digest.
    pub differing: Vec<(u32, u64)>,
    /// Keys that only the responder has, in order.
    pub extra: Vec<Entry>,
    /// How far this response goes.
    pub covered: Covered,
}

/// How much of a page's range a response covers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Covered {
    /// All of it.
    Whole,
    /// The range up to this key, because the response was full. This is the last diff of the response.
    UpTo(Key),
}

/// Why an exchange was refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    /// The epochs differ, or the responder does not serve the partition in this one, or has sealed it.
    Epoch,
    /// The trees' shapes differ.
    Shape,
    /// The responder has too much to do.
    Busy,
    /// The responder could not read its store.
    Failed,
}
