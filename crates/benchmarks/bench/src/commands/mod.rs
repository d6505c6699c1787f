//! The command line. Each command has a file or a folder. [`flags`] and [`session`] are shared by the commands that
//! measure.

pub mod compare;
mod flags;
pub mod latency;
pub mod paper;
pub mod scale;
mod session;
pub mod table;
pub mod trouble;
