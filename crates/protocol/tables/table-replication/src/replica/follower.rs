//! A follower applies the leader's writes in their order (TABLES.md, "Replication", rule 4). After a gap it stops, and
//! the leader opens a new stream. Each stream begins with [catching up](super::catch_up).

use dynamo_item::{Ballot, LogPosition};
use dynamo_ring::NodeId;
use dynamo_store::tables::{Change, Replaced, TableOp};

use super::{Replica, Role, TRUST_US, catch_up::CatchUp};
use crate::node::{Node, Waiter};

pub(super) struct Follower {
    pub leader: NodeId,
    /// The last write that was given to the store.
    pub received: LogPosition,
    /// The last write that is known to be chosen.
    pub chosen: Option<LogPosition>,
    /// `None` once the follower has caught up.
    pub catch_up: Option<CatchUp>,
}

impl Replica {
    /// This replica's state as a follower, unless the session has ended.
    pub(super) fn following(&mut self, session: u64) -> Option<&mut Follower> {
        match &mut self.role {
            Role::Follower(follower) if session == self.session => Some(follower),
            _ => None,
        }
    }

    pub(super) fn stop_following(&mut self) {
        if let Role::Follower(_) = self.role {
            self.role = Role::Idle;
            self.caught_up = false;
        }
    }

    /// Notes what each message of a leader says: that it works, and up to where its writes are chosen.
    pub(super) fn on_leader_message(&mut self, leader: NodeId, ballot: Ballot, chosen: Option<u64>, node: &Node) {
        if ballot >= self.promised {
            self.trust(leader, TRUST_US, node);
        }
        if let Some(chosen) = chosen {
            self.lineage.note_chosen(ballot.at(chosen));
            self.learn_chosen(ballot.at(chosen));
        }
    }

    pub fn learn_chosen(&mut self, chosen: LogPosition) {
        if let Role::Follower(follower) = &mut self.role
            && chosen.ballot == follower.received.ballot
        {
            follower.chosen = follower.chosen.max(Some(chosen));
            self.update_readable();
        }
    }

    /// Rule 6: a follower answers reads only up to the last write that is both chosen and here.
    pub(super) fn update_readable(&mut self) {
        if let Role::Follower(follower) = &self.role
            && follower.catch_up.is_none()
        {
            self.readable = follower.chosen.map(|chosen| chosen.min(self.durable.complete));
        }
    }

    /// The leader opens a stream after its write `from`.
    pub(super) fn on_follow(
        &mut self,
        leader: NodeId,
        reply_id: u64,
        from: LogPosition,
        vouched: Option<u64>,
        node: &mut Node,
    ) {
        if from.ballot < self.promised {
            return self.respond_with_status(reply_id, node);
        }
        // Rule 8: a blank disk may have forgotten a promise. It follows only a leader that a quorum has confirmed since
        // this node's start.
        if !self.is_voter(node) && vouched != Some(node.settings.nonce) {
            self.stop_following();
            return self.respond_with_status(reply_id, node);
        }

        self.promise(from.ballot, node);
        self.campaign.start_over();
        self.session = node.next_id();
        self.readable = None;
        let catch_up = Some(CatchUp::default());
        self.role = Role::Follower(Box::new(Follower { leader, received: from, chosen: None, catch_up }));
        node.submit(self.partition, TableOp::Follow(from), Waiter::Follow { session: self.session, reply_id });
    }

    pub(super) fn on_append(
        &mut self,
        reply_id: u64,
        position: LogPosition,
        changes: Vec<Change>,
        mut replaced: Replaced,
        node: &mut Node,
    ) {
        let session = self.session;
        match self.following(session) {
            Some(follower) if position == follower.received.next() => {
                follower.received = position;
                if let Some(catch_up) = &mut follower.catch_up {
                    catch_up.on_write(&changes);
                    // Its records may differ from the leader's, or be damaged.
                    replaced = Replaced::default();
                }
                let quarantine = follower.catch_up.is_some() && self.may_give_up_acknowledged(node);
                let op = TableOp::Append { position, changes, replaced, quarantine, undo: self.needs_undo() };
                node.submit(self.partition, op, Waiter::Append { session, reply_id });
                return self.use_early_response(node);
            }
            // A gap. The status tells the leader that this replica does not follow any more.
            Some(follower) if position > follower.received => self.stop_following(),
            _ => {}
        }
        self.respond_with_status(reply_id, node);
    }

    /// The store has finished the stream's beginning, or one of its writes.
    pub(super) fn on_stream_stored(&mut self, session: u64, beginning: bool, done: bool, node: &mut Node) {
        if self.following(session).is_none() {
            return;
        }
        if !done {
            self.stop_following();
        } else if beginning {
            self.begin_catching_up(node);
        } else {
            self.update_readable();
        }
    }
}
