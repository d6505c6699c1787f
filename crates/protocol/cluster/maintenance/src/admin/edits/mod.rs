//! Checks an administrator's edits against the present ring (§4.9). The result is the ring change that they ask for, or
//! a sentence that says why it is not possible. This module proposes nothing.
//!
//! This file has the types and the entry points. `plan` turns edits into a change, and `checks` refuses those that do
//! not fit.

mod checks;
mod plan;

use std::{collections::BTreeMap, fmt};

use dynamo_gossip::{NodeInfo, PeerState};
use dynamo_ring::{
    NodeId, Ring,
    ring_config::{Proposed, RingConfig},
};

/// A step moves this fraction of the tokens, but not fewer than the minimum.
const STEPS_PER_RING: usize = 16;
const TOKENS_AT_ONCE_MIN: usize = 8;

/// A change that an administrator wants for one node, which is given by its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Edit {
    /// The node joins the ring and gets its share of the tokens.
    Join {
        /// The name of the node that joins.
        node: String,
        /// Its weight. 0 means the weight that the node itself announces.
        weight: u32,
    },
    /// The node leaves the ring, and hands its tokens and its data to others.
    Leave {
        /// The name of the member that leaves.
        node: String,
    },
    /// The node is down for good, and its place is filled from the others. If the node has already left, the cluster
    /// stops waiting for it.
    Remove {
        /// The name of the member that is down for good.
        node: String,
    },
    /// The node is down for good, and another one gets its tokens.
    Replace {
        /// The name of the member that is replaced.
        node: String,
        /// The node that replaces it.
        with: String,
    },
    /// The node gets another weight or zone.
    Update {
        /// The name of the member that changes.
        node: String,
        /// The new weight. 0 means as before.
        weight: u32,
        /// The new zone. Empty means as before.
        zone: String,
    },
}

/// Why edits are not possible. The sentence says what does not fit, and what to do. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EditError {
    /// The edits make no sense, whatever the ring is like.
    Invalid(String),
    /// No node has that name.
    Unknown(String),
    /// The edits do not fit the present ring.
    Unfit(String),
}

impl fmt::Display for EditError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Invalid(what) | Self::Unknown(what) | Self::Unfit(what)) = self;
        f.write_str(what)
    }
}

impl std::error::Error for EditError {}

/// What has to be registered.
pub enum Next {
    /// Nothing would change.
    Nothing,
    /// The cluster stops waiting for nodes that left.
    Released(RingConfig),
    /// A change begins, with this many steps.
    Begun(RingConfig, usize),
}

/// A node, as this one knows it.
#[derive(Debug, Clone)]
pub struct KnownNode {
    /// What it says about itself.
    pub info: NodeInfo,
    /// Whether it answers this node.
    pub state: PeerState,
}

/// The change that edits lead to.
pub struct PlannedChange {
    /// What is proposed to the register.
    pub proposed: Proposed,
    /// The ring after it.
    pub after: Ring,
    /// How many copies of partitions are made.
    pub replicas_moved: usize,
    /// How many copies the balance needs at least.
    pub replicas_least: usize,
    /// How many tokens change owners.
    pub tokens: usize,
    /// By id: what happens to each node that does not merely stay.
    pub roles: BTreeMap<NodeId, &'static str>,
    /// Why the change can't begin now.
    pub blocked_by: Vec<String>,
    /// Warnings for the administrator.
    pub warnings: Vec<String>,
}

/// Checks edits against a ring configuration.
pub struct Edits<'a> {
    /// The ring configuration.
    pub ring_config: &'a RingConfig,
    /// All nodes that are known.
    pub known: &'a [KnownNode],
    /// Whether the administrator accepts fewer than N nodes or zones.
    pub allow_fewer: bool,
    /// Whether the administrator accepts the loss of writes that only nodes which are down for good, or incomplete
    /// replicas, had.
    pub accept_loss: bool,
    /// How many old replicas a new one must copy everything from: max(R, N - R + 1), the largest over the buckets.
    pub needed: usize,
    /// How many tokens change owners with one epoch switch.
    pub tokens_at_once: usize,
    /// Returns why a new node and a member can't speak with each other, if they can't.
    pub mismatch: fn(&NodeInfo, &NodeInfo) -> Option<String>,
}

impl Edits<'_> {
    /// The change that these edits make.
    ///
    /// # Errors
    /// The edits do not fit. The sentence says why, and what to do.
    pub fn wanted(&self, edits: &[Edit]) -> Result<PlannedChange, EditError> {
        if edits.is_empty() {
            return Err(EditError::Invalid(
                "no edit is given: say which node is to join, leave, be replaced or removed".to_owned(),
            ));
        }
        if let Some(wanted) = self.given_up(edits)? {
            return Ok(wanted);
        }

        let replaced: Vec<(&str, &str)> = edits
            .iter()
            .filter_map(|edit| match edit {
                Edit::Replace { node, with } => Some((node.as_str(), with.as_str())),
                _ => None,
            })
            .collect();
        if replaced.is_empty() {
            return self.planned(edits);
        }
        if replaced.len() != edits.len() {
            return Err(EditError::Invalid(
                "replacing nodes and other edits can't be one change, since who is replaced \
                gives its tokens to one node only: apply them one after the other"
                    .to_owned(),
            ));
        }
        self.replaced(&replaced)
    }

    /// What has to be registered after this version for these edits.
    ///
    /// # Errors
    /// The edits do not fit, or another change is under way.
    pub fn next(&self, version: u64, edits: &[Edit]) -> Result<Next, EditError> {
        let wanted = self.wanted(edits)?;
        if let Some(blocked) = wanted.blocked_by.first() {
            return Err(is_blocked(blocked));
        }
        let steps = wanted.proposed.steps.len();
        if steps == 0 {
            // No token moves, but the edits may give up nodes that have left.
            return Ok(self.ring_config.release(&wanted.proposed.lost).map_or(Next::Nothing, Next::Released));
        }
        let ring_config = self.ring_config.begin(version + 1, wanted.proposed);
        Ok(Next::Begun(ring_config.map_err(|error| EditError::Unfit(error.to_string()))?, steps))
    }
}

/// Takes back the change that is under way. Returns the new ring configuration and the change's number. `requested` is
/// the number of the change that is meant, or 0 for any.
///
/// # Errors
/// No change is under way, it is another one, or it is already being taken back.
pub fn cancelled(ring_config: &RingConfig, requested: u64) -> Result<(RingConfig, u64), EditError> {
    let next = ring_config.cancel().map_err(|error| EditError::Unfit(error.to_string()))?;
    let change = ring_config.change().map_or(0, |change| change.id);
    if requested != 0 && requested != change {
        return Err(EditError::Unfit(format!(
            "change {change} is under way, not change {requested}, which has ended: nothing was changed"
        )));
    }
    Ok((next, change))
}

/// The error for something else that is under way.
pub fn is_blocked(what: &str) -> EditError {
    EditError::Unfit(format!("{what}; nothing was changed"))
}

/// A sentence that says that a change is under way, and what to do about it.
pub fn under_way(ring_config: &RingConfig) -> Option<String> {
    let change = ring_config.change()?;
    let id = change.id;
    let what = &change.description;
    Some(format!("change {id} is under way ({what}): wait for its end, or take it back with `dynamo ring cancel`"))
}

/// How many tokens move in one step. With more, a sealed step would hold up many keys. With fewer, a change would need
/// more epoch switches.
pub fn tokens_at_once(ring: &Ring) -> usize {
    (ring.partitions().get() as usize / STEPS_PER_RING).max(TOKENS_AT_ONCE_MIN)
}
