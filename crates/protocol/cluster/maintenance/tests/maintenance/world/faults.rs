//! Faults of nodes and their disks.

use bytes::Bytes;
use dynamo_maintenance::{Maintenance, Superseded};
use dynamo_node_drivers::maintenance;
use dynamo_ring::NodeId;

use super::{Disk, Event, MS, Q, World, id};

impl World {
    pub fn crash(&mut self, number: u128, down_us: u64) {
        self.log.push(format!("{} node {number} crashes", self.now));
        let node = self.nodes.get_mut(&id(number)).unwrap();
        if node.driver.is_some() {
            node.end_process();
            self.at(down_us, Event::Restart(id(number)));
        }
    }

    /// The state after a crash between fencing for a ring configuration and storing it.
    pub fn fence_ahead(&mut self, number: u128, epoch: u64) {
        self.nodes.get_mut(&id(number)).unwrap().disk.watermark = epoch;
    }

    /// Crashes the node for good.
    pub fn kill(&mut self, number: u128) {
        self.nodes.get_mut(&id(number)).unwrap().end_process();
    }

    /// A node that was killed for good comes back nevertheless.
    pub fn start_again(&mut self, number: u128) {
        if self.maintenance(number).is_none() {
            self.start(id(number));
        }
    }

    /// The node comes back with an empty disk.
    pub fn wipe(&mut self, number: u128, down_us: u64) {
        self.crash(number, down_us);
        let incarnation = self.now + 1;
        let node = self.nodes.get_mut(&id(number)).unwrap();
        node.disk = Disk { fences: vec![0; usize::from(Q)], incarnation, ..Disk::default() };
    }

    /// A copy of what is on its disk now.
    pub fn copy(&self, number: u128) -> Disk {
        self.nodes[&id(number)].disk.clone()
    }

    /// The node comes back with an old copy of its disk.
    pub fn roll_back(&mut self, number: u128, to: Disk, down_us: u64) {
        self.crash(number, down_us);
        self.nodes.get_mut(&id(number)).unwrap().disk = to;
    }

    pub fn incarnation(&self, number: u128) -> u64 {
        self.nodes[&id(number)].disk.incarnation
    }

    /// What a node does when it learns that its disk is an old copy: it begins a new incarnation, and restarts.
    pub(super) fn begin_incarnation(&mut self, node: NodeId, superseded: Superseded) {
        self.log.push(format!("{} node {}: {superseded}", self.now, node.0));
        self.superseded.push(superseded);
        let entry = self.nodes.get_mut(&node).unwrap();
        let disk = &mut entry.disk;
        disk.incarnation = self.now.max(disk.incarnation + 1).max(superseded.newest_incarnation + 1);
        disk.boot = disk.boot.max(superseded.mark.boot);
        entry.end_process();
        self.at(10 * MS, Event::Restart(node));
    }

    /// A coordinator names a write. No name may ever be given twice.
    pub(super) fn mint(&mut self, node: NodeId) {
        let entry = self.nodes.get_mut(&node).unwrap();
        let known = entry.maintenance().is_some_and(Maintenance::mints);
        let actor = if known { entry.disk.incarnation } else { entry.nonce };
        entry.disk.minted += 1;
        entry.disk.commits += 1;
        let fresh = self.dots.insert((node, actor, entry.disk.minted));
        assert!(fresh, "node {} minted {} of {actor} twice\n{:?}", node.0, self.nodes[&node].disk.minted, self.log);
    }

    /// A record of this node is found to be damaged.
    pub fn damage(&mut self, number: u128) -> bool {
        let records = self.nodes[&id(number)].disk.records.iter();
        let mut keys = records.flat_map(|(partition, records)| records.keys().map(move |key| (*partition, key)));
        let Some((partition, key)) = keys.next() else { return false };
        let key = Bytes::from([&partition.to_be_bytes()[..], key].concat());
        self.tell(id(number), maintenance::Event::Damaged(key));
        true
    }
}
