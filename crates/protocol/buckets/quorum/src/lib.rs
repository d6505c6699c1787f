//! The protocol of one read and of one write: sloppy and strict quorums, hedged reads and read repair (§4.5, 4.6).
//!
//! [`Put`] is the state machine of a write and [`Get`] that of a read. Each has an example. The driver tells a machine
//! what came in: an acknowledgement, a refusal, a state, or that time has passed. The machine pushes what the driver
//! has to do into a list of effects.
//!
//! - [`PutSettings`] and [`GetSettings`] say what the request asks for: R or W, sloppy or strict, durability and
//!   timeouts.
//! - [`NotEnough`] says why R or W was not met.
//! - [`Resend`] says what a coordinator may send again if the ring's epoch switched during a write.
//!
//! A machine has no clock, socket or disk. Times are microseconds since any moment that the driver chooses. The driver
//! also tracks which nodes are alive, and passes the ring's walk (the replicas of a key and its fallbacks) as
//! [`Candidate`]s.
//!
//! This crate does not mint versions: `version` does, on the storage engine's thread. It does not deliver hints:
//! `bucket-requests` does. It does not retry a request on a newer ring: the caller does, if [`NotEnough`] counts sealed
//! replicas.

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod candidate;
mod error;
mod get;
mod put;
mod resend;
mod settings;

pub use candidate::{Candidate, NodeState};
pub use error::{NotEnough, Operation, Refusal, Refusals};
pub use get::{Found, Get, GetEffect, GetEffects, GetResult};
pub use put::{Put, PutEffect, PutEffects};
pub use resend::Resend;
pub use settings::{Durability, GetSettings, PutSettings};

/// A time that never comes: nothing is waited for.
const NEVER: u64 = u64::MAX;
/// A request takes no further fallbacks from the walk once it has this many nodes.
const NODES_MAX: usize = 64;
