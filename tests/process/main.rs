//! Tests with real clusters of real processes, started and used as people do it.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

mod alerts;
mod backups;
mod dynamodb_port;
mod dynamodb_tables;
mod listeners;
mod output;
mod regions;
mod tables;
mod tasks;
mod tour;
mod watched;
mod whole;
