//! Passes on what happens on the links to peers: a stream opens, a reply arrives, or a stream ends.
//!
//! [`dynamo_node_drivers::links`] decides which parts of the node learn of an event, and in which order. This module is
//! its host, and only calls those parts: gossip, requests, tables, hinted handoff and maintenance.

use std::sync::Arc;

use dynamo_bucket_requests::{Availability, coordinator, hinted_handoff};
use dynamo_node_drivers::{
    links::{self, ClientHost},
    maintenance,
};
use dynamo_peer_link::{Class, Lost};
use dynamo_ring::NodeId;
use dynamo_wire::v1::{HealthReport, ReplicaReply, TableMessage};
use tokio::sync::mpsc::OwnedPermit;

use crate::{
    cluster::membership::Membership,
    local_node::LocalNode,
    net::link::LinkEvents,
    requests::{self, NodeHost},
    tables,
};

/// Takes the events of all links to the parts of the node that they concern.
pub struct LinkRouter {
    pub node: Arc<LocalNode>,
    pub membership: Arc<Membership>,
}

/// The links of all peers call the router at once, so it is shared. The functions of [`links`] want a mutable host. So
/// the host is the reference `&LinkRouter`, and each call passes its own copy of that as `&mut &*self`.
impl LinkEvents for LinkRouter {
    fn on_stream_open(&self, peer: NodeId, class: Class) {
        links::on_stream_open(peer, class, &mut &*self);
    }

    fn on_reply(&self, peer: NodeId, class: Class, reply: ReplicaReply) {
        links::on_reply(peer, class, reply, &mut &*self);
    }

    fn on_stream_end(&self, peer: NodeId, class: Class, lost: Lost) {
        links::on_stream_end(peer, class, lost, &mut &*self);
    }
}

impl ClientHost for &LinkRouter {
    type ReplyPermit = OwnedPermit<ReplicaReply>;

    fn availability(&self, peer: NodeId) -> Option<Availability> {
        self.node.cluster.view().peer(peer).map(|peer| peer.availability())
    }

    fn on_bucket_reply(&mut self, peer: NodeId, reply: ReplicaReply) {
        coordinator::on_reply(peer, reply, &mut NodeHost::new(&self.node));
    }

    fn on_bucket_stream_end(&mut self, peer: NodeId, lost: Lost) {
        requests::peer_lost(&self.node, peer, lost);
    }

    fn on_table_response(&mut self, _: NodeId, response: TableMessage) {
        tables::on_response(&self.node, response);
    }

    fn on_table_stream_end(&mut self, peer: NodeId, class: Class, lost: Lost) {
        tables::on_stream_end(&self.node, peer, class, lost);
    }

    fn on_peer_activity(&mut self, peer: NodeId) {
        self.membership.on_activity(peer);
    }

    fn on_peer_stream_end(&mut self, peer: NodeId, lost: Lost) {
        self.membership.on_stream_end(peer, lost);
    }

    fn on_health_report(&mut self, peer: NodeId, report: HealthReport) {
        self.membership.on_health_report(peer, report);
    }

    fn notify_handoff(&mut self, event: hinted_handoff::Event) {
        self.node.handoff.send(event);
    }

    fn notify_maintenance(&mut self, event: maintenance::Event<Self::ReplyPermit>) {
        self.node.maintenance.report(event);
    }
}
