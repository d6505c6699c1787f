//! The client's response to a read, and the repairs that follow it (§5).

use super::{
    Get, GetEffect, GetEffects, GetResult,
    peers::{Peer, Phase},
};
use crate::{NotEnough, Operation};

impl Get {
    pub(super) fn answer(&mut self, effects: &mut GetEffects) {
        self.answered = true;
        let responses = self.peers.iter().filter(|peer| self.resolved(peer)).map(|peer| peer.digest);
        let first = responses.clone().next();
        let diverged = responses.clone().any(|digest| Some(digest) != first);
        let response = GetResult { found: self.join.held().cloned(), responses: responses.count() as u8, diverged };
        effects.push(GetEffect::Response(response));
    }

    pub(super) fn fail(&mut self, timed_out: bool, effects: &mut GetEffects) {
        effects.push(GetEffect::Fail(self.not_enough(timed_out)));
        self.finish(effects);
    }

    /// Time is up.
    pub(super) fn expire(&mut self, effects: &mut GetEffects) {
        if self.answered { self.conclude(effects) } else { self.fail(true, effects) }
    }

    /// No response is waited for any more.
    pub(super) fn conclude(&mut self, effects: &mut GetEffects) {
        if let Some(held) = self.join.held() {
            let stale = |peer: &&Peer| peer.replica && peer.digest.is_some_and(|digest| digest != held.digest);
            for peer in self.peers.iter().filter(stale) {
                effects.push(GetEffect::Repair { to: peer.node, state: held.clone() });
            }
        }
        self.finish(effects);
    }

    fn finish(&mut self, effects: &mut GetEffects) {
        self.finished = true;
        effects.push(GetEffect::Finished);
    }

    pub(super) fn not_enough(&self, timed_out: bool) -> NotEnough {
        NotEnough {
            operation: Operation::Read,
            strict: !self.settings.sloppy,
            needed: self.r,
            acked: self.peers.iter().filter(|peer| self.resolved(peer)).count() as u8,
            holding: 0,
            replicas: self.replicas,
            replicas_alive: self.replicas_alive,
            lacks_durable: false,
            begun: self.peers.iter().any(|peer| peer.phase != Phase::Idle),
            timed_out,
            refusals: self.refusals,
        }
    }
}
