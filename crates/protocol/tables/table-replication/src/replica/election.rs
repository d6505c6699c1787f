//! Elects a partition's leader (TABLES.md, "Replication", rules 1 and 8).
//!
//! A candidate polls the replicas, promises a new ballot itself, and asks the others to promise it. It counts only
//! replicas that have no more writes than it has. A quorum of these shows that it has every chosen write, so it leads
//! with its own items. If another replica has more, the candidate asks that one to run instead.
//!
//! A winner that was catching up first returns to its last complete state (rule 12). So it leads with no half write.

use dynamo_item::{Ballot, LogPosition};
use dynamo_ring::NodeId;
use dynamo_store::tables::{Detail, TableOp};

use super::{Replica, Role, TRUST_US, Trust, leader::Leader};
use crate::{
    Event,
    message::{Health, PartitionRequest, ReplicationResponse, Status},
    node::{Node, PendingRequest, Waiter},
    replica_group::{Nodes, Vote},
};

/// How long a replica leaves the election to each working replica before it in the preference list.
const STAGGER_US: u64 = 300_000;
/// The first pause after a failed election, and how often it doubles.
const BACKOFF_US: u64 = 30_000;
const BACKOFF_DOUBLINGS_MAX: u32 = 4;
/// The time for a poll.
const POLL_US: u64 = 1_000_000;
/// The time for a phase that waits for disks. Like the first and the next timeout, it grows if all disks are slow.
const PHASE_US: u64 = 3_000_000;
/// How long a replica leaves the partition to a candidate.
const CANDIDATE_US: u64 = 1_000_000;
/// The rounds that ballots skip for each partition of each lost disk.
const ROUNDS_PER_LOSS: u64 = 1024;
const SKIPPED_ROUNDS_MAX: u64 = 1 << 30;
/// A ballot's number has the round in its high half. The low half tells apart the disks that one replica had, by bits
/// of the nonce, and the replicas, by the last four bits.
const ROUND_SHIFT: u32 = 32;
const NONCE_MASK: u64 = 0xffff_fff0;

/// A replica's attempts to become the leader.
#[derive(Default)]
pub(super) struct Campaign {
    election: Option<Election>,
    /// When the next election begins.
    due: Option<u64>,
    failures: u32,
    /// The highest ballot that another replica has promised.
    highest: Ballot,
    /// Whether the last leader has stepped down for this replica's present election.
    successor: bool,
    /// Until then this replica leaves elections to the others.
    pub abstains_until: u64,
}

/// The present phase of an election.
struct Election {
    /// Each phase has its own, so that a late response counts in no other.
    id: u64,
    phase: Phase,
    began: u64,
    waits_for: Nodes,
    /// The replicas that agree, this one included.
    votes: Vec<(NodeId, Status)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Asks whether the replicas would vote. It changes nothing on any disk.
    Poll,
    /// Stores the candidate's promise of its new ballot.
    OwnPromise,
    /// Asks the other replicas to promise the ballot.
    Prepare,
    /// Asks the same replicas once more. With more than three replicas, one may have promised, lost its disk, and been
    /// filled by the old leader before the last one promised.
    Recheck,
    /// Restores the undo records, some in each operation.
    Revert,
    /// Stores that the winner is complete under its ballot.
    Lead,
}

impl Campaign {
    pub fn is_candidate(&self) -> bool {
        self.election.as_ref().is_some_and(|election| election.phase != Phase::Poll)
    }

    pub fn cancel(&mut self) {
        self.election = None;
        self.due = None;
    }

    pub fn start_over(&mut self) {
        self.cancel();
        self.failures = 0;
    }

    /// Another replica has promised this ballot. A seal is of the next epoch, and does not count.
    pub fn note_promise(&mut self, ballot: Ballot, epoch: u64) {
        if ballot.epoch <= epoch {
            self.highest = self.highest.max(ballot);
        }
    }

    fn fail(&mut self, node: &mut Node) {
        self.election = None;
        self.due = Some(node.now + node.jitter(BACKOFF_US << self.failures.min(BACKOFF_DOUBLINGS_MAX)));
        self.failures = self.failures.saturating_add(1);
    }
}

impl Replica {
    /// Whether this node takes part in elections under the ring of this epoch.
    fn elects_in(&self, epoch: u64, node: &Node) -> bool {
        epoch == self.group.epoch
            && self.group.is_present(node.me())
            && !self.is_sealed()
            && !node.is_absent(node.me())
            && node.now >= self.campaign.abstains_until
    }

    /// The working leader that this node is or follows.
    fn active_leader(&self, node: &Node) -> Option<NodeId> {
        self.backed_leader(node).filter(|leader| match &self.role {
            Role::Idle => false,
            Role::Leader(_) => true,
            Role::Follower(follower) => follower.leader == *leader,
        })
    }

    pub(super) fn on_poll(&mut self, from: NodeId, reply_id: u64, epoch: u64, node: &mut Node) {
        // A node that polls does not lead any more.
        self.trusted.take_if(|trust| trust.leader == from);
        if self.elects_in(epoch, node) {
            self.respond_with_status(reply_id, node)
        } else {
            node.respond(reply_id, ReplicationResponse::Refused)
        }
    }

    pub(super) fn on_prepare(&mut self, from: NodeId, reply_id: u64, ballot: Ballot, successor: bool, node: &mut Node) {
        if !self.elects_in(ballot.epoch, node) {
            return node.respond(reply_id, ReplicationResponse::Refused);
        }
        // A replica with a working leader supports only that leader's successor. It may repeat a promise, though.
        let has_other_leader = !successor && self.active_leader(node).is_some_and(|leader| leader != from);
        if ballot < self.promised || (has_other_leader && ballot > self.promised) {
            // The probe shows the candidate that this leader works.
            if let Role::Leader(leader) = &mut self.role {
                leader.probe_soon(from);
            }
            return self.respond_with_status(reply_id, node);
        }

        self.promise(ballot, node);
        self.trust(from, CANDIDATE_US + 2 * node.durable_after_us(), node);
        // The candidate gets its response when the promise is durable.
        node.submit(self.partition, TableOp::Promise(ballot), Waiter::Status { reply_id });
    }

    /// The leader, or a candidate with fewer writes, asks this replica to run. It does so without a poll.
    pub(super) fn on_take_over(&mut self, from: NodeId, reply_id: u64, above: Ballot, node: &mut Node) {
        let active = self.active_leader(node);
        let free = active.is_none_or(|leader| leader == from) && !self.campaign.is_candidate();
        if self.elects_in(self.group.epoch, node) && above >= self.promised && free {
            self.campaign.note_promise(above, self.group.epoch);
            self.promise_own_ballot(active.is_some(), node);
        }
        self.respond_with_status(reply_id, node);
    }

    pub(super) fn campaign_if_due(&mut self, node: &mut Node) {
        if let Some(election) = &self.campaign.election {
            // The disks may show how slow they are only during the phase.
            let timeout_us = if election.phase == Phase::Poll { POLL_US } else { PHASE_US + node.durable_after_us() };
            if node.now >= election.began + timeout_us {
                self.give_up(node);
            }
            return;
        }

        let could_win = || self.group.is_quorum(|replica| (!node.is_absent(replica)).then_some(Vote::Voter));
        if self.backed_leader(node).is_some() || !self.elects_in(self.group.epoch, node) || !could_win() {
            return self.campaign.cancel();
        }

        // The replicas run in the order of the preference list, so that they seldom compete.
        let ready = |replica: &NodeId| node.health(*replica) == Health::Ready && !node.avoids(*replica);
        let rank = self.group.present().filter(ready).take_while(|replica| *replica != node.me()).count();
        let due = *self.campaign.due.get_or_insert(node.now + rank as u64 * (STAGGER_US + node.durable_after_us()));
        if node.now >= due {
            self.ask_replicas(Phase::Poll, self.group.present().collect(), node);
        }
    }

    /// Begins a phase with this replica's own vote. Returns its id.
    fn enter(&mut self, phase: Phase, waits_for: Nodes, node: &mut Node) -> u64 {
        let id = node.next_id();
        let votes = vec![(node.me(), self.status(node))];
        self.campaign.election = Some(Election { id, phase, began: node.now, waits_for, votes });
        id
    }

    fn ask_replicas(&mut self, phase: Phase, mut replicas: Nodes, node: &mut Node) {
        replicas.retain(|replica| *replica != node.me() && !node.peers.is_down(*replica));
        let request = match phase {
            Phase::Poll => PartitionRequest::Poll { epoch: self.group.epoch },
            _ => PartitionRequest::Prepare { ballot: self.promised, successor: self.campaign.successor },
        };
        let election = self.enter(phase, replicas.clone(), node);
        for replica in replicas {
            node.call_replica(replica, self.partition, request.clone(), PendingRequest::Vote { election });
        }
        // This replica may be a quorum by itself.
        self.count_votes(node);
    }

    /// A ballot above all that this replica knows, which no other replica or disk can choose.
    fn next_ballot(&self, node: &Node) -> Ballot {
        let epoch = self.group.epoch;
        let highest = self.promised.max(self.campaign.highest);
        let highest_round = if highest.epoch == epoch { highest.number >> ROUND_SHIFT } else { 0 };
        // Rule 8: lost replicas have forgotten their promises. Writes from before the loss must not outrank later ones.
        let skipped_rounds = node.extent_of_losses.saturating_mul(ROUNDS_PER_LOSS).min(SKIPPED_ROUNDS_MAX);
        let round = skipped_rounds.max(highest_round) + 1;
        let rank = self.group.all.iter().filter(|replica| **replica < node.me()).count() as u64;
        Ballot { epoch, number: (round << ROUND_SHIFT) | (node.settings.nonce & NONCE_MASK) | rank }
    }

    /// The ballot is durable before any peer hears of it, so that it is not used again after a restart.
    fn promise_own_ballot(&mut self, successor: bool, node: &mut Node) {
        let ballot = self.next_ballot(node);
        self.promise(ballot, node);
        self.trusted = None;
        self.campaign.successor = successor;
        let election = self.enter(Phase::OwnPromise, Nodes::new(), node);
        node.submit(self.partition, TableOp::Promise(ballot), Waiter::Election { election });
    }

    pub(super) fn on_election_stored(&mut self, id: u64, detail: Option<Detail>, node: &mut Node) {
        let Some(election) = self.campaign.election.as_ref().filter(|election| election.id == id) else { return };
        if !matches!(detail, Some(Detail::Done | Detail::Reverted { .. })) {
            return self.campaign.fail(node);
        }
        match election.phase {
            Phase::Revert => {
                if let Some(Detail::Reverted { records: records @ 1.., .. }) = detail {
                    node.observe(self.partition, Event::Reverted(records));
                }
                self.take_office(matches!(detail, Some(Detail::Reverted { left: true, .. })), node);
            }
            Phase::Lead => self.become_leader(node),
            // Of the other phases, only `OwnPromise` waits for the store.
            _ => self.ask_replicas(Phase::Prepare, self.group.present().collect(), node),
        }
    }

    fn become_leader(&mut self, node: &mut Node) {
        assert_eq!(self.durable.complete, self.promised.at(0), "a leader's ballot begins with its own items");
        self.campaign.start_over();
        self.caught_up = true;
        self.role = Role::Leader(Box::new(Leader::new(self.partition, self.promised, &self.group, node)));
        node.observe(self.partition, Event::Elected(self.promised));
        self.lead(node);
    }

    pub(super) fn on_vote(&mut self, id: u64, from: NodeId, status: Option<Status>, node: &mut Node) {
        let Some(election) = self.campaign.election.as_mut().filter(|election| election.id == id) else { return };
        election.waits_for.retain(|replica| *replica != from);
        match (election.phase, status) {
            (Phase::Poll, Some(status)) if status.leader == Some(from) && !node.may_depose(from) => {
                // The responder leads, or is about to.
                self.trust(from, CANDIDATE_US, node);
                return self.campaign.fail(node);
            }
            (Phase::Poll, Some(Status { leader: Some(leader), .. })) if leader != node.me() => {
                self.reported = Some(Trust { leader, until: node.now + TRUST_US });
            }
            (Phase::Poll, Some(status)) if status.leader.is_none() => election.votes.push((from, status)),
            (Phase::Prepare | Phase::Recheck, Some(status)) if status.promised == self.promised => {
                election.votes.push((from, status));
            }
            _ => {}
        }
        self.count_votes(node);
    }

    /// Ends the phase if it has a quorum, or can't get one any more.
    fn count_votes(&mut self, node: &mut Node) {
        let Some(election) = &self.campaign.election else { return };
        let own = self.durable.complete;
        let vote = |replica| election.vote(replica, own);
        if !self.group.is_quorum(vote) {
            if election.waits_for.is_empty() {
                self.give_up(node);
            }
            return;
        }

        match election.phase {
            Phase::Poll => self.promise_own_ballot(false, node),
            // Rule 8: see `Phase::Recheck`.
            Phase::Prepare if self.group.all.len() > 3 => {
                self.ask_replicas(Phase::Recheck, election.votes.iter().map(|(replica, _)| *replica).collect(), node);
            }
            _ => {
                // After the loss of most disks, what this replica has copied may be all that is left of later writes.
                let has_all_chosen = self.group.is_sound_quorum(vote);
                if has_all_chosen {
                    self.lineage.note_parent(self.promised, own);
                }
                let reverts = has_all_chosen && self.durable.has_undo && self.durable.keeps_undo();
                self.take_office(reverts, node);
            }
        }
    }

    /// Gives the store the winner's next operation: it restores more undo records, or else begins to lead.
    fn take_office(&mut self, reverts: bool, node: &mut Node) {
        let ballot = self.promised;
        let incarnation = node.settings.incarnation;
        let (phase, op) = if reverts {
            (Phase::Revert, TableOp::Revert { ballot, quarantine: self.may_give_up_acknowledged(node) })
        } else {
            (Phase::Lead, TableOp::Lead { ballot, incarnation })
        };
        let election = self.enter(phase, Nodes::new(), node);
        node.submit(self.partition, op, Waiter::Election { election });
    }

    /// Ends a failed election, and asks a replica to run that could win with the same votes. A fit one goes first: the
    /// replica with the most writes is often the last leader, whose disk has failed.
    fn give_up(&mut self, node: &mut Node) {
        let Some(election) = self.campaign.election.take() else { return };
        self.campaign.fail(node);
        let could_win = |(_, status): &&(NodeId, Status)| {
            status.complete > self.durable.complete
                && self.group.is_quorum(|replica| election.vote(replica, status.complete))
        };
        let merit = |(replica, status): &&(NodeId, Status)| (node.health(*replica) == Health::Ready, status.complete);
        if let Some((best, _)) = election.votes.iter().filter(could_win).max_by_key(merit) {
            self.ask_to_take_over(*best, node);
            node.observe(self.partition, Event::Referred);
        }
    }

    pub(super) fn ask_to_take_over(&mut self, replica: NodeId, node: &mut Node) {
        self.trust(replica, CANDIDATE_US + node.durable_after_us(), node);
        node.call_replica(
            replica,
            self.partition,
            PartitionRequest::TakeOver(self.promised.max(self.campaign.highest)),
            PendingRequest::Nothing,
        );
    }
}

impl Election {
    /// A replica's vote for a candidate that is complete up to here. A replica that has more does not count (rule 1).
    fn vote(&self, replica: NodeId, complete: LogPosition) -> Option<Vote> {
        let (_, status) = self.votes.iter().find(|(voter, _)| *voter == replica)?;
        (status.complete <= complete).then(|| Vote::of(status))
    }
}
