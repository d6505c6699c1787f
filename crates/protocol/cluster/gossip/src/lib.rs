//! Membership and failure detection by gossip (§4.8).
//!
//! - [`Gossip`] is the state machine.
//! - [`NodeInfo`] is what a node says about itself.
//! - [`Detector`] tracks whether one peer answers this node (§4.8.3).
//! - [`BucketTable`] holds the bucket definitions. Gossip spreads them until the ring configuration has them.
//! - [`Message`] is what nodes send each other.
//!
//! This crate has no clock, no source of randomness and no socket. Nodes do not agree on which nodes are alive: each
//! decides for itself.

#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod detector;
mod machine;
mod member;
mod message;
mod nodes;
mod probes;

pub use detector::{Detector, Failure, PeerState};
pub use dynamo_ring::buckets::{BUCKETS_MAX, Bucket, BucketMode, BucketState, BucketTable, Creation, DELETIONS_MAX};
pub use machine::{Effect, Effects, Founding, Gossip, Settings, Target};
pub use member::{COMPLAINTS_MAX, Complaint, Disk, Load, NodeInfo, Phase, Slowness, Symptom, Version};
pub use message::{Digest, Message};
