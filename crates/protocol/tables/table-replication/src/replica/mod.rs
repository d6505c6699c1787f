//! This node's part in the tables of one partition.
//!
//! ```text
//! idle --election--> leader --handover, or a higher ballot--> idle
//! idle --Follow--> follower that catches up --> follower --a gap, or a higher ballot--> idle
//! ```
//!
//! This file has the state that all roles share, and passes events to the role that they concern.

mod catch_up;
mod election;
mod follower;
mod handover;
mod invariants;
mod leader;
mod progress;
mod requests;
mod retries;
mod source;

use std::collections::BTreeSet;

use dynamo_item::{Ballot, Leadership, LogPosition};
use dynamo_ring::NodeId;
use dynamo_store::{
    StoreError,
    tables::{Detail, ReplicaState, ScrubFrom, TableOp, TableOutcome, TableRead},
};

use self::{election::Campaign, follower::Follower, leader::Leader};
use crate::{
    Event, Summary,
    lineage::Lineage,
    message::{Health, PartitionRequest, ReplicationResponse, Status},
    node::{Node, PendingRequest, Sought, Waiter},
    replica_group::{ReplicaGroup, same_nodes},
};

/// How long a replica relies on a leader that sends nothing about this partition.
const TRUST_US: u64 = 3_000_000;
/// A follower can miss a write at each change of its leader. It counts as lagging only if catching up takes this long.
const CATCH_UP_GRACE_US: u64 = 2_000_000;

enum Role {
    Idle,
    Leader(Box<Leader>),
    Follower(Box<Follower>),
}

pub(crate) struct Replica {
    partition: u16,
    group: ReplicaGroup,
    role: Role,
    campaign: Campaign,
    lineage: Lineage,
    /// It rises when a promise is given to the store, so it may be ahead of the disk.
    promised: Ballot,
    /// What is durable, and the I/O id of the operation that said so.
    durable: (ReplicaState, u64),
    /// The other node that leads or is about to, and until when that is believed.
    trusted: Option<(NodeId, u64)>,
    /// All writes up to here are chosen and are here. No item is newer than the store's last applied write.
    readable: Option<LogPosition>,
    /// Changes whenever items may be replaced by a comparison, or deleted with the partition.
    session: u64,
    /// Whether the replica has caught up since its start, and since it last missed writes.
    caught_up: bool,
    /// The last tick at which it was caught up. `None`: it has not been since its start.
    caught_up_at: Option<u64>,
    /// The leaves in which records are damaged.
    damaged: BTreeSet<u32>,
    /// The ballot of the leader for which this replica has sealed.
    sealed_for: Option<Ballot>,
    /// The epoch in which this replica has handed the partition over.
    handed_over: Option<u64>,
    /// Whether the store has an operation of [`Replica::tidy`].
    tidying: bool,
    /// Whether this run has looked for the first handed-off item.
    has_found_handed_off: bool,
    /// Whether the disk had no room for a copy since the replica last caught up.
    lacked_room: bool,
}

/// Whether an operation did what it was asked to.
fn is_done(result: &Result<TableOutcome, StoreError>) -> bool {
    matches!(result, Ok(TableOutcome { detail: Detail::Done, .. }))
}

impl Replica {
    pub fn new(partition: u16, state: ReplicaState) -> Replica {
        Replica {
            partition,
            group: ReplicaGroup::default(),
            role: Role::Idle,
            campaign: Campaign::default(),
            lineage: Lineage::default(),
            promised: state.promised,
            durable: (state, 0),
            trusted: None,
            readable: None,
            session: 0,
            caught_up: false,
            caught_up_at: None,
            damaged: BTreeSet::new(),
            sealed_for: None,
            handed_over: None,
            tidying: false,
            has_found_handed_off: false,
            lacked_room: false,
        }
    }

    /// Goes by another ring configuration. A leader stays if the partition's replicas do.
    pub fn adopt(&mut self, group: ReplicaGroup, node: &mut Node) {
        let switched = group.epoch != self.group.epoch;
        let over = !same_nodes(&group.all, &self.group.all) || (switched && self.is_sealed());
        self.group = group;
        if over || !self.takes_part(node.me()) {
            self.resign(node);
            self.trusted = None;
        }
        self.campaign.start_over();
        if let Role::Leader(leader) = &mut self.role {
            leader.adopt(&self.group, node);
        }
        if !self.group.keeps(node.me()) {
            self.readable = None;
            self.caught_up = false;
            self.session = node.fresh();
            self.caught_up_at = None;
        }
    }

    fn takes_part(&self, node: NodeId) -> bool {
        self.group.participants().any(|replica| replica == node)
    }

    /// Whether the replica waits for the next epoch.
    fn is_sealed(&self) -> bool {
        self.promised.epoch > self.group.epoch
    }

    /// Whether the disk remembers all promises and writes that it has confirmed.
    pub fn is_voter(&self, node: &Node) -> bool {
        self.durable.0.incarnation == Some(node.settings.incarnation)
    }

    pub fn is_blank_replica(&self, node: &Node) -> bool {
        self.group.is_present(node.me()) && !self.is_voter(node)
    }

    /// Whether the items that catching up replaces may have been acknowledged. An old copy of another replica's disk
    /// could have helped to elect a leader that lacks them.
    fn may_give_up_acknowledged(&self, node: &Node) -> bool {
        let doubted =
            |replica: &NodeId| *replica != node.me() && (node.doubted.contains(replica) || node.is_absent(*replica));
        let reported = node.loss.as_ref().is_some_and(|loss| loss.partitions.contains(&self.partition));
        self.is_voter(node) && (reported || node.had_loss || self.group.all.iter().any(doubted))
    }

    pub fn promise_as_voter(&self, node: &Node) -> Option<Ballot> {
        (node.verified && self.is_voter(node) && self.group.is_present(node.me())).then_some(self.promised)
    }

    /// The node that this one takes for a working leader, or for a candidate that is about to win.
    pub fn leader(&self, node: &Node) -> Option<NodeId> {
        let leader = match self.trusted {
            _ if matches!(self.role, Role::Leader(_)) || self.campaign.is_candidate() => node.me(),
            Some((leader, until)) if node.now < until && self.group.is_present(leader) => leader,
            _ => return None,
        };
        Some(leader).filter(|leader| !node.is_absent(*leader))
    }

    /// Set from when this node serves as the leader.
    pub fn leadership(&self) -> Option<Leadership> {
        let Role::Leader(leader) = &self.role else { return None };
        Some(Leadership { partition: self.partition, chosen: leader.chosen_position()? })
    }

    /// Whether the replica gets all writes as they are made.
    pub fn is_up_to_date(&self) -> bool {
        self.caught_up && !matches!(self.role, Role::Idle)
    }

    /// The same, and it has heard from its leader of late. A follower that is cut off does not know what it misses.
    pub fn is_in_touch(&self, node: &Node) -> bool {
        self.is_up_to_date() && !self.campaign.is_candidate() && self.leader(node).is_some()
    }

    fn status(&self, node: &Node) -> Status {
        Status {
            promised: self.promised,
            complete: self.durable.0.complete,
            blank: (!self.is_voter(node)).then_some(node.settings.nonce),
            following: matches!(self.role, Role::Follower(_)),
            catching_up: node.fitness.exhausted
                || matches!(&self.role, Role::Follower(follower) if follower.catch_up.is_some()),
            leader: self.leader(node),
        }
    }

    fn answer_status(&self, reply_id: u64, node: &mut Node) {
        node.answer(reply_id, ReplicationResponse::Status(self.status(node)));
    }

    /// Refuses lower ballots from now on. The caller gives the promise to the store.
    fn promise(&mut self, ballot: Ballot, node: &mut Node) {
        if ballot > self.promised {
            self.promised = ballot;
            self.sealed_for = None;
            self.resign(node);
            self.campaign.cancel();
        }
    }

    /// Stops leading or following.
    fn resign(&mut self, node: &mut Node) {
        if let Role::Leader(leader) = std::mem::replace(&mut self.role, Role::Idle) {
            leader.end(node);
            node.observe(self.partition, Event::SteppedDown);
        }
    }

    fn leading(&mut self, ballot: Ballot) -> Option<&mut Leader> {
        match &mut self.role {
            Role::Leader(leader) if leader.ballot == ballot => Some(leader),
            _ => None,
        }
    }

    pub fn on_request(&mut self, from: NodeId, reply_id: u64, request: PartitionRequest, node: &mut Node) {
        // A node that was declared lost may still run, and believe that it leads.
        if !self.takes_part(node.me()) || !self.takes_part(from) {
            return node.answer(reply_id, ReplicationResponse::Refused);
        }
        match request {
            PartitionRequest::Poll { epoch } => self.on_poll(from, reply_id, epoch, node),
            PartitionRequest::Prepare { ballot, successor } => self.on_prepare(from, reply_id, ballot, successor, node),
            PartitionRequest::TakeOver(above) => self.on_take_over(from, reply_id, above, node),
            PartitionRequest::Probe { ballot, chosen, urgent } => {
                self.hear_leader(from, ballot, chosen, node);
                self.set_urgent(ballot, urgent, node);
                self.answer_status(reply_id, node);
            }
            PartitionRequest::Follow { from: position, vouched, urgent } => {
                self.hear_leader(from, position.ballot, None, node);
                self.on_follow(from, reply_id, position, vouched, node);
                self.set_urgent(position.ballot, urgent, node);
            }
            PartitionRequest::Append { position, chosen, changes } => {
                self.hear_leader(from, position.ballot, chosen, node);
                self.on_append(reply_id, position, changes, node);
            }
            PartitionRequest::AppendOnce { idempotency_record: record, chosen, changes } => {
                node.idempotency_records.keep(&record, node.now);
                self.hear_leader(from, record.position.ballot, chosen, node);
                self.on_append(reply_id, record.position, changes, node);
            }
            PartitionRequest::Recall { id } => self.on_recall(reply_id, id, node),
            PartitionRequest::Outline { ballot, root } => {
                let sought = Sought::Outline { unless_root: root };
                node.read(self.partition, TableRead::Leaves, Waiter::Source { ballot, reply_id, sought });
            }
            PartitionRequest::History { ballot, leaves, cursor } => {
                self.read_for_follower(ballot, reply_id, TableRead::History { leaves, cursor }, node);
            }
            PartitionRequest::Fetch { ballot, storage_keys } => {
                self.read_for_follower(ballot, reply_id, TableRead::Fetch(storage_keys), node)
            }
            PartitionRequest::Compare { ballot, chunk } => {
                self.read_for_follower(ballot, reply_id, TableRead::Compare(chunk), node)
            }
            PartitionRequest::CaughtUp => {
                if let Role::Leader(leader) = &mut self.role {
                    leader.probe_soon(from);
                }
                self.answer_status(reply_id, node);
                self.lead(node);
            }
            PartitionRequest::Seal { ballot, epoch } => self.on_seal(reply_id, ballot, epoch, node),
        }
    }

    pub fn on_response(
        &mut self,
        from: NodeId,
        pending: PendingRequest,
        response: Option<ReplicationResponse>,
        node: &mut Node,
    ) {
        let status = if let Some(ReplicationResponse::Status(status)) = response { Some(status) } else { None };
        if let Some(status) = &status {
            self.campaign.saw(status.promised, self.group.epoch);
        }
        match pending {
            PendingRequest::Vote { election } => self.on_vote(election, from, status, node),
            PendingRequest::CatchUp { session } => self.on_source_response(session, response, node),
            PendingRequest::Stream { ballot, .. }
            | PendingRequest::Probe { ballot, .. }
            | PendingRequest::Seal { ballot } => {
                if let Some(leader) = self.leading(ballot) {
                    leader.on_response(from, pending, status, node);
                }
                self.lead(node);
            }
            PendingRequest::Recall { ballot, id } => self.on_recalled(ballot, id, response),
            PendingRequest::Ping
            | PendingRequest::Forward { .. }
            | PendingRequest::Emptiness { .. }
            | PendingRequest::Nothing => {}
        }
    }

    /// An operation is durable, with all before it. The results of operations may come in any order.
    pub fn on_durable(&mut self, io_id: u64, state: ReplicaState) {
        if io_id > self.durable.1 {
            self.durable = (state, io_id);
        }
    }

    pub fn on_stored(&mut self, waiter: Waiter, result: Result<TableOutcome, StoreError>, node: &mut Node) {
        match result.as_ref().map(|outcome| &outcome.detail) {
            Ok(Detail::Damaged(leaf)) => self.on_damage(*leaf, node),
            Ok(Detail::Scrubbed { damaged, .. }) => damaged.iter().for_each(|leaf| self.on_damage(*leaf, node)),
            Ok(Detail::Forgot { left: false }) => node.observe(self.partition, Event::Forgot),
            _ => {}
        }
        if let (Waiter::LeaderRead { ballot, .. } | Waiter::Source { ballot, .. }, Ok(read)) = (waiter, &result)
            && !read.state.leading
            && self.promised == ballot
            && self.leading(ballot).is_some()
        {
            // The engine was reopened, and serves this ballot no more. The leader's own seal is no such case.
            self.resign(node);
        }
        match waiter {
            Waiter::Election { election } => {
                self.on_election_stored(election, result.ok().map(|outcome| outcome.detail), node)
            }
            Waiter::Status { reply_id } if is_done(&result) => self.answer_status(reply_id, node),
            Waiter::Status { reply_id } => node.answer(reply_id, ReplicationResponse::Refused),
            Waiter::Write { ballot, unapplied } => self.on_write_stored(ballot, unapplied, result, node),
            Waiter::LeaderRead { ballot, reply_to, round } => {
                self.on_leader_read(ballot, reply_to, round, result, node)
            }
            Waiter::FollowerRead { session, reply_to } => self.on_follower_read(session, reply_to, result, node),
            Waiter::Source { ballot, reply_id, sought } => {
                let response = self.answer_for_follower(ballot, sought, result, node);
                node.answer(reply_id, response);
            }
            Waiter::Follow { session, reply_id } | Waiter::Append { session, reply_id } => {
                self.on_stream_stored(session, matches!(waiter, Waiter::Follow { .. }), is_done(&result), node);
                self.answer_status(reply_id, node);
            }
            Waiter::CatchUp { session } => self.on_catch_up_stored(session, result, node),
            Waiter::Seal { ballot } => self.on_own_seal(ballot, is_done(&result), node),
            Waiter::BeforeTidy | Waiter::Tidy => self.tidying = false,
            Waiter::Scrub | Waiter::Emptiness { .. } => {}
        }
    }

    /// A damaged record stays, so that it is never taken for a missing one. A follower catches up again, which replaces
    /// it. A leader first passes the leadership on.
    fn on_damage(&mut self, leaf: u32, node: &mut Node) {
        if self.damaged.insert(leaf) {
            node.observe(self.partition, Event::Damaged);
            self.stop_following();
        }
    }

    pub fn on_time(&mut self, node: &mut Node) {
        if self.caught_up {
            self.caught_up_at = Some(node.now);
        }
        // A leader that was down may have restarted, and leads no more then.
        self.trusted = self.trusted.filter(|(leader, _)| !node.peers.is_down(*leader));
        self.drop_orphaned_response(node);
        self.review_leadership(node);
        self.lead(node);
        self.campaign_if_due(node);
    }

    /// Whether the disk has items that this node need not keep. The next replicas had them before the epoch switched.
    fn is_handed_off(&self, node: &Node) -> bool {
        node.verified && !self.group.keeps(node.me()) && self.durable.0.applied != LogPosition::default()
    }

    /// Whether the disk has something to delete.
    pub fn is_untidy(&self, node: &Node) -> bool {
        self.is_handed_off(node) || self.durable.0.has_stale_undo()
    }

    /// Deletes some of the handed-off items, or else of the stale undo records.
    pub fn tidy(&mut self, node: &mut Node) {
        if std::mem::replace(&mut self.tidying, true) {
            return;
        }
        if !self.is_handed_off(node) {
            return node.submit(self.partition, TableOp::DiscardUndo, Waiter::Tidy);
        }
        if !std::mem::replace(&mut self.has_found_handed_off, true) {
            // An earlier run may have deleted millions. A read passes their markers without holding up the writes.
            let first = TableRead::Scrub { from: ScrubFrom::Start, bytes: 1024 };
            return node.read(self.partition, first, Waiter::BeforeTidy);
        }
        let state = ReplicaState { complete: LogPosition::default(), incarnation: None, ..self.durable.0 };
        self.durable = (state, node.fresh());
        self.damaged.clear();
        node.submit(self.partition, TableOp::Forget, Waiter::Tidy);
    }

    /// Whether this node sees that a replica may have missed writes.
    pub fn has_replica_behind(&self, node: &Node) -> bool {
        match &self.role {
            Role::Leader(leader) => leader.others.iter().any(|other| !other.in_sync),
            _ if !self.group.is_present(node.me()) => false,
            _ => !self.is_up_to_date() || self.group.present().any(|replica| node.health(replica) != Health::Ready),
        }
    }

    fn is_lagging(&self, node: &Node) -> bool {
        !self.caught_up && self.caught_up_at.is_none_or(|at| node.now >= at + CATCH_UP_GRACE_US)
    }

    pub fn summarize(&self, summary: &mut Summary, node: &Node) {
        if let Role::Leader(leader) = &self.role {
            summary.led.push(self.partition);
            summary.transferable += usize::from(leader.successor(true, node).is_some());
        }
        if let Role::Follower(follower) = &self.role {
            summary.bytes_to_compare += follower.catch_up.as_ref().map_or(0, |catch_up| catch_up.bytes_left);
            summary.arriving += usize::from(follower.catch_up.is_some() && !self.group.is_present(node.me()));
        }
        summary.untidy += usize::from(self.is_untidy(node));
        if self.group.is_present(node.me()) {
            summary.behind += usize::from(!self.caught_up);
            summary.lagging += usize::from(self.is_lagging(node));
            summary.leaderless += usize::from(self.leader(node).is_none());
            summary.short_of_disks +=
                usize::from(self.group.present().any(|replica| node.health(replica) == Health::ReadOnly));
        }
    }
}
