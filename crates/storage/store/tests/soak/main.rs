//! The store's part of the suite `soak`: tests with much data, or with a real small disk.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

mod small_disk;
#[allow(dead_code, unused_imports, reason = "the other tests use the rest")]
#[path = "../storage/support/mod.rs"]
mod support;
