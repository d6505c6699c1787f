//! Creates and deletes buckets, by changes of the ring configuration (docs/internals/BUCKETS.md, "Agreeing on
//! buckets").
//!
//! All requests that wait share one proposal. If another change wins, they are applied again to its result. A request
//! ends when the other nodes have adopted its version, because the client's next call may go to any of them.
//!
//! This module deletes no keys.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::{
    NodeId,
    buckets::{Bucket, BucketTable, Creation},
    ring_config::RingConfig,
};

use crate::{
    cluster::{NodeView, Peers},
    effect::{ChangeError, Effect},
    message::MaintenanceRequest,
    outbox::{Outbox, PendingRequest},
};

/// How long a request waits for other nodes to answer, in microseconds: before the vote, and again after it.
const PEERS_US: u64 = 2_000_000;
/// How long a request waits for the vote, in microseconds. A client waits a little longer for this node.
const VOTE_US: u64 = 5_000_000;

/// A change of the buckets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BucketChange {
    /// Takes the buckets of an earlier release into the ring configuration, unless it has some.
    Import {
        /// The merge of all members' tables. All of them must know the new format.
        merged: BucketTable,
        /// The version whose members these are. A later one may have others.
        version: u64,
    },
    /// Creates a bucket, unless it exists with the same settings.
    Create(Bucket),
    /// Marks this generation of a bucket as being deleted, if it is live.
    BeginDeletion {
        /// The name of the bucket to delete.
        name: String,
        /// Only this generation is deleted, not a later bucket of the same name.
        generation: u64,
    },
    /// Frees the name of this generation, if it is being deleted.
    FinishDeletion {
        /// The name of the bucket that is being deleted.
        name: String,
        /// The generation whose deletion has begun.
        generation: u64,
    },
}

/// Why a change of the buckets has failed. Except for the last two, nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BucketError {
    /// The bucket exists with these other settings.
    Conflict(Bucket),
    /// A bucket of this name is being deleted.
    Deleting(String),
    /// The table is full.
    Full,
    /// The ring configuration has no buckets yet, and the cluster is not new.
    NotImported,
    /// No majority of the voters has answered.
    NoMajority,
    /// This node can't propose, for this reason.
    Unable(String),
    /// Too few members answered at the end. The change may still be made.
    Unknown,
    /// A step of a deletion needs all members, and these have not confirmed it. It may have been made.
    Unconfirmed(BTreeSet<NodeId>),
}

/// Whether the request has changed the buckets, or why it has failed.
pub type BucketResult = Result<bool, BucketError>;

impl BucketChange {
    /// A node that has missed a step of a deletion would take writes that no client can read.
    fn needs_all_members(&self) -> bool {
        matches!(self, Self::BeginDeletion { .. } | Self::FinishDeletion { .. })
    }

    /// Applies the change to the table of the register's version `base_version`.
    fn apply(&self, table: &mut Option<BucketTable>, base_version: u64) -> BucketResult {
        match (self, table.as_mut()) {
            (Self::Import { merged, version }, None) if *version == base_version => {
                *table = Some(merged.clone());
                Ok(true)
            }
            (Self::Import { .. }, Some(_)) => Ok(false),
            (_, None) => Err(BucketError::NotImported),
            (Self::Create(bucket), Some(table)) => match table.create(bucket.clone()) {
                Creation::Created => Ok(true),
                Creation::Same => Ok(false),
                Creation::Conflict(existing) => Err(BucketError::Conflict(existing)),
                Creation::Deleting => Err(BucketError::Deleting(bucket.name.clone())),
                Creation::Full => Err(BucketError::Full),
            },
            (Self::BeginDeletion { name, generation }, Some(table)) => Ok(table.begin_deletion(name, *generation)),
            (Self::FinishDeletion { name, generation }, Some(table)) => Ok(table.finish_deletion(name, *generation)),
        }
    }

    /// Whether the table has the bucket of this very request. Another node may have finished its proposal.
    fn has_created(&self, table: Option<&BucketTable>) -> bool {
        let Self::Create(bucket) = self else { return false };
        table.and_then(|table| table.get(&bucket.name)).is_some_and(|found| found.created == bucket.created)
    }
}

/// Where a request stands. The stages follow each other in this order.
enum Stage {
    /// Waits until all members have this node's version, so that a deletion does not begin while one is away.
    Gathering(Confirmation),
    /// Waits for the next proposal.
    Queued,
    /// The result holds if the proposal under way is chosen.
    Proposed(BucketResult),
    /// Waits until the nodes have the chosen version.
    Spreading(BucketResult, Confirmation),
}

/// The nodes that have not reported yet that they have adopted a version.
struct Confirmation {
    version: u64,
    waits_for: BTreeSet<NodeId>,
    until: u64,
}

impl Confirmation {
    fn new(node: &NodeView, peers: &Peers, change: &BucketChange, version: u64, now: u64) -> Self {
        let config = &node.ring_config;
        let mut waits_for = if change.needs_all_members() {
            let joining = config.change().into_iter().flat_map(|change| &change.members);
            config.ring().members().iter().chain(joining).map(|member| member.id).collect()
        } else {
            peers.reachable().clone()
        };
        waits_for.remove(&node.me);
        Self { version, waits_for, until: now.saturating_add(PEERS_US) }
    }

    fn is_over(&self, now: u64) -> bool {
        self.waits_for.is_empty() || now >= self.until
    }
}

struct Request {
    change: BucketChange,
    stage: Stage,
    since: u64,
    /// Whether a proposal had it. That may have been chosen without this node's knowing.
    was_proposed: bool,
}

impl Request {
    fn confirmation(&mut self) -> Option<&mut Confirmation> {
        match &mut self.stage {
            Stage::Gathering(confirmation) | Stage::Spreading(_, confirmation) => Some(confirmation),
            Stage::Queued | Stage::Proposed(_) => None,
        }
    }

    /// Returns the result once the request has ended.
    fn advance(&mut self, node: &NodeView, has_majority: bool, now: u64) -> Option<BucketResult> {
        let waited_us = now.saturating_sub(self.since);
        match &self.stage {
            Stage::Gathering(gathered) if gathered.waits_for.is_empty() => {
                self.stage = Stage::Queued;
                None
            }
            Stage::Gathering(gathered) if gathered.is_over(now) => {
                Some(Err(BucketError::Unconfirmed(gathered.waits_for.clone())))
            }
            Stage::Queued | Stage::Proposed(_) if waited_us >= VOTE_US => Some(Err(self.undecided())),
            Stage::Queued if !has_majority && waited_us >= PEERS_US => Some(Err(self.undecided())),
            // This node has to adopt the version itself, because the client's next call may come here.
            Stage::Spreading(_, spread) if node.version < spread.version => {
                (now >= spread.until && waited_us >= VOTE_US).then_some(Err(BucketError::Unknown))
            }
            Stage::Spreading(result, spread) if spread.is_over(now) => {
                if self.change.needs_all_members() && !spread.waits_for.is_empty() {
                    return Some(Err(BucketError::Unconfirmed(spread.waits_for.clone())));
                }
                Some(result.clone())
            }
            _ => None,
        }
    }

    fn undecided(&self) -> BucketError {
        if self.was_proposed { BucketError::Unknown } else { BucketError::NoMajority }
    }
}

/// The changes of buckets that this node was asked for. Admission bounds their number, and each ends within seconds.
#[derive(Default)]
pub(crate) struct BucketChanges {
    requests: BTreeMap<u64, Request>,
    /// A version that is known to be chosen. A proposal on an older one would lose.
    newest: u64,
}

impl BucketChanges {
    pub(crate) fn is_idle(&self) -> bool {
        self.requests.is_empty()
    }

    pub(crate) fn begin(&mut self, node: &NodeView, peers: &Peers, request: u64, change: BucketChange, now: u64) {
        let stage = if change.needs_all_members() {
            Stage::Gathering(Confirmation::new(node, peers, &change, node.version, now))
        } else {
            Stage::Queued
        };
        let earlier = self.requests.insert(request, Request { change, stage, since: now, was_proposed: false });
        assert!(earlier.is_none(), "each request has a number of its own");
    }

    /// Applies the waiting requests to `base`, the node's ring configuration. Returns the result if it is to be
    /// proposed. [`BucketChanges::on_proposed`] must follow then.
    pub(crate) fn proposal(
        &mut self,
        node: &NodeView,
        peers: &Peers,
        base: &RingConfig,
        now: u64,
    ) -> Option<RingConfig> {
        let is_queued = |request: &Request| matches!(request.stage, Stage::Queued);
        let is_free = !node.proposing && !node.adopting && node.version >= self.newest;
        if !is_free || !has_majority(node, peers) || !self.requests.values().any(is_queued) {
            return None;
        }

        let mut table = base.buckets().cloned();
        for request in self.requests.values_mut().filter(|request| is_queued(request)) {
            // A bucket that an earlier proposal of this request has created counts as its change.
            let is_own = request.was_proposed && request.change.has_created(base.buckets());
            let result = request.change.apply(&mut table, node.version).map(|has_changed| has_changed || is_own);
            request.stage = Stage::Proposed(result);
        }

        let Some(table) = table.filter(|table| Some(table) != base.buckets()) else {
            // Nothing changes, so the present version already has the result of each request.
            self.on_proposed(node, peers, Ok(node.version), now);
            return None;
        };
        for request in self.requests.values_mut().filter(|request| matches!(request.stage, Stage::Proposed(_))) {
            request.was_proposed = true;
        }
        Some(base.with_buckets(table))
    }

    /// The proposal has ended.
    pub(crate) fn on_proposed(&mut self, node: &NodeView, peers: &Peers, outcome: Result<u64, ChangeError>, now: u64) {
        if let Ok(version) | Err(ChangeError::Outdated { version }) = outcome {
            self.newest = self.newest.max(version);
        }
        for request in self.requests.values_mut() {
            let Stage::Proposed(result) = &request.stage else { continue };
            let error = match &outcome {
                Ok(version) => {
                    let spread = Confirmation::new(node, peers, &request.change, *version, now);
                    request.stage = Stage::Spreading(result.clone(), spread);
                    continue;
                }
                Err(ChangeError::Outdated { .. }) => {
                    request.stage = Stage::Queued;
                    continue;
                }
                Err(ChangeError::Unable(why) | ChangeError::Refused(why)) => BucketError::Unable(why.clone()),
                Err(ChangeError::NoMajority(_)) => BucketError::NoMajority,
                Err(ChangeError::Unknown) => BucketError::Unknown,
            };
            // Nothing spreads, so the request ends with the next step.
            let nothing = Confirmation { version: 0, waits_for: BTreeSet::new(), until: now };
            request.stage = Stage::Spreading(Err(error), nothing);
        }
    }

    /// A node has reported which version it has adopted.
    pub(crate) fn on_report(&mut self, from: NodeId, version: u64) {
        for confirmation in self.requests.values_mut().filter_map(Request::confirmation) {
            if version >= confirmation.version {
                confirmation.waits_for.remove(&from);
            }
        }
    }

    /// Asks the nodes that have not confirmed yet. The request also makes a node fetch this one's version.
    pub(crate) fn poll(&mut self, node: &NodeView, peers: &Peers, out: &mut Outbox) {
        for confirmation in self.requests.values_mut().filter_map(Request::confirmation) {
            for id in confirmation.waits_for.intersection(peers.reachable()) {
                if !out.is_open(*id, PendingRequest::Report) {
                    out.request(*id, PendingRequest::Report, MaintenanceRequest::Report { version: node.version });
                }
            }
        }
    }

    /// Ends the requests that have their result, or have waited too long.
    pub(crate) fn advance(&mut self, node: &NodeView, peers: &Peers, now: u64, out: &mut Outbox) {
        let has_majority = has_majority(node, peers);
        self.requests.retain(|number, request| {
            let Some(result) = request.advance(node, has_majority, now) else { return true };
            out.push(Effect::BucketsChanged { request: *number, result });
            false
        });
    }
}

/// Without a majority that answers, a request is refused before any proposal. So it is certain that nothing changes.
fn has_majority(node: &NodeView, peers: &Peers) -> bool {
    let voters = node.known.voters();
    let alive = voters.iter().filter(|voter| voter.id == node.me || peers.reachable().contains(&voter.id));
    2 * alive.count() > voters.len()
}
