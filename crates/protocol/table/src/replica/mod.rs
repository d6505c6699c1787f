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

use dynamo_item::{Ballot, Leadership, Stamp};
use dynamo_ring::NodeId;
use dynamo_storage::{
    StoreError,
    tables::{Detail, ReplicaState, ScrubFrom, TableOp, TableOutcome, TableRead},
};

use self::{election::Campaign, follower::Follower, leader::Leader};
use crate::{
    Event, Summary,
    homes::{Homes, same_nodes},
    lineage::Lineage,
    message::{Answer, Ask, Health, Status},
    node::{Asked, Node, Sought, Waiter},
};

/// How long a home relies on a leader that sends nothing about this partition.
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
    homes: Homes,
    role: Role,
    campaign: Campaign,
    lineage: Lineage,
    /// It rises when a promise is given to the store, so it may be ahead of the disk.
    promised: Ballot,
    /// What is durable, and the ticket of the operation that said so.
    durable: (ReplicaState, u64),
    /// The other node that leads or is about to, and until when that is believed.
    trusted: Option<(NodeId, u64)>,
    /// All writes up to here are chosen and are here. No item is newer than the store's last applied write.
    readable: Option<Stamp>,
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
    /// Whether this run has looked for the first surrendered item.
    has_found_surrendered: bool,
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
            homes: Homes::default(),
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
            has_found_surrendered: false,
            lacked_room: false,
        }
    }

    /// Goes by another ring configuration. A leader stays if the partition's homes do.
    pub fn adopt(&mut self, homes: Homes, node: &mut Node) {
        let switched = homes.epoch != self.homes.epoch;
        let over = !same_nodes(&homes.all, &self.homes.all) || (switched && self.is_sealed());
        self.homes = homes;
        if over || !self.takes_part(node.me()) {
            self.resign(node);
            self.trusted = None;
        }
        self.campaign.start_over();
        if let Role::Leader(leader) = &mut self.role {
            leader.adopt(&self.homes, node);
        }
        if !self.homes.keeps(node.me()) {
            (self.readable, self.caught_up, self.session) = (None, false, node.fresh());
            self.caught_up_at = None;
        }
    }

    fn takes_part(&self, node: NodeId) -> bool {
        self.homes.replicas().any(|replica| replica == node)
    }

    /// Whether the replica waits for the next epoch.
    fn is_sealed(&self) -> bool {
        self.promised.epoch > self.homes.epoch
    }

    /// Whether the disk remembers all promises and writes that it has confirmed.
    pub fn is_voter(&self, node: &Node) -> bool {
        self.durable.0.incarnation == Some(node.settings.incarnation)
    }

    pub fn is_blank_home(&self, node: &Node) -> bool {
        self.homes.is_present(node.me()) && !self.is_voter(node)
    }

    /// Whether the items that catching up replaces may have been acknowledged. An old copy of another home's disk could
    /// have helped to elect a leader that lacks them.
    fn may_give_up_acknowledged(&self, node: &Node) -> bool {
        let doubted = |home: &NodeId| *home != node.me() && (node.doubted.contains(home) || node.is_absent(*home));
        let reported = node.loss.as_ref().is_some_and(|loss| loss.partitions.contains(&self.partition));
        self.is_voter(node) && (reported || node.had_loss || self.homes.all.iter().any(doubted))
    }

    pub fn promise_as_voter(&self, node: &Node) -> Option<Ballot> {
        (node.verified && self.is_voter(node) && self.homes.is_present(node.me())).then_some(self.promised)
    }

    /// The node that this one takes for a working leader, or for a candidate that is about to win.
    pub fn leader(&self, node: &Node) -> Option<NodeId> {
        let leader = match self.trusted {
            _ if matches!(self.role, Role::Leader(_)) || self.campaign.is_candidate() => node.me(),
            Some((leader, until)) if node.now < until && self.homes.is_present(leader) => leader,
            _ => return None,
        };
        Some(leader).filter(|leader| !node.is_absent(*leader))
    }

    /// Set from when this node serves as the leader.
    pub fn leadership(&self) -> Option<Leadership> {
        let Role::Leader(leader) = &self.role else { return None };
        Some(Leadership { partition: self.partition, chosen: leader.chosen_stamp()? })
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

    fn answer_status(&self, place: u64, node: &mut Node) {
        node.answer(place, Answer::Status(self.status(node)));
    }

    /// Refuses lower ballots from now on. The caller gives the promise to the store.
    fn promise(&mut self, ballot: Ballot, node: &mut Node) {
        if ballot > self.promised {
            (self.promised, self.sealed_for) = (ballot, None);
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

    pub fn on_ask(&mut self, from: NodeId, place: u64, ask: Ask, node: &mut Node) {
        // A node that was declared lost may still run, and believe that it leads.
        if !self.takes_part(node.me()) || !self.takes_part(from) {
            return node.answer(place, Answer::Refused);
        }
        match ask {
            Ask::Poll { epoch } => self.on_poll(from, place, epoch, node),
            Ask::Prepare { ballot, successor } => self.on_prepare(from, place, ballot, successor, node),
            Ask::TakeOver(above) => self.on_take_over(from, place, above, node),
            Ask::Probe { ballot, chosen, urgent } => {
                self.hear_leader(from, ballot, chosen, node);
                self.set_urgent(ballot, urgent, node);
                self.answer_status(place, node);
            }
            Ask::Follow { from: stamp, vouched, urgent } => {
                self.hear_leader(from, stamp.ballot, None, node);
                self.on_follow(from, place, stamp, vouched, node);
                self.set_urgent(stamp.ballot, urgent, node);
            }
            Ask::Append { stamp, chosen, changes } => {
                self.hear_leader(from, stamp.ballot, chosen, node);
                self.on_append(place, stamp, changes, node);
            }
            Ask::AppendOnce { receipt, chosen, changes } => {
                node.receipts.keep(&receipt, node.now);
                self.hear_leader(from, receipt.stamp.ballot, chosen, node);
                self.on_append(place, receipt.stamp, changes, node);
            }
            Ask::Recall { id } => self.on_recall(place, id, node),
            Ask::Outline { ballot, root } => {
                let sought = Sought::Outline { unless_root: root };
                node.read(self.partition, TableRead::Leaves, Waiter::Source { ballot, place, sought });
            }
            Ask::History { ballot, leaves, cursor } => {
                self.read_for_follower(ballot, place, TableRead::History { leaves, cursor }, node);
            }
            Ask::Fetch { ballot, slots } => self.read_for_follower(ballot, place, TableRead::Fetch(slots), node),
            Ask::Compare { ballot, chunk } => self.read_for_follower(ballot, place, TableRead::Compare(chunk), node),
            Ask::CaughtUp => {
                if let Role::Leader(leader) = &mut self.role {
                    leader.probe_soon(from);
                }
                self.answer_status(place, node);
                self.lead(node);
            }
            Ask::Seal { ballot, epoch } => self.on_seal(place, ballot, epoch, node),
        }
    }

    pub fn on_answer(&mut self, from: NodeId, asked: Asked, answer: Option<Answer>, node: &mut Node) {
        let status = if let Some(Answer::Status(status)) = answer { Some(status) } else { None };
        if let Some(status) = &status {
            self.campaign.saw(status.promised, self.homes.epoch);
        }
        match asked {
            Asked::Vote { election } => self.on_vote(election, from, status, node),
            Asked::CatchUp { session } => self.on_source_answer(session, answer, node),
            Asked::Stream { ballot, .. } | Asked::Probe { ballot, .. } | Asked::Seal { ballot } => {
                if let Some(leader) = self.leading(ballot) {
                    leader.on_answer(from, asked, status, node);
                }
                self.lead(node);
            }
            Asked::Recall { ballot, id } => self.on_recalled(ballot, id, answer),
            Asked::Ping | Asked::Forward { .. } | Asked::Emptiness { .. } | Asked::Nothing => {}
        }
    }

    /// An operation is durable, with all before it. The results of operations may come in any order.
    pub fn on_durable(&mut self, ticket: u64, state: ReplicaState) {
        if ticket > self.durable.1 {
            self.durable = (state, ticket);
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
            Waiter::Status { place } if is_done(&result) => self.answer_status(place, node),
            Waiter::Status { place } => node.answer(place, Answer::Refused),
            Waiter::Write { ballot, unapplied } => self.on_write_stored(ballot, unapplied, result, node),
            Waiter::LeaderRead { ballot, origin, round } => self.on_leader_read(ballot, origin, round, result, node),
            Waiter::FollowerRead { session, origin } => self.on_follower_read(session, origin, result, node),
            Waiter::Source { ballot, place, sought } => {
                let answer = self.answer_for_follower(ballot, sought, result, node);
                node.answer(place, answer);
            }
            Waiter::Follow { session, place } | Waiter::Append { session, place } => {
                self.on_stream_stored(session, matches!(waiter, Waiter::Follow { .. }), is_done(&result), node);
                self.answer_status(place, node);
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
        self.drop_orphaned_answer(node);
        self.review_leadership(node);
        self.lead(node);
        self.campaign_if_due(node);
    }

    /// Whether the disk has items that this node need not keep. The next homes had them before the epoch switched.
    fn is_surrendered(&self, node: &Node) -> bool {
        node.verified && !self.homes.keeps(node.me()) && self.durable.0.applied != Stamp::default()
    }

    /// Whether the disk has something to delete.
    pub fn is_untidy(&self, node: &Node) -> bool {
        self.is_surrendered(node) || self.durable.0.has_stale_undo()
    }

    /// Deletes some of the surrendered items, or else of the stale undo records.
    pub fn tidy(&mut self, node: &mut Node) {
        if std::mem::replace(&mut self.tidying, true) {
            return;
        }
        if !self.is_surrendered(node) {
            return node.submit(self.partition, TableOp::DiscardUndo, Waiter::Tidy);
        }
        if !std::mem::replace(&mut self.has_found_surrendered, true) {
            // An earlier run may have deleted millions. A read passes their markers without holding up the writes.
            let first = TableRead::Scrub { from: ScrubFrom::Start, bytes: 1024 };
            return node.read(self.partition, first, Waiter::BeforeTidy);
        }
        let state = ReplicaState { complete: Stamp::default(), incarnation: None, ..self.durable.0 };
        self.durable = (state, node.fresh());
        self.damaged.clear();
        node.submit(self.partition, TableOp::Forget, Waiter::Tidy);
    }

    /// Whether this node sees that a home may have missed writes.
    pub fn has_home_behind(&self, node: &Node) -> bool {
        match &self.role {
            Role::Leader(leader) => leader.others.iter().any(|other| !other.in_sync),
            _ if !self.homes.is_present(node.me()) => false,
            _ => !self.is_up_to_date() || self.homes.present().any(|home| node.health(home) != Health::Ready),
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
            summary.arriving += usize::from(follower.catch_up.is_some() && !self.homes.is_present(node.me()));
        }
        summary.untidy += usize::from(self.is_untidy(node));
        if self.homes.is_present(node.me()) {
            summary.behind += usize::from(!self.caught_up);
            summary.lagging += usize::from(self.is_lagging(node));
            summary.leaderless += usize::from(self.leader(node).is_none());
            summary.short_of_disks +=
                usize::from(self.homes.present().any(|home| node.health(home) == Health::ReadOnly));
        }
    }
}
