//! Runs nodes as processes on this machine. `dynamo local`, the tests of real clusters and the benchmarks all start
//! their nodes with it.
//!
//! A [`NodePlan`] says where a node listens and keeps its files, and makes the part of its configuration that every
//! cluster needs. The caller adds its own sections, writes the file, and starts a [`NodeProcess`].
//!
//! This crate chooses no ports, restarts nothing by itself, and does not change the ring.

mod plan;
mod probe;
mod process;

pub use rustix::process::Signal;

pub use self::{
    plan::{ClusterPlan, NodePlan},
    probe::is_ready,
    process::{NodeProcess, NotReady},
};
