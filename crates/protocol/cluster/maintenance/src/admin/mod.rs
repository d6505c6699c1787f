//! A node's answers to administrators of the ring, from what maintenance and gossip know.
//!
//! - [`edits`]: the change that an administrator asks for, or why it is not possible.
//! - [`view`]: the ring and its nodes.
//! - [`receipt`]: what a node that is to be removed still has.
//! - [`unheard`]: the members that only the ring knows.

pub mod edits;
pub mod receipt;
pub mod unheard;
pub mod view;
