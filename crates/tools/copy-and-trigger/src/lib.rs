//! Copies and triggers: the clients of the DynamoDB API that follow a table's stream. docs/internals/CONSUMERS.md has
//! their rules.
//!
//! The crate has no clock, socket, file or random source. `dynamo` and the simulator give it those through the client
//! of the API, and through [`host`]. All work of a copy or a trigger is one future, and dropping it is as safe
//! as a kill.
//!
//! | module | subject |
//! | --- | --- |
//! | [`host`] | the handler and the folder, which its process supplies |
//! | [`copy`] | moves a table, and proves the cut |
//! | [`trigger`] | posts records to a handler |
#![deny(missing_docs)]

pub mod copy;
pub mod host;
pub mod trigger;
