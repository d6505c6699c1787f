//! Rules that are broken on purpose, outside of the machines. Either the drivers do what they must not do, or the
//! machines hear answers that no voter gave, as if they did not wait for these. Tests that do not notice this prove
//! nothing.

use std::collections::BTreeSet;

use dynamo_ring::register::{Accepted, PaxosResponse, RegisterResponse, Value, Voter};

use super::World;

/// A rule that is broken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Broken {
    Nothing,
    /// Voters answer before their responses are on disk.
    ReplyBeforePersist,
    /// A value counts as chosen with a majority of its own voters alone.
    AcceptByNewVotersOnly,
    /// A value counts as chosen with a majority of its previous voters alone.
    AcceptByPreviousVotersOnly,
    /// A half-accepted value is finished without the promises of its own voters.
    FinishWithoutNewVoters,
    /// A half-accepted value is finished without the promises of its previous voters.
    FinishWithoutPreviousVoters,
    /// A wiped disk votes under the old incarnation.
    WipedVotesAgain,
    /// A reader takes a value for chosen that only one voter has accepted.
    ReadsOneVoter,
    /// Proposers use ballots before these are on disk, and may use them again after a crash.
    BallotsForgotten,
}

/// What an attempt has really heard.
#[derive(Debug, Default)]
pub struct Responses {
    promised: BTreeSet<Voter>,
    accepted: BTreeSet<Voter>,
    newest: Option<Accepted>,
}

impl Responses {
    fn note(&mut self, RegisterResponse { from, body: response, .. }: &RegisterResponse) {
        match response {
            PaxosResponse::Promised { accepted } => {
                self.promised.insert(*from);
                let ballot = |accepted: &Option<Accepted>| accepted.as_ref().map(|accepted| accepted.ballot);
                if ballot(accepted) > ballot(&self.newest) {
                    self.newest = accepted.clone();
                }
            }
            PaxosResponse::Accepted => {
                self.accepted.insert(*from);
            }
            PaxosResponse::Refused { .. } | PaxosResponse::Elsewhere { .. } | PaxosResponse::Seen { .. } => {}
        }
    }
}

impl World {
    /// After a true answer, adds the responses that a broken rule does without.
    pub(super) fn hear_what_nobody_said(&mut self, to: usize, reply: RegisterResponse) {
        let Some(job) = &mut self.nodes[to].job else { return };
        if job.machine.as_ref().is_none_or(|machine| machine.ballot() != reply.ballot) {
            return;
        }
        job.responses.note(&reply);
        let accepting = reply.body == PaxosResponse::Accepted;
        let value =
            if accepting { job.sending.clone() } else { job.responses.newest.clone().map(|newest| newest.value) };
        let Some(value) = value else { return };
        let Some((enough, unheard)) = self.broken.ignores(accepting, &value) else { return };
        let responses = if accepting { &job.responses.accepted } else { &job.responses.promised };
        if enough.iter().filter(|voter| responses.contains(voter)).count() * 2 > enough.len() {
            let response = if accepting { PaxosResponse::Accepted } else { PaxosResponse::Promised { accepted: None } };
            for &from in unheard {
                self.hear(to, RegisterResponse { from, ballot: reply.ballot, body: response.clone() });
            }
        }
    }
}

impl Broken {
    /// The group whose majority is enough, and the group whose majority is not waited for.
    fn ignores(self, accepting: bool, value: &Value) -> Option<(&[Voter], &[Voter])> {
        match (self, accepting) {
            (Broken::AcceptByNewVotersOnly, true) | (Broken::FinishWithoutPreviousVoters, false) => {
                Some((value.voters(), value.previous_voters()))
            }
            (Broken::AcceptByPreviousVotersOnly, true) | (Broken::FinishWithoutNewVoters, false) => {
                Some((value.previous_voters(), value.voters()))
            }
            _ => None,
        }
    }
}
