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
    votes::{Count, Vote, Votes},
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
    top: Option<Ballot>,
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
        // The change may already be made, by an attempt whose end the caller did not hear.
        let maybe_made = expected_version.checked_add(1) == Some(known.version());
        proposer.own = Some(if maybe_made { known.instead(voters, payload) } else { known.next(voters, payload) }?);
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
            top: None,
            newest: None,
            reported: BTreeMap::new(),
        }
    }

    /// Begins the attempt. Call it once.
    pub fn start(&mut self, effects: &mut Vec<ProposerEffect>) {
        if self.is_finished() {
            return self.settle(self.known.clone(), effects);
        }
        self.advance(effects);
    }

    /// A voter's response. Answers to other attempts, duplicates, and answers of voters that were not asked are
    /// ignored.
    pub fn on_reply(&mut self, reply: RegisterResponse, effects: &mut Vec<ProposerEffect>) {
        let RegisterResponse { from, ballot, body: response } = reply;
        if ballot != self.ballot || self.is_finished() {
            return;
        }
        let heard = match (response, &self.phase) {
            (PaxosResponse::Promised { accepted }, Phase::Prepare) => self.promised(from, accepted),
            (PaxosResponse::Accepted, Phase::Accept(_)) => self.votes.set(from, Vote::Yes),
            (PaxosResponse::Refused { promised }, _) if promised > ballot => {
                self.votes.set(from, Vote::Refused(promised))
            }
            (PaxosResponse::Elsewhere { me }, _) if me != from => self.votes.set(from, Vote::Gone),
            _ => false,
        };
        if heard {
            self.advance(effects);
        }
    }

    fn promised(&mut self, from: Voter, accepted: Option<Accepted>) -> bool {
        // Nothing was proposed under this ballot yet, and the voter would have refused if it had accepted above it.
        if accepted.as_ref().is_some_and(|accepted| accepted.ballot >= self.ballot) || !self.votes.set(from, Vote::Yes)
        {
            return false;
        }
        // A recovery drops what the old chain has left half done, because its voters can't finish it any more.
        let oldest = self.own.as_ref().filter(|_| self.recovers).map_or(0, Value::version);
        if let Some(accepted) = accepted.filter(|accepted| accepted.value.version() >= oldest) {
            self.reported.insert(from, accepted.ballot);
            self.top = self.top.max(Some(accepted.ballot));
            // A different value that is no newer than the known one may be old, or half accepted and lost. The
            // majorities that it once needed do not matter. By the time the majorities have answered, some voter has
            // reported a newer value.
            let alive = accepted.value.is_newer(&self.known) || accepted.value == self.known;
            if alive && self.newest.as_ref().is_none_or(|newest| newest.ballot < accepted.ballot) {
                self.newest = Some(accepted);
            }
        }
        true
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

    fn advance(&mut self, effects: &mut Vec<ProposerEffect>) {
        let groups = self.groups().map(<[Voter]>::to_vec);
        for voter in self.votes.ask(&[&groups[0], &groups[1]]) {
            self.send(voter, effects);
        }
        let counts = self.counts();
        // A recovery needs all promises, so that no voter keeps a value of the old chain under a higher ballot.
        if self.recovers && self.phase == Phase::Prepare && counts[1].yes < counts[1].of {
            if let Some(by) = self.votes.outbid_by() {
                self.finish(AttemptOutcome::Preempted { by }, effects);
            }
            return;
        }
        let newest = self.newest.as_ref().map(|newest| newest.ballot);
        if counts.iter().all(|count| count.filled()) && newest == self.top {
            self.agreed(effects);
        } else if counts.iter().any(|count| count.hopeless()) {
            self.fail(effects);
        } else if counts.iter().any(|count| count.vacant()) && self.votes.silent().is_empty() {
            // While some voter may still answer, it may know newer voters.
            self.fail(effects);
        }
    }

    /// All majorities of this phase have answered.
    fn agreed(&mut self, effects: &mut Vec<ProposerEffect>) {
        let proposal = match (&self.phase, self.found(), &self.own) {
            (Phase::Accept(value), ..) => return self.settle(value.clone(), effects),
            (_, Some(found), _) if self.is_chosen_already() => return self.settle(found.clone(), effects),
            (_, Some(found), _) => found.clone(),
            (_, None, Some(own)) => own.clone(),
            (_, None, None) => return self.settle(self.known.clone(), effects),
        };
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
            let of = group.len();
            Count { of, yes: accepted, refused: 0, gone: 0 }.filled()
        })
    }

    /// Ends the attempt: this value is the register's.
    fn settle(&mut self, value: Value, effects: &mut Vec<ProposerEffect>) {
        let outcome = match &self.own {
            Some(own) if *own != value => AttemptOutcome::Outdated { current: value },
            _ => AttemptOutcome::Chosen(value),
        };
        self.finish(outcome, effects);
    }

    fn fail(&mut self, effects: &mut Vec<ProposerEffect>) {
        let by = self.votes.outbid_by();
        let outcome = match (&self.phase, by) {
            (Phase::Accept(value), _) if Some(value) == self.own.as_ref() => {
                AttemptOutcome::Unknown { value: value.clone(), by }
            }
            (_, Some(by)) if self.counts().iter().any(|count| count.outbid()) => AttemptOutcome::Preempted { by },
            _ => self.no_majority(),
        };
        self.finish(outcome, effects);
    }

    fn no_majority(&self) -> AttemptOutcome {
        let lacks = |count: &Count| count.needed().saturating_sub(count.answered());
        let [first, second] = self.counts();
        let worst = if !first.filled() && (second.filled() || lacks(&first) > lacks(&second)) { first } else { second };
        AttemptOutcome::NoMajority { answered: worst.answered(), needed: worst.needed(), of: worst.of }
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
