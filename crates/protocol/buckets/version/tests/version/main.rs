//! All tests are one binary. Separate ones would compile and link the same code again.

mod causality_is_a_set;
mod encoding;
mod formats;
mod identical_values;
mod last_write_wins;
mod late_states_and_lost_disks;
mod minting;
mod pruning;
mod sealed_contexts;
mod support;
mod types;
mod types_model;
