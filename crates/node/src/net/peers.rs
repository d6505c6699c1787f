//! The peers of this node. Each node that is in the ring, joins it, or knows a newer one has two links. They are
//! created when the node is first heard of, and retired when it has left.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use dynamo_peer_link::Class;
use dynamo_ring::NodeId;
use parking_lot::Mutex;
use tokio::{runtime::Handle, sync::watch};

use crate::{
    cluster::{Links, Peer},
    memory::NodeMemory,
    net::link::{Link, LinkEvents, StreamIdentity},
    system::clock::Clock,
};

/// The peers and their links.
pub struct Network {
    me: NodeId,
    stream: StreamIdentity,
    clock: Clock,
    memory: Arc<NodeMemory>,
    runtime: Handle,
    /// Turns true when the node stops.
    end: watch::Sender<bool>,
    events: OnceLock<Arc<dyn LinkEvents>>,
    peers: Mutex<BTreeMap<NodeId, Arc<Peer>>>,
}

impl Network {
    /// Starts without peers. Their links run after [`Network::start`] was called.
    pub fn new(
        me: NodeId,
        stream: StreamIdentity,
        clock: Clock,
        memory: Arc<NodeMemory>,
        runtime: Handle,
    ) -> Arc<Self> {
        let end = watch::Sender::new(false);
        let events = OnceLock::new();
        let peers = Mutex::new(BTreeMap::from([(me, Arc::new(Peer::new(me, None)))]));
        Arc::new(Self { me, stream, clock, memory, runtime, end, events, peers })
    }

    /// Runs the links of all known peers, and of those that are added later.
    pub fn start(&self, events: Arc<dyn LinkEvents>) {
        let peers = self.peers.lock();
        if self.events.set(events).is_ok() {
            for peer in peers.values() {
                self.run(peer);
            }
        }
    }

    /// This node.
    pub fn me(&self) -> NodeId {
        self.me
    }

    /// What this node says about itself to its peers.
    pub fn identity(&self) -> StreamIdentity {
        self.stream.clone()
    }

    /// Stops all links.
    pub fn stop(&self) {
        self.end.send_replace(true);
    }

    /// Replaces the peers by exactly these nodes and this one. `address` returns the known address of a new peer.
    pub fn set(&self, ids: impl IntoIterator<Item = NodeId>, address: impl Fn(NodeId) -> String) -> Vec<Arc<Peer>> {
        let mut peers = self.peers.lock();
        let mut kept = BTreeMap::new();
        for id in ids.into_iter().chain([self.me]) {
            if kept.contains_key(&id) {
                continue;
            }
            let peer = peers.remove(&id).unwrap_or_else(|| self.add(id, &address(id)));
            kept.insert(id, peer);
        }

        // The peers that remain here were not named.
        for links in peers.values().filter_map(|peer| peer.links.as_ref()) {
            links.foreground.retire();
            links.background.retire();
        }
        *peers = kept;
        peers.values().cloned().collect()
    }

    /// A new peer. Its links run at once if the network has started.
    fn add(&self, id: NodeId, address: &str) -> Arc<Peer> {
        assert_ne!(id, self.me, "a node has no link to itself");
        let link = |class| Arc::new(Link::new(id, class, address.to_owned(), self.clock, self.memory.clone()));
        let links = Links { foreground: link(Class::Foreground), background: link(Class::Background) };
        let peer = Arc::new(Peer::new(id, Some(links)));
        self.run(&peer);
        peer
    }

    /// Starts the tasks of a peer's links. It does nothing before [`Network::start`].
    fn run(&self, peer: &Peer) {
        let (Some(links), Some(events)) = (&peer.links, self.events.get()) else { return };
        for link in [&links.foreground, &links.background] {
            self.runtime.spawn(link.clone().run(self.stream.clone(), events.clone(), self.end.subscribe()));
        }
    }
}
