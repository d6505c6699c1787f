//! Merkle trees over the keys of a partition, and the exchange that finds the keys in which two replicas differ (§4.7).
//!
//! - [`Tree`] is the hash tree of one partition. It is updated with each write and has a fixed [`Shape`].
//! - [`Roots`] compares many partitions at once.
//! - For a partition that differs, an [`Initiator`] at one replica and a [`Responder`] at the other find the keys.
//! - [`Message`] is what the replicas send each other.
//!
//! This crate has no clock, no socket and no disk. It sees the digests of states, never the states, and treats
//! tombstones as keys like others. The caller decides when and how fast to compare. It also chooses the hash of keys,
//! which must be the same at all replicas.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod compare;
mod encode;
mod exchange;
mod initiator;
mod message;
mod responder;
mod roots;
mod shape;
mod tree;

pub use encode::{DecodeError, FORMAT};
pub use exchange::{Cursor, Difference, KeyHash, LeafRead, PeerError, Settings};
pub use initiator::{Effect, Effects, Ending, Initiator, Progress};
pub use message::{
    Call, Covered, ENTRIES_MAX, Entry, KEY_BYTES_MAX, KEYS_BYTES_MAX, Key, LeafDiff, LeafPage, Message, NODES_MAX,
    NodeSums, Reason, TreeRequest, TreeRequestBody, TreeResponse, TreeResponseBody,
};
pub use responder::{Responder, ResponderEffect, ResponderEffects};
pub use roots::{Roots, RootsResponse};
pub use shape::{DEPTH_MAX, FANOUT, Shape, entry_sum};
pub use tree::{LeafChange, Tree};
