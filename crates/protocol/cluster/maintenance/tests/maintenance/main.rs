//! All tests are one binary. Separate ones would compile and link the same code again.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

mod admin;
mod anti_entropy;
mod compaction;
mod messages;
mod quarantine;
mod quorum_read;
mod registry;
mod ring_changes;
mod rollback;
mod step_tracker;
mod store;
mod throttle;
mod tombstones;
mod voters;
mod world;
