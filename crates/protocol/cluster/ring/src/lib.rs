//! Dynamo's ring: which nodes store which partition at each epoch (§4.2, 4.3, 6.2).
//!
//! - [`Position`] and [`Partition`] say where a key is on the ring.
//! - [`Ring`] holds the owners of all tokens at one epoch, with every preference list computed.
//! - [`planner`] assigns tokens to nodes.
//! - [`register`] is how the members agree on the ring, and [`ring_config`] is the value on which they vote.
//! - [`buckets`] is the table of buckets in that configuration.
//! - [`NodeId`] names nodes, and [`ClusterId`] tells clusters of one name apart.
//!
//! This crate has no addresses and no clock. A ring does not know which nodes are up.
//!
//! This example finds the replicas of a key, from the members of a cluster alone:
//!
//! ```
//! use dynamo_ring::{Member, NodeId, PartitionCount, Position, Ring};
//!
//! let member = |name: &str, zone: &str| Member {
//!     id: NodeId::initial("shop", name),
//!     name: name.to_owned(),
//!     zone: zone.to_owned(),
//!     weight: 1,
//! };
//! let members = vec![member("a1", "a"), member("a2", "a"), member("b1", "b"), member("c1", "c")];
//! let ring = Ring::bootstrap(3, PartitionCount::try_from(64)?, members)?;
//!
//! let partition = ring.partitions().partition_of(Position::of(b"cart/17"));
//! let replicas = ring.preference_list(partition);
//! assert_eq!(replicas.len(), 3);
//! let mut zones: Vec<&str> = replicas.iter().map(|id| &*ring.member(*id).expect("a member").zone).collect();
//! zones.sort();
//! assert_eq!(zones, ["a", "b", "c"]);
//! // The fourth node stands in when a replica is down (§4.6).
//! assert_eq!(ring.walk(partition).skip(ring.replicas()).count(), 1);
//! # Ok::<(), dynamo_ring::RingError>(())
//! ```

#![forbid(unsafe_code)]
#![deny(missing_docs)]

pub mod buckets;
mod encode;
mod error;
mod fingerprint;
mod id;
pub mod planner;
mod position;
pub mod register;
mod ring;
pub mod ring_config;
mod walk;

pub use encode::FORMAT;
pub use error::RingError;
pub use fingerprint::Fingerprint;
pub use id::{ClusterId, NodeId, NodeIdError};
pub use position::{Partition, PartitionCount, Position};
pub use ring::{Member, REPLICAS_MAX, Ring};
pub use walk::FALLBACKS;
