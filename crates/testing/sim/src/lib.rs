//! The simulator: runs whole clusters in one thread under virtual time, with a simulated network and simulated disks.
//! It checks what clients saw. docs/internals/SIMULATOR.md describes its use.
//!
//! It drives the same protocol crates as `dynamo-node`. The same seed gives the same run, byte for byte: no part of a
//! run depends on a real clock, a thread, or the order of a hash map.
//!
//! - A [`Scenario`] makes a [`Plan`] from a seed, and [`run`] carries it out.
//! - [`fault`] lists what can go wrong.
//! - `crates/testing/history` and `check/` have the rules that must hold.
//! - `node/` is the simulated node. It gives the protocol crates a queue, a network and a disk.

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod api_client;
pub mod api_plan;
mod archiver;
pub mod backup_plan;
mod bank_client;
mod campaign;
mod check;
mod client;
pub mod consumer_plan;
mod consumers;
pub mod coverage;
mod disk;
pub mod edit;
pub mod fault;
mod guarantee;
mod index_client;
mod known_bad;
pub mod kubernetes;
mod message;
mod network;
mod node;
mod operator;
pub mod plan;
pub mod progress_plan;
pub mod region_plan;
mod regions;
mod rng;
mod run;
mod scenario;
mod scenarios;
mod shrink;
mod stream_client;
mod table_client;
pub mod table_plan;
mod trace;
mod type_client;
mod world;

pub use campaign::{Campaign, Failure, Tally};
use dynamo_history as history;
pub use history::Violation;
pub use plan::Plan;
pub use run::{Report, TraceMode, Variant, run};
pub use scenario::Scenario;
pub use shrink::{Shrunk, shrink};
