//! What follows from the complaints of all nodes (HEALTH.md, rules 5 and 6).
//!
//! Each node computes the verdict by itself. Nodes that have the same complaints and reach the same nodes get the same
//! one. They need not agree.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use dynamo_gossip::{Gossip, NodeInfo, PeerState, Phase, Symptom};
use dynamo_ring::{NodeId, Ring};

/// One node's complaint about another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Evidence {
    /// The node that complains.
    pub witness: NodeId,
    /// The node about which it complains.
    pub peer: NodeId,
    /// What the witness has measured.
    pub symptom: Symptom,
}

/// A member about which most of the others complain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SickNode {
    /// The member.
    pub id: NodeId,
    /// Whether the cluster does without it where it can. It does not if a partition needs the node for its majority.
    pub is_demoted: bool,
    /// The complaints, by their witnesses' ids.
    pub evidence: Vec<Evidence>,
}

/// The sick nodes and the bad links, as one node sees them. A dead node is in neither list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verdict {
    /// Those with the most witnesses come first.
    pub sick: Vec<SickNode>,
    /// The complaints between two nodes that are not sick. A link that is bad in both directions has two.
    pub bad_links: Vec<Evidence>,
}

impl Verdict {
    /// The verdict of the node `me`.
    pub fn of(me: NodeId, ring: &Ring, gossip: &Gossip) -> Self {
        let members = || ring.members().iter().filter_map(|member| gossip.info(member.id));
        if members().all(|info| info.complaints.is_empty()) {
            return Self::default();
        }

        // A node behind a cut link runs, and its complaints count.
        let own_complaints = gossip.info(me).map_or(&[][..], |info| &info.complaints);
        let is_cut = |id| own_complaints.iter().any(|own| own.peer == id && own.symptom == Symptom::Cut);
        let answers = |info: &&NodeInfo| matches!(gossip.state(info.id), PeerState::Up | PeerState::Suspect);
        let running = members().filter(|info| answers(info) || is_cut(info.id)).collect();
        let answering = members().filter(answers).map(|info| info.id).collect();
        Self::of_members(me, ring, running, &answering)
    }

    /// The verdict from what the `running` members say. The node `me` reaches those that are `answering`.
    pub fn of_members(me: NodeId, ring: &Ring, running: Vec<&NodeInfo>, answering: &BTreeSet<NodeId>) -> Self {
        let mut by_peer: BTreeMap<NodeId, Vec<Evidence>> = running.iter().map(|info| (info.id, Vec::new())).collect();
        for witness in &running {
            for complaint in witness.complaints.iter().filter(|complaint| complaint.peer != witness.id) {
                // A list from a peer may name a node twice.
                if let Some(evidence) = by_peer.get_mut(&complaint.peer)
                    && evidence.last().is_none_or(|last| last.witness != witness.id)
                {
                    evidence.push(Evidence { witness: witness.id, peer: complaint.peer, symptom: complaint.symptom });
                }
            }
        }

        let mut verdict = Self::default();
        for (id, evidence) in by_peer {
            // A node that does not reach the member can't say how it works.
            let cut_off = evidence.iter().filter(|evidence| evidence.symptom == Symptom::Cut).count();
            if 2 * (evidence.len() - cut_off) >= running.len() - cut_off {
                verdict.sick.push(SickNode { id, is_demoted: false, evidence });
            } else {
                let is_about_link = |evidence: &Evidence| !matches!(evidence.symptom, Symptom::SlowDisk(_));
                verdict.bad_links.extend(evidence.into_iter().filter(is_about_link));
            }
        }
        // To a sick node, all its links look bad.
        verdict.bad_links.retain(|link| verdict.sick.iter().all(|sick| sick.id != link.witness));
        verdict.sick.sort_by_key(|sick| Reverse(sick.evidence.len()));

        // The others can do without this node, even if it does not reach them all.
        let is_me_sick = verdict.sick.iter().any(|sick| sick.id == me);
        let counted_on = running.iter().filter(|info| is_me_sick || answering.contains(&info.id));
        let serving = counted_on.filter(|info| info.phase == Phase::Serving).map(|info| info.id);
        verdict.demote(ring, serving.collect());
        verdict
    }

    /// Whether the node is demoted.
    pub fn is_demoted(&self, node: NodeId) -> bool {
        self.demoted().any(|demoted| demoted == node)
    }

    /// The nodes that are demoted.
    pub fn demoted(&self) -> impl Iterator<Item = NodeId> {
        self.sick.iter().filter(|sick| sick.is_demoted).map(|sick| sick.id)
    }

    /// Demotes each sick node without which all its partitions keep a majority that serves (rule 6).
    fn demote(&mut self, ring: &Ring, mut serving: BTreeSet<NodeId>) {
        for sick in &mut self.sick {
            let keeps_majority = |partition| {
                let replicas = ring.preference_list(partition);
                let others = replicas.iter().filter(|replica| **replica != sick.id && serving.contains(replica));
                !replicas.contains(&sick.id) || 2 * others.count() > replicas.len()
            };
            sick.is_demoted = ring.partitions().iter().all(keeps_majority);
            if sick.is_demoted {
                serving.remove(&sick.id);
            }
        }
    }
}
