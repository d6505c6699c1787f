//! The operator: it reconciles DynamoClusters. It observes Kubernetes and the ring, lets the planner decide, carries
//! the actions out, and reports what they wait for. It makes no decisions about a cluster itself.
//!
//! - `observe`: what the planner is told of Kubernetes and the ring.
//! - `ring`: requests to the nodes.
//! - `act`: the planner's actions as writes.
//! - `render`: what the objects of a cluster look like.
//! - `apply`: objects that need no decision.
//! - `authority`: certificates.
//! - `backups`: backups, schedules, drills, and the restore into a new cluster.
//! - `declared`: tables, access keys and triggers. `dependent` has what they share with backups.
//! - `replicator`: a region's replicator. `workloads` has what its pod shares with those of backups and triggers.
//! - `losses`: lets the nodes notice that all disks are lost, and passes on that a person accepts a loss.
//! - `report`, `status`, `events`: what people see. `readiness`: what tools such as helm see.
//! - `size`: the default of `spec.replicas`.
//! - `controller`: the control loop.
//! - `leader`: ensures that only one replica works.
//! - `rivals`: which of two installations manages a cluster.
//! - `old_release`: which clusters are too old to be managed.
//! - `undecided`: clusters of release 0.5 that are still open, and wait with their upgrade.

#![forbid(unsafe_code)]

pub mod act;
pub mod apply;
pub mod authority;
pub mod backups;
pub mod buckets;
pub mod caches;
pub mod context;
pub mod controller;
pub mod declared;
mod dependent;
pub mod edited;
pub mod events;
pub mod gauges;
mod identity;
pub mod leader;
pub mod listen;
pub mod losses;
pub mod metrics;
pub mod observe;
pub mod old_release;
pub mod operator;
pub mod probe;
mod readiness;
pub mod render;
mod replicated;
mod replicator;
pub mod report;
pub mod ring;
pub mod rivals;
pub mod settings;
mod size;
pub mod status;
mod undecided;
mod workloads;
