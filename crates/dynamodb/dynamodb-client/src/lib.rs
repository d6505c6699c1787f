//! The client of the DynamoDB API that the command, the console, copies, triggers and the operator share. It works with
//! our clusters, with AWS, and with emulators.
//!
//! The crate has no clock, socket, file or random source, so the simulator can run it. It does not sign requests, and
//! does not choose a node. Its user does both in a [`Transport`](host::Transport), or in [`DynamoDb::call`].
//!
//! | module | subject |
//! | --- | --- |
//! | [`DynamoDb`] | the typed calls, on top of any way to make one call |
//! | [`types`] | the requests and responses |
//! | [`response`] | tells a result from an error of the API, and both from a body that was cut short |
//! | [`retry`] | which failed calls are repeated, and after which pauses |
//! | [`Client`] | makes calls through a transport, and repeats them and their unprocessed batches |
//! | [`definition`] | what a table is like, and how two tables differ |
//! | [`stream`] | reads all shards of a stream, and knows how far that is proven |
//! | [`json`] | reads items and records, which stay JSON |
//! | [`host`] | what the crate needs from its process |
//!
//! *Invariants:*
//! - A response may have members that the client does not know. A member that is null counts as absent.
//! - A response without its content is an error. It never counts as the end of a table or a shard.
//! - The client repeats a write that may have taken effect only if its caller says that this is harmless.
//! - [`definition::diff`] is the only comparison of table definitions.
//! - The reader of a stream gives no position behind a gap before it has reported that gap.
//!
//! Each call fails with an [`Error`]. [`Error::is_unsure`] says whether the call may have taken effect.
#![deny(missing_docs)]

mod calls;
mod client;
pub mod definition;
mod error;
pub mod host;
pub mod json;
pub mod response;
pub mod retry;
mod rule;
pub mod stream;
pub mod types;

pub use self::{
    calls::DynamoDb,
    client::{BATCH_ITEMS, Client},
    error::{Error, Result},
    rule::Rule,
};
