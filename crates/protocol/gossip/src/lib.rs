//! Membership, failure detection and bucket definitions, spread by gossip (§4.8).
//!
//! - [`Gossip`] is the state machine.
//! - [`NodeInfo`] is what a node says about itself.
//! - [`Detector`] tracks whether one peer answers this node (§4.8.3).
//! - [`BucketTable`] holds the bucket definitions.
//! - [`Message`] is what nodes send each other.
//!
//! This crate has no clock, no source of randomness and no socket. Nodes do not agree on which nodes are alive: each
//! decides for itself.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod buckets;
mod detector;
mod fingerprint;
mod machine;
mod member;
mod message;
mod nodes;
mod probes;

pub use buckets::{BUCKETS_MAX, Bucket, BucketMode, BucketState, BucketTable, Creation, DELETIONS_MAX};
pub use detector::{Detector, Failure, PeerState};
pub use machine::{Effect, Effects, Gossip, Settings, Target};
pub use member::{Disk, Load, NodeInfo, Phase, Version};
pub use message::{Digest, Message};
