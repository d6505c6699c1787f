//! Lets a node that starts find its peers before it takes requests (§4.8). A node without connections to them would
//! find too few replicas for its first requests. It never waits long: one node has to be the first, and it may be the
//! only one.

use std::time::Duration;

use dynamo_gossip::PeerState;
use dynamo_maintenance::driver::Verdict;
use dynamo_request::Standing;
use dynamo_ring::NodeId;
use tokio::{sync::watch, time::timeout};

use crate::{
    cluster::{Peer, membership::Membership},
    local_node::LocalNode,
};

/// How often the node checks which peers are connected.
const LOOK: Duration = Duration::from_millis(5);

/// A starting node, and what it knows about its peers.
pub struct StartupPeers<'a> {
    pub node: &'a LocalNode,
    pub membership: &'a Membership,
    /// The peers that have already answered.
    pub answered: &'a [NodeId],
    /// The time limit for connecting.
    pub patience: Duration,
}

impl StartupPeers<'_> {
    /// Waits for the peers that are up, and for what they remember about this node's disk. If no peer answers, the
    /// node waits for as long as it suspects itself: its machine may not be on the network yet. Until then any other
    /// node serves clients better.
    pub async fn wait(&self, verdict: &mut watch::Receiver<Verdict>) {
        let told = verdict.wait_for(|verdict| *verdict != Verdict::Pending);
        let met = async { tokio::join!(told, self.until(|peer| !self.is_awaited(peer))) };
        let _ = timeout(self.patience, met).await;
        if !self.is_alone() {
            return;
        }
        tracing::info!(target: "dynamo_node::meeting", "no peer answers this node yet: it takes requests once a peer \
            answers, or after a short wait");
        while self.is_alone() {
            tokio::time::sleep(LOOK).await;
        }
        // Where one peer has answered, others are usually up as well.
        let told = verdict.wait_for(|verdict| *verdict != Verdict::Pending);
        let met = async { tokio::join!(told, self.until(|peer| self.is_settled(peer))) };
        let _ = timeout(self.patience, met).await;
    }

    async fn until(&self, holds: impl Fn(&Peer) -> bool) {
        while !self.node.cluster.view().peers().iter().all(|peer| holds(peer)) {
            tokio::time::sleep(LOOK).await;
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
