//! Consensus on the ring configuration: how a node votes on it, learns it and passes it on (§4.9).
//!
//! The algorithm and its proof are in `dynamo_ring::register`.

pub(crate) mod admission;
pub(crate) mod adoption;
pub(crate) mod buckets;
mod quorum_read;
pub mod registry;
pub(crate) mod spread;
