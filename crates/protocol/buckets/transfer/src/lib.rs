//! Moves data between replicas in the background: hints (§4.6), and partitions that are compared and copied (§4.7,
//! 4.9).
//!
//! - [`Delivery`] sends the hints for one target.
//! - [`Comparison`] compares one partition with one peer and moves what differs. [`SyncResponder`] is the other side.
//!   They exchange [`SyncRequest`]s and [`SyncResponse`]s.
//! - [`Schedule`] decides which partition is compared with which peer next (§4.7).
//! - [`BackgroundBudget`] limits how fast all of this may go (§6.5).
//!
//! These machines have no clock, disk or socket: the driver reads, sends, merges, deletes and reports back. This crate
//! does not decide which nodes are up (gossip does) or which node is a replica of what (ring does), and it stores
//! nothing (storage does).

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod anti_entropy;
mod budget;
mod comparison;
mod controller;
mod delivery;
mod encode;
mod message;
mod rate;
mod responder;

pub use anti_entropy::{
    RootsReply, RootsRequest, Schedule, ScheduleEffect, ScheduleEffects, ScheduleSettings, digest_of,
};
pub use budget::{BackgroundBudget, BudgetSettings, BudgetState, CLASSES, Class, ClassState};
pub use comparison::{
    Comparison, ComparisonEffect, ComparisonEffects, ComparisonOutcome, ComparisonSettings, Ended, Moved, Purpose,
};
pub use controller::Watch;
pub use delivery::{Delivery, DeliverySettings, Effect, Effects, HintMeta, Progress, Refusal};
pub use encode::{DecodeError, FORMAT};
pub use message::{
    MergeRefusal, Page, Record, Refused, StoreFailed, Stored, SyncRequest, SyncRequestBody, SyncResponse,
    SyncResponseBody,
};
pub use responder::{PartitionView, ResponderEffect, ResponderEffects, ResponderSettings, SyncResponder};
