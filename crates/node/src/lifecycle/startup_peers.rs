//! Runs the [start of a node](dynamo_node_drivers::startup), which finds its peers before it takes requests (§4.8).
//! Nothing is decided here.

use std::{sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use dynamo_gossip::{Gossip, Phase};
use dynamo_maintenance::start::Verdict;
use dynamo_node_drivers::startup::{Action, Host, PeerLink, Startup};
use dynamo_ring::NodeId;
use tokio::sync::watch;

use super::probes::Readiness;
use crate::{
    cluster::membership::Membership, front::dynamodb::Port, local_node::LocalNode, maintenance::MaintenanceStatus,
};

/// The parts of the node that its start needs.
pub struct StartingNode<'a> {
    pub node: &'a Arc<LocalNode>,
    pub membership: &'a Arc<Membership>,
    pub readiness: &'a Readiness,
    /// The port of the DynamoDB API, if the node has it.
    pub dynamodb: Option<&'a Port>,
    pub status: &'a ArcSwap<MaintenanceStatus>,
    pub verdict: &'a watch::Receiver<Verdict>,
    pub stop: &'a watch::Receiver<bool>,
}

impl StartingNode<'_> {
    /// Returns when the node takes requests.
    pub async fn run(&self, mut startup: Startup) {
        while let Some(action) = startup.next_action(self) {
            self.carry_out(action).await;
        }
    }

    async fn carry_out(&self, action: Action) {
        match action {
            Action::Sleep(us) => tokio::time::sleep(Duration::from_micros(us)).await,
            Action::ReportAlone => tracing::info!(
                target: "dynamo_node::meeting",
                "no peer answers this node yet: it takes requests once a peer answers, or after a short wait"
            ),
            Action::ReportNoRing => tracing::warn!(
                target: "dynamo_node::meeting",
                "this node has not learnt the cluster's ring yet, and takes no requests before it has: check that \
                 cluster.seeds names members that are up"
            ),
            Action::TakeRequests => {
                self.node.requests.open();
                if let Some(port) = self.dynamodb {
                    port.open();
                }
            }
            Action::BecomeReady => {
                if self.readiness.is_starting().await {
                    self.node.tables.open();
                    self.membership.announce(Phase::Serving).await;
                    self.readiness.ready().await;
                }
            }
        }
    }
}

impl Host for StartingNode<'_> {
    fn me(&self) -> NodeId {
        self.node.cluster.me
    }

    fn now_us(&self) -> u64 {
        self.node.clock.now_us()
    }

    fn with_gossip<T>(&self, read: impl FnOnce(&Gossip) -> T) -> T {
        self.membership.with_gossip(read)
    }

    fn verdict(&self) -> Verdict {
        *self.verdict.borrow()
    }

    fn ring_version(&self) -> u64 {
        self.status.load().version
    }

    fn ring_members(&self) -> Vec<NodeId> {
        self.node.cluster.view().ring().members().iter().map(|member| member.id).collect()
    }

    fn peers(&self) -> Vec<PeerLink> {
        let mut peers = Vec::new();
        for peer in self.node.cluster.view().peers() {
            if let Some(links) = &peer.links {
                peers.push(PeerLink {
                    id: peer.id,
                    availability: peer.availability(),
                    is_open: links.foreground.is_open(),
                });
            }
        }
        peers
    }

    /// A sender that is gone counts as a stop, as it does for the node's tasks.
    fn is_stopping(&self) -> bool {
        *self.stop.borrow() || self.stop.has_changed().is_err()
    }
}
