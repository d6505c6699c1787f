//! What a node's front door decides about a call, whichever protocol has brought it.
//!
//! | module | subject |
//! | --- | --- |
//! | `rights` | what a caller may do |
//! | `caller` | who calls, and why a caller is turned away |
//! | `intent` | what a call wants |
//! | `units` | the capacity units that a call has used |
//!
//! This crate does not know how a caller proves who it is, or what a call means.
#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod caller;
mod intent;
mod rights;
mod units;

pub use caller::{Caller, Denial};
pub use intent::{Intent, Kind};
pub use rights::{Access, Right, Rights};
pub use units::{Direction, Usage};
