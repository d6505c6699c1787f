//! Passes what arrives on the links between nodes to the part of the node that it is for.
//!
//! Buckets, tables, hinted handoff, maintenance and health probes share the two streams to a peer. A new kind of
//! message between nodes gets its route here. This module does not open streams, and does not look into the messages.

use dynamo_bucket_requests::{Availability, Notice, hinted_handoff, replica};
use dynamo_peer_link::{Class, Lost};
use dynamo_ring::NodeId;
use dynamo_wire::v1::{
    HealthReport, ReplicaReply, ReplicaRequest, TableMessage, replica_reply::Reply, replica_request::Request,
};

use crate::maintenance;

/// The node that serves a peer's request. Each request gets one reply, which goes to its permit. No method waits.
pub trait ServerHost: dynamo_bucket_requests::Host {
    /// Passes a request to the driver of tables.
    fn table_request(&mut self, from: NodeId, request: TableMessage, permit: Self::ReplyPermit);
    /// Queues a request for the driver of maintenance.
    fn maintenance_request(&mut self, request: maintenance::PeerRequest<Self::ReplyPermit>);
    /// How long the disk takes at present, by a [`Stopwatch`](dynamo_store::Stopwatch).
    fn disk_us(&self) -> u64;
    /// Whether the write buffers fill faster than the store flushes them.
    fn are_flushes_late(&self) -> bool;
    /// The processor time that the node's process has used, in microseconds.
    fn processor_us(&self) -> u64;
}

/// The node that has opened a stream to a peer. No method waits.
pub trait ClientHost {
    /// Where the reply to a peer's request goes.
    type ReplyPermit;

    /// The peer's state, as requests use it. `None` if the node has no links to the peer.
    fn availability(&self, peer: NodeId) -> Option<Availability>;

    /// Calls [`coordinator::on_reply`](dynamo_bucket_requests::coordinator::on_reply).
    fn on_bucket_reply(&mut self, peer: NodeId, reply: ReplicaReply);
    /// Tells each open request of buckets that the foreground stream to the peer has ended.
    fn on_bucket_stream_end(&mut self, peer: NodeId, lost: Lost);
    /// Passes a response to the driver of tables.
    fn on_table_response(&mut self, peer: NodeId, response: TableMessage);
    /// Tells the driver of tables that a stream has ended.
    fn on_table_stream_end(&mut self, peer: NodeId, class: Class, lost: Lost);

    /// Calls [`membership::Driver::on_activity`](crate::membership::Driver::on_activity).
    fn on_peer_activity(&mut self, peer: NodeId);
    /// Calls [`membership::Driver::on_stream_end`](crate::membership::Driver::on_stream_end).
    fn on_peer_stream_end(&mut self, peer: NodeId, lost: Lost);
    /// Calls [`membership::Driver::on_health_report`](crate::membership::Driver::on_health_report).
    fn on_health_report(&mut self, peer: NodeId, report: HealthReport);
    /// Queues an event for hinted handoff.
    fn notify_handoff(&mut self, event: hinted_handoff::Event);
    /// Queues an event for the driver of maintenance.
    fn notify_maintenance(&mut self, event: maintenance::Event<Self::ReplyPermit>);
}

/// A peer has sent a request.
pub fn on_request<H: ServerHost>(from: NodeId, request: ReplicaRequest, permit: H::ReplyPermit, host: &mut H) {
    // Each kind of request names its sender's epoch, so a node that is behind finds out without gossip.
    if request.epoch > host.ring().epoch() {
        host.notify(Notice::NewerRing(from));
    }
    match request.request {
        Some(Request::Table(message)) => host.table_request(from, message, permit),
        Some(Request::Keep(message)) => {
            host.maintenance_request(maintenance::PeerRequest { from, id: request.id, body: message.question, permit });
        }
        Some(Request::Health(_)) => {
            let report = HealthReport {
                disk_us: host.disk_us(),
                processor_us: host.processor_us(),
                are_flushes_late: host.are_flushes_late(),
            };
            host.reply(permit, ReplicaReply { id: request.id, reply: Some(Reply::Health(report)) });
        }
        _ => replica::serve(from, request, permit, host),
    }
}

/// A stream to a peer has opened.
pub fn on_stream_open(peer: NodeId, class: Class, host: &mut impl ClientHost) {
    match class {
        Class::Foreground => host.on_peer_activity(peer),
        // If only the background stream was broken, the peer's state has not changed, and no other event would report
        // that it is reachable.
        Class::Background => {
            if matches!(host.availability(peer), Some(Availability::Up | Availability::Suspect)) {
                host.notify_handoff(hinted_handoff::Event::Reachable(peer, true));
            }
        }
    }
}

/// A peer has replied.
pub fn on_reply(peer: NodeId, class: Class, reply: ReplicaReply, host: &mut impl ClientHost) {
    match reply.reply {
        // Tables use both streams.
        Some(Reply::Table(response)) => return host.on_table_response(peer, response),
        Some(Reply::Health(report)) => return host.on_health_report(peer, report),
        _ => {}
    }
    match class {
        Class::Foreground => host.on_bucket_reply(peer, reply),
        Class::Background => match maintenance::call_of(&reply) {
            Some(call) => host.notify_maintenance(maintenance::Event::Reply { call, reply: reply.reply }),
            None => host.notify_handoff(hinted_handoff::Event::Reply(reply)),
        },
    }
}

/// A stream has ended, or could not be opened. No reply will come to what was sent on it.
pub fn on_stream_end(peer: NodeId, class: Class, lost: Lost, host: &mut impl ClientHost) {
    host.on_table_stream_end(peer, class, lost);
    match class {
        Class::Foreground => {
            // Gossip comes first, so that the requests find the peer's new availability when they choose another node.
            host.on_peer_stream_end(peer, lost);
            host.on_bucket_stream_end(peer, lost);
        }
        Class::Background => {
            host.notify_handoff(hinted_handoff::Event::Reachable(peer, false));
            host.notify_maintenance(maintenance::Event::StreamEnded(peer));
        }
    }
}
