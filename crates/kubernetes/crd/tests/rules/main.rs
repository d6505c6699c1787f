//! Tests the resource without an API server. The table of `cases` runs against a CEL evaluator in this process.
//! `kubernetes.rs` is the root of the tests that need a server.

mod access;
mod applied;
mod cases;
mod closed;
mod evaluated;
mod understood;
