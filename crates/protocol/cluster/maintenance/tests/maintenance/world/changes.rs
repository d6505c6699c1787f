//! Administrators: how they change the ring, and what they look at.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use dynamo_maintenance::{Maintenance, consensus::registry};
use dynamo_node_drivers::maintenance::{AdminRequest, Event};
use dynamo_ring::ring_config::{Move, Proposed, RingConfig};
use dynamo_ring::{Member, NodeId};

use super::{Node, SeededRng, World, id};

impl World {
    pub fn ring_config(&self, number: u128) -> Arc<RingConfig> {
        self.nodes[&id(number)].ring_config.clone()
    }

    pub fn version(&self, number: u128) -> u64 {
        self.nodes[&id(number)].version
    }

    pub fn maintenance(&self, number: u128) -> Option<&Maintenance> {
        self.nodes[&id(number)].maintenance()
    }

    /// Asks a node whether its ring is the newest. The version that it then confirms must be at least the newest by
    /// which other nodes go now.
    pub fn quorum_read(&mut self, number: u128, request: u64) {
        if self.maintenance(number).is_some() {
            let newest = self.nodes.values().map(|node| node.version).max().expect("there are nodes");
            self.quorum_reads.insert(request, newest);
            self.tell(id(number), Event::Admin(request, AdminRequest::QuorumRead));
        }
    }

    /// What a node's disk holds for the register.
    pub fn register_on_disk(&self, number: u128) -> Vec<Option<Bytes>> {
        let meta = &self.nodes[&id(number)].disk.meta;
        [registry::STATE_KEY, registry::KNOWN_KEY].map(|key| meta.get(key).cloned()).into()
    }

    /// Asks a node to change the ring configuration that it knows.
    pub fn change(&mut self, number: u128, request: u64, change: impl FnOnce(&RingConfig, u64) -> Option<RingConfig>) {
        let node = &self.nodes[&id(number)];
        let ring_config = node.ring_config.clone();
        let version = node.version;
        if let Some(ring_config) = change(&ring_config, version + 1) {
            let change = AdminRequest::Change { expected: version, ring_config: Box::new(ring_config) };
            self.tell(id(number), Event::Admin(request, change));
        }
    }

    /// Moves tokens to a new node, or from a node to the others, in steps.
    pub fn moves(ring_config: &RingConfig, members: &[Member], steps: usize, rng: &mut SeededRng) -> Vec<Vec<Move>> {
        let ring = ring_config.ring();
        let mut moves = Vec::new();
        for partition in ring.partitions().iter() {
            let owner = ring.owner(partition).id;
            let stays = members.iter().any(|member| member.id == owner);
            let newcomers: Vec<_> = members.iter().filter(|member| ring.member(member.id).is_none()).collect();
            if !stays {
                let to = members[rng.below(members.len() as u64) as usize].id;
                moves.push(Move { partition, to });
            } else if !newcomers.is_empty() && rng.percent(30) {
                moves.push(Move { partition, to: newcomers[rng.below(newcomers.len() as u64) as usize].id });
            }
        }
        // Each new node owns a token in the end.
        for newcomer in members.iter().filter(|member| ring.member(member.id).is_none()) {
            if !moves.iter().any(|step| step.to == newcomer.id) {
                let free = ring.partitions().iter().find(|at| moves.iter().all(|step| step.partition != *at));
                moves.extend(free.map(|partition| Move { partition, to: newcomer.id }));
            }
        }
        let size = moves.len().div_ceil(steps.max(1)).max(1);
        moves.chunks(size).map(<[Move]>::to_vec).collect()
    }

    /// Returns the number of steps. It is lower than `steps` if few tokens move.
    pub fn propose(&mut self, by: u128, request: u64, members: Vec<Member>, lost: Vec<NodeId>, steps: usize) -> u64 {
        let ring_config = self.ring_config(by);
        let moves = World::moves(&ring_config, &members, steps, &mut self.rng);
        let incarnations: BTreeMap<NodeId, u64> =
            self.nodes.iter().map(|(id, node)| (*id, node.disk.incarnation)).collect();
        let what = "a change".into();
        let accept_loss = self.accept_loss;
        let planned = moves.len() as u64;
        let proposed = Proposed { description: what, members, steps: moves, lost, accept_loss, incarnations };
        self.change(by, request, |ring_config, version| ring_config.begin(version, proposed).ok());
        planned
    }

    pub fn settled(&self) -> bool {
        let newest = self.nodes.values().map(|node| node.version).max();
        let members: Vec<NodeId> = self.newest().ring().members().iter().map(|member| member.id).collect();
        self.newest().change().is_none()
            && members.iter().all(|id| {
                let node = &self.nodes[id];
                node.maintenance().is_some_and(|maintenance| {
                    Some(node.version) == newest && maintenance.handed_off() == 0 && maintenance.refilling() == 0
                })
            })
    }

    pub fn newest(&self) -> Arc<RingConfig> {
        self.nodes.values().max_by_key(|node| node.version).unwrap().ring_config.clone()
    }

    pub fn describe(&self) -> String {
        let node = |(id, node): (&NodeId, &Node)| {
            let maintenance = node.maintenance().map(|maintenance| {
                format!(
                    "votes {} surrendered {} refilling {} progress {:?} report {:?}",
                    maintenance.may_vote(),
                    maintenance.handed_off(),
                    maintenance.refilling(),
                    maintenance.progress(|id| id.0.to_string()),
                    maintenance.report()
                )
            });
            format!(
                "node {} version {} epoch {}: {maintenance:?}\n",
                id.0,
                node.version,
                node.ring_config.ring().epoch()
            )
        };
        self.nodes.iter().map(node).collect()
    }
}
