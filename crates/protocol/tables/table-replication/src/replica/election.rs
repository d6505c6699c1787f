//! Elects a partition's leader.
//!
//! A candidate polls the replicas, promises a new ballot itself, and asks the others to promise it. It counts only
//! replicas that have no more writes than it has. A quorum of these shows that it has every chosen write, so it leads
//! with its own items. If another replica has more, the candidate asks that one to run instead.
//!
//! A winner that was catching up first returns to its last complete state, so that it leads with no half write.

use dynamo_item::{Ballot, LogPosition};
use dynamo_ring::NodeId;
use dynamo_store::tables::{Detail, TableOp};

use super::{Replica, Role, leader::Leader};
use crate::{
    Event,
    message::{Health, PartitionRequest, ReplicationResponse, Status},
    node::{Node, PendingRequest, Waiter},
    replica_group::Nodes,
};

/// How long a replica leaves the election to each working replica before it in the preference list.
const STAGGER_US: u64 = 300_000;
/// The first pause after a failed election. It doubles four times.
const BACKOFF_US: u64 = 30_000;
const POLL_US: u64 = 1_000_000;
/// The time for a phase that waits for disks.
const PHASE_US: u64 = 3_000_000;
/// How long a replica leaves the partition to a candidate.
pub(super) const CANDIDATE_US: u64 = 1_000_000;
/// The rounds that ballots skip for each partition of each lost disk.
const ROUNDS_PER_LOSS: u64 = 1024;

#[derive(Default)]
pub(super) struct Campaign {
    election: Option<Election>,
    due: Option<u64>,
    failures: u32,
    /// The highest ballot that another replica has promised.
    highest: Ballot,
    /// Whether the last leader has stepped down for this replica's present election.
    successor: bool,
    /// Until then this replica leaves elections to the others.
    pub abstains_until: u64,
}

struct Election {
    id: u64,
    phase: Phase,
    until: u64,
    waits_for: Nodes,
    /// The replicas that agree, this one included.
    votes: Vec<(NodeId, Status)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Poll,
    OwnPromise,
    Prepare,
    /// Asks the same replicas once more. With more than three replicas, one may have promised, lost its disk, and been
    /// filled by the old leader before the last one promised.
    Recheck,
    /// Restores the undo records, some in each operation.
    Revert,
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

    pub fn saw(&mut self, ballot: Ballot, epoch: u64) {
        if ballot.epoch <= epoch {
            self.highest = self.highest.max(ballot);
        }
    }

    fn fail(&mut self, node: &mut Node) {
        self.election = None;
        self.due = Some(node.now + node.jitter(BACKOFF_US << self.failures.min(4)));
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
        self.leader(node).filter(|leader| match &self.role {
            Role::Idle => false,
            Role::Leader(_) => true,
            Role::Follower(follower) => follower.leader == *leader,
        })
    }

    pub(super) fn on_poll(&mut self, from: NodeId, reply_id: u64, epoch: u64, node: &mut Node) {
        self.trusted = self.trusted.filter(|(leader, _)| *leader != from);
        if self.elects_in(epoch, node) {
            self.answer_status(reply_id, node)
        } else {
            node.answer(reply_id, ReplicationResponse::Refused)
        }
    }

    pub(super) fn on_prepare(&mut self, from: NodeId, reply_id: u64, ballot: Ballot, successor: bool, node: &mut Node) {
        if !self.elects_in(ballot.epoch, node) {
            return node.answer(reply_id, ReplicationResponse::Refused);
        }
        let taken = !successor && self.active_leader(node).is_some_and(|leader| leader != from);
        if ballot < self.promised || (taken && ballot > self.promised) {
            if let Role::Leader(leader) = &mut self.role {
                leader.probe_soon(from);
            }
            return self.answer_status(reply_id, node);
        }
        self.promise(ballot, node);
        self.trusted = Some((from, node.now + CANDIDATE_US));
        node.submit(self.partition, TableOp::Promise(ballot), Waiter::Status { reply_id });
    }

    pub(super) fn on_take_over(&mut self, from: NodeId, reply_id: u64, above: Ballot, node: &mut Node) {
        let active = self.active_leader(node);
        let free = active.is_none_or(|leader| leader == from) && !self.campaign.is_candidate();
        if self.elects_in(self.group.epoch, node) && above >= self.promised && free {
            self.campaign.saw(above, self.group.epoch);
            self.promise_own_ballot(active.is_some(), node);
        }
        self.answer_status(reply_id, node);
    }

    pub(super) fn campaign_if_due(&mut self, node: &mut Node) {
        if let Some(election) = &self.campaign.election {
            if node.now >= election.until {
                self.give_up(node);
            }
            return;
        }
        let could_win = || self.group.is_quorum(|replica| (!node.is_absent(replica)).then_some(true));
        if self.leader(node).is_some() || !self.elects_in(self.group.epoch, node) || !could_win() {
            return self.campaign.cancel();
        }
        let ready = |replica: &NodeId| node.health(*replica) == Health::Ready;
        let rank = self.group.present().filter(ready).take_while(|replica| *replica != node.me()).count();
        if node.now >= *self.campaign.due.get_or_insert(node.now + rank as u64 * STAGGER_US) {
            self.ask_replicas(Phase::Poll, self.group.present().collect(), node);
        }
    }

    fn enter(&mut self, phase: Phase, waits_for: Nodes, node: &mut Node) -> u64 {
        let id = node.fresh();
        let until = node.now + if phase == Phase::Poll { POLL_US } else { PHASE_US };
        let votes = vec![(node.me(), self.status(node))];
        self.campaign.election = Some(Election { id, phase, until, waits_for, votes });
        id
    }

    fn ask_replicas(&mut self, phase: Phase, mut replicas: Nodes, node: &mut Node) {
        replicas.retain(|replica| *replica != node.me() && !node.peers.is_down(*replica));
        let request = match phase {
            Phase::Poll => PartitionRequest::Poll { epoch: self.group.epoch },
            _ => PartitionRequest::Prepare { ballot: self.promised, successor: self.campaign.successor },
        };
        let election = self.enter(phase, replicas.clone(), node);
        replicas
            .into_iter()
            .for_each(|replica| node.ask(replica, self.partition, request.clone(), PendingRequest::Vote { election }));
        self.count_votes(node);
    }

    /// The ballot is durable before any peer hears of it, so that it is not used again after a restart.
    fn promise_own_ballot(&mut self, successor: bool, node: &mut Node) {
        let epoch = self.group.epoch;
        let highest = self.promised.max(self.campaign.highest);
        // Lost replicas have forgotten their promises. Writes from before the loss must not outrank later ones.
        let skipped = node.extent_of_losses.saturating_mul(ROUNDS_PER_LOSS).min(1 << 30);
        let round = skipped.max(if highest.epoch == epoch { highest.number >> 32 } else { 0 }) + 1;
        // The low bits tell the replicas apart, and the disks that one replica had.
        let replica = self.group.all.iter().filter(|replica| **replica < node.me()).count() as u64;
        let ballot = Ballot { epoch, number: round << 32 | node.settings.nonce & 0xffff_fff0 | replica };
        self.promise(ballot, node);
        self.trusted = None;
        self.campaign.successor = successor;
        let election = self.enter(Phase::OwnPromise, Nodes::new(), node);
        node.submit(self.partition, TableOp::Promise(ballot), Waiter::Election { election });
    }

    pub(super) fn on_election_stored(&mut self, id: u64, detail: Option<Detail>, node: &mut Node) {
        let done = matches!(detail, Some(Detail::Done | Detail::Reverted { .. }));
        match self.campaign.election.as_ref().filter(|election| election.id == id).map(|election| election.phase) {
            None => {}
            Some(_) if !done => self.campaign.fail(node),
            Some(Phase::Revert) => {
                if let Some(Detail::Reverted { records: records @ 1.., .. }) = detail {
                    node.observe(self.partition, Event::Reverted(records));
                }
                self.take_office(matches!(detail, Some(Detail::Reverted { left: true, .. })), node);
            }
            Some(Phase::Lead) => {
                assert_eq!(self.durable.0.complete, self.promised.at(0), "a leader's ballot begins with its own items");
                self.campaign.start_over();
                self.caught_up = true;
                self.role = Role::Leader(Box::new(Leader::new(self.partition, self.promised, &self.group, node)));
                node.observe(self.partition, Event::Elected(self.promised));
                self.lead(node);
            }
            Some(_) => self.ask_replicas(Phase::Prepare, self.group.present().collect(), node),
        }
    }

    pub(super) fn on_vote(&mut self, id: u64, from: NodeId, status: Option<Status>, node: &mut Node) {
        let Some(election) = self.campaign.election.as_mut().filter(|election| election.id == id) else { return };
        election.waits_for.retain(|replica| *replica != from);
        match (election.phase, status) {
            (Phase::Poll, Some(status)) if status.leader == Some(from) => {
                self.trusted = Some((from, node.now + CANDIDATE_US));
                return self.campaign.fail(node);
            }
            (Phase::Poll, Some(status)) if status.leader.is_none() => election.votes.push((from, status)),
            (Phase::Prepare | Phase::Recheck, Some(status)) if status.promised == self.promised => {
                election.votes.push((from, status));
            }
            _ => {}
        }
        self.count_votes(node);
    }

    fn count_votes(&mut self, node: &mut Node) {
        let Some(election) = &self.campaign.election else { return };
        let own = self.durable.0.complete;
        let vote = |replica| election.vote(replica, own);
        if !self.group.is_quorum(vote) {
            if election.waits_for.is_empty() {
                self.give_up(node);
            }
            return;
        }
        match election.phase {
            Phase::Poll => self.promise_own_ballot(false, node),
            Phase::Prepare if self.group.all.len() > 3 => {
                self.ask_replicas(Phase::Recheck, election.votes.iter().map(|(replica, _)| *replica).collect(), node);
            }
            _ => {
                // After the loss of most disks, what this replica has copied may be all that is left of later writes.
                let has_all_chosen = self.group.is_sound_quorum(vote);
                if has_all_chosen {
                    self.lineage.note_parent(self.promised, own);
                }
                self.take_office(has_all_chosen && self.durable.0.has_undo && self.durable.0.keeps_undo(), node);
            }
        }
    }

    /// Gives the store the winner's next operation.
    fn take_office(&mut self, reverts: bool, node: &mut Node) {
        let ballot = self.promised;
        let incarnation = node.settings.incarnation;
        let (phase, op) = match reverts {
            true => (Phase::Revert, TableOp::Revert { ballot, quarantine: self.may_give_up_acknowledged(node) }),
            false => (Phase::Lead, TableOp::Lead { ballot, incarnation }),
        };
        let election = self.enter(phase, Nodes::new(), node);
        node.submit(self.partition, op, Waiter::Election { election });
    }

    /// Asks a replica to run that could win with the same votes. A fit one goes first: the replica with the most writes
    /// is often the last leader, whose disk has failed.
    fn give_up(&mut self, node: &mut Node) {
        let Some(election) = self.campaign.election.take() else { return };
        self.campaign.fail(node);
        let could_win = |(_, status): &&(NodeId, Status)| {
            status.complete > self.durable.0.complete
                && self.group.is_quorum(|replica| election.vote(replica, status.complete))
        };
        let merit = |(replica, status): &&(NodeId, Status)| (node.health(*replica) == Health::Ready, status.complete);
        if let Some((best, _)) = election.votes.iter().filter(could_win).max_by_key(merit) {
            self.ask_to_take_over(*best, node);
            node.observe(self.partition, Event::Referred);
        }
    }

    pub(super) fn ask_to_take_over(&mut self, replica: NodeId, node: &mut Node) {
        self.trusted = Some((replica, node.now + CANDIDATE_US));
        node.ask(
            replica,
            self.partition,
            PartitionRequest::TakeOver(self.promised.max(self.campaign.highest)),
            PendingRequest::Nothing,
        );
    }
}

impl Election {
    /// `Some` if the replica counts for a candidate with these writes: whether it is a voter.
    fn vote(&self, replica: NodeId, complete: LogPosition) -> Option<bool> {
        let (_, status) = self.votes.iter().find(|(voter, _)| *voter == replica)?;
        (status.complete <= complete).then_some(status.blank.is_none())
    }
}
