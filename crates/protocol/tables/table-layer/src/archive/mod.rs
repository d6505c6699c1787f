//! Point-in-time recovery, without the storage of the archive. docs/internals/CHANGE-LOG.md has the rules.
//!
//! | module | runs in | subject |
//! | --- | --- | --- |
//! | `collect` | a node | reads a partition's new entries, and finds the time up to which they are all |
//! | `collector` | the archiver | turns the responses of all partitions into log segments |
//! | `replay` | a restore | takes the changes up to a time from the segments |
//! | [`mailbox`] | a node | the records through which the archiver and the API's calls talk |
//! | [`orders`] | both | the archiver's report, and a node's response to it |
//! | [`transfer`] | both | the records of exports to S3 and imports from there |
//!
//! Two [tasks](crate::tasks) watch the archive's age, and take a cursor away that holds too much.

mod collect;
mod collector;
pub mod mailbox;
pub mod orders;
mod replay;
pub mod transfer;

pub use self::{
    collect::{Archived, ClockReport, Collect, Collected, CollectedLog, Run, collect, count, remove_cursors},
    collector::{Collector, LogSegment, Mark, Round, WindowEnd, WindowSegment},
    replay::{Break, Replay},
};
