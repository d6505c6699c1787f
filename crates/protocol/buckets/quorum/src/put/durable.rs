//! `OneDurable` (§6.1): one of the copies that count must be on stable storage before the client is acknowledged.

use super::{
    Put, PutEffects,
    outcome::Outcome,
    target::{Phase, SyncState, Target},
};
use crate::{Durability, NEVER};

impl Put {
    /// Picks the node that makes the durable copy of `OneDurable`: the coordinator itself if its copy counts, because
    /// that costs no hop, or else the first replica. If there is neither, the first fallback gets the task at the
    /// start.
    pub(super) fn choose_first_durable(&mut self) {
        let local = self.local.map(usize::from).filter(|&index| self.targets[index].counts);
        let first = local.or_else(|| self.replicas().iter().position(|replica| replica.phase != Phase::Absent));
        if let Some(index) = first {
            self.targets[index].sync = SyncState::Requested;
        }
    }

    /// `OneDurable`: asks another node if the chosen one failed to make the write durable.
    pub(super) fn seek_durable(&mut self, now: u64, effects: &mut PutEffects) {
        if !self.started || !self.needs_sync_request() {
            return;
        }

        // A node that has the write already is asked first, because it is alive.
        if let Some(index) = self.acked_without_sync() {
            return self.send(index, true, now, effects);
        }

        // A node with a request in flight may acknowledge soon, and is asked then. It never gets two requests at once.
        if !self.sloppy || self.targets.iter().any(|target| target.counts && target.is_awaited_in_time()) {
            return;
        }
        if let Some(index) = self.next_idle_fallback() {
            self.targets[index].counts = true;
            self.send(index, true, now, effects);
        }
    }

    /// Whether `OneDurable` applies, no counted copy is durable, and no node is expected to make one so.
    pub(super) fn needs_sync_request(&self) -> bool {
        let is_or_will_be_durable = |target: &Target| match target.sync {
            SyncState::Done => true,
            SyncState::Requested => target.due != NEVER,
            SyncState::NotRequested | SyncState::Failed => false,
        };
        self.durability == Durability::OneDurable
            && self.outcome == Outcome::Open
            && !self.targets.iter().any(|target| target.counts && is_or_will_be_durable(target))
    }

    /// The index of a node whose copy counts, and that was not asked to sync it yet.
    pub(super) fn acked_without_sync(&self) -> Option<usize> {
        self.targets.iter().position(|target| target.has_counted_ack() && target.sync == SyncState::NotRequested)
    }
}
