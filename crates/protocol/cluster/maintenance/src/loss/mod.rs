//! Possible losses: finds out that more disks were lost than the replicas can bear, and keeps that until an
//! administrator accepts it. docs/internals/RING.md ("Possible losses") has the rules and their reasons.
//!
//! A disk that replaces a member's earlier one is *refilling* until it has its records and items back. Writes may be
//! lost in a partition if a majority of its replicas are refilling at the same time, or if an old copy of a disk has
//! served as one of them.
//!
//! | module | what it does |
//! | --- | --- |
//! | `ledger` | the record of the lost disks, which all nodes merge |
//! | `census` | what the members say about their disks, and what follows from it |
//! | `forgotten` | whether a recovery has forgotten this node's join, and what is lost with that |
//! | `watch` | asks the members, keeps the ledger, and gives lost votes back once the loss is accepted |
//!
//! This module recovers no data. It stops requests only at a forgotten node.

mod census;
mod forgotten;
mod ledger;
mod watch;

pub use census::{DiskReport, Provenance};
pub(crate) use forgotten::is_on_other_chain;
pub use ledger::{Ledger, PossibleLoss};
pub use watch::LOSSES_KEY;
pub(crate) use watch::{DiskFacts, LossWatch};
