//! All tests are in one binary. Separate binaries would compile and link the same code again.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

mod cold_reads;
mod compaction;
mod conversion;
mod core_behaviour;
mod equal_values;
mod followers;
mod full_disk;
mod kept_in_step;
mod large_records;
mod layout;
mod many_records;
mod recovery;
mod removing_and_mending;
mod shards;
mod store_behaviour;
mod support;
mod sweeps;
mod tables;
