//! Tests with real clusters of real processes, started and used as people do it.
//!
//! Each cluster has its own folder and ports. It is stopped with the test, even if the test fails.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

mod alerts;
mod alone;
mod backups;
mod bad_input;
mod cluster;
mod commands;
mod compaction;
mod disks_first_start;
mod export;
#[path = "../support/file_operations.rs"]
mod file_operations;
mod full_disk;
mod handing_over;
mod http;
mod limits;
mod listing;
mod losses;
#[path = "../support/minio.rs"]
mod minio;
mod no_home_left;
mod nodes;
mod old_disks;
mod output;
mod packages;
mod power_cut;
#[path = "../support/processes.rs"]
mod processes;
mod records;
mod released;
mod retired;
mod ring_changes;
mod rubbish;
mod scans;
mod sets;
mod strangers;
mod tables;
mod tasks;
mod tls;
mod tour;
mod view;
mod watched;
