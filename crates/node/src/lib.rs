//! The storage node. It drives the protocol crates with tokio, tonic and the storage engine.
//!
//! | module | what it is for |
//! | --- | --- |
//! | [`cli`], [`config`] | what a node starts from |
//! | `lifecycle` | starts and stops a node ([`run`]) |
//! | `local_node`, `service` | the state that all tasks and gRPC services share |
//! | `front` | the four listeners through which clients and administrators call, and their admission |
//! | `peers` | what other nodes can call |
//! | `dynamodb` | runs the DynamoDB API on the tables |
//! | `requests`, `handoff` | drive the request path and hinted handoff |
//! | `tables` | drives the replication of tables |
//! | `records` | drives scans, and stores records: for listings, exports, backups and restores |
//! | `cluster` | drives gossip and the turns to compact, and keeps the view of ring, members and buckets |
//! | `maintenance` | drives ring changes, repair and the collection of tombstones |
//! | `net`, `tls`, `store`, `system` | connections, the storage engine, the operating system |
//! | `health` | shows sick nodes and bad links, and sends clients away while this node is demoted |
//! | `losses` | shows a possible loss, and saves the items that the node had to give up |
//! | `memory` | the memory that requests may reserve |
//! | `insight` | hot keys and timelines |
//! | `telemetry` | log and metrics |
//!
//! No protocol is decided here. That is done in `crates/protocol`, which knows no clock and no socket.
//!
//! People filter logs by target, so a line keeps its `target:` when its module moves.

#![forbid(unsafe_code)]

pub mod cli;
mod cluster;
pub mod config;
mod dynamodb;
mod front;
mod handoff;
mod health;
mod insight;
mod lifecycle;
mod local_node;
mod losses;
mod maintenance;
mod memory;
mod net;
mod peers;
mod records;
mod requests;
mod service;
mod store;
mod system;
mod tables;
mod telemetry;
mod tls;

pub use cluster::{gossip_wire, protocol_version};
pub use lifecycle::{
    identity,
    run::{Ended, Sockets, run, run_on},
};
pub use net::listen::listen;
pub use system::cgroup_limits;
