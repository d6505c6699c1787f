//! Ends a leadership: by a transfer to another replica (TABLES.md, "Replication", rules 10 and 15), by a ring change
//! (rule 9), or because no quorum supports it any more.
//!
//! A planned end first lets the writes under way be chosen. New requests wait at their coordinators meanwhile, so no
//! client gets an error.
//!
//! In a ring change the new replicas follow as learners. When they have the last write, the old replicas *seal*: they
//! promise a ballot of the next epoch. No leader of this epoch can then have a write chosen, and the epoch may switch.

use dynamo_item::Ballot;
use dynamo_maintenance::TableReport;
use dynamo_ring::NodeId;
use dynamo_store::tables::TableOp;

use super::{Replica, Role, leader::Leader, progress::Seal};
use crate::{
    Event,
    message::{Health, PartitionRequest, ReplicationResponse},
    node::{Node, PendingRequest, Waiter},
};

/// A leader that no quorum accepts for this long steps down, so that it keeps no other replica from being elected.
const UNSUPPORTED_US: u64 = 1_500_000;
/// How long a planned end waits for the writes under way.
const DRAIN_US: u64 = 1_000_000;
/// A fit leader leads at least this long before it makes room for a preferred replica.
const TENURE_US: u64 = 2_000_000;
/// It does not make room while operations take longer than this to become durable. Requests wait for an election, which
/// has four such steps.
const MAKES_ROOM_BELOW_US: u64 = 600_000;
/// How long a leader that has stepped down because of damaged records leaves elections to the other replicas.
const ABSTAIN_US: u64 = 6_000_000;

/// A planned end of a leadership. The leader begins no requests meanwhile.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    /// Waits until the successor has the last write. At `until` the leader gives the transfer up, and goes on.
    Transfer { to: NodeId, until: u64 },
    /// A replica has promised a higher ballot, and can follow only after another election.
    Outbid { until: u64 },
    /// Waits until the next replicas have the last write, and have answered this round. An earlier response is not
    /// enough: a learner deletes its items when it hears late that an earlier change was cancelled.
    Moving { round: u64 },
    /// Waits until a quorum of the old replicas has sealed, this one among them.
    Sealing { durable_here: bool },
}

impl Leader {
    /// The replica that should lead instead. For a fit leader, that is only one before it in the preference list, and
    /// none that it avoids.
    pub fn successor(&self, unfit: bool, node: &Node) -> Option<NodeId> {
        let can_lead = |replica: &NodeId| {
            self.other(*replica).is_some_and(|progress| progress.in_sync) && node.health(*replica) == Health::Ready
        };
        let replicas = self.group.present().take_while(|replica| unfit || *replica != node.me()).filter(can_lead);
        replicas.min_by_key(|replica| node.avoids(*replica)).filter(|replica| unfit || !node.avoids(*replica))
    }

    fn has_last_write(&self, replica: NodeId, node: &Node) -> bool {
        match self.other(replica) {
            Some(other) => other.in_sync && other.acked == Some(self.last),
            None => replica == node.me() && self.durable == self.last,
        }
    }

    /// Whether the replicas of the next ring have caught up, so that the handover can begin.
    fn can_move(&self, node: &Node) -> bool {
        self.group
            .next_replicas_have(|next| next == node.me() || self.other(next).is_some_and(|progress| progress.in_sync))
    }

    /// Whether they have confirmed in this round that they have the last write.
    fn has_moved(&self, round: u64, node: &Node) -> bool {
        let answered = |next| self.other(next).is_none_or(|progress| progress.confirmed_round >= round);
        self.group.next_replicas_have(|next| answered(next) && self.has_last_write(next, node))
    }

    /// Whether too few replicas have caught up with this leader, and the others could elect one among themselves.
    fn is_in_the_way(&self, node: &Node) -> bool {
        node.now >= self.settled_at + TENURE_US
            && !self.has_majority(|other| other.in_sync)
            && self.group.is_sound_quorum(|replica| self.other(replica)?.vote(self.ballot))
    }

    /// Whether a replica has promised a higher ballot. A seal is of the next epoch, and does not count.
    fn is_outbid(&self, epoch: u64) -> bool {
        let mut promises = self.others.iter().filter_map(|other| other.status).map(|status| status.promised);
        promises.any(|promised| promised > self.ballot && promised.epoch <= epoch)
    }

    fn ask_for_seals(&mut self, node: &mut Node) {
        let ballot = self.ballot;
        let epoch = self.group.epoch;
        for other in &mut self.others {
            if other.seal == Seal::NotAsked && self.group.is_present(other.node) && !node.peers.is_down(other.node) {
                other.seal = Seal::Asked;
                node.call_replica(
                    other.node,
                    self.partition,
                    PartitionRequest::Seal { ballot, epoch },
                    PendingRequest::Seal { ballot },
                );
            }
        }
    }
}

impl Replica {
    /// Decides at each tick whether the leadership should end.
    pub(super) fn review_leadership(&mut self, node: &mut Node) {
        let Role::Leader(leader) = &mut self.role else { return };
        leader.requests.expire(node);
        leader.expire_recalls(node);
        leader.overdue = leader.round;

        // A leader that has begun to seal can't go back.
        if let Some(Ending::Sealing { .. }) = leader.ending {
            return leader.ask_for_seals(node);
        }

        if leader.has_quorum(node, |other| other.vote(leader.ballot)) {
            leader.supported_at = node.now;
        }
        if node.now >= leader.supported_at + UNSUPPORTED_US || !node.verified {
            return self.resign(node);
        }
        // No replica can copy a damaged record, so none may ever be able to take over.
        if !self.damaged.is_empty() && leader.is_in_the_way(node) {
            self.campaign.abstains_until = node.now + ABSTAIN_US;
            return self.resign(node);
        }

        let outbid = leader.is_outbid(self.group.epoch);
        let unfit = node.health(node.me()) != Health::Ready || !self.damaged.is_empty();
        let until = node.now + DRAIN_US + node.durable_after_us();
        let makes_room = node.now >= leader.settled_at + TENURE_US && node.durable_after_us() < MAKES_ROOM_BELOW_US;
        let moves = node.sealing && leader.can_move(node);
        // An ending under way goes on until its time is up. Otherwise the most urgent reason comes first.
        leader.ending = match leader.ending {
            Some(Ending::Outbid { until }) if node.now >= until => return self.resign(node),
            Some(Ending::Transfer { until, .. }) if node.now >= until => {
                leader.settled_at = node.now;
                None
            }
            Some(Ending::Outbid { .. } | Ending::Transfer { .. }) => leader.ending,
            _ if outbid => Some(Ending::Outbid { until }),
            Some(Ending::Moving { .. }) if moves => leader.ending,
            _ if moves => {
                leader.round += 1;
                Some(Ending::Moving { round: leader.round })
            }
            _ if unfit || makes_room => leader.successor(unfit, node).map(|to| Ending::Transfer { to, until }),
            _ => None,
        };
    }

    /// Takes the next step of a planned end, once no write is under way.
    pub(super) fn advance_ending(&mut self, node: &mut Node) {
        let Role::Leader(leader) = &mut self.role else { return };
        if leader.ending.is_none() || leader.requests.has_writes() {
            return;
        }
        match leader.ending {
            Some(Ending::Transfer { to, .. }) if leader.has_last_write(to, node) => {
                self.resign(node);
                self.ask_to_take_over(to, node);
                node.observe(self.partition, Event::Transferred);
            }
            Some(Ending::Outbid { .. }) => self.resign(node),
            Some(Ending::Moving { round }) if leader.has_moved(round, node) => {
                leader.ending = Some(Ending::Sealing { durable_here: false });
                leader.ask_for_seals(node);
                self.promised = Ballot::seal(self.group.epoch);
                node.submit(self.partition, TableOp::Promise(self.promised), Waiter::Seal { ballot: leader.ballot });
            }
            Some(Ending::Sealing { durable_here: true }) if leader.has_quorum(node, |other| other.seal.vote()) => {
                self.handed_over = Some(self.group.epoch);
                self.resign(node);
                node.observe(self.partition, Event::HandedOver);
            }
            _ => {}
        }
    }

    pub(super) fn on_own_seal(&mut self, ballot: Ballot, done: bool, node: &mut Node) {
        let Some(leader) = self.leading(ballot) else { return };
        leader.ending = Some(Ending::Sealing { durable_here: done });
        if done { self.lead(node) } else { self.resign(node) }
    }

    /// Seals for a leader. A replica that has sealed for another leader refuses: that leader may have had more writes.
    pub(super) fn on_seal(&mut self, reply_id: u64, ballot: Ballot, epoch: u64, node: &mut Node) {
        if epoch != self.group.epoch || (self.promised > ballot && self.sealed_for != Some(ballot)) {
            return node.respond(reply_id, ReplicationResponse::Refused);
        }
        self.promise(Ballot::seal(epoch), node);
        self.sealed_for = Some(ballot);
        self.trusted = None;
        node.submit(self.partition, TableOp::Promise(self.promised), Waiter::Status { reply_id });
    }

    /// Adds this partition to the node's report on the present step of a ring change.
    pub fn report(&self, report: &mut TableReport, node: &Node) {
        report.sealed |= self.is_sealed() && self.group.is_present(node.me());
        let handed_over = self.handed_over == Some(self.group.epoch);
        if handed_over {
            report.handed_over.push(self.partition);
        }
        if handed_over || matches!(&self.role, Role::Leader(leader) if leader.can_move(node)) {
            report.caught_up.push(self.partition);
        }
    }
}
