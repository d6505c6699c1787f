//! What a node stores on its disk: replicas, hints and book-keeping. The ordered map below is [`dynamo_engine`].
//!
//! | module | what it does |
//! | --- | --- |
//! | [`key`], [`record`] | the layout on disk |
//! | [`apply`] | the read-modify-write of a record (§4.4), as pure functions |
//! | `plan` | turns operations into one atomic batch |
//! | [`Core`] | commits batches, and keeps in memory what belongs to them |
//! | `trees` | the hash trees (§4.7) |
//! | `fences` | the epochs that are still accepted (§4.9) |
//! | [`epochs`] | key epochs |
//! | [`counters`] | live statistics |
//! | [`tables`] | the items of tables |
//! | `reads` | reads |
//! | [`Store`] | threads, queues and group commit |
//!
//! This crate knows nothing of rings and quorums, and delivers no hints: the caller decides what to write, and when.
//! The node's identity is not here either.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod apply;
mod core;
pub mod counters;
mod directory;

pub mod epochs;
mod error;
mod facts;
mod fences;
mod highwater;
pub mod key;
mod ledger;
mod live;
mod per_partition;
mod plan;
mod reads;
pub mod record;
mod space;
mod stopwatch;
mod store;
pub mod tables;
mod trees;

pub use counters::{Counters, DiskState, HintCount};
pub use directory::{DIRECTORY_FORMAT, DataDir};
pub use error::StoreError;
pub use facts::PartitionFacts;
pub use highwater::HighWater;
pub use key::{KeyError, KeyParts, RecordKey, tree_hash};
pub use reads::RangeRead;
pub use space::{Room, SpaceProbe, disk_probe};
pub use stopwatch::Stopwatch;
pub use store::{
    Applied, Busy, CompactionPhase, CompactionStatus, Completion, Durability, HintEntry, Hinted, Identity, Op,
    OpOutcome, Read, RecordFound, ScanEntry, Settings, Store,
};
pub use trees::TREE_DEPTH_MAX;

pub use crate::core::{Core, CoreSettings, LEAF_NOTES, OpenFacts, Opened, SHARDS_MAX};
