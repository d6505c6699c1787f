//! Join and leave: a ring change moves partitions to their new replicas, step by step (§4.9).
//!
//! In each [`step`] the gaining nodes copy, the old replicas seal, and the epoch switches. `join_leave` drives that,
//! and `handover` is each node's own part. Afterwards the old replicas delete what they have `handed_off`, and a node
//! that left asks for its `release`.

mod error;
pub(crate) mod handed_off;
pub(crate) mod handover;
pub(crate) mod join_leave;
pub(crate) mod release;
pub mod report;
pub mod step;
pub mod step_tracker;
