//! What happens after the faults: waits until the cluster has settled by itself, and compares the replicas.

use dynamo_engine::{EngineReader, Space};
use dynamo_ring::Partition;
use dynamo_store::record::Record;
use dynamo_version::SiblingSet;
use smallvec::SmallVec;

use super::World;
use crate::{
    coverage::cover,
    history::Violation,
    node::Node,
    world::{id_of, index_of},
};

/// How often this is checked, microseconds.
const STEP_US: u64 = 250_000;

/// A replica's state of a key.
pub struct Replica {
    pub node: u8,
    pub digest: u64,
    /// None: the key was never written, or the record can't be read.
    pub set: Option<SiblingSet>,
    pub damaged: bool,
}

impl World {
    /// Waits until everything has settled. Returns a violation if that takes too long.
    pub fn settle(&mut self) -> Option<Violation> {
        for client in &mut self.clients {
            client.stop();
        }
        self.end_kubernetes_faults();
        let until = self.kernel.now + u64::from(self.kernel.shape.plan.settle_ms) * 1000;
        self.wait_until_quiet(until).or_else(|| self.check_operators_rest()).or_else(|| self.difference())
    }

    /// Waits. Returns what is not done in time.
    fn wait_until_quiet(&mut self, until: u64) -> Option<Violation> {
        loop {
            self.accept_agreed_loss();
            let what = self.unsettled().map(|what| Violation::new("settle", None, what)).or_else(|| self.difference());
            let what = what.or_else(|| self.table_difference());
            let what = what.or_else(|| self.unreconciled().map(|what| Violation::new("operator", None, what)))?;
            if self.kernel.now >= until {
                return Some(what);
            }
            let next = self.kernel.now + STEP_US;
            self.run_until(next);
        }
    }

    /// An administrator accepts a loss as soon as all members report it.
    pub fn accept_agreed_loss(&mut self) {
        let members = self.kernel.newest().walk(Partition(0)).to_vec();
        let reported = |node: &u8| self.hosts[usize::from(*node)].node.as_ref()?.possible_loss();
        if members.iter().all(|node| reported(node).is_some() && reported(node) == reported(&members[0])) {
            let node = self.hosts[usize::from(members[0])].node.as_mut().expect("it reports a loss");
            node.accept_loss(&mut self.kernel);
        }
    }

    /// What is still to be done, if anything.
    fn unsettled(&self) -> Option<String> {
        if let Some(change) = self.kernel.newest().ring_config.change() {
            let steps: Vec<String> =
                self.hosts.iter().filter_map(|host| host.node.as_ref()?.describe_ring_step()).collect();
            return Some(format!("a change of the ring is under way: {}; {}", change.description, steps.join("; ")));
        }

        let present: Vec<u8> = (0..self.kernel.shape.nodes()).filter(|node| !self.is_away(*node)).collect();
        for &number in &present {
            let Some(node) = &self.hosts[usize::from(number)].node else {
                return Some(format!("node-{number} is not running"));
            };
            if let Some(what) = self.unsettled_node(node, &present) {
                return Some(what);
            }
        }
        self.unsettled_cluster()
    }

    /// What one node still has to do. `present` are the nodes that should run.
    fn unsettled_node(&self, node: &Node, present: &[u8]) -> Option<String> {
        let number = node.me;
        let newest = self.kernel.newest();
        if node.is_starting() {
            return Some(format!("node-{number} takes no requests yet"));
        }

        // No node accepts data from a node that was removed for good.
        let can_hand_over = newest.ring_config.takes_from(id_of(number));
        let leftovers = if can_hand_over { node.leftover_partitions() } else { 0 };
        let hints = if can_hand_over { node.hints_held() } else { 0 };
        let backlogs = [
            (newest.version - node.ring_version(), "versions of the ring's register to learn"),
            (leftovers as u64, "partitions to let go"),
            (node.leaderless() as u64, "partitions without a leader"),
            (node.partitions_to_fill() as u64, "partitions to be filled with"),
            (node.requests_in_flight() as u64, "requests in flight"),
            (hints, "hints held"),
            (node.hints_sent() as u64, "hints sent and not confirmed"),
            (node.streams_down(present) as u64, "streams to open"),
            (node.store_waits() as u64, "operations in its store's queue"),
        ];
        if let Some((count, what)) = backlogs.iter().find(|(count, _)| *count > 0) {
            return Some(format!("node-{number} has {count} {what}"));
        }

        if newest.is_member(number) {
            if node.possible_loss().is_some() {
                return Some(format!("node-{number} reports a possible loss, and not all members do"));
            }
            if node.is_quarantined() {
                return Some(format!("node-{number}'s disk is in doubt"));
            }
            if !node.may_vote() {
                return Some(format!("node-{number} has a disk that is not admitted"));
            }
        }
        if !node.believes_all_up(present) {
            return Some(format!("node-{number} takes a node for less than up"));
        }
        // Other runs have so many faults that a probation may outlast the time to settle.
        if self.kernel.shape.plan.progress.is_some() && *node.verdict() != dynamo_health::Verdict::default() {
            return Some(format!("node-{number} still finds {:?}", node.verdict()));
        }
        None
    }

    /// What is left when each node by itself has settled.
    fn unsettled_cluster(&self) -> Option<String> {
        let newest = self.kernel.newest();
        let network = &self.kernel.network;
        let leads_to_ended_process = |(number, stream): &(u16, &crate::network::Stream)| {
            stream.open && stream.server_boot != self.kernel.boots[usize::from(network.ends(*number).1)]
        };
        if network.streams().any(|stream| leads_to_ended_process(&stream)) {
            return Some("a stream is open to a node's former life".into());
        }

        let has_all_members = newest.ring().members().iter().all(|member| !self.is_away(index_of(member.id)));
        if let Some(zone) = self.kernel.voters.ruling_zone.as_ref().filter(|_| has_all_members) {
            return Some(format!("{zone} has half of the voters"));
        }

        let has_table = self.kernel.shape.plan.table.is_some();
        if has_table && !newest.ring_config.has_tables() {
            return Some("tables are not switched on".into());
        }
        let zone_us = u64::from(self.kernel.shape.plan.network.zone_us);
        // Some probe is nearly always under way.
        if network.is_backed_up(self.kernel.now + STEP_US / 5 + zone_us) {
            return Some("messages are late on their streams".into());
        }

        let mut digests = self.hosts.iter().filter_map(|host| host.node.as_ref()).map(|node| node.buckets_digest());
        let first = digests.next();
        if !digests.all(|digest| Some(digest) == first) {
            return Some("the tables of buckets differ".into());
        }
        if self.backups.under_way() > 0 {
            return Some("a backup or a restore is under way".into());
        }

        let has_pending_removal = |key: &u16| {
            self.replicas(*key).iter().flat_map(|replica| &replica.set).any(SiblingSet::has_pending_removals)
        };
        if let Some(key) = self.kernel.typed_keys.keys().copied().find(has_pending_removal) {
            return Some(format!("key-{key} has a pending removal"));
        }
        let busy = self.clients.iter().filter(|client| client.is_busy()).count();
        if busy > 0 {
            return Some(format!("{busy} clients wait for answers"));
        }

        // This comes last, so that it is counted only if nothing else is left.
        let present = self.hosts.iter().filter(|host| !host.retired && !host.absent);
        let node = present.filter_map(|host| host.node.as_ref()).find(|node| node.short_of_disks() > 0)?;
        cover!("table.disk_news_late");
        let count = node.short_of_disks();
        Some(format!("node-{} has {count} partitions in which it takes a disk for full or failing", node.me))
    }

    /// The first key for which two replicas have different records.
    fn difference(&self) -> Option<Violation> {
        let shape = self.kernel.shape.clone();
        (0..shape.plan.keys).find_map(|key| {
            let replicas = self.replicas(key);
            if let Some(replica) = replicas.iter().find(|replica| replica.damaged) {
                let what = format!("node-{} holds a damaged record of it", replica.node);
                return Some(Violation::new("convergence", Some(key), what));
            }
            let mut others = replicas.iter();
            let first = others.next()?;
            let other = others.find(|replica| replica.digest != first.digest)?;
            let what = format!("node-{} and node-{} hold it differently", first.node, other.node);
            Some(Violation::new("convergence", Some(key), what))
        })
    }

    /// What each replica of a key has.
    pub fn replicas(&self, key: u16) -> SmallVec<Replica, 3> {
        let shape = &self.kernel.shape;
        let storage_key = shape.key(key).record.as_bytes();
        let state = |node: u8| {
            let Ok(Some(bytes)) = self.hosts[usize::from(node)].disk.get(Space::Data, storage_key) else {
                return Replica { node, digest: 0, set: None, damaged: false };
            };
            let record = Record::decode(storage_key, bytes).ok();
            let digest = record.as_ref().map_or(0, |record| record.digest);
            let set = record.and_then(|record| SiblingSet::decode(record.set).ok());
            Replica { node, digest, damaged: set.is_none(), set }
        };
        self.kernel.newest().replicas(shape.partition(key)).iter().map(|node| state(*node)).collect()
    }
}
