//! The suite `soak`: real clusters with much data, long loads or small disks. It needs Debian's package index, user
//! namespaces in which it can mount a file system, and the right to create control groups for memory.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

mod compaction;
mod full_disk;
mod large_values;
mod memory;
mod packages;
mod power_cut;
mod small_disks;
