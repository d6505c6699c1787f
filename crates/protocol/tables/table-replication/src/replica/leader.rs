//! A leader sends its writes to the other replicas, and finds out which are chosen (TABLES.md, "Replication",
//! rules 3 to 5).
//!
//! A write is *chosen* when a majority of the replicas has it durably, with all writes before it. The leader does not
//! keep what it has sent. If a stream breaks, the replica gets the missing writes by catching up.
//!
//! A *round* asks the replicas whether they have promised a higher ballot. One probe covers all rounds that began
//! before it was sent, so the reads that wait share it.

use std::collections::BTreeMap;

use dynamo_item::{Ballot, LogPosition};
use dynamo_ring::NodeId;
use dynamo_store::tables::{Change, Replaced};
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
    message::{PartitionRequest, ReplicationRequest, Status},
    node::{Node, PendingRequest},
    replica_group::{ReplicaGroup, Vote},
};

/// A peer with more unanswered writes than this gets no more. It catches up later.
const BACKLOG_MAX: usize = 64 << 20;
/// The same for an avoided peer whose answers are this late, until it has answered all writes.
const LAG_MAX_US: u64 = 1_000_000;

/// A replica's state while it leads.
pub(super) struct Leader {
    pub partition: u16,
    pub ballot: Ballot,
    pub group: ReplicaGroup,
    /// The other replicas, and the learners.
    pub others: Vec<Progress>,
    /// The number of the last write that this node has applied.
    pub last: u64,
    /// The number of the last write that it has durably.
    pub durable: u64,
    /// `None` until a majority has the items with which this leader began.
    pub chosen: Option<u64>,
    /// The last round that was begun.
    pub round: u64,
    /// The last round that was begun before the last tick. A round asks only a majority at first. If it is still open
    /// at the next tick, it asks all replicas.
    pub overdue: u64,
    pub requests: Requests,
    /// The searches for idempotency records, by their id.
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

    /// The others without the learners, which count in no majority.
    fn other_replicas(&self) -> impl Iterator<Item = &Progress> {
        self.others.iter().filter(|other| self.group.all.contains(&other.node))
    }

    /// Whether this node and the replicas for which `holds` is true are a majority.
    pub fn has_majority(&self, holds: impl Fn(&Progress) -> bool) -> bool {
        1 + self.other_replicas().filter(|other| holds(other)).count() >= self.group.majority()
    }

    /// See [`ReplicaGroup::is_quorum`]. This node agrees.
    pub fn has_quorum(&self, node: &Node, vote: impl Fn(&Progress) -> Option<Vote>) -> bool {
        let vote_of = |replica| if replica == node.me() { Some(Vote::Voter) } else { vote(self.other(replica)?) };
        self.group.is_quorum(vote_of)
    }

    /// The highest number that a majority of the replicas has reached.
    fn reached(&self, own: u64, of: impl Fn(&Progress) -> Option<u64>) -> Option<u64> {
        let mut numbers: SmallVec<u64, 8> = self.other_replicas().filter_map(of).chain([own]).collect();
        numbers.sort_unstable();
        numbers.iter().rev().nth(self.group.majority() - 1).copied()
    }

    pub fn chosen_position(&self) -> Option<LogPosition> {
        self.chosen.map(|chosen| self.ballot.at(chosen))
    }

    pub fn probe_soon(&mut self, replica: NodeId) {
        if let Some(other) = self.others.iter_mut().find(|other| other.node == replica) {
            other.probe_at = 0;
        }
    }

    /// Whether a replica is so far behind that it gets no writes for now. An avoided one that can't keep up would only
    /// fill this node's memory, and its votes would wait behind those writes (rule 15).
    fn leaves_behind(&self, replica: NodeId, node: &Node) -> bool {
        let can_do_without = || self.has_majority(|other| other.in_sync && !node.avoids(other.node));
        node.peers.backlog(replica) > BACKLOG_MAX
            || (node.avoids(replica)
                && node.peers.lag_us(replica) > LAG_MAX_US + node.durable_after_us()
                && can_do_without())
    }

    /// Sends the next write, which this node's operating system has.
    pub fn replicate(
        &mut self,
        changes: &[Change],
        replaced: &Replaced,
        record: Option<&IdempotencyRecord>,
        node: &mut Node,
    ) {
        self.last += 1;
        let Leader { partition, ballot, chosen, .. } = *self;
        let mut followers = SmallVec::<_, 4>::new();
        for index in 0..self.others.len() {
            let Stream::Open { id: stream } = self.others[index].stream else { continue };
            if self.leaves_behind(self.others[index].node, node) {
                self.others[index].close(node);
            } else {
                followers.push((self.others[index].node, PendingRequest::Stream { ballot, stream }));
            }
        }
        if followers.is_empty() {
            return;
        }

        let changes = changes.to_vec();
        let replaced = replaced.clone();
        let request = match record {
            Some(record) => {
                PartitionRequest::AppendOnce { idempotency_record: record.clone(), chosen, changes, replaced }
            }
            None => PartitionRequest::Append { position: ballot.at(self.last), chosen, changes, replaced },
        };
        node.call_each(&followers, partition, ReplicationRequest::Replica { partition, request });
    }

    /// A replica has answered a call of this leader. `status` is `None` if it has refused, or the call was lost.
    pub fn on_response(&mut self, from: NodeId, pending: PendingRequest, status: Option<Status>, node: &Node) {
        let Some(other) = self.others.iter_mut().find(|other| other.node == from) else { return };
        match (pending, status) {
            (PendingRequest::Stream { stream, .. }, _) => {
                other.on_status(self.ballot, stream, status, &mut self.round, node)
            }
            (PendingRequest::Probe { stream, round, .. }, _) => {
                other.probing = false;
                if let Some(status) = status.filter(|status| status.promised <= self.ballot) {
                    other.confirmed_round = round;
                    other.confirmed_as = Vote::of(&status);
                }
                other.on_status(self.ballot, stream, status, &mut self.round, node);
            }
            (PendingRequest::Seal { .. }, Some(status)) => other.seal = Seal::Done(Vote::of(&status)),
            (PendingRequest::Seal { .. }, None) => other.seal = Seal::NotAsked,
            // `Replica::on_response` passes none of these to the leader.
            (
                PendingRequest::Ping
                | PendingRequest::Forward { .. }
                | PendingRequest::Relay { .. }
                | PendingRequest::Emptiness { .. }
                | PendingRequest::Vote { .. }
                | PendingRequest::CatchUp { .. }
                | PendingRequest::Recall { .. }
                | PendingRequest::Nothing,
                _,
            ) => {}
        }
    }

    /// Whether the probes under way suffice for the present round. A majority is enough while all replicas are in sync,
    /// the leadership is not ending, and no round is overdue. A replica that this node avoids is not relied on.
    fn has_probed_enough(&self, node: &Node) -> bool {
        self.ending.is_none()
            && self.others.iter().all(|other| other.in_sync)
            && self.has_majority(|other| other.round_as_voter().is_some_and(|round| round >= self.overdue))
            && self.has_majority(|other| other.probed >= self.round && !node.avoids(other.node))
    }

    /// Opens the streams that may begin, and sends the probes that are due.
    fn contact_replicas(&mut self, node: &mut Node) {
        // Without a majority in sync, clients wait for the replicas that catch up.
        let urgent = !self.has_majority(|other| other.in_sync);
        for index in 0..self.others.len() {
            if node.peers.is_down(self.others[index].node) {
                self.others[index].on_down();
                continue;
            }
            self.open_stream_if_allowed(index, urgent, node);
            self.probe_if_due(index, urgent, node);
        }
    }

    fn open_stream_if_allowed(&mut self, index: usize, urgent: bool, node: &mut Node) {
        // Rule 9: an emptied disk may have sealed already. It must not get a vote without that promise.
        if matches!(self.ending, Some(Ending::Sealing { .. })) {
            return;
        }
        let vouched = match self.others[index].stream {
            Stream::Wanted => None,
            // Rule 8: a blank disk follows only a leader that a quorum has confirmed since that node's start.
            Stream::WantedByBlank { nonce, round } if self.has_quorum(node, |other| other.vote_in(round)) => {
                Some(nonce)
            }
            _ => return,
        };
        if self.leaves_behind(self.others[index].node, node) {
            return;
        }

        let stream = node.next_id();
        let other = &mut self.others[index];
        other.stream = Stream::Open { id: stream };
        other.urgent = urgent;
        // A probe tells the follower at once what is chosen, which may spare it the undo records.
        other.probe_at = 0;
        let follow = PartitionRequest::Follow { from: self.ballot.at(self.last), vouched, urgent };
        node.call_replica(other.node, self.partition, follow, PendingRequest::Stream { ballot: self.ballot, stream });
        if vouched.is_some() {
            node.observe(self.partition, Event::Vouched);
        }
    }

    fn probe_if_due(&mut self, index: usize, urgent: bool, node: &mut Node) {
        let Leader { ballot, chosen, round, .. } = *self;
        let other = &self.others[index];
        if other.probing {
            return;
        }
        // A replica whose disk is full takes no writes, but it still confirms reads. Learners confirm only a handover.
        let confirms_rounds =
            self.group.all.contains(&other.node) || matches!(self.ending, Some(Ending::Moving { .. }));
        let round_needs_it = confirms_rounds
            && other.vote(ballot).is_some()
            && other.confirmed_round < round
            && !self.has_probed_enough(node);
        let urgency_changed = other.urgent != urgent && !other.in_sync;
        if round_needs_it || urgency_changed || node.now >= other.probe_at {
            let other = &mut self.others[index];
            other.probing = true;
            other.probe_at = node.now + PROBE_US;
            other.urgent = urgent;
            other.probed = round;
            let pending = PendingRequest::Probe { ballot, stream: other.stream_id(), round };
            node.call_replica(other.node, self.partition, PartitionRequest::Probe { ballot, chosen, urgent }, pending);
        }
    }
}

impl Replica {
    /// If this node leads, it does all that its state allows now.
    pub(super) fn lead(&mut self, node: &mut Node) {
        let Role::Leader(leader) = &mut self.role else { return };
        // Rule 4: a write is chosen when a majority has it durably.
        leader.chosen = leader.chosen.max(leader.reached(leader.durable, |other| other.acked));
        leader.contact_replicas(node);

        // Rule 3: the leader answers nothing before a majority is complete under its ballot.
        if let Some(chosen) = leader.chosen_position() {
            self.lineage.note_chosen(chosen);
            let confirmed = leader.reached(leader.round, Progress::round_as_voter);
            leader.requests.release(leader.partition, chosen, confirmed.unwrap_or(0), node);
            self.readable = Some(chosen.min(leader.ballot.at(leader.durable)));
        }
        self.advance_ending(node);
    }
}
