//! Scans: reads a range of a partition from so many nodes that no acknowledged write is missing. Listings, exports and
//! backups are made of such pages. docs/internals/BUCKETS.md ("Scans") has the promise, its proof and its limits.
//!
//! | to do this | the driver uses |
//! | --- | --- |
//! | make a page of some buckets | [`BucketScan`], with the node's [`Surveys`] |
//! | answer a [`NodeScanRequest`] of a peer, or of this node | [`serve`] |
//! | make a page of a table | [`TableScan`] |
//! | write a record back into a bucket | [`Restore`] |
//! | spare the reads of many such records | [`Vacancy`] |
//!
//! The node and the simulator both drive these machines. Each step names the calls to make, and the next step takes
//! their results. There are no timers: the driver reports a call that takes too long as failed.
//!
//! A scan is no snapshot, and it repairs nothing. This crate does not slow scans down, and knows no backup format.

#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod buckets;
mod coverage;
mod merge;
mod message;
mod page;
mod replica;
mod restore;
mod round;
mod survey;
mod tables;
mod vacancy;

pub use buckets::{BucketScan, Step};
pub use message::{Entry, Found, NodeScanRequest, NodeScanResponse, Range, ScanRequestKind};
pub use page::Limits;
pub use replica::{PendingPage, Served, serve};
pub use restore::{Restore, RestoreStep, Stored};
pub use survey::Surveys;
pub use tables::TableScan;
pub use vacancy::{Vacancy, record_key_of};
