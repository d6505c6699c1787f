//! Maintenance: what a node does in the background. It votes on the ring, takes part in ring changes, and keeps its
//! partitions complete and equal to those of the other homes (§4.7, 4.9).
//!
//! Each node has one [`Maintenance`], a state machine without I/O. Questions, answers, finished disk operations and the time
//! go in, and [`Effect`]s come out.
//!
//! - [`registry`]: the register, with votes, attempts to change it, and the newest value.
//! - [`step`]: what the present step of a ring change moves.
//! - [`steward`]: the ring-change driver, which leads a change from step to step.
//! - [`fill`]: partitions that are being copied to this node.
//! - [`jobs`]: comparisons under way.
//! - [`collect`]: how tombstones are collected.
//! - [`message`]: what the keepers of two nodes say to each other.
//!
//! This crate does not handle clients' requests, hints or gossip (the driver says which nodes answer). It does not
//! place tokens (`dynamo_ring::planner` does), and does not decide who may ask for a change.

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod adopt;
pub mod collect;
mod doubt;
mod effect;
pub mod fill;
mod homes;
mod incoming;
pub mod jobs;
mod leftovers;
mod looking;
mod lots;
mod maintenance;
pub mod message;
mod recall;
pub mod registry;
pub mod report;
mod scrub;
pub mod step;
pub mod steward;
mod trouble;
mod turn;
mod yielding;

pub use collect::CollectStatus;
pub use doubt::CLEAR_KEY;
pub use effect::{ChangeError, Effect, Effects, StoreAsk, StoreDone};
pub use lots::LOTS_KEY;
pub use maintenance::{Kept, Maintenance, Settings, Situation, Trees, WHOLE_KEY, with_tree};
pub use message::{Answer, Question};
pub use recall::{Found, Mark, STARTS_KEY, Started, Superseded};
pub use report::Report;
pub use steward::StepProgress;
