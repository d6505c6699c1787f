//! Lets a node that starts find its peers before it takes requests (§4.8). A node without connections to them would
//! find too few replicas for its first requests. A node never waits long, because one has to be the first, and it may
//! be the only one. The exception is a later node with an empty disk: it waits until it has the ring.

use std::time::Duration;

use arc_swap::ArcSwap;
use dynamo_bucket_requests::Standing;
use dynamo_gossip::PeerState;
use dynamo_maintenance::start::Verdict;
use dynamo_node_drivers::maintenance::FIRST_VERSION;
use dynamo_ring::NodeId;
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

use crate::{
    cluster::{Peer, membership::Membership},
    local_node::LocalNode,
    maintenance::MaintenanceStatus,
};

/// How often the node checks which peers are connected.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How long a member of the first ring waits for gossip, if a node has answered it. Each round tries another seed.
const GOSSIP: Duration = Duration::from_secs(10);
/// How often the log says that the node still lacks the ring.
const REMINDER: Duration = Duration::from_secs(30);

/// A starting node, and what it knows about its peers.
pub struct StartupPeers<'a> {
    pub node: &'a LocalNode,
    pub membership: &'a Membership,
    /// The peers that have already answered.
    pub answered: &'a [NodeId],
    /// The time limit for connecting.
    pub timeout: Duration,
}

impl StartupPeers<'_> {
    /// Waits for the peers that are up, and for what they remember about this node's disk. If no peer answers, the
    /// node waits for as long as it suspects itself: its machine may not be on the network yet. Until then any other
    /// node serves clients better.
    pub async fn wait(&self, verdict: &mut watch::Receiver<Verdict>) {
        let told = verdict.wait_for(|verdict| *verdict != Verdict::Pending);
        let met = async { tokio::join!(told, self.until(|peer| !self.is_awaited(peer))) };
        let _ = timeout(self.timeout, met).await;
        if !self.is_alone() {
            return;
        }
        tracing::info!(target: "dynamo_node::meeting", "no peer answers this node yet: it takes requests once a peer \
            answers, or after a short wait");
        while self.is_alone() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        // Where one peer has answered, others are usually up as well.
        let told = verdict.wait_for(|verdict| *verdict != Verdict::Pending);
        let met = async { tokio::join!(told, self.until(|peer| self.is_settled(peer))) };
        let _ = timeout(self.timeout, met).await;
    }

    /// Waits until a node with an empty disk goes by the cluster's ring. Under the first ring it would look for keys
    /// on nodes that have left, and would report that it has nothing to fetch.
    pub async fn learn_ring(&self, status: &ArcSwap<MaintenanceStatus>, verdict: &watch::Receiver<Verdict>) {
        let me = self.node.cluster.me;
        let began = Instant::now();
        let is_founder = self.node.cluster.view().ring().member(me).is_some();
        let has_answer = self.has_answer();
        let mut remind_at = began + self.timeout;
        loop {
            let version = status.load().version;
            let is_behind = self.membership.with(|gossip| gossip.ahead_of(version).next().is_some());
            let gives_up = is_founder && (!has_answer || began.elapsed() >= GOSSIP);
            if !is_behind && (version > FIRST_VERSION || self.has_heard_member() || gives_up) {
                break;
            }
            if verdict.borrow().ends_incarnation() {
                return;
            }
            if Instant::now() >= remind_at {
                remind_at = Instant::now() + REMINDER;
                tracing::warn!(target: "dynamo_node::meeting", "this node has not learnt the cluster's ring yet, and \
                    takes no requests before it has: check that cluster.seeds names members that are up");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        if status.load().version > FIRST_VERSION {
            let _ = timeout(self.timeout, self.until(|peer| self.is_settled(peer))).await;
        }
    }

    /// Whether any other node has answered. Gossip may not know a seed yet that has.
    fn has_answer(&self) -> bool {
        self.membership.with(|gossip| {
            let up =
                gossip.members().filter(|(_, detector)| detector.state() == PeerState::Up).map(|(info, _)| &info.id);
            up.chain(self.answered).any(|id| *id != self.node.cluster.me)
        })
    }

    /// Whether another member of this node's ring is up, and gossip has said by which ring it goes.
    fn has_heard_member(&self) -> bool {
        let view = self.node.cluster.view();
        let mut others = view.ring().members().iter().map(|member| member.id).filter(|id| *id != self.node.cluster.me);
        self.membership.with(|gossip| {
            others.any(|id| {
                gossip.state(id) == PeerState::Up && gossip.info(id).is_some_and(|node| node.ring_version > 0)
            })
        })
    }

    async fn until(&self, holds: impl Fn(&Peer) -> bool) {
        while !self.node.cluster.view().peers().iter().all(|peer| holds(peer)) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn is_alone(&self) -> bool {
        let has_peers = self.node.cluster.view().peers().len() > 1;
        has_peers && self.membership.with(|machine| machine.suspects_itself(self.node.clock.now_us()))
    }

    /// Whether the peer has answered and is not connected yet.
    fn is_awaited(&self, peer: &Peer) -> bool {
        self.answered.contains(&peer.id) && peer.links.is_some() && peer.standing() == Standing::Down
    }

    /// Whether the node knows if the peer is up, and is connected to it if so.
    fn is_settled(&self, peer: &Peer) -> bool {
        let Some(links) = &peer.links else { return true };
        match self.membership.with(|machine| machine.state(peer.id)) {
            PeerState::Unknown => false,
            PeerState::Up => links.foreground.is_open(),
            PeerState::Suspect | PeerState::Down => true,
        }
    }
}
