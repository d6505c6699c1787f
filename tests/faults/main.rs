//! The suite `faults`: real clusters whose nodes die, lose their disks, join and leave.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

mod alone;
mod bucket_votes;
mod disks_first_start;
mod founders_gone;
mod handing_over;
mod losses;
mod no_replica_left;
mod old_disks;
mod retired;
mod ring_changes;
mod sets;
mod sick_node;
mod table_failures;
mod table_refusals;
mod watch;
