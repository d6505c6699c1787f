//! Decides what the client hears, and when a write is finished (§4.5).

use super::{
    Put, PutEffect, PutEffects,
    replica::{Phase, Replica, Stable},
};
use crate::{Durability, NotEnough, Operation};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    Open,
    Acknowledged,
    Failed,
}

impl Put {
    pub(super) fn decide(&mut self, now: u64, effects: &mut PutEffects) {
        if self.finished {
            return;
        }
        let late = now >= self.deadline;
        if self.verdict == Verdict::Open {
            let (acks, durable) = self.counted();
            if acks >= self.w && (durable || self.durability != Durability::OneDurable) {
                self.verdict = Verdict::Acknowledged;
                let fallbacks = &self.replicas[usize::from(self.replica_nodes)..];
                let hinted = fallbacks.iter().filter(|replica| replica.counts && replica.phase == Phase::Acked).count();
                effects.push(PutEffect::Acknowledge { acks, hinted: hinted as u8 });
            } else if late || (self.started && !self.possible()) {
                // Nothing is left that could help the replicas. A sloppy write fails early only when all fallbacks are
                // used up, and a late one has no time. Requests that are under way still arrive.
                self.verdict = Verdict::Failed;
                effects.push(PutEffect::Fail(self.not_enough(late)));
                self.finish(effects);
                return;
            }
        }
        if self.verdict == Verdict::Acknowledged {
            for slot in 0..self.replica_nodes {
                if late && !self.is_settled(slot) {
                    self.keep(slot, effects);
                }
            }
            if (0..self.replica_nodes).all(|slot| self.is_settled(slot)) {
                self.finish(effects);
            }
        }
    }

    fn finish(&mut self, effects: &mut PutEffects) {
        self.finished = true;
        effects.push(PutEffect::Finished);
    }

    /// Whether W, and the durable copy, can still be reached. While an idle fallback is left, every slot is held or in
    /// flight. So counting the fallback as one more node is never too little. If it is too much, the deadline ends the
    /// write.
    fn possible(&self) -> bool {
        let hopeful = |replica: &&Replica| {
            let alive = matches!(replica.phase, Phase::Acked | Phase::InFlight);
            let counts = replica.counts || (self.sloppy && replica.spare);
            (alive && counts) || (self.sloppy && replica.phase == Phase::Idle)
        };
        let durable = self.durability != Durability::OneDurable
            || self.replicas.iter().filter(hopeful).any(|replica| replica.stable != Stable::Failed);
        durable && self.replicas.iter().filter(hopeful).count() >= usize::from(self.w)
    }

    fn counted(&self) -> (u8, bool) {
        let counted = self.replicas.iter().filter(|replica| replica.counts && replica.phase == Phase::Acked);
        counted.fold((0, false), |(acks, durable), replica| (acks + 1, durable || replica.stable == Stable::Yes))
    }

    pub(super) fn not_enough(&self, timed_out: bool) -> NotEnough {
        let (acked, durable) = self.counted();
        let holding = self.replicas.iter().filter(|replica| replica.phase == Phase::Acked).count() as u8;
        NotEnough {
            operation: Operation::Write,
            strict: !self.sloppy,
            needed: self.w,
            acked,
            holding: holding.max(self.held_before.unwrap_or(0)),
            replicas: self.replica_nodes,
            replicas_alive: self.replicas_alive,
            lacks_durable: acked >= self.w && !durable && self.durability == Durability::OneDurable,
            begun: self.started || self.held_before.is_some() || holding > 0,
            timed_out,
            refusals: self.refusals,
        }
    }
}
