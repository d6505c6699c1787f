//! Replaces a replica that is down, refuses or stays silent by a fallback (§4.6).

use dynamo_ring::NodeId;

use super::{
    Put, PutEffect, PutEffects,
    outcome::Outcome,
    target::{Phase, SyncState, Target},
};
use crate::NEVER;

impl Put {
    /// A target has refused the write, or has refused to sync it.
    pub(super) fn handle_refusal(&mut self, index: usize, now: u64, effects: &mut PutEffects) {
        let target = &mut self.targets[index];
        target.due = NEVER;
        if target.sync != SyncState::Done {
            target.sync = SyncState::Failed;
        }
        // A node that has the write already and refuses to sync it still has it.
        if target.phase == Phase::InFlight {
            target.phase = Phase::Refused;
            let slot = target.slot;
            let spare = target.spare;
            // Before the start there is nothing to send. `start` reassigns the slot then.
            if self.started && !spare {
                self.reassign_slot(slot, now, effects);
            }
        }
    }

    /// A target has been silent for too long. Its acknowledgement still counts if it comes later.
    pub(super) fn handle_timeout(&mut self, index: usize, now: u64, effects: &mut PutEffects) {
        let target = &mut self.targets[index];
        target.due = NEVER;
        if target.phase == Phase::InFlight && !target.spare {
            let slot = target.slot;
            self.reassign_slot(slot, now, effects);
        }
    }

    /// Gives a replica's slot to the next fallback, unless another node has the slot or is still expected to take it.
    pub(super) fn reassign_slot(&mut self, slot: u8, now: u64, effects: &mut PutEffects) {
        let is_taking_slot = |target: &Target| target.is_awaited_in_time() && target.slot == slot && !target.spare;
        if self.is_settled(slot) || self.targets.iter().any(is_taking_slot) || self.outcome == Outcome::Failed {
            return;
        }

        // The coordinator's spare copy may be a hint for this very replica.
        let spare = self.targets.iter().position(|target| target.spare && target.phase != Phase::Refused);
        if let Some(index) = spare
            && self.targets[index].slot == slot
        {
            return self.use_spare(index);
        }

        if let Some(index) = self.next_idle_fallback() {
            let sync = self.needs_sync_request() && self.sloppy && self.acked_without_sync().is_none();
            self.targets[index].slot = slot;
            self.targets[index].counts = self.sloppy;
            return self.send(index, sync, now, effects);
        }

        // No fallback is left. The spare copy is a hint for another replica, but it is still on a distinct node.
        if let Some(index) = spare {
            self.use_spare(index);
        }
        self.keep_hint(slot, effects);
    }

    /// No node replaces this replica, so the coordinator notes what the replica misses. It keeps no such note for
    /// itself: its own copy was written before anything was sent, and a hint from a node to itself would never be
    /// delivered.
    pub(super) fn keep_hint(&mut self, slot: u8, effects: &mut PutEffects) {
        self.settled |= 1 << slot;
        if self.local != Some(slot) {
            effects.push(PutEffect::KeepHint { hint_for: self.targets[usize::from(slot)].node });
        }
    }

    /// Makes the coordinator's spare copy an ordinary fallback.
    fn use_spare(&mut self, index: usize) {
        let target = &mut self.targets[index];
        target.spare = false;
        target.counts = self.sloppy;
        if target.phase == Phase::Acked {
            self.settled |= 1 << target.slot;
        }
    }

    /// The replica whose slot a target has, unless the target is that replica.
    pub(super) fn hint_for(&self, index: usize) -> Option<NodeId> {
        let slot = usize::from(self.targets[index].slot);
        (index != slot).then(|| self.targets[slot].node)
    }

    pub(super) fn is_settled(&self, slot: u8) -> bool {
        self.settled & (1 << slot) != 0
    }
}
