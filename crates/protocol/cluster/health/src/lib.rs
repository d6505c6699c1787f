//! Finds sick nodes and bad links: those that work, but so badly that the cluster is better off without them.
//!
//! Health is relative, and the other nodes judge it. docs/internals/HEALTH.md has the rules and their reasons.
//!
//! | module | what it does | rules |
//! | --- | --- | --- |
//! | `monitor` | [`Monitor`]: compares the peers with each other, once a second | 2 |
//! | `probes` | measures one peer | 1 |
//! | `record` | decides when a complaint about one peer begins and ends | 3, 4 |
//! | `verdict` | [`Verdict`]: what follows from the complaints of all nodes | 5, 6 |
//!
//! This crate has no clock and no socket, and gossip spreads the complaints. Nothing here concerns safety: a wrong
//! verdict moves leaderships and reads, and never changes a quorum.

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod monitor;
mod probes;
mod record;
mod verdict;

pub use monitor::{Advice, Monitor, Settings};
pub use probes::Answer;
pub use record::PROBATION_MAX_US;
pub use verdict::{Evidence, SickNode, Verdict};
