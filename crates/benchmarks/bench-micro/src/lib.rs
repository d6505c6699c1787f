//! What the parts of the protocol cost. Each part is a function that two benchmarks call:
//!
//! - `times` (divan) measures how long it takes on this machine.
//! - `instructions` (callgrind) counts its instructions. The count is nearly the same on any machine, so CI compares
//!   it with the one in the repository.
//!
//! Everything is deterministic: the test data comes from counters, times are plain numbers, and the engine is the one
//! in memory. The disk, the network and threads are left out, because a number of instructions says little about them.

#![forbid(unsafe_code)]

pub mod api;
pub mod parts;
pub mod replicas;
pub mod request;
