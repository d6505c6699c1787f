//! Maintenance: what a node does in the background. It votes on the ring, takes part in ring changes, and keeps its
//! partitions complete and equal to those of the other replicas (§4.7, 4.9).
//!
//! Each node has one [`Maintenance`], a state machine without I/O. Requests, answers, finished disk operations and the
//! time go in, and [`Effect`]s come out. Its driver is in `dynamo_node_drivers`.
//!
//! It consists of parts that each own their state. `router` passes events between them. docs/internals/RING.md and
//! BUCKETS.md have the rules, and comments name their sections.
//!
//! - [`consensus`]: votes on the ring configuration, adopts newer ones, and changes the buckets in it.
//! - [`topology`]: join and leave.
//! - [`repair`]: anti-entropy, the refill of an emptied disk, and the scrubber.
//! - [`tombstones`]: collects tombstones.
//! - `stale_disk`: rollback detection and quarantine.
//! - [`loss`]: reports that more disks were lost than the replicas can bear.
//!
//! Around the parts:
//!
//! - [`admin`]: answers to administrators of the ring.
//! - [`compaction`]: which of the replicas may compact its store. The node drives this machine by itself.
//! - [`start`]: opens maintenance from a disk, and says what the node may do with that disk.
//! - [`store`]: disk operations in the terms of `dynamo_store`.
//! - [`message`]: what two nodes say to each other for maintenance.
//!
//! This crate does not handle clients' requests, hints or gossip (the driver says which nodes answer). It does not
//! place tokens (`dynamo_ring::planner` does), and does not decide who may ask for a change.

#![forbid(unsafe_code)]
#![deny(missing_docs)]

pub mod admin;
mod cluster;
pub mod compaction;
pub mod consensus;
pub mod deadlines;
mod effect;
mod held_responses;
mod input;
pub mod loss;
pub mod message;
mod outbox;
pub mod repair;
mod router;
mod settings;
mod stale_disk;
pub mod start;
pub mod store;
pub mod tombstones;
pub mod topology;

pub use consensus::{
    buckets::{BucketChange, BucketError, BucketResult},
    voters::VoterSupport,
};
pub use effect::{ChangeError, Effect, Effects, StoreDone, StoreRequest};
pub use input::{DriverContext, Trees, with_tree};
pub use message::{MaintenanceRequest, MaintenanceResponse};
pub use repair::completeness::COMPLETE_KEY;
pub use router::{Maintenance, StoredState};
pub use settings::{CALL_TIMEOUT_US, Limits, Settings};
pub use stale_disk::{
    nonces::NONCES_KEY,
    quarantine::CLEAR_KEY,
    rollback::{Found, Mark, STARTS_KEY, Started, Superseded},
};
pub use tombstones::CollectStatus;
pub use topology::{
    report::{Report, TableReport},
    step_tracker::StepProgress,
};
