//! The drivers that wire a node's state machines together. The node and the simulator both run them.
//!
//! A *driver* gives a state machine its events, and has a *host* carry out the effects. Each module has a trait for its
//! host, which says what the driver needs and what can fail. A host does I/O, and decides nothing.
//!
//! | module | what it drives |
//! | --- | --- |
//! | [`links`] | passes what arrives from a peer to buckets, tables, maintenance or gossip |
//! | [`maintenance`] | ring changes, repair and the collection of tombstones |
//! | [`membership`] | gossip, and what requests know about the peers and the buckets |
//! | [`startup`] | the wait for peers and for the ring, before a node takes requests |
//! | [`stop`] | the drain before a stop, and the orderly stop |
//!
//! The drivers of buckets and of tables are in their machines' crates: `dynamo_bucket_requests` and
//! `dynamo_table_replication::driver`.

#![forbid(unsafe_code)]
#![deny(missing_docs)]

pub mod links;
pub mod maintenance;
pub mod membership;
pub mod startup;
pub mod stop;
