//! Consensus on the ring configuration: how a node votes on it, learns it and passes it on (§4.9).
//!
//! The algorithm and its proof are in `dynamo_ring::register`, and the rules in docs/internals/RING.md, "The register".
//!
//! | module | what it does |
//! | --- | --- |
//! | [`registry`] | votes, and makes this node's proposals |
//! | `quorum_read` | finds out whether this node knows the newest value |
//! | `spread` | pushes and pulls chosen values |
//! | `adoption` | fences, and stores a chosen value before the node uses it |
//! | `admission` | gives an emptied disk its vote back |
//! | `voters` | chooses the members that vote |
//! | `buckets` | creates and deletes buckets |

pub(crate) mod admission;
pub(crate) mod adoption;
pub(crate) mod buckets;
mod quorum_read;
pub mod registry;
pub(crate) mod spread;
pub(crate) mod voters;
