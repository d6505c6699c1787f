//! Passes on a request for a coordinator that has no good link to the leader (TABLES.md, "Replication", rule 14).
//!
//! A relay sends the request once, with the coordinator's deadline, and says truly what became of it. So rule 7 holds
//! as it does without a relay.

use dynamo_item::{LogPosition, Request};
use dynamo_ring::NodeId;

use super::Tables;
use crate::{
    Event,
    message::{Moment, ReplicationRequest, ReplicationResponse, Served},
    node::{Node, PendingRequest},
};

impl Tables {
    pub(super) fn relay(
        &mut self,
        reply_id: u64,
        leader: NodeId,
        request: Request,
        at_least: LogPosition,
        before: Option<Moment>,
    ) {
        let node = &mut self.node;
        let partition = request.partition;
        let replica = self.replicas.get(&partition);
        let Some(replica) = replica.filter(|replica| leader != node.me() && replica.leader(node) == Some(leader))
        else {
            let known = replica.and_then(|replica| replica.known_leader(node));
            return node.respond(reply_id, ReplicationResponse::Served(Served::retry(known)));
        };

        // The leader takes a promise for that of its sender. This replica's is as good as the coordinator's, because
        // the read has begun before now (rule 5).
        let promised = replica.promise_as_voter(node);
        let forward = ReplicationRequest::Forward { request, at_least, before, promised };
        node.call(leader, partition, forward, PendingRequest::Relay { reply_id });
        node.observe(partition, Event::Relayed);
    }
}

/// The call to the leader has ended. `maybe_begun` says whether the leader may have acted on it.
pub(super) fn respond(reply_id: u64, response: Option<ReplicationResponse>, maybe_begun: bool, node: &mut Node) {
    let response = match response {
        Some(served @ ReplicationResponse::Served(_)) => served,
        _ if maybe_begun => ReplicationResponse::RelayLost,
        _ => ReplicationResponse::Served(Served::retry(None)),
    };
    node.respond(reply_id, response);
}
