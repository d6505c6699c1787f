//! What a request needs to know about the cluster: the ring, the state of each member, and the links to it.
//!
//! Gossip and the links update it. Requests read it without a lock.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering},
    },
};

use arc_swap::ArcSwap;
use dynamo_bucket_requests::{Availability, average_latency_us};
use dynamo_peer_link::Class;
use dynamo_ring::{NodeId, Partition, Ring, ring_config::RingConfig};

use crate::{
    cluster::{features, ring_mark::RingMark},
    net::link::Link,
};

/// A member of the cluster.
pub struct Peer {
    /// Its id in the ring.
    pub id: NodeId,
    availability: AtomicU8,
    latency_us: AtomicU32,
    /// `None` for this node itself.
    pub links: Option<Links>,
}

/// The two streams to a peer.
pub struct Links {
    /// For requests that clients wait for.
    pub foreground: Arc<Link>,
    /// For hints.
    pub background: Arc<Link>,
}

impl Links {
    /// The stream of a class of traffic.
    pub fn of(&self, class: Class) -> &Arc<Link> {
        match class {
            Class::Foreground => &self.foreground,
            Class::Background => &self.background,
        }
    }
}

impl Peer {
    /// A new member. It counts as down until its stream opens, unless it is this node.
    pub fn new(id: NodeId, links: Option<Links>) -> Self {
        let availability = if links.is_some() { Availability::Down } else { Availability::Up };
        Self { id, availability: AtomicU8::new(availability as u8), latency_us: AtomicU32::new(0), links }
    }

    /// Its state, according to gossip.
    pub fn availability(&self) -> Availability {
        match self.availability.load(Ordering::Relaxed) {
            0 => Availability::Up,
            2 => Availability::ReadOnly,
            3 => Availability::Suspect,
            _ => Availability::Down,
        }
    }

    /// Sets the state that requests use from now on.
    pub fn set_availability(&self, availability: Availability) {
        self.availability.store(availability as u8, Ordering::Relaxed);
    }

    /// The moving average of its response times.
    pub fn latency_us(&self) -> u32 {
        self.latency_us.load(Ordering::Relaxed)
    }

    /// Adds a response time to the average.
    pub fn record_latency(&self, us: u64) {
        self.latency_us.store(average_latency_us(self.latency_us(), us), Ordering::Relaxed);
    }
}

/// One ring with its members. A view never changes: each epoch has a new one.
pub struct View {
    /// The ring configuration.
    pub config: RingConfig,
    /// All nodes that this node talks to, sorted by id: the ring's members, the nodes that are joining, those that
    /// know a newer ring, and this node.
    peers: Vec<Arc<Peer>>,
    /// For each member of the ring, its index in `peers`.
    members: Vec<u16>,
    /// This node's index in `peers`.
    me: usize,
}

impl View {
    /// Creates a view. `peers` has to contain the ring's members and this node, each once, in any order.
    ///
    /// # Panics
    /// If one of them is missing.
    pub fn new(config: RingConfig, mut peers: Vec<Arc<Peer>>, me: NodeId) -> Self {
        peers.sort_by_key(|peer| peer.id);
        debug_assert!(peers.is_sorted_by(|one, next| one.id < next.id), "each node is among the peers once");
        let index_of = |id| peers.binary_search_by_key(&id, |peer| peer.id).expect("it is among the peers");
        let members = config.ring().members().iter().map(|member| index_of(member.id) as u16).collect();

        let zone_of = |id| features::members(&config).find(|member| member.id == id).map(|member| &member.zone);
        for peer in &peers {
            if let Some(links) = &peer.links {
                let is_far = zone_of(peer.id) != zone_of(me);
                links.foreground.is_far.store(is_far, Ordering::Relaxed);
                links.background.is_far.store(is_far, Ordering::Relaxed);
            }
        }

        let me = index_of(me);
        Self { config, peers, members, me }
    }

    /// The time of a round trip to the most distant zone. Each zone counts with its quickest stream.
    pub fn distance_us(&self) -> u64 {
        let mut quickest_by_zone = BTreeMap::new();
        for (index, member) in self.ring().members().iter().enumerate() {
            let Some(links) = &self.member(index).links else { continue };
            for link in [&links.foreground, &links.background] {
                if link.is_far.load(Ordering::Relaxed)
                    && let Some(round_trip_us) = link.round_trip_us()
                {
                    let quickest_us = quickest_by_zone.entry(&member.zone).or_insert(round_trip_us);
                    *quickest_us = round_trip_us.min(*quickest_us);
                }
            }
        }
        quickest_by_zone.into_values().max().unwrap_or(0)
    }

    /// The ring that this node has adopted.
    pub fn ring(&self) -> &Ring {
        self.config.ring()
    }

    /// The member with this index in the ring.
    pub fn member(&self, index: usize) -> &Peer {
        &self.peers[usize::from(self.members[index])]
    }

    /// A link to a peer. There is none to this node itself.
    pub fn link(&self, id: NodeId, class: Class) -> Option<&Arc<Link>> {
        Some(self.peer(id)?.links.as_ref()?.of(class))
    }

    /// All nodes that this node talks to, and itself.
    pub fn peers(&self) -> &[Arc<Peer>] {
        &self.peers
    }

    /// One of these nodes.
    pub fn peer(&self, id: NodeId) -> Option<&Arc<Peer>> {
        self.peers.binary_search_by_key(&id, |peer| peer.id).ok().map(|index| &self.peers[index])
    }

    /// This node.
    pub fn me(&self) -> &Arc<Peer> {
        &self.peers[self.me]
    }
}

/// The cluster as this node sees it.
pub struct Cluster {
    /// Its name. The node accepts nothing from other clusters.
    pub name: String,
    /// This node.
    pub me: NodeId,
    view: ArcSwap<View>,
    /// Identifies the ring of the current view. The links send it to peers.
    pub mark: Arc<RingMark>,
    /// For each partition, whether this node is complete: it has every write that it ever acknowledged as a replica.
    complete: ArcSwap<Vec<bool>>,
    is_quarantined: AtomicBool,
}

impl Cluster {
    /// Starts with a first view. The links share the mark.
    pub fn new(name: String, me: NodeId, view: View, mark: Arc<RingMark>) -> Self {
        mark.set(view.ring());
        let view = ArcSwap::from_pointee(view);
        // Until maintenance has checked the disk.
        let is_quarantined = AtomicBool::new(true);
        Self { name, me, view, mark, complete: ArcSwap::default(), is_quarantined }
    }

    /// The current view.
    pub fn view(&self) -> arc_swap::Guard<Arc<View>> {
        self.view.load()
    }

    /// Replaces the view for all further requests.
    pub fn adopt(&self, view: View) {
        self.mark.set(view.ring());
        self.view.store(Arc::new(view));
    }

    /// Whether this node can answer strict reads of a partition. It can if its disk was never emptied, or has been
    /// filled since.
    pub fn is_complete(&self, partition: Partition) -> bool {
        self.complete.load().get(usize::from(partition.0)).copied().unwrap_or(false)
    }

    /// Whether this node is in stale-disk quarantine: its records may be older than the last tombstone collection. It
    /// then gives none of them to nodes with a newer ring, and delivers no hints.
    pub fn is_quarantined(&self) -> bool {
        self.is_quarantined.load(Ordering::Relaxed)
    }

    /// Starts or ends the quarantine.
    pub fn set_quarantined(&self, is_quarantined: bool) {
        self.is_quarantined.store(is_quarantined, Ordering::Relaxed);
    }

    /// Sets which partitions are complete.
    pub fn set_complete(&self, complete: Arc<Vec<bool>>) {
        self.complete.store(complete);
    }
}
