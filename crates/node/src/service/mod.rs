//! The node's services, over gRPC and over frames. They translate messages and decide nothing.

pub mod admin;
pub mod buckets;
pub mod cluster_check;
pub mod compaction;
pub mod gossip;
pub mod http;
pub mod kv;
pub mod ports;
pub mod replica;
pub mod ring;
pub mod session;
pub mod tables;
pub mod tasks;
pub mod types;
mod view;
