//! The client library. It sends requests straight to a node that can coordinate them (§6.4), handles contexts, and
//! retries.
//!
//! - [`Client`]: the requests
//! - `tables`: conditional writes and counters
//! - [`Update`]: sets, maps and counters that need no merge
//! - [`Records`]: lists, scans and stores many keys
//! - `routing`: sends a request to one node after the other, until one answers
//! - `attempt`: decides whether a request may go to another node
//! - `admin`: buckets, status, ring changes, hot keys and timelines
//! - `session` and `pending`: one connection per node for all requests to it
//! - `large`: requests that are too large for that
//! - `connect` and `channel`: connections and credentials
//! - `nodes`: which nodes to use, and which to avoid
//! - `ring_map`: the ring
//! - [`Error`]: what can go wrong
//!
//! The library does not reconcile siblings by itself. The caller gives a merge function to [`Client::update`].

#![forbid(unsafe_code)]

mod admin;
mod attempt;
mod channel;
mod client;
mod config;
mod connect;
mod error;
mod large;
mod liveness;
mod nodes;
mod one_connection;
mod pending;
mod records;
mod regions;
mod requests;
mod ring_map;
mod routing;
mod session;
mod tables;
mod types;

pub use admin::{insight::Explained, ring::RingChanges};
pub use client::Client;
pub use config::{Config, Routing};
pub use dynamo_tls::CallerFiles;
pub use dynamo_version::text as context_text;
pub use dynamo_wire::{DataType, Fetched, Typed};
pub use error::{Code, Error};
pub use records::{Listing, Records, Stored};
pub use regions::RegionLink;
pub use requests::{Delete, Found, Put, Written};
pub use tables::{Added, Conditional, Version};
pub use types::Update;
