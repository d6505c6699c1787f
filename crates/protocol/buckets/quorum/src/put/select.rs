//! Selects the nodes that may take part in a write from the ring's walk (§4.3, 4.6).

use dynamo_ring::NodeId;

use super::{
    Put,
    target::{Phase, Target},
};
use crate::{Candidate, NODES_MAX, NodeState, Refusal};

impl Put {
    /// Adds all replicas as targets, also those that are down. `local` says that the driver writes this node's copy.
    pub(super) fn select_replicas(&mut self, me: NodeId, candidates: &[Candidate], local: bool) {
        for candidate in candidates.iter().filter(|candidate| candidate.replica) {
            if self.position(candidate.node).is_some() {
                continue;
            }
            let slot = self.replica_count;
            assert!(u32::from(slot) < u32::BITS, "a preference list of more than 32 nodes");

            let phase = if local && candidate.node == me {
                self.local = Some(slot);
                Phase::InFlight
            } else {
                match candidate.state {
                    NodeState::Up => Phase::Idle,
                    NodeState::Down => Phase::Absent,
                    NodeState::ReadOnly => {
                        // The node is not asked, but an error message should name the cause.
                        self.refusals.add(Refusal::DiskFull);
                        Phase::Absent
                    }
                }
            };
            self.replicas_alive += u8::from(phase != Phase::Absent);
            self.replica_count += 1;
            self.targets.push(Target { phase, slot, counts: true, ..Target::idle(candidate.node) });
        }
    }

    /// Adds the coordinator if it writes a copy and is no replica, and then the fallbacks that are up.
    pub(super) fn select_fallbacks(&mut self, me: NodeId, candidates: &[Candidate], local: bool) {
        if local && self.local.is_none() && self.replica_count > 0 {
            // The coordinator's own copy replaces the first replica that is absent. If none is, the copy is a spare for
            // the last replica. Counting it would make W nodes of N + 1, which R of N need not meet.
            let absent = self.targets.iter().position(|replica| replica.phase == Phase::Absent);
            let slot = absent.map_or(self.replica_count - 1, |slot| slot as u8);
            let spare = absent.is_none();
            let counts = self.sloppy && !spare;
            self.local = Some(self.targets.len() as u8);
            self.targets.push(Target { phase: Phase::InFlight, slot, spare, counts, ..Target::idle(me) });
        }

        for candidate in candidates.iter().filter(|candidate| !candidate.replica) {
            let is_up = candidate.state == NodeState::Up;
            if is_up && self.targets.len() < NODES_MAX && self.position(candidate.node).is_none() {
                self.targets.push(Target::idle(candidate.node));
            }
        }
    }
}
