//! All tests are one binary. Separate ones would compile and link the same code again.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

mod admin;
mod doubt;
mod looking;
mod messages;
mod old_copies;
mod registry;
mod ring_changes;
mod steward;
mod store;
mod tombstones;
mod world;
mod yielding;
