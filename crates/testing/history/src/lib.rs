//! Records what the clients of a cluster did and saw, and checks whether the cluster kept its promises. The simulator
//! uses it, and so do the tests of real clusters.
//!
//! The program that drives the clients records a [`History`]. At the end it reads what is left of each key
//! ([`Ending`]), and states what was promised ([`Terms`]). Then [`check`] looks for violations. This crate does not
//! know how clients reach the cluster, and has no clock: all times come from the program that records them.
//!
//! That is for buckets. [`tables`] has the history and the checkers of tables. [`ledger`] finds lost writes in a
//! benchmark, which has too many for a history.

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod check;
mod client_view;
mod history;
pub mod ledger;
pub mod tables;
mod terms;
pub mod transactions;

pub use check::{Ending, Evidence, Violation, check, lost, violations, void_guarantees};
pub use history::{
    BackedUp, Collected, Guarantee, History, Minted, ReadRecord, Restored, Seen, WriteId, WriteOutcome, WriteRecord,
    value_of,
};
pub use terms::{Bucket, Terms};
