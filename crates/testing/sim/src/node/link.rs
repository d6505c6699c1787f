//! A node's streams to its peers, as `node/src/net/link.rs` in a real node. What arrives on them goes through the
//! [router](dynamo_node_drivers::links).

use dynamo_bucket_requests::{Availability, coordinator, hinted_handoff};
use dynamo_node_drivers::{
    links::{self as router, ClientHost},
    maintenance,
    membership::StreamActivity,
};
use dynamo_peer_link::{Class, Lost, Unsent};
use dynamo_ring::NodeId;
use dynamo_wire::v1::{HealthReport, ReplicaReply, TableMessage};

use super::{Node, SimHost};
use crate::{
    message::{PeerRequest, ReplyStream},
    world::{Kernel, NodeEvent, Shape, id_of, index_of},
};

const RECONNECT_MIN_US: u64 = 50_000;
const RECONNECT_MAX_US: u64 = 1_000_000;

/// The state of one stream at the node that opened it.
#[derive(Debug, Clone, Copy)]
pub struct Link {
    up: bool,
    /// The pause before the next attempt to connect. It doubles after each failure.
    pause_us: u64,
    /// When the oldest request was sent that has had no reply since. 0: no reply is expected.
    waiting_since_us: u64,
    /// When the peer last replied on this stream.
    last_activity_us: u64,
}

/// The closed streams of a node that starts: two for each peer.
pub fn links(shape: &Shape) -> Vec<Link> {
    let link = Link { up: false, pause_us: RECONNECT_MIN_US, waiting_since_us: 0, last_activity_us: 0 };
    vec![link; usize::from(shape.nodes()) * 2]
}

impl Node {
    fn link(&mut self, peer: u8, class: Class) -> &mut Link {
        &mut self.links[usize::from(peer) * 2 + class as usize]
    }

    /// Queues a request for a peer. It never waits.
    pub(super) fn send(
        &mut self,
        peer: u8,
        class: Class,
        request: PeerRequest,
        kernel: &mut Kernel,
    ) -> Result<(), Unsent> {
        let now = kernel.clock_us();
        let link = self.link(peer, class);
        if !link.up {
            return Err(Unsent);
        }
        if link.waiting_since_us == 0 {
            link.waiting_since_us = now;
        }
        let stream = kernel.network.stream_number(self.me, peer, class);
        kernel.send_request(stream, Box::new(request));
        Ok(())
    }

    /// A stream is open.
    pub fn link_up(&mut self, peer: u8, class: Class, kernel: &mut Kernel) {
        self.link(peer, class).up = true;
        router::on_stream_open(id_of(peer), class, &mut LinkHost { node: self, kernel });
    }

    /// A stream was closed, or could not be opened. There will be no reply to what was sent before.
    pub fn link_down(&mut self, peer: u8, class: Class, lost: Lost, kernel: &mut Kernel) {
        let link = self.link(peer, class);
        let connected = std::mem::take(&mut link.up);
        link.waiting_since_us = 0;
        link.last_activity_us = 0;
        link.pause_us = if connected { RECONNECT_MIN_US } else { (link.pause_us * 2).min(RECONNECT_MAX_US) };
        let pause_us = link.pause_us;
        kernel.node_after(pause_us, self.me, self.boot, NodeEvent::Connect { peer, class });
        router::on_stream_end(id_of(peer), class, lost, &mut LinkHost { node: self, kernel });
    }

    /// A reply has arrived on a stream.
    pub fn on_reply(&mut self, peer: u8, class: Class, reply: ReplicaReply, kernel: &mut Kernel) {
        let now = kernel.clock_us();
        let link = self.link(peer, class);
        link.last_activity_us = now;
        link.waiting_since_us = 0;
        router::on_reply(id_of(peer), class, reply, &mut LinkHost { node: self, kernel });
    }

    /// Whether a stream to a peer is open.
    pub fn is_open(&self, peer: u8, class: Class) -> bool {
        self.links[usize::from(peer) * 2 + class as usize].up
    }

    /// How many streams to these nodes are not open.
    pub fn streams_down(&self, nodes: &[u8]) -> usize {
        let others = nodes.iter().filter(|node| **node != self.me);
        others.flat_map(|node| &self.links[usize::from(*node) * 2..][..2]).filter(|link| !link.up).count()
    }

    /// What the foreground stream to a peer has seen.
    pub(super) fn stream_activity(&self, peer: u8, now: u64) -> StreamActivity {
        let link = &self.links[usize::from(peer) * 2 + Class::Foreground as usize];
        let silent_us = if link.waiting_since_us == 0 { 0 } else { now.saturating_sub(link.waiting_since_us) };
        StreamActivity { peer: id_of(peer), silent_us, last_activity_us: link.last_activity_us }
    }
}

/// A node during one call of the router.
struct LinkHost<'a> {
    node: &'a mut Node,
    kernel: &'a mut Kernel,
}

impl ClientHost for LinkHost<'_> {
    type ReplyPermit = ReplyStream;

    fn availability(&self, peer: NodeId) -> Option<Availability> {
        Some(self.node.peers[usize::from(index_of(peer))].availability)
    }

    fn on_bucket_reply(&mut self, peer: NodeId, reply: ReplicaReply) {
        coordinator::on_reply(peer, reply, &mut SimHost::new(self.node, self.kernel));
    }

    fn on_bucket_stream_end(&mut self, peer: NodeId, lost: Lost) {
        self.node.peer_lost(index_of(peer), lost, self.kernel);
    }

    fn on_table_response(&mut self, peer: NodeId, response: TableMessage) {
        self.node.on_table_response(index_of(peer), response, self.kernel);
    }

    fn on_table_stream_end(&mut self, peer: NodeId, class: Class, lost: Lost) {
        self.node.on_table_stream_end(peer, class, lost, self.kernel);
    }

    fn on_peer_activity(&mut self, peer: NodeId) {
        self.node.on_peer_bytes(peer, self.kernel);
    }

    fn on_peer_stream_end(&mut self, peer: NodeId, lost: Lost) {
        self.node.drive_membership(self.kernel, |driver, host| driver.on_stream_end(peer, lost, host));
    }

    fn on_health_report(&mut self, peer: NodeId, report: HealthReport) {
        self.node.drive_membership(self.kernel, |driver, host| driver.on_health_report(peer, report, host));
    }

    fn notify_handoff(&mut self, event: hinted_handoff::Event) {
        self.node.notify_handoff(event, self.kernel);
    }

    fn notify_maintenance(&mut self, event: maintenance::Event<ReplyStream>) {
        self.node.notify_maintenance(event, self.kernel);
    }
}
