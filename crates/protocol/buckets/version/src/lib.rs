//! Versions of a key (§4.4): how replicas tell which writes replace others, and keep concurrent writes side by side.
//!
//! - [`Dot`] and [`Actor`] name a write.
//! - [`Causality`] is the set of writes that a client or replica has seen.
//! - [`SiblingSet`] is a key's state at a replica. Replicas merge their sets.
//! - [`Update`] changes a set, a map or a counter, whose entries are siblings.
//! - [`mint`] picks the dot of a new write.
//! - [`Timestamp`] orders concurrent writes in last-write-wins buckets.
//! - [`ContextCodec`] seals the contexts that clients carry from a get to a put.
//!
//! This crate has no clock, no source of randomness and no memory between calls. Decoders accept bytes from anywhere
//! and never panic. [`SiblingSet::write`] panics if this node mints a dot twice, because that would hide a write.
//!
//! In this example two clients put without having read each other. Both versions stay until a client that has read both
//! puts their merge:
//!
//! ```
//! use bytes::Bytes;
//! use dynamo_version::{Causality, Minter, Mode, Payload, SiblingSet, mint};
//!
//! let node = |node| Minter { node, incarnation: 1, epoch_watermark: 1 };
//! let put = |set: &mut SiblingSet, minter: Minter, context: &Causality, value: &'static str| {
//!     let (dot, _epoch) = mint(set, context, &minter, None, || 1);
//!     let timestamp = set.next_timestamp(1_700_000_000_000, set.max_timestamp());
//!     set.write(context, dot, timestamp, Payload::Value(Bytes::from(value)), Mode::Siblings);
//! };
//! let mut one = SiblingSet::new();
//! let mut other = SiblingSet::new();
//! put(&mut one, node(1), &Causality::new(), "milk");
//! put(&mut other, node(2), &Causality::new(), "bread");
//!
//! one.merge(&other, Mode::Siblings);
//! assert_eq!(one.values()[..], ["milk", "bread"]);
//!
//! let seen = one.causality().clone();
//! put(&mut one, node(1), &seen, "milk, bread");
//! other.merge(&one, Mode::Siblings);
//! assert_eq!(other.values()[..], ["milk, bread"]);
//! ```

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod baseline;
mod causality;
mod clock;
mod context;
mod dot;
mod encode;
mod mint;
mod siblings;
mod types;

pub use baseline::Baseline;
pub use causality::Causality;
pub use clock::Timestamp;
pub use context::{CONTEXT_BYTES_MAX, CONTEXT_FORMAT, Context, ContextCodec, ContextError, text};
pub use dot::{Actor, Dot};
pub use encode::{DecodeError, FORMAT};
pub use mint::{Minter, mint};
pub use siblings::{Mode, Payload, Relation, Sibling, SiblingSet};
pub use types::{Entry, Removal, Size, Update, UpdateError};
