//! Requests of administrators for the maintenance task, and the status that they see.

use std::{collections::HashMap, sync::Arc};

use dynamo_maintenance::{BucketChange, BucketResult, ChangeError, CollectStatus, Maintenance, StepProgress};
use dynamo_node_drivers::maintenance::{self as driver, Event};
use dynamo_ring::{NodeId, ring_config::RingConfig};
use tokio::sync::oneshot;

use super::ReplyPermit;

/// A request.
pub enum AdminRequest {
    /// Replace the ring configuration, if it still has the expected version.
    Change {
        /// The version that the change was planned on.
        expected: u64,
        /// The new ring configuration.
        ring_config: Box<RingConfig>,
        /// Gets the new version, or the error.
        reply: oneshot::Sender<Result<u64, ChangeError>>,
    },
    /// Create a bucket, or take a step of its deletion.
    ChangeBuckets {
        /// What the members are asked to agree on.
        change: BucketChange,
        /// Gets the result.
        reply: oneshot::Sender<BucketResult>,
    },
    /// Check with a majority whether this node knows the newest ring configuration.
    QuorumRead {
        /// Gets the result, and the node's status after it.
        reply: oneshot::Sender<QuorumReadResult>,
    },
    /// Accept a possible loss.
    AcceptLoss {
        /// The id of the loss that the administrator accepts.
        id: String,
        /// Gets the result, once it is durable here.
        reply: oneshot::Sender<Result<u64, ChangeError>>,
    },
    /// Report the progress of the ring change under way.
    Watch,
}

/// The result of a quorum read of the register: the newest version, or why it is not known. With the node's status
/// after it.
pub type QuorumReadResult = (Result<u64, String>, Arc<MaintenanceStatus>);

/// The maintenance's status.
pub struct MaintenanceStatus {
    /// The version of the ring configuration.
    pub version: u64,
    /// The ring configuration.
    pub ring_config: Arc<RingConfig>,
    /// Whether this node's disk is verified and admitted, so that it can vote.
    pub may_vote: bool,
    /// The members that are no voters of this version.
    pub non_voters: Vec<NodeId>,
    /// The progress of the current step of a ring change, as far as this node has asked.
    pub progress: Option<StepProgress>,
    /// The number of handed-off partitions: this node still has their records, and is no longer a replica of them.
    pub handed_off: usize,
    /// The number of partitions that other nodes are filling on this node, after its disk was emptied.
    pub refilling: usize,
    /// The status of tombstone collection.
    pub collecting: CollectStatus,
    /// The partition that the scrubber of buckets reads. `None` between two passes.
    pub scrubbing: Option<u16>,
}

impl MaintenanceStatus {
    /// The present status of maintenance.
    pub fn of(maintenance: &Maintenance) -> Self {
        let ring_config = maintenance.ring_config().clone();
        Self {
            version: maintenance.version(),
            progress: maintenance.progress(|id| name(&ring_config, id)),
            ring_config,
            may_vote: maintenance.may_vote(),
            non_voters: maintenance.non_voters().collect(),
            handed_off: maintenance.handed_off(),
            refilling: maintenance.refilling(),
            collecting: maintenance.collecting(),
            scrubbing: maintenance.scrub_position(),
        }
    }

    /// The names of the members that do not vote, sorted.
    pub fn non_voter_names(&self) -> Vec<String> {
        let mut names = Vec::from_iter(self.non_voters.iter().map(|id| name(&self.ring_config, *id)));
        names.sort_unstable();
        names
    }
}

/// The name of a node, or its id if the ring configuration does not have it.
pub fn name(ring_config: &RingConfig, id: NodeId) -> String {
    let joining = ring_config.change().into_iter().flat_map(|change| &change.members);
    let known = ring_config.ring().members().iter().chain(joining).find(|member| member.id == id);
    known.map_or_else(|| id.to_string(), |member| member.name.clone())
}

/// The administrators that wait for a response, by the numbers of their requests.
#[derive(Default)]
pub(super) struct WaitingAdmins {
    last_number: u64,
    pub changes: HashMap<u64, oneshot::Sender<Result<u64, ChangeError>>>,
    pub bucket_changes: HashMap<u64, oneshot::Sender<BucketResult>>,
    pub quorum_reads: HashMap<u64, oneshot::Sender<QuorumReadResult>>,
}

impl WaitingAdmins {
    /// Keeps the request's sender, and returns the event for the driver.
    pub fn register(&mut self, request: AdminRequest) -> Event<ReplyPermit> {
        self.last_number += 1;
        let number = self.last_number;
        let request = match request {
            AdminRequest::Change { expected, ring_config, reply } => {
                self.changes.insert(number, reply);
                driver::AdminRequest::Change { expected, ring_config }
            }
            AdminRequest::ChangeBuckets { change, reply } => {
                self.bucket_changes.insert(number, reply);
                driver::AdminRequest::ChangeBuckets(change)
            }
            AdminRequest::QuorumRead { reply } => {
                self.quorum_reads.insert(number, reply);
                driver::AdminRequest::QuorumRead
            }
            AdminRequest::AcceptLoss { id, reply } => {
                self.changes.insert(number, reply);
                driver::AdminRequest::AcceptLoss(id)
            }
            AdminRequest::Watch => return Event::Watched,
        };
        Event::Admin(number, request)
    }
}
