//! Decides whether the client is acknowledged, and when a write is finished (§4.5).

use super::{
    Put, PutEffect, PutEffects,
    target::{Phase, SyncState, Target},
};
use crate::{Durability, NotEnough, Operation};

/// What the client was told.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Outcome {
    Open,
    Acknowledged,
    Failed,
}

/// The acknowledgements that count toward W.
struct Acks {
    count: u8,
    /// Whether one of them is durable.
    has_durable: bool,
}

impl Put {
    /// Answers the client and finishes the write, as far as the responses so far allow.
    pub(super) fn decide(&mut self, now: u64, effects: &mut PutEffects) {
        if self.finished {
            return;
        }
        let is_late = now >= self.deadline;

        if self.outcome == Outcome::Open {
            let acks = self.acks();
            if acks.count >= self.w && (acks.has_durable || self.durability != Durability::OneDurable) {
                self.acknowledge(acks.count, effects);
            } else if is_late || (self.started && !self.can_succeed()) {
                // Nothing is left that could help the replicas. A sloppy write fails early only when all fallbacks are
                // used up, and a late one has no time. Requests that are under way still arrive.
                self.outcome = Outcome::Failed;
                effects.push(PutEffect::Fail(self.not_enough(is_late)));
                return self.finish(effects);
            }
        }

        if self.outcome == Outcome::Acknowledged {
            if is_late {
                // No replica may miss an acknowledged write without a node that knows of it.
                for slot in 0..self.replica_count {
                    if !self.is_settled(slot) {
                        self.keep_hint(slot, effects);
                    }
                }
            }
            if (0..self.replica_count).all(|slot| self.is_settled(slot)) {
                self.finish(effects);
            }
        }
    }

    fn acknowledge(&mut self, acks: u8, effects: &mut PutEffects) {
        let fallbacks = &self.targets[usize::from(self.replica_count)..];
        let hinted = fallbacks.iter().filter(|fallback| fallback.has_counted_ack()).count() as u8;
        assert!(self.sloppy || hinted == 0, "in a strict bucket only replicas count");
        self.outcome = Outcome::Acknowledged;
        effects.push(PutEffect::Acknowledge { acks, hinted });
    }

    fn finish(&mut self, effects: &mut PutEffects) {
        self.finished = true;
        effects.push(PutEffect::Finished);
    }

    /// Whether W, and the durable copy, can still be reached. While an idle fallback is left, every slot is held or in
    /// flight. So counting the fallback as one more node is never too little. If it is too much, the deadline ends the
    /// write.
    fn can_succeed(&self) -> bool {
        let may_count = |target: &&Target| match target.phase {
            Phase::Acked | Phase::InFlight => target.counts || (self.sloppy && target.spare),
            Phase::Idle => self.sloppy,
            Phase::Absent | Phase::Refused => false,
        };
        let can_be_durable = self.durability != Durability::OneDurable
            || self.targets.iter().filter(may_count).any(|target| target.sync != SyncState::Failed);
        can_be_durable && self.targets.iter().filter(may_count).count() >= usize::from(self.w)
    }

    fn acks(&self) -> Acks {
        let mut acks = Acks { count: 0, has_durable: false };
        for target in self.targets.iter().filter(|target| target.has_counted_ack()) {
            acks.count += 1;
            acks.has_durable |= target.sync == SyncState::Done;
        }
        acks
    }

    pub(super) fn not_enough(&self, timed_out: bool) -> NotEnough {
        let Acks { count: acked, has_durable } = self.acks();
        let holding = self.targets.iter().filter(|target| target.phase == Phase::Acked).count() as u8;
        NotEnough {
            operation: Operation::Write,
            strict: !self.sloppy,
            needed: self.w,
            acked,
            holding: holding.max(self.held_before.unwrap_or(0)),
            replicas: self.replica_count,
            replicas_alive: self.replicas_alive,
            lacks_durable: acked >= self.w && !has_durable && self.durability == Durability::OneDurable,
            begun: self.started || self.held_before.is_some() || holding > 0,
            timed_out,
            refusals: self.refusals,
        }
    }
}
