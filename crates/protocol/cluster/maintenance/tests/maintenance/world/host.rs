//! Gives the driver of maintenance the world's network and disks. These nodes have no tables and no hinted handoff, and
//! the world plays gossip.

use std::{collections::BTreeSet, sync::Arc};

use dynamo_bucket_requests::hinted_handoff;
use dynamo_gossip::Gossip;
use dynamo_maintenance::{Maintenance, MaintenanceRequest, MaintenanceResponse, StoreRequest, Trees, start::Verdict};
use dynamo_node_drivers::{
    maintenance::{AdminResponse, DiskStatus, ForegroundLatency, Host, Observation, StoreStatus, response_to_wire},
    membership::Upkeep,
};
use dynamo_peer_link::Unsent;
use dynamo_ring::{NodeId, ring_config::RingConfig};
use dynamo_table_replication::Summary;
use dynamo_transfer::Watch;

use super::{Event, MS, World};

/// The time after which a node hears that its request or the response was lost.
const LOST_US: u64 = 500 * MS;

/// The process that has sent a request.
#[derive(Clone, Copy)]
pub(super) struct Asker {
    pub node: NodeId,
    pub process: u64,
}

/// A node during one call of its driver.
pub(super) struct WorldHost<'a> {
    pub world: &'a mut World,
    pub node: NodeId,
    pub verdict: Verdict,
    /// The comparisons to which this call has sent requests.
    pub comparisons: BTreeSet<u32>,
}

impl Host for WorldHost<'_> {
    type ReplyPermit = Asker;

    fn now_us(&self) -> u64 {
        self.world.now
    }

    fn random(&mut self) -> u64 {
        self.world.rng.draw()
    }

    fn trees(&self) -> impl Trees {
        &self.world.nodes[&self.node].disk
    }

    fn store_status(&self) -> StoreStatus {
        StoreStatus { durable: self.world.nodes[&self.node].disk.commits, bytes: 0, are_merges_late: false }
    }

    fn with_gossip<T>(&self, read: impl FnOnce(&Gossip) -> T) -> T {
        read(&self.world.gossip)
    }

    fn replicas_needed(&self) -> usize {
        2
    }

    fn distance_us(&self) -> u64 {
        0
    }

    fn foreground_latency(&mut self, _: Watch, _: u64) -> ForegroundLatency {
        self.world.foreground_us.get(&self.node).map_or(ForegroundLatency::Idle, |us| ForegroundLatency::P99(*us))
    }

    fn is_in_view(&self, _: NodeId) -> bool {
        true
    }

    fn reachable(&self) -> BTreeSet<NodeId> {
        self.world.reachable(self.node)
    }

    fn demoted(&self) -> BTreeSet<NodeId> {
        self.world.demoted.clone()
    }

    fn send(&mut self, to: NodeId, call: u64, request: &MaintenanceRequest) -> Result<(), Unsent> {
        assert_ne!(to, self.node, "no node has a link to itself: {request:?}");
        let body = request.encode();
        assert_eq!(MaintenanceRequest::decode(&body.clone().into()).unwrap(), *request);
        if let MaintenanceRequest::Compare(request) = request {
            self.comparisons.insert(request.call.exchange);
        }

        let from = Asker { node: self.node, process: self.world.nodes[&self.node].process };
        match self.world.link(self.node, to) {
            Some(delay) if self.world.nodes.contains_key(&to) => {
                self.world.at(delay, Event::Request { to, from, call, body: body.into() });
            }
            _ => self.world.at(LOST_US, Event::Reply { to: from, call, reply: None }),
        }
        Ok(())
    }

    fn respond(&mut self, to: Asker, call: u64, response: &MaintenanceResponse) {
        self.world.watch.answered(self.world.now, self.node, response);
        assert_eq!(MaintenanceResponse::decode(&response.encode().into()).unwrap(), *response);
        match self.world.link(self.node, to.node) {
            Some(delay) => {
                self.world.at(delay, Event::Reply { to, call, reply: response_to_wire(call, response).reply })
            }
            None => self.world.at(LOST_US, Event::Reply { to, call, reply: None }),
        }
    }

    fn store(&mut self, io_id: u64, request: StoreRequest) {
        let done = self.world.store(self.node, request);
        let delay = 50 + self.world.rng.below(2 * MS);
        let process = self.world.nodes[&self.node].process;
        self.world.at(delay, Event::Stored { node: self.node, process, io_id, done });
    }

    fn set_view(&mut self, version: u64, ring_config: &Arc<RingConfig>, _: Vec<NodeId>) {
        let node = self.world.nodes.get_mut(&self.node).unwrap();
        assert!(version > node.version, "a process adopts only newer versions");
        node.version = version;
        node.ring_config = ring_config.clone();
    }

    fn set_complete(&mut self, _: Arc<Vec<bool>>) {}

    fn set_disk_status(&mut self, status: DiskStatus) {
        self.verdict = status.verdict;
        self.world.nodes.get_mut(&self.node).unwrap().is_quarantined = status.is_quarantined;
    }

    fn set_upkeep(&mut self, _: Upkeep) {}

    fn notify_membership(&mut self, _: u64, _: &RingConfig) {}

    fn notify_handoff(&mut self, _: hinted_handoff::Event) {}

    fn exchange_with_tables(&mut self, _: &mut Maintenance) -> Summary {
        Summary::default()
    }

    fn pace_hints_and_scans(&mut self, _: &mut Maintenance, _: u64) {}

    fn respond_to_admin(&mut self, number: u64, response: AdminResponse, _: &Maintenance) {
        let world = &mut *self.world;
        match response {
            AdminResponse::Changed(result) => world.done.push((number, result.map_err(|error| error.to_string()))),
            AdminResponse::BucketsChanged(_) => {}
            AdminResponse::QuorumRead(result) => {
                let least = world.quorum_reads.remove(&number).expect("each quorum read ends once");
                if let Ok(version) = result {
                    assert_eq!(version, world.nodes[&self.node].version, "a node says what it goes by");
                    assert!(version >= least, "{version} is told as the newest, after {least}\n{:?}", world.log);
                }
                world.read_results.push((number, result));
            }
        }
    }

    fn observe(&mut self, observation: Observation<'_>, _: &Maintenance) {
        let Observation::Adopted { version, ring_config } = observation else { return };
        let ring = ring_config.ring();
        let steps = ring_config.change().map(|change| (change.steps.len(), change.cancelled));
        let line =
            format!("{} node {} adopts v{version} epoch {} fills {steps:?}", self.world.now, self.node.0, ring.epoch());
        self.world.log.push(line);
        let known = self.world.rings.entry(ring.epoch()).or_insert_with(|| ring.clone());
        assert_eq!(known, ring, "two rings at epoch {}", ring.epoch());
    }
}
