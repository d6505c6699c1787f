//! One attempt to change or read the register (the proposer of Lamport 2001, over a value that changes: Rystsov 2018).
//!
//! A proposer proposes at most one value under its ballot: the half-accepted one that it found, or its own change. The
//! [module's documentation](super) explains why the majorities that it waits for are the right ones.

use std::collections::BTreeMap;

use super::{
    ballot::{Ballot, Voter},
    error::RegisterError,
    message::{Accepted, PaxosRequest, PaxosResponse, RegisterRequest, RegisterResponse},
    outcome::AttemptOutcome,
    value::Value,
    votes::{Count, Vote, Votes, majority},
};

/// What the driver has to do for an attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProposerEffect {
    /// Send this to the node of the voter for which it is meant.
    Send(RegisterRequest),
    /// The attempt is over. The machine may be dropped.
    Finished(AttemptOutcome),
}

/// A change of the register.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    /// The version on which the change was planned. The change is made to exactly this version, or not at all.
    pub expected_version: u64,
    /// The voters on the next change. A majority of them must be up, or this change is not made either.
    pub voters: Vec<Voter>,
    /// The new payload.
    pub payload: Vec<u8>,
}

#[derive(Debug, PartialEq, Eq)]
enum Phase {
    Prepare,
    Accept(Value),
    Finished,
}

/// One attempt. It has no clock: the driver calls [`Proposer::resend`] now and then, and [`Proposer::give_up`] in the
/// end.
#[derive(Debug)]
pub struct Proposer {
    ballot: Ballot,
    /// The newest value that the caller knows to be chosen.
    known: Value,
    /// The value that the change would make. None for a read.
    own: Option<Value>,
    /// Whether the own value begins a new chain.
    recovers: bool,
    phase: Phase,
    votes: Votes,
    /// The highest ballot at which something was reported as accepted.
    highest_reported: Option<Ballot>,
    /// The value accepted at the highest ballot. Values that are older than the known one are left out.
    newest: Option<Accepted>,
    /// The ballot of the value that each promising voter has accepted.
    reported: BTreeMap<Voter, Ballot>,
}

impl Proposer {
    /// Prepares a change. `known` is the newest value that the caller knows to be chosen. `ballot` comes from
    /// [`Acceptor::mint`](super::Acceptor::mint), for this attempt alone.
    ///
    /// # Errors
    /// The change makes no valid value, or expects a version that the caller does not have.
    pub fn change(ballot: Ballot, known: Value, change: Change) -> Result<Proposer, RegisterError> {
        let Change { expected_version, voters, payload } = change;
        if expected_version > known.version() {
            return Err(RegisterError::VersionAhead { expected: expected_version, known: known.version() });
        }
        let mut proposer = Proposer::read(ballot, known);
        let known = &proposer.known;
        // The change may already be made, by an attempt whose end the caller did not see.
        let maybe_made = expected_version.checked_add(1) == Some(known.version());
        let own = if maybe_made { known.alternative(voters, payload)? } else { known.next(voters, payload)? };
        proposer.own = Some(own);
        if expected_version < known.version() {
            // Whatever the voters say, the register no longer has the version that the change expects.
            proposer.phase = Phase::Finished;
        }
        Ok(proposer)
    }

    /// Prepares a recovery: a value that only its own voters choose. The caller must know that a majority of the known
    /// value's voters are gone for good, and that no remaining node knows a newer value.
    ///
    /// # Errors
    /// The voters or the payload make no valid value.
    pub fn recover(
        ballot: Ballot,
        known: Value,
        voters: Vec<Voter>,
        payload: Vec<u8>,
    ) -> Result<Proposer, RegisterError> {
        let own = Some(known.recovered(voters, payload)?);
        Ok(Proposer { own, recovers: true, ..Proposer::read(ballot, known) })
    }

    /// Prepares a read of the value that the register has now, which may be newer than what gossip brought. The read
    /// finishes a half-accepted change that it finds, and may preempt one that is under way. So use it only if you need
    /// to be sure.
    pub fn read(ballot: Ballot, known: Value) -> Proposer {
        Proposer {
            ballot,
            known,
            own: None,
            recovers: false,
            phase: Phase::Prepare,
            votes: Votes::default(),
            highest_reported: None,
            newest: None,
            reported: BTreeMap::new(),
        }
    }

    /// Begins the attempt. Call it once.
    pub fn start(&mut self, effects: &mut Vec<ProposerEffect>) {
        if self.is_finished() {
            return self.finish_with(self.known.clone(), effects);
        }
        self.advance(effects);
    }

    /// Takes a voter's response. It ignores duplicates, responses to other attempts, and voters that were not asked.
    pub fn on_reply(&mut self, reply: RegisterResponse, effects: &mut Vec<ProposerEffect>) {
        let RegisterResponse { from, ballot, body: response } = reply;
        if ballot != self.ballot || self.is_finished() {
            return;
        }
        let is_new = match (response, &self.phase) {
            (PaxosResponse::Promised { accepted }, Phase::Prepare) => self.on_promise(from, accepted),
            (PaxosResponse::Accepted, Phase::Accept(_)) => self.votes.set(from, Vote::Yes),
            (PaxosResponse::Refused { promised }, _) if promised > ballot => {
                self.votes.set(from, Vote::Refused(promised))
            }
            (PaxosResponse::Elsewhere { me }, _) if me != from => self.votes.set(from, Vote::Gone),
            _ => false,
        };
        if is_new {
            self.advance(effects);
        }
    }

    /// Counts a promise, and notes the value that the voter has accepted. Returns whether the promise counts.
    fn on_promise(&mut self, from: Voter, accepted: Option<Accepted>) -> bool {
        // Nothing was proposed under this ballot yet, and the voter would have refused if it had accepted above it.
        let is_impossible = accepted.as_ref().is_some_and(|accepted| accepted.ballot >= self.ballot);
        if is_impossible || !self.votes.set(from, Vote::Yes) {
            return false;
        }
        if let Some(accepted) = accepted {
            self.note_accepted(from, accepted);
        }
        true
    }

    fn note_accepted(&mut self, from: Voter, accepted: Accepted) {
        // A recovery drops what the old chain has left half done, because its voters can't finish it any more.
        if self.recovers && self.own.as_ref().is_some_and(|own| own.is_newer(&accepted.value)) {
            return;
        }
        self.reported.insert(from, accepted.ballot);
        self.highest_reported = self.highest_reported.max(Some(accepted.ballot));

        // A different value that is no newer than the known one may be old, or half accepted and lost. The majorities
        // that it once needed do not matter. By the time the majorities have answered, some voter has reported a newer
        // value.
        let is_relevant = accepted.value.is_newer(&self.known) || accepted.value == self.known;
        if is_relevant && self.newest.as_ref().is_none_or(|newest| newest.ballot < accepted.ballot) {
            self.newest = Some(accepted);
        }
    }

    /// Repeats the requests that have no response yet, because messages get lost.
    pub fn resend(&mut self, effects: &mut Vec<ProposerEffect>) {
        for voter in self.votes.silent() {
            self.send(voter, effects);
        }
    }

    /// Stops waiting. The attempt always finishes.
    pub fn give_up(&mut self, effects: &mut Vec<ProposerEffect>) {
        if !self.is_finished() {
            self.fail(effects);
        }
    }

    /// Whether [`ProposerEffect::Finished`] was pushed.
    pub fn is_finished(&self) -> bool {
        self.phase == Phase::Finished
    }

    /// The attempt's number.
    pub fn ballot(&self) -> Ballot {
        self.ballot
    }

    /// The newest accepted value, unless it is the known one. It is not known to be chosen.
    fn found(&self) -> Option<&Value> {
        self.newest.as_ref().map(|newest| &newest.value).filter(|value| **value != self.known)
    }

    /// The groups of voters. In its present phase the attempt needs a majority of each.
    fn groups(&self) -> [&[Voter]; 2] {
        match (&self.phase, self.found(), &self.own) {
            (Phase::Accept(value), ..) => value.groups(),
            (_, Some(found), _) => found.groups(),
            // The previous voters of the own value are the voters of the known one. The new voters must promise, too,
            // though safety does not require it. So no voter accepts a value while the voters that must finish it may
            // not exist.
            (_, None, Some(own)) => own.groups(),
            (_, None, None) => [&[], self.known.voters()],
        }
    }

    fn counts(&self) -> [Count; 2] {
        self.groups().map(|group| self.votes.count(group))
    }

    /// Asks the voters that the attempt needs by now, and goes on if their responses decide the phase.
    fn advance(&mut self, effects: &mut Vec<ProposerEffect>) {
        for voter in self.votes.ask(self.groups().concat()) {
            self.send(voter, effects);
        }

        let counts = self.counts();
        let [_, new_voters] = counts;
        // A recovery needs all promises, so that no voter keeps a value of the old chain under a higher ballot.
        if self.recovers && self.phase == Phase::Prepare && new_voters.yes < new_voters.voters {
            if let Some(by) = self.votes.preempted_by() {
                self.finish(AttemptOutcome::Preempted { by }, effects);
            }
            return;
        }

        if counts.iter().all(|count| count.has_majority()) && !self.awaits_higher_ballot() {
            self.on_majorities(effects);
        } else if counts.iter().any(|count| count.too_many_refused()) {
            self.fail(effects);
        } else if counts.iter().any(|count| count.too_many_gone()) && self.votes.silent().is_empty() {
            // The attempt has waited for the last voter, because any voter may know newer voters.
            self.fail(effects);
        }
    }

    /// Whether more promises must come, because the proof needs the value with the highest ballot, and `note_accepted`
    /// has left that out.
    ///
    /// By (m) that can't be so once a majority of the known value's voters has promised. If it is so anyway, and some
    /// voter has accepted the known value or a later one, emptied founders have chosen that under a ballot that another
    /// voter had passed. No promise would end that wait.
    fn awaits_higher_ballot(&self) -> bool {
        let has_highest = self.newest.as_ref().map(|newest| newest.ballot) == self.highest_reported;
        let is_confirmed = || self.newest.is_some() && self.votes.count(self.known.voters()).has_majority();
        !has_highest && !is_confirmed()
    }

    /// All majorities of this phase have answered.
    fn on_majorities(&mut self, effects: &mut Vec<ProposerEffect>) {
        let proposal = match (&self.phase, self.found(), &self.own) {
            (Phase::Accept(value), ..) => return self.finish_with(value.clone(), effects),
            (_, Some(found), _) if self.is_chosen_already() => return self.finish_with(found.clone(), effects),
            (_, Some(found), _) => found.clone(),
            (_, None, Some(own)) => own.clone(),
            (_, None, None) => return self.finish_with(self.known.clone(), effects),
        };
        assert_eq!(self.phase, Phase::Prepare, "an attempt proposes at most one value under its ballot");
        self.phase = Phase::Accept(proposal);
        self.votes.next_phase();
        self.advance(effects);
    }

    /// Whether the promises themselves show that the found value is chosen, because both groups accepted it in one
    /// attempt.
    fn is_chosen_already(&self) -> bool {
        let Some(newest) = &self.newest else { return false };
        newest.value.groups().iter().all(|group| {
            let accepted = group.iter().filter(|voter| self.reported.get(voter) == Some(&newest.ballot)).count();
            group.is_empty() || accepted >= majority(group.len())
        })
    }

    /// Ends the attempt: this value is the register's.
    fn finish_with(&mut self, value: Value, effects: &mut Vec<ProposerEffect>) {
        let outcome = match &self.own {
            Some(own) if *own != value => AttemptOutcome::Outdated { current: value },
            _ => AttemptOutcome::Chosen(value),
        };
        self.finish(outcome, effects);
    }

    fn fail(&mut self, effects: &mut Vec<ProposerEffect>) {
        let by = self.votes.preempted_by();
        let outcome = match (&self.phase, by) {
            (Phase::Accept(value), _) if Some(value) == self.own.as_ref() => {
                AttemptOutcome::Unknown { value: value.clone(), by }
            }
            (_, Some(by)) if self.counts().iter().any(|count| count.is_preempted()) => AttemptOutcome::Preempted { by },
            _ => self.no_majority(),
        };
        self.finish(outcome, effects);
    }

    /// Reports the group that lacks the most responses.
    fn no_majority(&self) -> AttemptOutcome {
        let shortfall = |count: Count| count.needed().saturating_sub(count.answered());
        let [previous, next] = self.counts();
        let previous_is_worse =
            !previous.has_majority() && (next.has_majority() || shortfall(previous) > shortfall(next));
        let worst = if previous_is_worse { previous } else { next };
        AttemptOutcome::NoMajority { answered: worst.answered(), needed: worst.needed(), of: worst.voters }
    }

    fn finish(&mut self, outcome: AttemptOutcome, effects: &mut Vec<ProposerEffect>) {
        self.phase = Phase::Finished;
        effects.push(ProposerEffect::Finished(outcome));
    }

    fn send(&self, to: Voter, effects: &mut Vec<ProposerEffect>) {
        let body = match &self.phase {
            Phase::Prepare => PaxosRequest::Prepare,
            Phase::Accept(value) => PaxosRequest::Accept(value.clone()),
            Phase::Finished => return,
        };
        effects.push(ProposerEffect::Send(RegisterRequest { to, ballot: self.ballot, body }));
    }
}
