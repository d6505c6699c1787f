//! A partition's leader: sends its writes to the other replicas, and finds out which writes are chosen.
//!
//! A write is *chosen* when a majority of the replicas has it durably, with all writes before it. The leader does not
//! keep what it has sent. If a stream breaks, the replica gets the missing writes by catching up.
//!
//! A *round* asks the replicas whether they have promised a higher ballot. One probe covers all rounds that began
//! before it was sent, so the reads that wait share it.

use std::collections::BTreeMap;

use dynamo_item::{Ballot, LogPosition};
use dynamo_ring::NodeId;
use dynamo_store::tables::Change;
use smallvec::SmallVec;

use super::{
    Replica, Role,
    handover::Ending,
    progress::{PROBE_US, Progress, Seal, Stream},
    requests::Requests,
    retries::Recall,
};
use crate::{
    Event,
    idempotency::IdempotencyRecord,
    message::{PartitionRequest, Status},
    node::{Node, PendingRequest},
    replica_group::ReplicaGroup,
};

/// A peer with more unanswered writes than this gets no more. It catches up later.
const BACKLOG_MAX: usize = 64 << 20;

pub(super) struct Leader {
    pub partition: u16,
    pub ballot: Ballot,
    pub group: ReplicaGroup,
    pub others: Vec<Progress>,
    /// The last write that this node has applied, and the last that it has durably.
    pub last: u64,
    pub durable: u64,
    /// `None` until a majority has the items with which this leader began.
    pub chosen: Option<u64>,
    /// The last round that was begun.
    pub round: u64,
    /// A round asks only a majority at first. If it is still open at the next tick, up to this one, it asks all
    /// replicas.
    pub overdue: u64,
    pub requests: Requests,
    pub recalls: BTreeMap<u128, Recall>,
    pub elected_at: u64,
    pub ending: Option<Ending>,
    /// When a quorum last accepted the ballot.
    pub supported_at: u64,
    /// When the leadership began, or a transfer last failed.
    pub settled_at: u64,
}

impl Leader {
    pub fn new(partition: u16, ballot: Ballot, group: &ReplicaGroup, node: &Node) -> Leader {
        let mut leader = Leader {
            partition,
            ballot,
            group: ReplicaGroup::default(),
            others: Vec::new(),
            last: 0,
            durable: 0,
            chosen: None,
            round: 0,
            overdue: 0,
            requests: Requests::default(),
            recalls: BTreeMap::new(),
            elected_at: node.now,
            ending: None,
            supported_at: node.now,
            settled_at: node.now,
        };
        leader.adopt(group, node);
        leader
    }

    /// The replicas are the same, but learners may have come or gone. A learner of an earlier epoch begins again,
    /// because it may have deleted its items meanwhile.
    pub fn adopt(&mut self, group: &ReplicaGroup, node: &Node) {
        let stays = |other: NodeId| group.epoch == self.group.epoch || group.is_present(other);
        self.others.retain(|other| stays(other.node) && group.participants().any(|replica| replica == other.node));
        for replica in group.participants().filter(|replica| *replica != node.me()) {
            if self.other(replica).is_none() {
                self.others.push(Progress::new(replica));
            }
        }
        self.group = group.clone();
    }

    pub fn other(&self, node: NodeId) -> Option<&Progress> {
        self.others.iter().find(|other| other.node == node)
    }

    fn other_replicas(&self) -> impl Iterator<Item = &Progress> {
        self.others.iter().filter(|other| self.group.all.contains(&other.node))
    }

    /// Whether this node and the replicas for which `holds` is true are a majority.
    pub fn has_majority(&self, holds: impl Fn(&Progress) -> bool) -> bool {
        1 + self.other_replicas().filter(|other| holds(other)).count() >= self.group.majority()
    }

    /// See [`ReplicaGroup::is_quorum`]. This node agrees.
    pub fn has_quorum(&self, node: &Node, vote: impl Fn(&Progress) -> Option<bool>) -> bool {
        self.group
            .is_quorum(|replica| if replica == node.me() { Some(true) } else { self.other(replica).and_then(&vote) })
    }

    /// The highest number that a majority of the replicas has reached.
    fn reached(&self, own: u64, of: impl Fn(&Progress) -> Option<u64>) -> Option<u64> {
        let mut numbers: SmallVec<[u64; 8]> = self.other_replicas().filter_map(of).chain([own]).collect();
        numbers.sort_unstable();
        numbers.iter().rev().nth(self.group.majority() - 1).copied()
    }

    pub fn chosen_position(&self) -> Option<LogPosition> {
        self.chosen.map(|chosen| self.ballot.at(chosen))
    }

    pub fn probe_soon(&mut self, replica: NodeId) {
        self.others.iter_mut().filter(|other| other.node == replica).for_each(|other| other.probe_at = 0);
    }

    /// Sends the next write, which this node's operating system has.
    pub fn replicate(&mut self, changes: &[Change], record: Option<&IdempotencyRecord>, node: &mut Node) {
        self.last += 1;
        let ballot = self.ballot;
        let position = self.ballot.at(self.last);
        let chosen = self.chosen;
        for other in &mut self.others {
            let Stream::Open { id: stream } = other.stream else { continue };
            if node.peers.backlog(other.node) > BACKLOG_MAX {
                other.close(node);
            } else {
                let changes = changes.to_vec();
                let append = match record {
                    Some(record) => {
                        PartitionRequest::AppendOnce { idempotency_record: record.clone(), chosen, changes }
                    }
                    None => PartitionRequest::Append { position, chosen, changes },
                };
                node.ask(other.node, self.partition, append, PendingRequest::Stream { ballot, stream });
            }
        }
    }

    pub fn on_response(&mut self, from: NodeId, pending: PendingRequest, status: Option<Status>, node: &Node) {
        let Some(other) = self.others.iter_mut().find(|other| other.node == from) else { return };
        match (pending, status) {
            (PendingRequest::Stream { stream, .. }, _) => {
                other.on_status(self.ballot, stream, status, &mut self.round, node)
            }
            (PendingRequest::Probe { stream, round, .. }, _) => {
                other.probing = false;
                if let Some(status) = status.filter(|status| status.promised <= self.ballot) {
                    other.confirmed = (round, status.blank.is_none());
                }
                other.on_status(self.ballot, stream, status, &mut self.round, node);
            }
            (PendingRequest::Seal { .. }, Some(status)) => other.seal = Seal::Done { voter: status.blank.is_none() },
            (PendingRequest::Seal { .. }, None) => other.seal = Seal::NotAsked,
            _ => {}
        }
    }

    /// Whether only requests wait for rounds, and none has waited long.
    fn is_calm(&self) -> bool {
        let confirmed = |other: &Progress| other.confirmed.1 && other.confirmed.0 >= self.overdue;
        self.ending.is_none() && self.others.iter().all(|other| other.in_sync) && self.has_majority(confirmed)
    }

    /// Opens the streams that may begin, and sends the probes that are due.
    fn contact_replicas(&mut self, node: &mut Node) {
        let ballot = self.ballot;
        let chosen = self.chosen;
        let round = self.round;
        let urgent = !self.has_majority(|other| other.in_sync);
        for at in 0..self.others.len() {
            let confirmed = |round| {
                self.has_quorum(node, |progress| (progress.confirmed.0 >= round).then_some(progress.confirmed.1))
            };
            let may_follow = match self.others[at].stream {
                // An emptied disk may have sealed already. It must not get a vote without that promise.
                _ if matches!(self.ending, Some(Ending::Sealing { .. })) => None,
                Stream::Wanted { blank: None } => Some(None),
                Stream::Wanted { blank: Some((nonce, round)) } if confirmed(round) => Some(Some(nonce)),
                _ => None,
            };
            let asked = |progress: &Progress| progress.in_sync && progress.probed >= round;
            let enough = self.is_calm() && self.has_majority(asked);
            let other = &mut self.others[at];
            if node.peers.is_down(other.node) {
                other.on_down();
                continue;
            }
            if let Some(vouched) = may_follow {
                let stream = node.fresh();
                let from = ballot.at(self.last);
                // The probe tells the follower at once what is chosen, which may spare it the undo records.
                other.stream = Stream::Open { id: stream };
                other.urgent = urgent;
                other.probe_at = 0;
                node.ask(
                    other.node,
                    self.partition,
                    PartitionRequest::Follow { from, vouched, urgent },
                    PendingRequest::Stream { ballot, stream },
                );
                if vouched.is_some() {
                    node.observe(self.partition, Event::Vouched);
                }
            }
            // A replica whose disk is full takes no writes, but it still confirms reads.
            let counts = self.group.all.contains(&other.node) || matches!(self.ending, Some(Ending::Moving { .. }));
            let needed = counts && !enough && other.vote(ballot).is_some() && other.confirmed.0 < round;
            let news = other.urgent != urgent && !other.in_sync;
            if !other.probing && (needed || news || node.now >= other.probe_at) {
                other.probing = true;
                other.probe_at = node.now + PROBE_US;
                other.urgent = urgent;
                other.probed = round;
                let pending = PendingRequest::Probe { ballot, stream: other.stream_id(), round };
                node.ask(other.node, self.partition, PartitionRequest::Probe { ballot, chosen, urgent }, pending);
            }
        }
    }
}

impl Replica {
    /// If this node leads, it does all that its state allows now.
    pub(super) fn lead(&mut self, node: &mut Node) {
        let Role::Leader(leader) = &mut self.role else { return };
        leader.chosen = leader.chosen.max(leader.reached(leader.durable, |other| other.acked));
        leader.contact_replicas(node);
        if let Some(chosen) = leader.chosen_position() {
            self.lineage.note_chosen(chosen);
            let confirmed = leader.reached(leader.round, |other| other.confirmed.1.then_some(other.confirmed.0));
            leader.requests.answer(leader.partition, chosen, confirmed.unwrap_or(0), node);
            self.readable = Some(chosen.min(leader.ballot.at(leader.durable)));
        }
        self.advance_ending(node);
    }
}
