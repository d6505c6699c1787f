//! Copies and triggers: two clients of the DynamoDB API that follow a table's stream. docs/internals/CONSUMERS.md has
//! their rules.
//!
//! - A *copy* (`dynamo copy`) moves a table to another server while the application goes on writing. It ends with the
//!   *cut*: the user stops the writers, the copy proves that the target has all their writes, and the application
//!   switches to the target.
//! - A *trigger* (`dynamo trigger`) posts each change of a table to the user's HTTP handler, as DynamoDB does for a
//!   function of Lambda.
//!
//! The crate has no clock, socket, file or random source. `dynamo` and the simulator give it those through the client
//! of the API, and through [`host`].
//!
//! All work of a copy or a trigger is one future, which may be dropped at any time. Like a process that is killed, it
//! needs no clean-up: the next run resumes from the position that was stored last, and may repeat some work.
//!
//! | module | subject |
//! | --- | --- |
//! | [`host`] | the handler and the folder, which its process supplies |
//! | [`copy`] | moves tables, up to and including the cut |
//! | [`trigger`] | posts records to a handler |
#![deny(missing_docs)]

pub mod copy;
pub mod host;
pub mod trigger;
