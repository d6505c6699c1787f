//! The command line. Each command has a file or a folder. [`flags`] and [`session`] are shared by the commands that
//! measure.

pub mod compare;
pub mod disk;
mod flags;
pub mod items;
pub mod latency;
pub mod paper;
pub mod scale;
mod session;
pub mod subjects;
pub mod table;
pub mod trouble;
