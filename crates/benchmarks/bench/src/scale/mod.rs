//! Computes results for clusters that are too large for one machine.

pub mod metadata;
