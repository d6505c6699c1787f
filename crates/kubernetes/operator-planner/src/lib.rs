//! The operator's decisions, as a pure function.
//!
//! [`plan`] gets what the resource asks for ([`Wanted`]), what the operator observed ([`Observed`]), and how long each
//! state has lasted ([`Memory`]). It returns the next safe writes ([`Action`]) and the reasons why other work waits
//! ([`Why`]). It uses no API server, clock or node, so tests can run it through any order of events. The crate
//! `operator` observes, carries the actions out, and decides nothing. [`Plan`], [`Action`] and [`disruption_slot`]
//! state the rules that it has to follow.
//!
//! There is one file for each subject, and [`plan`] calls them in order. docs/internals/OPERATOR.md lists the
//! invariants, and where each is kept. `invariants.rs` asserts them for each plan.
//!
//! [`conditions`] computes the conditions that every cluster has. [`backups`], [`tables`] and [`access_keys`] have the
//! decisions about the other resources.

#![forbid(unsafe_code)]
#![deny(missing_docs)]

pub mod access_keys;
mod action;
pub mod backups;
pub mod certificates;
mod decommission_proof;
pub mod disruption_slot;
mod founding;
mod health;
mod hibernation;
mod inputs;
mod invariants;
mod memory;
mod moves;
mod names;
mod notices;
mod observed;
mod pdb;
mod plan;
mod quorum;
pub mod record;
mod refused;
mod replacement;
mod restarts;
mod ring_changes;
mod room;
mod scale_down;
mod scale_up;
mod status;
pub mod tables;
mod volumes;
mod wanted;
mod why;
mod words;
pub mod zones;

pub use action::{Action, Edit, PARKED, Plan};
pub use decommission_proof::DecommissionProof;
pub use hibernation::suspends_api;
pub use memory::{Fact, Memory};
pub use names::{PodId, Uid, Version, listed, pluralize};
pub use observed::{
    Archiver, ChangeView, ClaimView, Founders, HostView, LossView, Mark, Misfit, NodeView, Observed, PodView,
    ProofView, RingView, SetView,
};
pub use plan::plan;
pub use status::{
    ClusterConditions, Condition, HANDING_OVER, HIBERNATED, HIBERNATING, HINTS_UNDELIVERED, NODES_ABSENT, QUORUM_LOST,
    REPLICAS_MISSING, conditions,
};
pub use wanted::{Maintenance, MemoryShort, Reclaim, StorageWanted, Wanted, ZoneWanted};
pub use why::Why;
pub use words::quantity;
