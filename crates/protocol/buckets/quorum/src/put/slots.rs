//! Replaces a replica that is down, refuses or stays silent by a fallback (§4.6).

use dynamo_ring::NodeId;

use super::{
    Put, PutEffect, PutEffects,
    replica::{NEVER, Phase, Replica, Stable},
    verdict::Verdict,
};

impl Put {
    pub(super) fn refused(&mut self, index: usize, now: u64, effects: &mut PutEffects) {
        let replica = &mut self.replicas[index];
        replica.due = NEVER;
        if replica.stable != Stable::Yes {
            replica.stable = Stable::Failed;
        }
        // A node that has the write already and refuses to sync it still has it.
        if replica.phase == Phase::InFlight {
            replica.phase = Phase::Refused;
            let slot = replica.slot;
            let spare = replica.spare;
            if self.started && !spare {
                self.replace(slot, now, effects);
            }
        }
    }

    pub(super) fn silent(&mut self, index: usize, now: u64, effects: &mut PutEffects) {
        let replica = &mut self.replicas[index];
        replica.due = NEVER;
        if replica.phase == Phase::InFlight && !replica.spare {
            let slot = replica.slot;
            self.replace(slot, now, effects);
        }
    }

    /// Gives a replica's slot to the next fallback, unless another node has the slot or is still expected to take it.
    pub(super) fn replace(&mut self, slot: u8, now: u64, effects: &mut PutEffects) {
        let covered = |replica: &Replica| replica.slot == slot && replica.due != NEVER && !replica.spare;
        let waiting = self.replicas.iter().any(|replica| replica.phase == Phase::InFlight && covered(replica));
        if self.is_settled(slot) || waiting || self.verdict == Verdict::Failed {
            return;
        }
        let spare = self.replicas.iter().position(|replica| replica.spare && replica.phase != Phase::Refused);
        if let Some(index) = spare.filter(|&index| self.replicas[index].slot == slot) {
            return self.use_spare(index);
        }
        let first_fallback = usize::from(self.replica_nodes);
        let next = (first_fallback..self.replicas.len()).find(|&index| self.replicas[index].phase == Phase::Idle);
        if let Some(index) = next {
            let sync = self.wants_durable() && self.sloppy && self.resend_candidate().is_none();
            self.replicas[index].slot = slot;
            self.replicas[index].counts = self.sloppy;
            return self.send(index, sync, now, effects);
        }
        // The spare copy keeps a hint for another replica, but the coordinator is a distinct node and has the write.
        if let Some(index) = spare {
            self.use_spare(index);
        }
        self.keep(slot, effects);
    }

    /// No node replaces this replica, so the coordinator notes what the replica misses. It keeps no such note for
    /// itself: its own copy was written before anything was sent, and a hint from a node to itself would never be
    /// delivered.
    pub(super) fn keep(&mut self, slot: u8, effects: &mut PutEffects) {
        self.settled |= 1 << slot;
        if self.local != Some(slot) {
            effects.push(PutEffect::KeepHint { hint_for: self.replicas[usize::from(slot)].node });
        }
    }

    fn use_spare(&mut self, index: usize) {
        let replica = &mut self.replicas[index];
        replica.spare = false;
        replica.counts = self.sloppy;
        if replica.phase == Phase::Acked {
            self.settled |= 1 << replica.slot;
        }
    }

    pub(super) fn hint_for(&self, index: usize) -> Option<NodeId> {
        let slot = usize::from(self.replicas[index].slot);
        (index != slot).then(|| self.replicas[slot].node)
    }

    pub(super) fn is_settled(&self, slot: u8) -> bool {
        self.settled & (1 << slot) != 0
    }
}
