//! The storage node. It drives the protocol crates with tokio, tonic and the storage engine.
//!
//! - [`run`]: starts and stops a node
//! - `coordinator`: handles requests of clients
//! - `replica`: handles requests of peers
//! - `link`: the connection to a peer
//! - `membership`: gossip
//! - `handoff`: delivers hints
//! - `keeping`: votes on the ring, moves and repairs partitions
//! - `service`: the network services
//! - [`config`] and [`identity`]: what a node starts from
//!
//! No protocol is decided here. That is done in `quorum`, `gossip`, `transfer`, `maintenance`, `version` and `ring`, which
//! know no clock and no socket.

#![forbid(unsafe_code)]

pub mod cli;
mod cluster;
pub mod config;
mod coordinator;
mod handoff;
mod lifecycle;
mod maintenance;
mod net;
mod replica;
mod service;
mod store;
mod system;
mod telemetry;
mod tls;

pub use cluster::{gossip_wire, protocol_version};
pub use lifecycle::{
    identity,
    run::{Ended, run},
};
pub use system::cgroup_limits;
