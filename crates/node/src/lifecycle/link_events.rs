//! Passes what the links report to gossip, requests, tables, hinted handoff and maintenance.

use std::sync::Arc;

use dynamo_bucket_requests::{Class, Lost, Standing, coordinator, hinted_handoff};
use dynamo_ring::NodeId;
use dynamo_wire::v1::{ReplicaReply, replica_reply::Reply};

use crate::{
    cluster::membership::Membership,
    local_node::LocalNode,
    maintenance::{MaintenanceEvent, MaintenanceQueue},
    net::link::LinkEvents,
    requests::{self, NodeHost},
    tables,
};

pub struct Events {
    pub node: Arc<LocalNode>,
    pub membership: Arc<Membership>,
}

impl LinkEvents for Events {
    fn up(&self, peer: NodeId, class: Class) {
        if class == Class::Foreground {
            return self.membership.heard_from(peer);
        }
        // If only the background stream was broken, the peer's state has not changed, and no other event would report
        // that it is reachable.
        let view = self.node.cluster.view();
        if view.peer(peer).is_some_and(|peer| peer.standing() == Standing::Up) {
            self.node.handoff.send(hinted_handoff::Event::Reachable(peer, true));
        }
    }

    fn reply(&self, peer: NodeId, class: Class, reply: ReplicaReply) {
        if let Some(Reply::Table(response)) = reply.reply {
            return tables::on_response(&self.node, response);
        }
        match class {
            Class::Foreground => coordinator::on_reply(peer, reply, &mut NodeHost::new(&self.node)),
            Class::Background if MaintenanceQueue::is_own(&reply) => {
                self.node.maintenance.send(MaintenanceEvent::Reply(reply))
            }
            Class::Background => self.node.handoff.send(hinted_handoff::Event::Reply(reply)),
        }
    }

    fn down(&self, peer: NodeId, class: Class, lost: Lost) {
        tables::step(&self.node, |machine, now| machine.on_stream_end(peer, class, lost, now));
        if class == Class::Foreground {
            self.membership.failed(peer, lost);
            requests::peer_lost(&self.node, peer, lost);
        } else {
            self.node.handoff.send(hinted_handoff::Event::Reachable(peer, false));
            self.node.maintenance.send(MaintenanceEvent::Lost(peer));
        }
    }
}
