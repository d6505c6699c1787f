//! One binary for all of these tests. Separate ones would each compile and link the same code again.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

mod alerts;
mod charts;
mod documentation;
mod drift;
#[path = "../../src/helm.rs"]
mod helm;
mod installed;
mod layers;
mod scenarios;
mod style;
