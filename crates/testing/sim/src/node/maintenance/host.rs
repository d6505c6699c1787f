//! Gives the driver of maintenance a simulated node's streams, store and gossip, and tells the trace and the coverage
//! what it does.

use std::{collections::BTreeSet, sync::Arc};

use dynamo_bucket_requests::hinted_handoff;
use dynamo_gossip::Gossip;
use dynamo_maintenance::{Maintenance, MaintenanceRequest, MaintenanceResponse, StoreRequest, Trees, start::Verdict};
use dynamo_merkle::Tree;
use dynamo_node_drivers::{
    maintenance::{
        AdminResponse, DiskStatus, ForegroundLatency, Host, Observation, StoreStatus, request_to_wire, response_to_wire,
    },
    membership::Upkeep,
};
use dynamo_peer_link::{Class, Unsent};
use dynamo_ring::{NodeId, Partition, ring_config::RingConfig};
use dynamo_table_replication::Summary;
use dynamo_transfer::Watch;

use super::Unchecked;
use crate::{
    check::check_voters,
    coverage::cover,
    known_bad::KnownBad,
    message::{About, PeerRequest, ReplyStream},
    node::{Node, Outlived, store::Store},
    world::{Kernel, NodeEvent, index_of, say},
};

/// A node during one call of the driver.
pub(super) struct MaintenanceHost<'a> {
    pub node: &'a mut Node,
    pub kernel: &'a mut Kernel,
    /// Whether the machine has made a step. Most events of gossip cause none.
    pub has_stepped: bool,
}

/// The store's hash trees.
struct LocalTrees<'a> {
    store: &'a Store,
    known_bad: Option<KnownBad>,
}

impl Trees for LocalTrees<'_> {
    fn with(&self, partition: u16, read: &mut dyn FnMut(&Tree)) {
        if self.known_bad == Some(KnownBad::TreesMissKeys) {
            return read(&self.store.tree_without_some(Partition(partition)));
        }
        self.store.with_tree(Partition(partition), read);
    }
}

impl Host for MaintenanceHost<'_> {
    type ReplyPermit = ReplyStream;

    fn now_us(&self) -> u64 {
        self.kernel.clock_us()
    }

    fn random(&mut self) -> u64 {
        self.node.rng.next()
    }

    fn trees(&self) -> impl Trees {
        LocalTrees { store: &self.node.store, known_bad: self.kernel.known_bad }
    }

    fn store_status(&self) -> StoreStatus {
        let store = &self.node.store;
        StoreStatus { durable: store.durable(), bytes: store.core().counters().bytes(), are_merges_late: false }
    }

    fn with_gossip<T>(&self, read: impl FnOnce(&Gossip) -> T) -> T {
        read(self.node.gossip())
    }

    fn replicas_needed(&self) -> usize {
        self.node.needed()
    }

    // The simulator measures no latency, so background work never has to yield.
    fn distance_us(&self) -> u64 {
        0
    }

    fn foreground_latency(&mut self, _: Watch, _: u64) -> ForegroundLatency {
        ForegroundLatency::Idle
    }

    fn pace_hints_and_scans(&mut self, _: &mut Maintenance, _: u64) {}

    fn is_in_view(&self, node: NodeId) -> bool {
        node == self.node.id() || self.node.maintenance.peers.contains(&node)
    }

    fn reachable(&self) -> BTreeSet<NodeId> {
        let peers = self.node.maintenance.peers.iter().copied();
        peers.filter(|peer| self.node.is_open(index_of(*peer), Class::Background)).collect()
    }

    fn demoted(&self) -> BTreeSet<NodeId> {
        self.node.verdict().demoted().collect()
    }

    fn send(&mut self, to: NodeId, call: u64, request: &MaintenanceRequest) -> Result<(), Unsent> {
        self.note_request(index_of(to), request);
        self.node.maintenance.forged_votes.on_request(to, call, request, self.kernel.clock_us());

        let message =
            PeerRequest { about: About::default(), request: request_to_wire(call, self.node.view.epoch(), request) };
        if self.is_in_view(to) && self.node.send(index_of(to), Class::Background, message, self.kernel).is_ok() {
            return Ok(());
        }

        // In a known-bad variant, a vote that can't be requested counts as given.
        let forged = self.node.maintenance.forged_votes.of_unsent_call(call).ok_or(Unsent)?;
        self.node.maintenance.queue(forged);
        Ok(())
    }

    fn respond(&mut self, stream: ReplyStream, id: u64, response: &MaintenanceResponse) {
        if matches!(response, MaintenanceResponse::Report(report) if !report.lacking.is_empty()) {
            cover!("ring.waits_for_whole");
        }
        self.kernel.send_reply(stream, response_to_wire(id, response));
    }

    fn store(&mut self, io_id: u64, request: StoreRequest) {
        self.node.store_for_maintenance(io_id, request, self.kernel);
    }

    fn set_view(&mut self, version: u64, ring_config: &Arc<RingConfig>, peers: Vec<NodeId>) {
        self.node.maintenance.peers = if self.kernel.known_bad == Some(KnownBad::LinksOnlyInOwnRing) {
            // No node is ahead of this version.
            self.node.gossip().peers_for(u64::MAX, ring_config).collect()
        } else {
            peers.into_iter().collect()
        };
        if version != self.node.view.version {
            self.adopt(version, ring_config);
        }
    }

    fn set_complete(&mut self, complete: Arc<Vec<bool>>) {
        if complete.iter().zip(&*self.node.complete).any(|(now, before)| *now && !*before) {
            cover!("maintenance.whole");
            if self.node.emptied {
                cover!("maintenance.refilled");
            }
        }
        self.node.complete = complete;
    }

    fn set_disk_status(&mut self, status: DiskStatus) {
        self.has_stepped = true;
        self.node.is_quarantined = status.is_quarantined;
        self.node.store.set_incarnation(status.minting_incarnation);
        let outlived = match status.verdict {
            Verdict::Superseded(superseded) => Outlived::Copy(superseded),
            Verdict::Outlived => Outlived::Collected,
            Verdict::Forgotten => Outlived::Forgotten,
            Verdict::Pending | Verdict::Verified => return,
        };
        if self.node.maintenance.outlived.replace(outlived).is_none() {
            self.kernel.node_after(0, self.node.me, self.node.boot, NodeEvent::Outlived);
        }
    }

    fn set_upkeep(&mut self, upkeep: Upkeep) {
        self.node.drive_membership(self.kernel, |driver, _| driver.set_upkeep(upkeep));
    }

    fn notify_membership(&mut self, version: u64, ring_config: &RingConfig) {
        self.node.drive_membership(self.kernel, |driver, host| driver.on_ring_changed(version, ring_config, host));
    }

    fn notify_handoff(&mut self, event: hinted_handoff::Event) {
        self.node.notify_handoff(event, self.kernel);
    }

    fn exchange_with_tables(&mut self, maintenance: &mut Maintenance) -> Summary {
        self.node.exchange_with_tables(maintenance, self.kernel);
        self.node.tables.driver().summary()
    }

    fn respond_to_admin(&mut self, number: u64, response: AdminResponse, _: &Maintenance) {
        self.node.maintenance.unchecked.push(Unchecked::Answered { number, response });
    }

    fn observe(&mut self, observation: Observation<'_>, maintenance: &Maintenance) {
        match observation {
            Observation::BadRequest { error, .. } => panic!("a node has sent a request that can't be decoded: {error}"),
            Observation::Response(MaintenanceResponse::Disk(report)) if maintenance.possible_loss().is_some() => {
                self.node.count_missed_join(report, self.kernel);
            }
            Observation::Adopted { ring_config, .. } => {
                check_voters(self.kernel, maintenance.known(), ring_config.ring());
            }
            Observation::CallTimedOut => cover!("maintenance.answer_late"),
            Observation::Damaged(_) => cover!("maintenance.damage_met"),
            _ => {}
        }
    }
}

impl MaintenanceHost<'_> {
    /// Makes requests use another version of the ring configuration.
    fn adopt(&mut self, version: u64, ring_config: &Arc<RingConfig>) {
        let me = self.node.me;
        let view = self.kernel.view_of(version, ring_config);
        let before = std::mem::replace(&mut self.node.view, view.clone());
        say!(self.kernel, "node-{me} goes by version {version} of the ring's register, epoch {}", view.epoch());
        match (before.is_member(me), view.is_member(me)) {
            (false, true) => cover!("ring.joined"),
            (true, false) => cover!("ring.left"),
            _ => {}
        }
        self.node.maintenance.unchecked.push(Unchecked::Adopted { before });
    }

    /// Tells the trace and the coverage about a request to a peer.
    fn note_request(&mut self, peer: u8, request: &MaintenanceRequest) {
        let me = self.node.me;
        match request {
            MaintenanceRequest::Seal { .. } => {
                cover!("ring.seal_asked");
                self.node.count_own_seal(self.kernel);
                say!(self.kernel, "node-{me} asks node-{peer} to seal");
            }
            MaintenanceRequest::Compare(request) => {
                cover!("maintenance.compared");
                say!(self.kernel, "node-{me} compares partition {} with node-{peer}", request.call.partition);
            }
            MaintenanceRequest::Vote(_) => say!(self.kernel, "node-{me} asks node-{peer} for its vote"),
            _ => {}
        }
    }
}
