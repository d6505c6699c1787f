//! A node's streams to its peers, as `node/src/net/link.rs` in a real node.

use std::collections::BTreeSet;

use dynamo_bucket_requests::{Class, Lost, Standing, Unsent, coordinator, hinted_handoff};
use dynamo_ring::NodeId;
use dynamo_wire::v1::{ReplicaReply, replica_reply::Reply};

use super::{Node, SimHost, maintenance};
use crate::{
    known_bad::KnownBad,
    message::PeerRequest,
    world::{Kernel, NodeEvent, Shape, id_of, index_of},
};

const RECONNECT_MIN_US: u64 = 50_000;
const RECONNECT_MAX_US: u64 = 1_000_000;

/// The state of one stream at the node that opened it.
#[derive(Debug, Clone, Copy)]
pub struct Link {
    up: bool,
    pause_us: u64,
    /// When the oldest request was sent that has had no reply since. 0: no reply is expected.
    waiting_since_us: u64,
    /// When the peer last replied on this stream.
    heard_us: u64,
}

pub fn links(shape: &Shape) -> Vec<Link> {
    let link = Link { up: false, pause_us: RECONNECT_MIN_US, waiting_since_us: 0, heard_us: 0 };
    vec![link; usize::from(shape.nodes()) * 2]
}

pub fn class(number: u8) -> Class {
    if number == 0 { Class::Foreground } else { Class::Background }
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
        if class == Class::Foreground {
            return self.gossip_heard(peer, kernel);
        }
        // Perhaps only the background stream was broken. Then no change of the peer's state will follow.
        if self.peers[usize::from(peer)].standing == Standing::Up {
            self.tell_handoff(hinted_handoff::Event::Reachable(id_of(peer), true), kernel);
        }
    }

    /// A stream was closed, or could not be opened. There will be no reply to what was sent before.
    pub fn link_down(&mut self, peer: u8, class: Class, lost: Lost, kernel: &mut Kernel) {
        let link = self.link(peer, class);
        let connected = std::mem::take(&mut link.up);
        link.waiting_since_us = 0;
        link.heard_us = 0;
        link.pause_us = if connected { RECONNECT_MIN_US } else { (link.pause_us * 2).min(RECONNECT_MAX_US) };
        let pause_us = link.pause_us;
        let number = class as u8;
        kernel.node_after(pause_us, self.me, self.boot, NodeEvent::Connect { peer, class: number });
        self.tables_lost(peer, class, lost, kernel);
        if class == Class::Foreground {
            self.gossip_failed(peer, lost, kernel);
            self.peer_lost(peer, lost, kernel);
        } else {
            self.tell_handoff(hinted_handoff::Event::Reachable(id_of(peer), false), kernel);
            self.maintenance_lost(peer, kernel);
        }
    }

    /// A reply has arrived on a stream.
    pub fn on_reply(&mut self, peer: u8, class: Class, reply: ReplicaReply, kernel: &mut Kernel) {
        let now = kernel.clock_us();
        let link = self.link(peer, class);
        link.heard_us = now;
        link.waiting_since_us = 0;
        if let Some(Reply::Table(response)) = reply.reply {
            return self.tables_answered(peer, response, kernel);
        }
        match class {
            Class::Foreground => coordinator::on_reply(id_of(peer), reply, &mut SimHost::new(self, kernel)),
            Class::Background if reply.id & maintenance::MARK != 0 => self.maintenance_replied(reply, kernel),
            Class::Background => self.tell_handoff(hinted_handoff::Event::Reply(reply), kernel),
        }
    }

    /// A simulated node keeps streams to all nodes. Maintenance may use only those that a real node would have.
    pub(super) fn linked(&self, kernel: &Kernel) -> BTreeSet<NodeId> {
        let machine = &self.maintenance.machine;
        let version = if kernel.known_bad == Some(KnownBad::LinksOnlyInOwnRing) { u64::MAX } else { machine.version() };
        self.gossip.peers_for(version, machine.ring_config()).collect()
    }

    /// Those of them whose background stream is open.
    pub(super) fn background_open(&self, kernel: &Kernel) -> BTreeSet<NodeId> {
        self.linked(kernel).into_iter().filter(|peer| self.is_open(index_of(*peer), Class::Background)).collect()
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

    /// How long requests have waited on a stream without a single reply (0 if none wait), and when it last had a
    /// reply.
    pub(super) fn silence(&self, peer: u8, class: Class, now: u64) -> (u64, u64) {
        let link = &self.links[usize::from(peer) * 2 + class as usize];
        let silent = if link.waiting_since_us == 0 { 0 } else { now.saturating_sub(link.waiting_since_us) };
        (silent, link.heard_us)
    }
}
