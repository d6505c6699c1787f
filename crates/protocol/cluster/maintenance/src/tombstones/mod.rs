//! Collects tombstones, and the names of actors that are gone, once it is proven that a deleted key cannot come back
//! (§4.4).
//!
//! Collection goes in *rounds*. One member calls a round and asks all members, stage by stage (`caller.rs`):
//! 1. The owner of each token lists the garbage in its partition, and asks the other replicas whether they have exactly
//!    that (`listing.rs`).
//! 2. All members say for which partitions they hold nothing for others (`participant.rs`).
//! 3. The register switches the epoch and keeps all owners. This switch is the *barrier*. A node that uses the new
//!    epoch takes nothing older any more, neither as a replica nor as a hint.
//! 4. When all members use the new epoch and have held nothing in between, no state is left anywhere that is older
//!    than what the replicas agreed on.
//! 5. The owners have the replicas remove what they agreed on, at any later time (`removal.rs`).
//!
//! The proof is in docs/internals/BUCKETS.md, "Tombstones".
//!
//! No response in a round is stored on disk. If a member restarts, it is another process, and the round is void.

pub(crate) mod caller;
pub(crate) mod listing;
mod message;
pub(crate) mod participant;
pub(crate) mod removal;

use std::{collections::BTreeSet, sync::Arc};

use dynamo_ring::{NodeId, ring_config::RingConfig};

pub use self::message::{Item, Items, RoundReply, RoundRequest, Stage};
pub(crate) use self::message::{decode_same, encode_same};

/// The purpose of a disk operation.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum RoundIo {
    /// A page of the owner's listing, for this round.
    Page(u64),
    /// A request of another replica: its call, the version, the partition and the digests.
    Held { call: u64, version: u64, partition: u16, digests: Vec<u64> },
    /// The first look at the hints, for this round.
    Promise(u64),
    /// The second look, for this round.
    Passed(u64),
    /// A removal at this node, and the call to answer, if another node asked for it.
    Removed(Option<u64>),
}

/// What collection has done since the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Statistics {
    /// Rounds that this node called and that ended with something removed.
    pub rounds: u64,
    /// Rounds that this node called and gave up.
    pub given_up: u64,
    /// Tombstones that were removed at this node.
    pub collected: u64,
    /// Records from which the names of actors that are gone were removed at this node.
    pub pruned: u64,
}

/// The state of tombstone collection, for people.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CollectStatus {
    /// What was done so far.
    pub statistics: Statistics,
    /// The stage of the round that this node calls. Empty if it calls none.
    pub stage: &'static str,
    /// The stage in which the last round was given up. Empty if none was.
    pub given_up_at: &'static str,
    /// The nodes on which a round waits, or because of which the last one failed: members that do not answer or hold
    /// hints, and nodes that left and still hold something.
    pub waiting_for: BTreeSet<NodeId>,
}

/// Incarnations of disks that never write again.
fn retired(ring_config: &RingConfig) -> Arc<[(u128, u64)]> {
    let incarnations = ring_config
        .gone()
        .iter()
        .filter(|gone| ring_config.voter(gone.id).is_none_or(|voter| voter.incarnation != gone.incarnation));
    incarnations.map(|gone| (gone.id.0, gone.incarnation)).collect()
}
