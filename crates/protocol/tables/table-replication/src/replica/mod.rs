//! This node's part in the tables of one partition.
//!
//! ```text
//! idle --election--> leader --handover, or a higher ballot--> idle
//! idle --Follow--> follower that catches up --> follower --a gap, or a higher ballot--> idle
//! ```
//!
//! This file has the state that all roles share. The "rules" are those of docs/internals/TABLES.md.
//!
//! | module | what it does | rules |
//! | --- | --- | --- |
//! | `dispatch` | passes each message and each result of the store to one of the modules below | |
//! | `election` | polls, promises and counts votes | 1, 8 |
//! | `leader`, `progress` | sends writes, and finds out which are chosen | 3, 4, 5 |
//! | `requests`, `retries` | serves clients | 4, 5, 6, 11, 13 |
//! | `follower` | applies the leader's writes | 4 |
//! | `catch_up`, `source` | the follower's and the leader's side of catching up | 2, 12 |
//! | `handover` | ends a leadership | 9, 10, 15 |
//! | `invariants` | what holds between any two events | |

mod catch_up;
mod dispatch;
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
use dynamo_store::tables::{ReplicaState, ScrubFrom, TableOp, TableRead};

pub(crate) use self::requests::Witness;
use self::{election::Campaign, follower::Follower, leader::Leader};
use crate::{
    Event, Summary,
    lineage::Lineage,
    message::{Health, ReplicationResponse, Status},
    node::{Node, Waiter},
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

/// A replica's belief that another node leads, or is about to.
#[derive(Clone, Copy)]
struct Trust {
    leader: NodeId,
    until: u64,
}

/// This node's replica of one partition.
pub(crate) struct Replica {
    partition: u16,
    group: ReplicaGroup,
    role: Role,
    campaign: Campaign,
    lineage: Lineage,
    /// It rises when a promise is given to the store, so it may be ahead of the disk.
    promised: Ballot,
    /// What the disk has durably.
    durable: ReplicaState,
    /// The I/O id of the operation that has reported `durable`.
    durable_io_id: u64,
    trusted: Option<Trust>,
    /// The leader that another replica has named in a poll. It only guides requests.
    reported: Option<Trust>,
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
    /// Whether the store has an operation of [`Replica::clean_up`].
    is_cleaning_up: bool,
    /// Whether this run has looked for the first handed-off item.
    has_found_handed_off: bool,
    /// Whether the disk had no room for a copy since the replica last caught up.
    lacked_room: bool,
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
            durable: state,
            durable_io_id: 0,
            trusted: None,
            reported: None,
            readable: None,
            session: 0,
            caught_up: false,
            caught_up_at: None,
            damaged: BTreeSet::new(),
            sealed_for: None,
            handed_over: None,
            is_cleaning_up: false,
            has_found_handed_off: false,
            lacked_room: false,
        }
    }

    /// Adopts another ring configuration. A leader stays if the partition's replicas do
    /// (TABLES.md, "Replication", rule 9).
    pub fn adopt(&mut self, group: ReplicaGroup, node: &mut Node) {
        let switched = group.epoch != self.group.epoch;
        let ends_leadership = !same_nodes(&group.all, &self.group.all) || (switched && self.is_sealed());
        self.group = group;
        if ends_leadership || !self.takes_part(node.me()) {
            self.resign(node);
            self.trusted = None;
        }
        self.campaign.start_over();
        if let Role::Leader(leader) = &mut self.role {
            leader.adopt(&self.group, node);
        }
        if !self.group.keeps(node.me()) {
            // The items are about to be deleted, so no read that is under way may count.
            self.readable = None;
            self.caught_up = false;
            self.session = node.next_id();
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
        self.durable.incarnation == Some(node.settings.incarnation)
    }

    pub fn is_blank_replica(&self, node: &Node) -> bool {
        self.group.is_present(node.me()) && !self.is_voter(node)
    }

    /// Whether the items that catching up replaces may have been acknowledged. An old copy of another replica's disk
    /// could have helped to elect a leader that lacks them (RING.md, "Items that a replica gives up").
    fn may_give_up_acknowledged(&self, node: &Node) -> bool {
        let doubted =
            |replica: &NodeId| *replica != node.me() && (node.doubted.contains(replica) || node.is_absent(*replica));
        let reported = node.loss.as_ref().is_some_and(|loss| loss.partitions.contains(&self.partition));
        self.is_voter(node) && (reported || node.had_loss || self.group.all.iter().any(doubted))
    }

    /// This replica's promise, if it may confirm a leader for a consistent read (rule 5).
    pub fn promise_as_voter(&self, node: &Node) -> Option<Ballot> {
        (node.verified && self.is_voter(node) && self.group.is_present(node.me())).then_some(self.promised)
    }

    fn trust(&mut self, leader: NodeId, for_us: u64, node: &Node) {
        self.trusted = Some(Trust { leader, until: node.now + for_us });
        self.reported = None;
    }

    /// The node that this one takes for a working leader, or for a candidate that is about to win.
    pub fn leader(&self, node: &Node) -> Option<NodeId> {
        let leader = match self.trusted {
            _ if matches!(self.role, Role::Leader(_)) || self.campaign.is_candidate() => node.me(),
            Some(Trust { leader, until }) if node.now < until && self.group.is_present(leader) => leader,
            _ => return None,
        };
        Some(leader).filter(|leader| !node.is_absent(*leader))
    }

    /// The same, unless that leader is demoted and has not given way in time. This replica elects no other one.
    fn backed_leader(&self, node: &Node) -> Option<NodeId> {
        self.leader(node).filter(|leader| !node.may_depose(*leader))
    }

    /// The leader that another replica follows, although this one hears nothing from it.
    pub fn reported_leader(&self, node: &Node) -> Option<NodeId> {
        self.reported.filter(|reported| node.now < reported.until).map(|reported| reported.leader)
    }

    /// The node to which requests should go, if need be by a relay.
    pub fn known_leader(&self, node: &Node) -> Option<NodeId> {
        self.leader(node).or_else(|| self.reported_leader(node))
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
            complete: self.durable.complete,
            blank: (!self.is_voter(node)).then_some(node.settings.nonce),
            following: matches!(self.role, Role::Follower(_)),
            catching_up: node.fitness.exhausted
                || matches!(&self.role, Role::Follower(follower) if follower.catch_up.is_some()),
            leader: self.backed_leader(node),
        }
    }

    fn respond_with_status(&self, reply_id: u64, node: &mut Node) {
        node.respond(reply_id, ReplicationResponse::Status(self.status(node)));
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

    /// This replica's state as the leader, if it still leads under this ballot.
    fn leading(&mut self, ballot: Ballot) -> Option<&mut Leader> {
        match &mut self.role {
            Role::Leader(leader) if leader.ballot == ballot => Some(leader),
            _ => None,
        }
    }

    pub fn on_time(&mut self, node: &mut Node) {
        if self.caught_up {
            self.caught_up_at = Some(node.now);
        }
        // A leader that was down may have restarted, and leads no more then.
        self.trusted.take_if(|trust| node.peers.is_down(trust.leader));
        self.drop_orphaned_response(node);
        self.review_leadership(node);
        self.lead(node);
        self.campaign_if_due(node);
    }

    /// Whether the disk has items that this node need not keep. The next replicas had them before the epoch switched.
    fn is_handed_off(&self, node: &Node) -> bool {
        node.verified && !self.group.keeps(node.me()) && self.durable.applied != LogPosition::default()
    }

    /// Whether the disk has something to delete.
    pub fn needs_cleanup(&self, node: &Node) -> bool {
        self.is_handed_off(node) || self.durable.has_stale_undo()
    }

    /// Deletes some of the handed-off items, or else of the stale undo records.
    pub fn clean_up(&mut self, node: &mut Node) {
        if self.is_cleaning_up {
            return;
        }
        self.is_cleaning_up = true;
        if !self.is_handed_off(node) {
            return node.submit(self.partition, TableOp::DiscardUndo, Waiter::Cleanup);
        }
        if !self.has_found_handed_off {
            self.has_found_handed_off = true;
            // An earlier run may have deleted millions of items. A read passes the engine's deletion markers without
            // holding up the writes.
            let first = TableRead::Scrub { from: ScrubFrom::Start, bytes: 1024 };
            return node.read(self.partition, first, Waiter::BeforeCleanup);
        }

        // The replica is blank from now on, whatever earlier operations still report.
        self.durable.complete = LogPosition::default();
        self.durable.incarnation = None;
        self.durable_io_id = node.next_id();
        self.damaged.clear();
        node.submit(self.partition, TableOp::Forget, Waiter::Cleanup);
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

    /// Counts this partition in the node's summary.
    pub fn summarize(&self, summary: &mut Summary, node: &Node) {
        if let Role::Leader(leader) = &self.role {
            summary.led.push(self.partition);
            summary.transferable += usize::from(leader.successor(true, node).is_some());
        }
        if let Role::Follower(follower) = &self.role {
            summary.bytes_to_compare += follower.catch_up.as_ref().map_or(0, |catch_up| catch_up.bytes_left);
            summary.arriving += usize::from(follower.catch_up.is_some() && !self.group.is_present(node.me()));
        }
        summary.needs_cleanup += usize::from(self.needs_cleanup(node));
        if self.group.is_present(node.me()) {
            summary.behind += usize::from(!self.caught_up);
            summary.lagging += usize::from(self.is_lagging(node));
            summary.leaderless += usize::from(self.known_leader(node).is_none());
            summary.short_of_disks +=
                usize::from(self.group.present().any(|replica| node.health(replica) == Health::ReadOnly));
        }
    }
}
