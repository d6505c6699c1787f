//! Runs a whole cluster on loopback, for `dynamo local`. Each node has a process of its own, so that one can be killed
//! with `kill -9`. The command has the flags, and changes the ring.
//!
//! The cluster's directory:
//!
//! - [`layout`]: the files and ports
//! - [`settings`]: the settings with which the directory was created
//! - [`kept_flags`]: the flags that it keeps from start to start
//! - `roster`: the nodes of the cluster
//! - [`node_config`]: the configuration of each node
//! - `authority`, `access_key`: the certificates and the access key for `--tls`
//!
//! The running cluster:
//!
//! - [`supervisor`]: starts, watches and stops all nodes
//! - [`control`]: how `restart-node` and similar commands reach the supervisor
//! - `requests`: how the supervisor handles these commands
//! - [`dynamodb`]: the ports of the DynamoDB API
//! - [`balancer`]: one address for applications
//! - [`archiver`]: keeps the history of the tables that ask for it
//! - [`links`]: the ways to other local clusters that are regions, and their faults

mod access_key;
pub mod archiver;
mod authority;
pub mod balancer;
pub mod control;
pub mod dynamodb;
pub mod kept_flags;
pub mod layout;
pub mod links;
pub mod node_config;
mod requests;
mod roster;
pub mod settings;
pub mod supervisor;

/// The client port of the first node, unless the user chooses another one.
pub const DEFAULT_CLIENT_PORT: u16 = 7400;
