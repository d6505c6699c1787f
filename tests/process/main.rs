//! Tests with real clusters of real processes, started and used as people do it.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

mod alerts;
mod alone;
mod backups;
mod bad_input;
mod commands;
mod disks_first_start;
mod dynamodb_port;
mod export;
mod handing_over;
mod limits;
mod listing;
mod local_roster;
mod losses;
mod no_home_left;
mod old_disks;
mod output;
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
