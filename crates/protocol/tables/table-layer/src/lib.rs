//! What makes partitions a database: the catalog of tables, and the work that no client waits for.
//!
//! All of it is requests to partitions. The code is async, but has no runtime: a [`Backend`] gives it responses, clocks
//! and random numbers. So the node and the simulator run the same futures.
//!
//! | module | subject |
//! | --- | --- |
//! | [`Database`] | one node's part in all of the following |
//! | [`backend`] | what this crate needs from its node |
//! | [`definition`] | what is stored about a table |
//! | [`catalog`] | creates, finds and deletes tables, and caches their definitions |
//! | [`delivery`] | sends the entries of logs to global indexes and streams |
//! | [`indexes`] | checks the indexes, and lets clients read their own writes there |
//! | [`streams`] | begins and ends streams, replaces their shards, and reads their records |
//! | [`archive`] | collects the entries of logs for the archiver, and replays them up to a time |
//! | [`regions`] | sends the writes of tables to other regions, and takes theirs |
//! | [`mailbox`] | the records through which nodes talk with the archiver and the replicator |
//! | [`transactions`] | coordinates transactions, and lets other requests wait for them |
//! | [`tasks`] | the background tasks of a partition's leader |
//!
//! This crate does not know how partitions are replicated, or what a value means. It asks a [`TableSchema`] for that.
#![forbid(unsafe_code)]
#![deny(missing_docs)]

pub mod archive;
pub mod backend;
pub mod catalog;
mod database;
pub mod definition;
pub mod delivery;
mod error;
pub mod indexes;
pub mod mailbox;
pub mod regions;
pub mod streams;
pub mod tasks;
pub mod transactions;

pub use backend::Backend;
pub use database::Database;
pub use definition::TableSchema;
pub use error::DatabaseError;
