//! Takes the requests and responses of peers, and ends the calls that will get no response.
//!
//! This file handles the messages that concern the whole node. Those between two replicas of a partition go on to
//! `replica/dispatch.rs`.

use dynamo_item::Error;
use dynamo_peer_link::{Class, Lost};
use dynamo_ring::NodeId;
use dynamo_store::tables::TableRead;

use super::{Tables, relay};
use crate::{
    Event,
    emptiness::NodeViews,
    message::{Health, ReplicationRequest, ReplicationResponse, Served},
    node::{Call, PendingRequest, ReplyTo, Waiter},
    replica::Witness,
};

impl Tables {
    /// A peer's request. `reply_id` is the driver's number for it.
    pub(crate) fn on_request(&mut self, from: NodeId, reply_id: u64, request: ReplicationRequest, now: u64) {
        self.set_time(now);
        let node = &mut self.node;
        node.peers.on_request(from, node.now);
        let response = match request {
            ReplicationRequest::WallPing => {
                let wall_ms = node.clocks.own_ms(node.now);
                ReplicationResponse::WallPong { clock: node.clock(), health: node.health(node.me()), wall_ms }
            }
            ReplicationRequest::Forward { request, at_least, before, promised } => {
                let witness = promised.map(|promised| Witness { replica: from, promised });
                // A write must not begin after its time (TABLES.md, "Replication", rule 7).
                // The time of an earlier start of this node says nothing.
                let in_time = before.is_some_and(|before| before.nonce == node.settings.nonce && node.now < before.us);
                ReplicationResponse::Served(match self.replicas.get_mut(&request.partition) {
                    None => Served::retry(None),
                    Some(_) if !request.is_valid() => Served::failed(Error::Invalid),
                    Some(_) if request.is_write() && !in_time => {
                        node.observe(request.partition, Event::RefusedLate);
                        Served::Late(node.clock())
                    }
                    // With a read, `before` asks for a replica in touch with its leader.
                    Some(replica) if request.is_eventual() && before.is_some() && !replica.is_in_touch(node) => {
                        Served::retry(replica.known_leader(node))
                    }
                    Some(replica) => {
                        // The coordinator may have heard of a write before a distant leader has told this replica.
                        replica.learn_chosen(at_least);
                        return replica.serve(request, at_least, witness, ReplyTo::Peer(reply_id), node);
                    }
                })
            }
            ReplicationRequest::Relay { leader, request, at_least, before } => {
                return self.relay(reply_id, leader, request, at_least, before);
            }
            ReplicationRequest::Emptiness { table, run } => {
                let waiter = Waiter::Emptiness { run, reply_to: ReplyTo::Peer(reply_id) };
                return node.read(run.first, TableRead::Emptiness { table, run }, waiter);
            }
            ReplicationRequest::Replica { partition, request } => match self.replicas.get_mut(&partition) {
                // A disk that may be an old copy must neither vote nor follow.
                Some(replica) if node.verified => {
                    replica.on_request(from, reply_id, request, node);
                    return replica.assert_invariants(node);
                }
                _ => ReplicationResponse::Refused,
            },
        };
        node.respond(reply_id, response);
    }

    /// The response to a call. `None` if it can't be read.
    pub(crate) fn on_response(&mut self, call: u64, response: Option<ReplicationResponse>, now: u64) {
        self.set_time(now);
        let Some(call) = self.node.close_call(call) else { return };
        if call.class == Class::Foreground {
            self.node.peers.on_response(call.to, self.node.now);
        }
        let maybe_begun = !matches!(response, Some(ReplicationResponse::Refused));
        self.on_call_ended(&call, response, maybe_begun);
    }

    /// A call was not sent, because the stream is closed or its queue is full.
    pub(crate) fn on_unsent(&mut self, call: u64, now: u64) {
        self.set_time(now);
        let Some(call) = self.node.close_call(call) else { return };
        if call.class == Class::Foreground {
            self.node.peers.set_down(call.to);
        }
        self.on_call_ended(&call, None, false);
    }

    /// A stream to a peer has ended. No response will come to what was sent on it.
    pub(crate) fn on_stream_end(&mut self, peer: NodeId, class: Class, lost: Lost, now: u64) {
        self.set_time(now);
        self.node.disconnected.insert(peer);
        self.node.doubted.insert(peer);
        let was_up = class == Class::Foreground && !self.node.peers.is_down(peer);
        if was_up {
            self.node.peers.set_down(peer);
        }
        // A peer that has closed the stream in order has begun none of these requests.
        let maybe_begun = lost != Lost::Ended;
        self.end_calls(|call| call.to == peer && call.class == class, maybe_begun);
        if was_up {
            self.visit_replicas();
        }
    }

    pub(super) fn end_calls(&mut self, which: impl Fn(&Call) -> bool, maybe_begun: bool) {
        let ended: Vec<u64> = self.node.calls.iter().filter(|(_, call)| which(call)).map(|(id, _)| *id).collect();
        for id in ended {
            self.end_call(id, maybe_begun);
        }
    }

    pub(super) fn end_call(&mut self, id: u64, maybe_begun: bool) {
        if let Some(call) = self.node.close_call(id) {
            self.on_call_ended(&call, None, maybe_begun);
        }
    }

    /// Passes the end of a call to the part that waits for it. `maybe_begun` says whether the peer may have acted on
    /// it.
    fn on_call_ended(&mut self, call: &Call, response: Option<ReplicationResponse>, maybe_begun: bool) {
        let node = &mut self.node;
        let replica = self.replicas.get_mut(&call.partition);
        match (call.pending, response) {
            (PendingRequest::Ping, Some(ReplicationResponse::WallPong { clock, health, wall_ms })) => {
                node.peers.on_clock(call.to, clock, node.now);
                node.peers.on_ping_ended(call.to, health);
                node.clocks.on_pong(call.to, wall_ms, call.since, node.now);
                if node.clocks.is_unsure() {
                    node.clocks.update_median(node.peers.neighbours());
                }
            }
            (PendingRequest::Ping, _) => node.peers.on_ping_ended(call.to, Health::Absent),
            (PendingRequest::Forward { request, to }, Some(ReplicationResponse::Served(served))) => {
                if let (Some(replica), Served::Done { chosen, .. }) = (replica, &served) {
                    replica.learn_chosen(*chosen);
                }
                self.coordinator.on_served(request, to, served, node);
            }
            (PendingRequest::Forward { request, .. }, _) => self.coordinator.on_lost(request, maybe_begun, node),
            (PendingRequest::Relay { reply_id }, response) => relay::respond(reply_id, response, maybe_begun, node),
            (PendingRequest::Emptiness { search }, Some(ReplicationResponse::Emptiness { epoch, views })) => {
                self.searches.on_response(search, Some(NodeViews { epoch, views }), node);
            }
            (PendingRequest::Emptiness { search }, _) => self.searches.on_response(search, None, node),
            (pending, response) => {
                if let Some(replica) = replica {
                    replica.on_response(call.to, pending, response, node);
                    replica.assert_invariants(node);
                }
            }
        }
    }
}
