//! What a request needs to know about the cluster: the ring, the state of each member, and the links to it.
//!
//! Gossip and the links update it. Requests read it without a lock.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering},
};

use arc_swap::ArcSwap;
use dynamo_quorum::{Candidate, NodeState as State};
use dynamo_ring::{NodeId, Partition, Ring};
use smallvec::SmallVec;

use crate::{
    cluster::ring_mark::RingMark,
    net::link::{Class, Link},
};

/// The state of a member, as requests use it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Standing {
    /// Takes reads and writes.
    Up = 0,
    /// Gets no requests. The exception: there is no majority without it, and the stream to it is open.
    Down = 1,
    /// Its disk takes no writes.
    ReadOnly = 2,
    /// Answered slowly of late. It gets requests only if too few other nodes are left.
    Suspect = 3,
}

/// A member of the cluster.
pub struct Peer {
    /// Its id in the ring.
    pub id: NodeId,
    standing: AtomicU8,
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
        let standing = if links.is_some() { Standing::Down } else { Standing::Up };
        Self { id, standing: AtomicU8::new(standing as u8), latency_us: AtomicU32::new(0), links }
    }

    /// Its state, according to gossip.
    pub fn standing(&self) -> Standing {
        match self.standing.load(Ordering::Relaxed) {
            0 => Standing::Up,
            2 => Standing::ReadOnly,
            3 => Standing::Suspect,
            _ => Standing::Down,
        }
    }

    /// Whether the stream for requests is open.
    fn is_connected(&self) -> bool {
        self.links.as_ref().is_some_and(|links| links.foreground.is_open())
    }

    /// Whether the stream should be open and is not. Either it opens in a moment, or the peer is found to be down.
    pub fn is_to_be_connected(&self) -> bool {
        self.standing() == Standing::Up && self.links.is_some() && !self.is_connected()
    }

    /// Sets the state that requests use from now on.
    pub fn set_standing(&self, standing: Standing) {
        self.standing.store(standing as u8, Ordering::Relaxed);
    }

    /// The moving average of its response times.
    pub fn latency_us(&self) -> u32 {
        self.latency_us.load(Ordering::Relaxed)
    }

    /// Adds a response time to the average. With a weight of 1/8 it follows a slow peer within about ten answers.
    pub fn answered_in(&self, us: u64) {
        let us = u32::try_from(us).unwrap_or(u32::MAX);
        let old = self.latency_us();
        let new = if old == 0 { us } else { old - old / 8 + us / 8 };
        self.latency_us.store(new.max(1), Ordering::Relaxed);
    }
}

/// One ring with its members. A view never changes: each epoch has a new one.
pub struct View {
    /// The ring.
    pub ring: Ring,
    /// All nodes that this node talks to, sorted by id: the ring's members, the nodes that are joining, and this node.
    peers: Vec<Arc<Peer>>,
    /// For each member of the ring, its index in `peers`.
    members: Vec<u16>,
    me: usize,
    /// Nodes that have left the ring and are still handing over data.
    leavers: Vec<NodeId>,
    /// Reads that were sent in an older epoch than this are refused.
    floor: u64,
}

/// The nodes for a request: the homes first, then the fallbacks.
pub type Candidates = SmallVec<[Candidate; 8]>;

impl View {
    /// Creates a view. `peers` has to contain the ring's members and this node, each once, in any order.
    ///
    /// # Panics
    /// If one of them is missing.
    pub fn new(ring: Ring, mut peers: Vec<Arc<Peer>>, me: NodeId) -> Self {
        peers.sort_by_key(|peer| peer.id);
        let place = |id| peers.binary_search_by_key(&id, |peer: &Arc<Peer>| peer.id).expect("it is among the peers");
        let members = ring.members().iter().map(|member| place(member.id) as u16).collect();
        let me = place(me);
        Self { ring, peers, members, me, leavers: Vec::new(), floor: 0 }
    }

    /// Sets the nodes that have left and may still hand over data.
    #[must_use]
    pub fn with_leavers(self, leavers: Vec<NodeId>) -> Self {
        Self { leavers, ..self }
    }

    /// Sets the epoch of the last barrier. Nodes with an older ring may still have what was collected behind it.
    #[must_use]
    pub fn with_floor(self, floor: u64) -> Self {
        Self { floor, ..self }
    }

    /// The epoch of the last barrier. Reads of nodes with an older ring are refused.
    pub fn floor(&self) -> u64 {
        self.floor
    }

    /// Whether this node still accepts data from `id`, by the same rule as `RingConfig::takes_from`.
    pub fn takes_from(&self, id: NodeId) -> bool {
        self.peer(id).is_some() || self.leavers.contains(&id)
    }

    /// Whether this node is a member of the ring. Only members create versions and keep hints.
    pub fn is_member(&self) -> bool {
        self.ring.member(self.peers[self.me].id).is_some()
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

    /// The nodes that a request for `partition` may go to, in the order of the preference list (§4.3, 4.6).
    ///
    /// A suspect counts as down while N other nodes are up, so that requests do not wait for it. If fewer are up, or
    /// if fallbacks do not count (`strict`), the suspect is asked too, as the slowest node: it may answer, and a node
    /// that is left out can't.
    ///
    /// Even a node that counts as down may be asked. On an overloaded machine all nodes look down for a while. If the
    /// write would have to be refused otherwise, all nodes with an open stream are asked.
    pub fn candidates(&self, partition: Partition, strict: bool) -> Candidates {
        let homes = usize::from(self.ring.n());
        let peer = |index: &u16| &self.peers[usize::from(self.members[usize::from(*index)])];
        let walk = || self.ring.walk_ids(partition).iter().map(peer);
        let ask_suspects = strict || walk().filter(|peer| peer.standing() == Standing::Up).take(homes).count() < homes;
        let alive = |peer: &&Arc<Peer>| matches!(peer.standing(), Standing::Up | Standing::Suspect);
        let counted = if strict { homes } else { self.members.len() };
        let majority = homes / 2 + 1;
        let ask_all = walk().take(counted).filter(alive).take(majority).count() < majority;
        let candidate = |(place, peer): (usize, &Arc<Peer>)| {
            let (state, latency_us) = match peer.standing() {
                Standing::Up => (State::Up, peer.latency_us()),
                Standing::ReadOnly => (State::ReadOnly, peer.latency_us()),
                Standing::Suspect if ask_suspects => (State::Up, u32::MAX),
                Standing::Down if ask_all && peer.is_connected() => (State::Up, u32::MAX),
                Standing::Suspect | Standing::Down => (State::Down, u32::MAX),
            };
            Candidate { node: peer.id, home: place < homes, state, latency_us }
        };
        walk().enumerate().map(candidate).collect()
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
    /// For each partition, whether this node is complete: it has every write that it ever acknowledged as a home.
    whole: ArcSwap<Vec<bool>>,
    in_doubt: AtomicBool,
}

impl Cluster {
    /// Starts with a first view. The links share the mark.
    pub fn new(name: String, me: NodeId, view: View, mark: Arc<RingMark>) -> Self {
        mark.set(&view.ring);
        let (view, in_doubt) = (ArcSwap::from_pointee(view), AtomicBool::new(true));
        Self { name, me, view, mark, whole: ArcSwap::default(), in_doubt }
    }

    /// The current view.
    pub fn view(&self) -> arc_swap::Guard<Arc<View>> {
        self.view.load()
    }

    /// Replaces the view for all further requests.
    pub fn adopt(&self, view: View) {
        self.mark.set(&view.ring);
        self.view.store(Arc::new(view));
    }

    /// Whether this node can answer strict reads of a partition. It can if its disk was never emptied, or has been
    /// filled since.
    pub fn is_whole(&self, partition: Partition) -> bool {
        self.whole.load().get(usize::from(partition.0)).copied().unwrap_or(false)
    }

    /// Whether this node is in stale-disk quarantine: its records may be older than the last tombstone collection. It
    /// then gives none of them to nodes with a newer ring, and delivers no hints.
    pub fn is_in_doubt(&self) -> bool {
        self.in_doubt.load(Ordering::Relaxed)
    }

    /// Starts or ends the quarantine.
    pub fn set_in_doubt(&self, in_doubt: bool) {
        self.in_doubt.store(in_doubt, Ordering::Relaxed);
    }

    /// Sets which partitions are complete.
    pub fn set_whole(&self, whole: Arc<Vec<bool>>) {
        self.whole.store(whole);
    }
}

#[cfg(test)]
mod tests {
    use dynamo_ring::{Member, PartitionCount};

    use super::*;

    fn view(nodes: u128) -> View {
        let member =
            |id: u128| Member { id: NodeId(id), name: id.to_string(), zone: format!("z{}", id % 3), weight: 1 };
        let ring = Ring::bootstrap(3, PartitionCount::try_from(16).unwrap(), (0..nodes).map(member).collect()).unwrap();
        let peers: Vec<_> = ring.members().iter().map(|member| Arc::new(Peer::new(member.id, None))).collect();
        let me = peers[0].id;
        View::new(ring, peers, me)
    }

    /// A view of five nodes, of which only the first is up. `connected` of the others have an open stream.
    fn alone(connected: usize) -> View {
        let View { ring, peers, me, .. } = view(5);
        let others = peers.iter().enumerate().map(|(place, peer)| {
            let link = || Arc::new(Link::idle(peer.id, place <= connected));
            let links = (place != me).then(|| Links { foreground: link(), background: link() });
            Arc::new(Peer::new(peer.id, links))
        });
        let me = peers[me].id;
        View::new(ring, others.collect(), me)
    }

    #[test]
    fn who_is_down_is_asked_where_there_is_no_majority_without_it_and_its_stream_is_open() {
        assert_eq!((0..5).map(|connected| asked(&alone(connected), false)).collect::<Vec<_>>(), [1, 2, 3, 4, 5]);
        let view = alone(4);
        view.peers[1].set_standing(Standing::Up);
        assert_eq!(asked(&view, false), 2, "W of N can be had");
    }

    fn asked(view: &View, strict: bool) -> usize {
        let candidates = view.candidates(Partition(0), strict);
        candidates.iter().filter(|candidate| candidate.state == State::Up).count()
    }

    #[test]
    fn a_suspect_is_asked_only_when_too_few_others_are_left_or_only_homes_count() {
        let view = view(5);
        view.peers[1].set_standing(Standing::Suspect);
        assert_eq!((asked(&view, false), asked(&view, true)), (4, 5));
        view.peers[2].set_standing(Standing::Down);
        assert_eq!((asked(&view, false), asked(&view, true)), (3, 4));
        view.peers[3].set_standing(Standing::Down);
        assert_eq!((asked(&view, false), asked(&view, true)), (3, 3));
    }
}
