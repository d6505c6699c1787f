//! The operator: it reconciles DynamoClusters. It observes Kubernetes and the ring, lets the planner decide, carries
//! the actions out, and reports what they wait for. It makes no decisions about a cluster itself.
//! docs/internals/OPERATOR.md has the design and the invariants.
//!
//! Begin at [`controller::reconcile`]. One reconcile of a cluster has five steps:
//!
//! 1. [`observe`] reads the [`caches`], and asks the nodes through [`ring`].
//! 2. [`apply`] writes the objects that need no decision, as [`render`] describes them.
//! 3. The crate `operator-planner` plans.
//! 4. [`act`] turns the planner's actions into writes.
//! 5. [`report`] writes the [`status`], and sends [`events`] and [`metrics`].
//!
//! **To add a condition,** read the header of [`status`]. It says where each condition is made.
//!
//! A reconcile also looks after these:
//!
//! - [`authority`]: certificates and keys.
//! - [`buckets`]: the buckets of the spec.
//! - [`losses`], `identity`: disks that are all lost, and volumes that have outlived their namespace.
//! - `health`: the condition for sick nodes and bad links.
//! - `replicator`: a region's replicator. `replicated` makes its condition.
//! - `size`: the default of `spec.replicas`.
//! - [`edited`]: edits of StatefulSets with kubectl.
//! - [`old_release`], `undecided`: clusters of releases before 0.5, and open clusters of release 0.5.
//!
//! The resources that name a cluster have loops of their own:
//!
//! - [`backups`]: backups, schedules, drills, and the restore into a new cluster.
//! - [`declared`]: tables, access keys and triggers.
//! - `dependent`, `workloads`: what these share, and their Jobs and Deployments.
//!
//! The process starts in [`operator`]. [`leader`] lets only one replica reconcile, and [`rivals`] only one of two
//! installations.
//!
//! # Words
//!
//! - A *node* is a Dynamo process. A Kubernetes node is a *machine*.
//! - A *set* is a StatefulSet, and a *claim* is a PersistentVolumeClaim.
//! - The *cluster name* is what the nodes call their cluster. It is longer than the name of the resource.
//! - To *ensure* an object is to write it only if it is missing or differs.

#![forbid(unsafe_code)]

pub mod act;
mod api_errors;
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
mod health;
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
