//! Replicates tables: items with one value each, linearizable, with conditional writes.
//!
//! One replica leads each partition. It gives each write the next log position, and the other replicas apply the writes
//! in that order. There is no log: a replica that has missed writes compares hash trees with the leader.
//! docs/internals/TABLES.md has the rules and their reasons. A "rule" in a comment is one of its section "Replication".
//!
//! Each shard of a node has one `Tables`, a state machine without I/O. The node and the simulator run them with the
//! same [`driver`].
//!
//! | module | what it does |
//! | --- | --- |
//! | [`driver`] | passes each event to its shard, and has a host carry out the effects |
//! | `router` | `Tables`: takes the driver's events, and passes them to the parts below |
//! | `coordinator` | takes a client's request to the partition's leader, and retries it while that is safe |
//! | `route` | chooses the replica for each attempt, and a relay if the leader is out of reach |
//! | `emptiness` | asks each node once in which partitions a table is empty |
//! | `replica` | this node's part in one partition: election, leader, follower, handover |
//! | [`idempotency`], [`lineage`] | the responses to recent writes, for their retries; which writes have survived |
//! | `replica_group` | a partition's replicas, and which of them are a quorum |
//! | `peers`, `clocks` | which peers answer; the cluster's time |
//! | [`trace`] | finds the items that a follower has missed, from the key histories |
//! | `background`, `scrubber` | paces catching up; reads all items to find damage |
//! | [`message`] | the messages between nodes, and their encoding |
//! | `node` | what all partitions of a shard share: the time, and the open calls and store operations |
//!
//! To add a message between replicas, follow the steps at the top of [`message`].
//!
//! This crate does not know what a value means, which tables exist, or how items are stored. Hints, read repair and
//! sloppy quorums have no part in tables.
#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod background;
mod clocks;
mod coordinator;
pub mod driver;
mod effect;
mod emptiness;
pub mod idempotency;
pub mod lineage;
pub mod message;
mod node;
mod peers;
mod replica;
mod replica_group;
mod route;
mod router;
mod scrubber;
pub mod trace;

pub use clocks::ClockReading;
pub use effect::{Attempts, Event};
pub use node::{Fitness, Settings};
pub use router::Summary;
