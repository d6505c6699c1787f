//! The archiver's decisions. The archiver is the process that stores the changes of DynamoDB tables in an archive, so
//! that they can be restored to any time. docs/internals/CHANGE-LOG.md has its rules.
//!
//! This crate must not know whether its [`Host`] is real. `dynamo-backup` is the host that ships, and the simulator has
//! another. The host encodes and stores objects, calls the cluster, runs jobs, and words the messages for users.
//!
//! | module | subject |
//! | --- | --- |
//! | `host`, `job` | the contract with the host. Start here |
//! | `archiver` | claims the cluster, and begins a new session after each failure |
//! | `session` | reports, makes rounds, begins and ends recovery windows, and chooses jobs |
//! | `window`, `segment_name` | what the archive's objects say |
//! | `contents`, `history` | what the archive holds, and the times that it can restore |

mod archiver;
mod contents;
mod history;
mod host;
mod job;
mod segment_name;
mod session;
mod window;

pub use self::{
    archiver::{Archiver, Failure, Settings},
    contents::{Contents, Reach},
    history::{ClusterIdentity, History},
    host::{Event, Host, Reporter, Severity, StoredWindow, Transfers},
    job::{BasePlan, Finished, JOB_RETRY, Job, NewBase},
    segment_name::{Bundle, Listing, LogSegmentName, SEGMENTS},
    window::{Base, End, Ending, RecoveryWindow, WINDOWS},
};
