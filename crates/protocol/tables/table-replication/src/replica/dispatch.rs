//! Passes each event of a replica to the module that handles it: another replica's request, the response to an own
//! request, and a result of the store.
//!
//! A new message between replicas gets its arm in [`Replica::on_request`], and its response one in
//! [`Replica::on_response`]. [`crate::message`] lists all steps.

use dynamo_ring::NodeId;
use dynamo_store::{
    StoreError,
    tables::{Detail, ReplicaState, TableOutcome, TableRead},
};

use super::{Replica, Role};
use crate::{
    Event,
    message::{PartitionRequest, ReplicationResponse},
    node::{Node, PendingRequest, SourceRequest, Waiter},
};

/// Whether an operation did what it was asked to.
fn is_done(result: &Result<TableOutcome, StoreError>) -> bool {
    matches!(result, Ok(TableOutcome { detail: Detail::Done, .. }))
}

impl Replica {
    /// Another replica has sent a request. Each arm answers once: at once, or by a [`Waiter`] that has `reply_id`.
    pub fn on_request(&mut self, from: NodeId, reply_id: u64, request: PartitionRequest, node: &mut Node) {
        // A node that was declared lost may still run, and believe that it leads.
        if !self.takes_part(node.me()) || !self.takes_part(from) {
            return node.respond(reply_id, ReplicationResponse::Refused);
        }
        match request {
            PartitionRequest::Poll { epoch } => self.on_poll(from, reply_id, epoch, node),
            PartitionRequest::Prepare { ballot, successor } => self.on_prepare(from, reply_id, ballot, successor, node),
            PartitionRequest::TakeOver(above) => self.on_take_over(from, reply_id, above, node),
            PartitionRequest::Probe { ballot, chosen, urgent } => {
                self.on_leader_message(from, ballot, chosen, node);
                self.set_urgent(ballot, urgent, node);
                self.respond_with_status(reply_id, node);
            }
            PartitionRequest::Follow { from: position, vouched, urgent } => {
                self.on_leader_message(from, position.ballot, None, node);
                self.on_follow(from, reply_id, position, vouched, node);
                self.set_urgent(position.ballot, urgent, node);
            }
            PartitionRequest::Append { position, chosen, changes, replaced } => {
                self.on_leader_message(from, position.ballot, chosen, node);
                self.on_append(reply_id, position, changes, replaced, node);
            }
            PartitionRequest::AppendOnce { idempotency_record: record, chosen, changes, replaced } => {
                node.idempotency_records.keep(&record, node.now);
                self.on_leader_message(from, record.position.ballot, chosen, node);
                self.on_append(reply_id, record.position, changes, replaced, node);
            }
            PartitionRequest::Recall { id } => self.on_recall(reply_id, id, node),
            PartitionRequest::Outline { ballot, root } => {
                let wanted = SourceRequest::Outline { unless_root: root };
                node.read(self.partition, TableRead::Leaves, Waiter::Source { ballot, reply_id, wanted });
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
                self.respond_with_status(reply_id, node);
                self.lead(node);
            }
            PartitionRequest::Seal { ballot, epoch } => self.on_seal(reply_id, ballot, epoch, node),
        }
    }

    /// Another replica has answered a request. `response` is `None` if the call was lost.
    pub fn on_response(
        &mut self,
        from: NodeId,
        pending: PendingRequest,
        response: Option<ReplicationResponse>,
        node: &mut Node,
    ) {
        let status = if let Some(ReplicationResponse::Status(status)) = response { Some(status) } else { None };
        if let Some(status) = &status {
            self.campaign.note_promise(status.promised, self.group.epoch);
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
            // No part waits for the last of these, and the router takes the others.
            PendingRequest::Ping
            | PendingRequest::Forward { .. }
            | PendingRequest::Relay { .. }
            | PendingRequest::Emptiness { .. }
            | PendingRequest::Nothing => {}
        }
    }

    /// An operation is durable, with all before it. The results of operations may come in any order.
    pub fn on_durable(&mut self, io_id: u64, state: ReplicaState) {
        if io_id > self.durable_io_id {
            self.durable = state;
            self.durable_io_id = io_id;
        }
    }

    /// The store has finished an operation or a read.
    pub fn on_stored(&mut self, waiter: Waiter, result: Result<TableOutcome, StoreError>, node: &mut Node) {
        match result.as_ref().map(|outcome| &outcome.detail) {
            Ok(Detail::Damaged(leaf)) => self.on_damage(*leaf, node),
            Ok(Detail::Scrubbed { damaged, .. }) => {
                for leaf in damaged {
                    self.on_damage(*leaf, node);
                }
            }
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
            Waiter::Status { reply_id } if is_done(&result) => self.respond_with_status(reply_id, node),
            Waiter::Status { reply_id } => node.respond(reply_id, ReplicationResponse::Refused),
            Waiter::Write { ballot, unapplied } => self.on_write_stored(ballot, unapplied, result, node),
            Waiter::LeaderRead { ballot, reply_to, round } => {
                self.on_leader_read(ballot, reply_to, round, result, node)
            }
            Waiter::FollowerRead { session, reply_to } => self.on_follower_read(session, reply_to, result, node),
            Waiter::Source { ballot, reply_id, wanted } => {
                let response = self.response_for_follower(ballot, wanted, result, node);
                node.respond(reply_id, response);
            }
            Waiter::Follow { session, reply_id } | Waiter::Append { session, reply_id } => {
                self.on_stream_stored(session, matches!(waiter, Waiter::Follow { .. }), is_done(&result), node);
                self.respond_with_status(reply_id, node);
            }
            Waiter::CatchUp { session } => self.on_catch_up_stored(session, result, node),
            Waiter::Seal { ballot } => self.on_own_seal(ballot, is_done(&result), node),
            Waiter::BeforeCleanup | Waiter::Cleanup => self.is_cleaning_up = false,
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
}
