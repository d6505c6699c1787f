//! The client's response to a read, and the repairs that follow it (§5).

use super::{
    Get, GetEffect, GetEffects, GetResult,
    peers::{Peer, Phase},
};
use crate::{NotEnough, Operation};

impl Get {
    pub(super) fn respond(&mut self, effects: &mut GetEffects) {
        self.answered = true;
        let mut digests = self.peers.iter().filter(|peer| self.is_joined(peer)).map(|peer| peer.digest);
        let responses = digests.clone().count() as u8;
        let diverged = digests.next().is_some_and(|first| digests.any(|digest| digest != first));
        debug_assert!(responses >= self.r, "a read joins the responses of R distinct nodes");
        effects.push(GetEffect::Response(GetResult { found: self.join.joined().cloned(), responses, diverged }));
    }

    pub(super) fn fail(&mut self, timed_out: bool, effects: &mut GetEffects) {
        effects.push(GetEffect::Fail(self.not_enough(timed_out)));
        self.finish(effects);
    }

    /// Ends the read at its deadline.
    pub(super) fn expire(&mut self, effects: &mut GetEffects) {
        if self.answered { self.repair_and_finish(effects) } else { self.fail(true, effects) }
    }

    /// Sends the join to the replicas that have answered with another state, and waits for no further response.
    pub(super) fn repair_and_finish(&mut self, effects: &mut GetEffects) {
        if let Some(joined) = self.join.joined() {
            let is_stale = |peer: &&Peer| peer.replica && peer.digest.is_some_and(|digest| digest != joined.digest);
            for peer in self.peers.iter().filter(is_stale) {
                effects.push(GetEffect::Repair { to: peer.node, state: joined.clone() });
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
            acked: self.count_joined() as u8,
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
