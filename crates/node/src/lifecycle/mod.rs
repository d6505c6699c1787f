//! How a node starts and stops: its identity on disk, the first contact with its peers, and draining.

pub mod drain;
pub mod identity;
pub mod prestop;
pub mod run;
pub mod signals;
pub mod startup_peers;
