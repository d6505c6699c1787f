//! Ring changes (§4.9) for users: reads the flags, plans, asks for confirmation, applies and waits.
//!
//! - [`edits`]: the edits from the flags
//! - [`risks`]: the losses that the user accepts
//! - [`preview`]: shows a plan
//! - [`file`](mod@file): saves a plan
//! - [`confirm`]: asks for confirmation
//! - [`flow`]: makes a change, from the plan to the end
//! - [`tracker`]: reads the progress from the nodes' responses
//! - [`watch`]: waits for the end
//! - [`decommission_proof`]: whether a node may be switched off afterwards

pub mod confirm;
pub mod decommission_proof;
pub mod edits;
pub mod file;
pub mod flow;
pub mod preview;
pub mod risks;
pub mod tracker;
pub mod watch;
