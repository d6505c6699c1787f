//! Gives the driver of gossip this node's links and store. All of this runs under the driver's lock.

use std::sync::{Arc, atomic::Ordering};

use dynamo_bucket_requests::{Availability, buckets::BucketSettings, hinted_handoff};
use dynamo_gossip::{BucketTable, Gossip, Load, Message, NodeInfo, PeerState};
use dynamo_health::{Advice, Verdict};
use dynamo_node_drivers::{
    maintenance,
    membership::{Host, StreamActivity},
};
use dynamo_peer_link::{Class, Unsent};
use dynamo_ring::NodeId;
use dynamo_store::{DiskState, StoreError};
use dynamo_wire::v1::ReplicaRequest;
use tokio::task::JoinHandle;

use super::Membership;
use crate::{local_node::LocalNode, requests};

/// The node during one call of the driver.
pub(super) struct MembershipHost<'a> {
    pub membership: &'a Arc<Membership>,
    /// The tasks that deliver the messages of this call.
    pub deliveries: Vec<JoinHandle<()>>,
}

impl MembershipHost<'_> {
    fn node(&self) -> &Arc<LocalNode> {
        &self.membership.node
    }
}

impl Host for MembershipHost<'_> {
    fn now_us(&self) -> u64 {
        self.node().clock.now_us()
    }

    fn random(&mut self) -> u64 {
        rand::random()
    }

    fn disk_state(&self) -> DiskState {
        self.node().store.counters().disk()
    }

    fn disk_us(&self) -> u64 {
        self.node().store.disk_us()
    }

    fn are_flushes_late(&self) -> bool {
        self.node().store.are_flushes_late()
    }

    fn load(&self) -> Load {
        super::load(self.node())
    }

    fn has_links(&self, peer: NodeId) -> bool {
        self.node().cluster.view().link(peer, Class::Foreground).is_some()
    }

    fn stream_activity(&self) -> Vec<StreamActivity> {
        let now = self.now_us();
        let mut activity = Vec::new();
        for peer in self.node().cluster.view().peers() {
            if let Some(links) = &peer.links {
                let stream = &links.foreground;
                activity.push(StreamActivity {
                    peer: peer.id,
                    silent_us: stream.silent_us(now),
                    last_activity_us: stream.last_activity_us(),
                });
            }
        }
        activity
    }

    fn send(&mut self, address: String, id: Option<NodeId>, message: Message) {
        let Ok(permit) = self.membership.in_flight.clone().try_acquire_owned() else { return };
        let membership = self.membership.clone();
        let delivery = self.node().runtime.spawn(async move {
            membership.deliver(&address, id, message).await;
            drop(permit);
        });
        self.deliveries.push(delivery);
    }

    fn send_probe(&mut self, peer: NodeId, probe: ReplicaRequest) -> Result<(), Unsent> {
        self.node().cluster.view().link(peer, Class::Foreground).ok_or(Unsent)?.send(probe)
    }

    fn save_buckets(&mut self, table: &BucketTable) {
        let stored = self.membership.store_buckets(table);
        self.node().runtime.spawn(async move {
            if let Err(error) = stored.await
                && !matches!(error, StoreError::Closed)
            {
                tracing::warn!(
                    target: "dynamo_node::membership",
                    %error,
                    "the bucket table was not stored here; it is learnt again from peers"
                );
            }
        });
    }

    fn set_own_availability(&mut self, availability: Availability) {
        self.node().cluster.view().me().set_availability(availability);
    }

    fn set_peer(&mut self, info: &NodeInfo, availability: Availability) {
        let view = self.node().cluster.view();
        // Maintenance may have switched to a view without this peer meanwhile.
        let Some(peer) = view.peer(info.id) else { return };
        let Some(links) = &peer.links else { return };
        if !info.peer_addr.is_empty() {
            links.foreground.set_address(&info.peer_addr);
            links.background.set_address(&info.peer_addr);
        }
        peer.set_availability(availability);
        if availability != Availability::Down {
            links.foreground.reconnect_now();
            links.background.reconnect_now();
        }
    }

    fn set_advice(&mut self, advice: &Advice) {
        self.node().tables.set_advice(advice);
        self.node().requests.grace_us.store(advice.grace_us, Ordering::Relaxed);
        self.node().front.hold_writes(advice.holds_writes);
    }

    fn set_verdict(&mut self, verdict: &Verdict, _: &Gossip) {
        self.membership.verdict.send_replace(verdict.clone());
    }

    fn set_buckets(&mut self, table: &BucketTable) {
        self.node().buckets.replace(table.iter().map(BucketSettings::from));
    }

    fn set_buckets_complete(&mut self, is_complete: bool) {
        self.node().buckets.set_complete(is_complete);
    }

    fn set_behind(&mut self, is_behind: bool) {
        self.node().buckets.set_behind(is_behind);
    }

    fn notify_maintenance(&mut self, node: NodeId, version: u64) {
        self.node().maintenance.report(maintenance::Event::Version(node, version));
    }

    fn notify_handoff(&mut self, event: hinted_handoff::Event) {
        self.node().handoff.send(event);
    }

    fn round_ended(&mut self, gossip: &Gossip) {
        requests::adapt_hedging(self.node());
        self.membership.unheard.lock().on_tick(self.node().cluster.view().ring(), gossip, self.now_us());
    }

    fn observe_state_change(&mut self, peer: NodeId, from: PeerState, to: PeerState, gossip: &Gossip) {
        let name = gossip.info(peer).map_or_else(|| peer.to_string(), |info| info.name.clone());
        tracing::info!(target: "dynamo_node::membership", peer = %name, ?from, ?to, "a peer's state changed");
    }
}
