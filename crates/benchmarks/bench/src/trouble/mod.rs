//! The faults for the command `trouble`.
//!
//! - [`disk`] makes a disk slow, and [`network`] a network.
//! - [`process`] pauses a process, or starts it again in the same way.
//! - [`course`] causes a fault at the right time.
//! - [`seconds`] has the results, second by second.
//!
//! Each fault of a process has a guard, and ends when the guard is dropped.

pub mod course;
pub mod disk;
pub mod network;
pub mod process;
pub mod seconds;
