//! Gives the driver of maintenance this node's links, store and gossip, and turns what it reports into the status,
//! metrics and log lines.

use std::{collections::BTreeSet, sync::Arc};

use arc_swap::ArcSwap;
use dynamo_bucket_requests::hinted_handoff;
use dynamo_gossip::Gossip;
use dynamo_maintenance::{Maintenance, MaintenanceRequest, MaintenanceResponse, StoreRequest, Trees, start::Verdict};
use dynamo_node_drivers::{
    maintenance::{
        AdminResponse, DiskStatus, ForegroundLatency, Host, Observation, StoreStatus, request_to_wire, response_to_wire,
    },
    membership::Upkeep,
};
use dynamo_peer_link::{Class, Unsent};
use dynamo_ring::{NodeId, ring_config::RingConfig};
use dynamo_table_replication::Summary;
use dynamo_transfer::Watch;
use tokio::sync::watch;

use super::{MaintenanceStatus, Pending, ReplyPermit, admin::WaitingAdmins, store::LocalTrees};
use crate::{
    cluster::{View, membership::Membership},
    local_node::LocalNode,
    net::peers::Network,
    tables,
};

/// The node, as the maintenance task sees it.
pub(super) struct MaintenanceHost {
    pub node: Arc<LocalNode>,
    pub membership: Arc<Membership>,
    pub network: Arc<Network>,
    pub status: Arc<ArcSwap<MaintenanceStatus>>,
    pub verdict: watch::Sender<Verdict>,
    pub admins: WaitingAdmins,
}

impl MaintenanceHost {
    /// Updates the status for administrators.
    fn publish_status(&self, maintenance: &Maintenance) -> Arc<MaintenanceStatus> {
        self.node.losses.update(maintenance, &self.membership);
        let status = Arc::new(MaintenanceStatus::of(maintenance));
        self.status.store(status.clone());
        status
    }
}

impl Host for MaintenanceHost {
    type ReplyPermit = ReplyPermit;

    fn now_us(&self) -> u64 {
        self.node.clock.now_us()
    }

    fn random(&mut self) -> u64 {
        rand::random()
    }

    fn trees(&self) -> impl Trees {
        LocalTrees(&self.node.store)
    }

    fn store_status(&self) -> StoreStatus {
        let store = &self.node.store;
        let counters = store.counters();
        StoreStatus { durable: counters.synced(), bytes: counters.bytes(), are_merges_late: store.are_merges_late() }
    }

    fn with_gossip<T>(&self, read: impl FnOnce(&Gossip) -> T) -> T {
        self.membership.with_gossip(read)
    }

    fn replicas_needed(&self) -> usize {
        self.node.buckets.replicas_needed(self.node.cluster.view().ring().n())
    }

    fn distance_us(&self) -> u64 {
        self.node.cluster.view().distance_us()
    }

    fn foreground_latency(&mut self, watch: Watch, now_us: u64) -> ForegroundLatency {
        self.node.metrics.foreground(watch, now_us)
    }

    fn is_in_view(&self, node: NodeId) -> bool {
        self.node.cluster.view().peer(node).is_some()
    }

    fn reachable(&self) -> BTreeSet<NodeId> {
        let view = self.node.cluster.view();
        let open =
            view.peers().iter().filter(|peer| peer.links.as_ref().is_some_and(|links| links.background.is_open()));
        open.map(|peer| peer.id).collect()
    }

    fn demoted(&self) -> BTreeSet<NodeId> {
        self.membership.verdict().borrow().demoted().collect()
    }

    fn send(&mut self, to: NodeId, call: u64, request: &MaintenanceRequest) -> Result<(), Unsent> {
        let view = self.node.cluster.view();
        let link = view.link(to, Class::Background).ok_or(Unsent)?;
        link.send(request_to_wire(call, view.ring().epoch(), request))
    }

    fn respond(&mut self, permit: ReplyPermit, id: u64, response: &MaintenanceResponse) {
        permit.send(response_to_wire(id, response));
    }

    fn store(&mut self, io_id: u64, request: StoreRequest) {
        Pending::begin(&self.node, io_id, request);
    }

    fn set_view(&mut self, _: u64, ring_config: &Arc<RingConfig>, peers: Vec<NodeId>) {
        let peers = self.network.set(peers, |id| self.membership.address(id));
        self.node.cluster.adopt(View::new(RingConfig::clone(ring_config), peers, self.network.me()));
    }

    fn set_complete(&mut self, complete: Arc<Vec<bool>>) {
        self.node.cluster.set_complete(complete);
    }

    fn set_disk_status(&mut self, status: DiskStatus) {
        self.node.cluster.set_quarantined(status.is_quarantined);
        self.node.store.set_incarnation(status.minting_incarnation);
        // The status comes after each step, and only a new verdict should wake the tasks that wait for one.
        let has_changed = *self.verdict.borrow() != status.verdict;
        if has_changed {
            self.verdict.send_replace(status.verdict);
        }
    }

    fn set_upkeep(&mut self, upkeep: Upkeep) {
        self.membership.set_upkeep(upkeep);
        metrics::gauge!("dynamo_store_strained").set(u8::from(upkeep.is_strained));
    }

    fn notify_membership(&mut self, version: u64, ring_config: &RingConfig) {
        self.membership.ring_changed(version, ring_config);
    }

    fn notify_handoff(&mut self, event: hinted_handoff::Event) {
        self.node.handoff.send(event);
    }

    fn exchange_with_tables(&mut self, maintenance: &mut Maintenance) -> Summary {
        tables::exchange(&self.node, maintenance)
    }

    fn pace_hints_and_scans(&mut self, maintenance: &mut Maintenance, now_us: u64) {
        self.node.handoff.pace.set(|moved| maintenance.hints_moved(moved, now_us));
        self.node.scans.update(self.node.metrics.requests(), |moved| maintenance.scans_moved(moved, now_us));
    }

    fn respond_to_admin(&mut self, number: u64, response: AdminResponse, maintenance: &Maintenance) {
        // An administrator that has left has dropped its receiver, so the sends may fail.
        match response {
            AdminResponse::Changed(result) => {
                if let Some(reply) = self.admins.changes.remove(&number) {
                    // The change may be the acceptance of a loss, which the administrator must not see as open again.
                    self.node.losses.update(maintenance, &self.membership);
                    let _ = reply.send(result);
                }
            }
            AdminResponse::BucketsChanged(result) => {
                if let Some(reply) = self.admins.bucket_changes.remove(&number) {
                    let _ = reply.send(result);
                }
            }
            AdminResponse::QuorumRead(result) => {
                if let Some(reply) = self.admins.quorum_reads.remove(&number) {
                    let _ = reply.send((result, self.publish_status(maintenance)));
                }
            }
        }
    }

    fn observe(&mut self, observation: Observation<'_>, maintenance: &Maintenance) {
        match observation {
            Observation::Started => self.node.losses.update(maintenance, &self.membership),
            Observation::Ticked => self.node.metrics.sample_maintenance(&self.publish_status(maintenance)),
            Observation::Sampled => self.node.metrics.sample_background(maintenance, self.now_us()),
            Observation::Adopted { version, ring_config } => {
                tracing::info!(
                    target: "dynamo_node::keeping",
                    version,
                    epoch = ring_config.ring().epoch(),
                    members = ring_config.ring().members().len(),
                    settled = ring_config.change().is_none(),
                    "the ring has changed"
                );
                self.publish_status(maintenance);
            }
            Observation::BadRequest { from, error } => {
                tracing::warn!(target: "dynamo_node::keeping", %from, %error, "a peer's question can't be read");
            }
            Observation::Damaged(storage_key) => tracing::warn!(
                target: "dynamo_node::keeping",
                partition = storage_key.first_chunk().map(|two| u16::from_be_bytes(*two)),
                "a record is damaged: the node fetches it from the other homes"
            ),
            Observation::Response(_) | Observation::CallTimedOut => {}
        }
    }
}
