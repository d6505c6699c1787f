//! All tests are in one binary. Separate binaries would compile and link the same code again.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

mod compaction;
mod deleted_keys;
mod engine_suite;
mod large_tree;
mod little_room;
mod support;
mod write_path;
