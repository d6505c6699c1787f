//! Collects tombstones, and the names of actors that are gone, once it is proven that a deleted key cannot come back
//! (§4.4).
//!
//! Collection goes in *rounds*. One member calls a round and asks all members, stage by stage (`caller.rs`). The steps
//! and their proof are in docs/internals/BUCKETS.md, "Tombstones":
//!
//! 1. **Open.** All members confirm the same ring configuration.
//! 2. **List.** The owner of each token lists the spent records of its partition, and asks the other replicas whether
//!    they have exactly those (`listing.rs`).
//! 3. **Promise.** All members say for which partitions they hold nothing for others (`participant.rs`).
//! 4. **Barrier.** The register switches the epoch and keeps all owners. A node that uses the new epoch takes nothing
//!    older any more, neither as a replica nor as a hint.
//! 5. **Confirm** ([`Stage::Passed`]). All members use the new epoch, and have held nothing in between. So no state is
//!    left anywhere that is older than what the replicas agreed on.
//! 6. **Collect.** The owners have the replicas remove what they agreed on, at any later time (`removal.rs`).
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
    /// The digests about which another replica has asked.
    Held(HeldQuery),
    /// The list of hints before the barrier, for this round.
    Promise(u64),
    /// The list of hints after the barrier, for this round.
    Passed(u64),
    /// A removal at this node, and the call to answer, if another node asked for it.
    Removed(Option<u64>),
}

/// Another replica's question whether this node has records with exactly these digests.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct HeldQuery {
    call: u64,
    version: u64,
    partition: u16,
    digests: Vec<u64>,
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

/// The incarnations of disks that never write again, each as the node's id and the incarnation.
fn retired(ring_config: &RingConfig) -> Arc<[(u128, u64)]> {
    let incarnations = ring_config
        .gone()
        .iter()
        .filter(|gone| ring_config.disk_of(gone.id).is_none_or(|voter| voter.incarnation != gone.incarnation));
    incarnations.map(|gone| (gone.id.0, gone.incarnation)).collect()
}
