//! What a node that is to be removed still has, and so whether anything would be lost with it (§4.9).

use dynamo_gossip::PeerState;
use dynamo_ring::ring_config::{Gone, RingConfig};

use super::edits::KnownNode;

/// What a node still has.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DecommissionProof {
    /// Partitions of which it is the first replica.
    pub tokens: usize,
    /// Partitions of which it is a replica.
    pub replicas: usize,
    /// Handed-off partitions: it has records of them and hands them over.
    pub handed_off: u32,
    /// Hints that it holds for others.
    pub hints: u64,
    /// The incarnation of its disk.
    pub incarnation: u64,
    /// Whether that incarnation has left the ring.
    pub left: bool,
    /// The node does not answer, and the register waits for nothing from it. That is enough, because only a node's own
    /// report ends its handing over. The caller must confirm that it has the register's newest version.
    pub by_register: bool,
    /// Why the node may not be removed, in sentences. Empty if it may.
    pub missing: Vec<String>,
}

impl DecommissionProof {
    /// The proof of decommission of a node, from what the register (at this version) and gossip know.
    pub fn of(ring_config: &RingConfig, version: u64, known: &KnownNode) -> DecommissionProof {
        let ring = ring_config.ring();
        let id = known.info.id;
        let tokens = ring.partitions().iter().filter(|partition| ring.owner(*partition).id == id).count();
        let replicas = ring.partitions().iter().filter(|partition| ring.is_replica(*partition, id)).count();
        let handed_off = known.info.handed_off;
        let hints = known.info.load.hints_held;
        let incarnation = known.info.incarnation;
        let last_gone = ring_config.gone().iter().filter(|gone| gone.id == id).map(|gone| gone.incarnation).max();

        // A silent node from which the members take nothing any more is judged by the register alone.
        if known.state != PeerState::Up && !ring_config.takes_from(id) && (last_gone.is_some() || incarnation > 0) {
            let left = last_gone.is_some_and(|last| last >= incarnation);
            let incarnation = incarnation.max(last_gone.unwrap_or(0));
            return DecommissionProof { incarnation, left, by_register: true, ..DecommissionProof::default() };
        }

        let left = ring_config.gone().contains(&Gone { id, incarnation });
        let mut proof = DecommissionProof {
            tokens,
            replicas,
            handed_off,
            hints,
            incarnation,
            left,
            ..DecommissionProof::default()
        };
        proof.missing = proof.missing(ring_config, version, known, last_gone.unwrap_or(0));
        proof
    }

    /// Whether nothing would be lost with the node.
    pub fn is_complete(&self) -> bool {
        self.missing.is_empty()
    }

    /// Why the node may not be removed. `last_gone` is its last incarnation that has left, or 0.
    fn missing(&self, ring_config: &RingConfig, version: u64, known: &KnownNode, last_gone: u64) -> Vec<String> {
        let DecommissionProof { tokens, replicas, handed_off, hints, incarnation, left, .. } = *self;
        let id = known.info.id;
        let joining = ring_config.change().is_some_and(|change| change.members.iter().any(|member| member.id == id));

        let mut missing = Vec::new();
        if tokens + replicas > 0 {
            missing.push(format!("it is home of {replicas} partitions: let it leave first"));
        }
        if joining {
            missing.push("the change under way gives it partitions".to_owned());
        }
        if known.info.ring_version < version {
            missing.push("it has not said yet that it knows the present ring".to_owned());
        }
        if handed_off > 0 {
            missing.push(format!("it still has records of {handed_off} partitions that it hands over"));
        }
        if hints > 0 {
            missing.push(format!("it still holds {hints} hints for others"));
        }
        if ring_config.leavers().contains(&id) {
            missing.push("it has not yet told the register that it holds nothing for others".to_owned());
        }
        if incarnation == 0 {
            missing.push("it has not said yet who it is".to_owned());
        }
        // A disk whose incarnation began after the last one that left was never a member's. But no node knows what an
        // older disk holds.
        if !left && incarnation < last_gone {
            missing.push(format!(
                "it runs on an older disk (life {incarnation}) than the one that left (life {last_gone})"
            ));
        }
        if known.state == PeerState::Down {
            missing.push("it does not answer: what it last said may be old".to_owned());
        }
        missing
    }
}
