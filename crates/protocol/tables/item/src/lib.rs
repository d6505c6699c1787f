//! The items of tables, and the requests about them. An item has exactly one value, and a write can depend on it.
//!
//! These types are the contract between the APIs that clients use, the replication protocol
//! (`dynamo_table_replication`), and the store. This crate knows none of the three. Keys and values are plain bytes
//! here.
#![forbid(unsafe_code)]
#![deny(missing_docs)]

pub mod clock;
pub mod codec;
pub mod cursor;
mod draft;
mod error;
mod invocation;
pub mod log;
mod log_position;
mod mutation;
pub mod random_seek;
mod record;
pub mod region;
mod request;
mod response;
pub mod stream;
mod table_id;
pub mod transaction;
mod write;

pub use clock::WallClock;
pub use draft::{Draft, IfDamaged};
pub use error::Error;
pub use invocation::Invocation;
pub use log_position::{Ballot, Leadership, LogPosition};
pub use mutation::{Condition, Decision, Evaluate, Evaluated, IsDeletion, Mutation};
pub use record::{IndexKey, Item};
pub use request::{Action, Key, PAGE_BYTES_MAX, PageSize, PartitionRun, Query, Read, Request, partition_of};
pub use response::{Count, Response};
pub use table_id::{ConsumerKind, TableId};
pub use write::write;
