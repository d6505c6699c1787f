//! What a node's front end decides about a call, whichever protocol has brought it. docs/internals/ADMISSION.md has
//! the reasons.
//!
//! | module | subject |
//! | --- | --- |
//! | `rights` | what a caller may do |
//! | `folders` | which folders in S3 a caller may use |
//! | `caller` | a caller's identity, and the error for a missing right |
//! | `intent` | what a call wants, and what that costs |
//! | `fair_queue` | which call begins next, and which one is refused |
//! | `flow` | the queue and the usual costs of one caller at one table or bucket |
//! | `scheduler` | which caller or flow is next |
//! | `window` | how much work may run at once |
//! | `units` | the capacity units that a call has used |
//! | `limits` | how many units a key or a table may use in a second, in the whole cluster |
//! | `repeats` | which lines of the audit log are left out |
//!
//! This crate does not know how a caller proves who it is, or what a call means. Times are microseconds of the node's
//! monotonic clock.
#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod caller;
mod fair_queue;
mod flow;
mod folders;
mod intent;
mod limits;
mod repeats;
mod rights;
mod scheduler;
mod units;
mod window;

pub use caller::{Caller, Denial, SessionInfo};
pub use fair_queue::{FairQueue, QueuePermit};
pub use flow::{Claim, FlowId};
pub use folders::{covers_folder, is_in_folders, is_s3_folder};
pub use intent::{Cost, Intent, Kind, Scope};
pub use limits::{Demand, Limit, LimitId, Limits, Reservation, Spending};
pub use repeats::Repeats;
pub use rights::{Grant, Right, Rights};
pub use units::{Direction, Usage};
pub use window::{Delays, Pressure, TICK_US};
