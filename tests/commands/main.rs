//! The suite `commands`: what users do with real clusters, and what clusters refuse.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

mod aws_settings;
mod bad_input;
mod bench;
mod export;
mod limits;
mod listing;
mod local_privacy;
mod local_roster;
mod records;
mod restore_in_place;
mod rubbish;
mod scans;
mod shells;
mod strangers;
mod tls;
mod view;
