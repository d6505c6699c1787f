//! Small hosts that each run one protocol machine in one thread, for its tests and for benchmarks. The simulator runs
//! all machines together.

#![allow(missing_docs, reason = "only tests and benchmarks use it, and most names say enough")]

pub mod gossip;
pub mod request;
