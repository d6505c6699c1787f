//! Copies and triggers: the clients of the DynamoDB API that follow a table's stream. docs/internals/CONSUMERS.md has
//! their rules.
//!
//! The crate has no clock, socket, file or random source. `dynamo` and the simulator give it those through [`host`].
//! All work of a copy or a trigger is one future, and dropping it is as safe as a kill.
//!
//! | module | subject |
//! | --- | --- |
//! | [`host`] | what the crate needs from its process |
//! | [`calls`] | reads answers, and repeats calls and unprocessed batches |
//! | [`description`] | reads a table's description |
//! | [`stream`] | reads all shards of a stream, and knows how far that is proven |
//! | [`copy`] | moves a table, and proves the cut |
//! | [`trigger`] | posts records to a handler |
#![deny(missing_docs)]

pub mod calls;
pub mod copy;
pub mod description;
mod error;
pub mod host;
mod rule;
pub mod stream;
pub mod trigger;

pub use self::{
    error::{Error, Result},
    rule::Rule,
};
