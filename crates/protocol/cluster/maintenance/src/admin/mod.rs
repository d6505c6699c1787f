//! A node's answers to administrators of the ring, from what maintenance and gossip know.
//!
//! - [`edits`]: the change that an administrator asks for, or why it is not possible.
//! - [`view`]: the ring and its nodes.
//! - [`decommission_proof`]: what a node that is to be removed still has.
//! - [`unheard`]: the members that only the ring knows.

pub mod decommission_proof;
pub mod edits;
pub mod unheard;
pub mod view;
