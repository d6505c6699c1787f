//! What a node answers to administrators of the ring: the change that edits make or why they are not possible, the
//! present ring, and what a node that is to be removed still has.

mod cluster;
mod decommission_proofs;
mod edits;
mod planned;
mod unheard;
mod view;
