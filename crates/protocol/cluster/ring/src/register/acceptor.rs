//! A voter (the acceptor of Lamport 2001). It promises and accepts, and answers only once its disk has recorded that.
//!
//! A voter also keeps the ballots that its own node used as a proposer, because they need the same disk and the same
//! care. It does not know which nodes have a vote, only its own identity. The proposer counts the votes.

use std::collections::VecDeque;

use super::{
    ballot::{Ballot, Voter},
    error::RegisterError,
    message::{Accepted, PaxosRequest, PaxosResponse, RegisterRequest, RegisterResponse},
    state::State,
    value::Value,
};

/// By how much a message may raise the counter of ballots. An attempt raises it by one. Without this limit one damaged
/// message could use up all ballots, and no attempt could ever follow. A proposer that learns of a later ballot goes at
/// most half as far. So voters that are somewhat behind still accept its next ballot after a damaged response.
const RAISE_MAX: u64 = 1 << 40;

/// What the driver has to do for a voter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AcceptorEffect {
    /// Write the state to stable storage in place of the one before, then call [`Acceptor::on_persisted`]. Write states
    /// in the order given. A state may be left out if a later one is written.
    Persist {
        /// The number of this write.
        io_id: u64,
        /// The state to write.
        state: State,
    },
    /// Answer a request.
    Reply {
        /// The driver's number of the request.
        call: u64,
        /// What to send back to the proposer.
        reply: RegisterResponse,
    },
    /// A ballot that was never used before and will never be used again.
    Minted(Ballot),
}

/// A voter.
#[derive(Debug)]
pub struct Acceptor {
    state: State,
    /// The newest write that was asked for.
    io_id: u64,
    /// The newest write that is done.
    persisted: u64,
    /// Effects that wait for a write, each after the number of that write, oldest first.
    waiting: VecDeque<(u64, AcceptorEffect)>,
}

impl Acceptor {
    /// The most responses that wait for the disk. Requests beyond that are dropped unread, like lost messages, and
    /// their proposers ask again.
    pub const WAITING_MAX: usize = 1024;

    /// A voter with the state that its disk holds. After a crash pass what was read back. Without a state, or with the
    /// state of another incarnation, the voter has promised nothing yet. Only a disk that never had a vote may begin
    /// like that.
    pub fn new(me: Voter, state: Option<State>) -> Acceptor {
        let state = state.filter(|state| state.me == me).unwrap_or_else(|| State::new(me));
        Acceptor { state, io_id: 0, persisted: 0, waiting: VecDeque::new() }
    }

    /// What the voter has promised and accepted, including what is still being written.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// A proposer's message. `call` comes back with the response, if there is one.
    pub fn on_request(&mut self, call: u64, request: RegisterRequest, effects: &mut Vec<AcceptorEffect>) {
        let RegisterRequest { to, ballot, body } = request;
        if to != self.state.me {
            let reply = RegisterResponse { from: to, ballot, body: PaxosResponse::Elsewhere { me: self.state.me } };
            return effects.push(AcceptorEffect::Reply { call, reply });
        }

        // The ballot of a quorum read only names the request, so it may have any counter.
        let counter_max = self.state.promised.counter.saturating_add(RAISE_MAX);
        let is_quorum_read = matches!(body, PaxosRequest::QuorumRead { .. });
        let is_plausible = is_quorum_read || (1..=counter_max).contains(&ballot.counter);
        if !is_plausible || self.waiting.len() >= Self::WAITING_MAX {
            return;
        }

        let response = match body {
            // A read writes nothing. But what it reports may count as accepted, so that has to be on disk, like any
            // response.
            PaxosRequest::QuorumRead { newer_than } => {
                let newer = |accepted: &Accepted| accepted.value.version() > newer_than;
                PaxosResponse::Seen { accepted: self.state.accepted.clone().filter(newer) }
            }
            _ if ballot < self.state.promised => PaxosResponse::Refused { promised: self.state.promised },
            PaxosRequest::Prepare => self.promise(ballot, effects),
            PaxosRequest::Accept(value) => self.accept(ballot, value, effects),
        };
        self.emit_when_durable(
            AcceptorEffect::Reply { call, reply: RegisterResponse { from: to, ballot, body: response } },
            effects,
        );
    }

    fn promise(&mut self, ballot: Ballot, effects: &mut Vec<AcceptorEffect>) -> PaxosResponse {
        if ballot > self.state.promised {
            self.state.promised = ballot;
            self.persist(effects);
        }
        PaxosResponse::Promised { accepted: self.state.accepted.clone() }
    }

    fn accept(&mut self, ballot: Ballot, value: Value, effects: &mut Vec<AcceptorEffect>) -> PaxosResponse {
        assert!(ballot >= self.state.promised, "a voter accepts nothing below its promise");
        let accepted = Accepted { ballot, value };
        match &self.state.accepted {
            Some(before) if *before == accepted => {}
            // A ballot stands for one value. A proposer that sends a second one has lost its memory, and the first may
            // be chosen.
            Some(before) if before.ballot == ballot => return PaxosResponse::Refused { promised: ballot },
            _ => {
                self.state.promised = ballot;
                self.state.accepted = Some(accepted);
                self.persist(effects);
            }
        }
        PaxosResponse::Accepted
    }

    /// Makes a ballot for an attempt, above those seen here and above `beyond` (the ballot of
    /// [`AttemptOutcome::Preempted`](super::AttemptOutcome::Preempted)). It comes as [`AcceptorEffect::Minted`] once it
    /// is on disk. Otherwise a proposer that crashed could use it for a second value.
    ///
    /// # Errors
    /// No ballots are left.
    pub fn mint(&mut self, beyond: Option<Ballot>, effects: &mut Vec<AcceptorEffect>) -> Result<(), RegisterError> {
        let seen = self.state.minted.max(self.state.promised.counter);
        let preempting = beyond.map_or(0, |ballot| ballot.counter.min(seen.saturating_add(RAISE_MAX / 2)));
        let counter = seen.max(preempting).checked_add(1).ok_or(RegisterError::NumbersUsedUp)?;
        self.state.minted = counter;
        self.persist(effects);
        self.emit_when_durable(AcceptorEffect::Minted(Ballot { counter, proposer: self.state.me }), effects);
        Ok(())
    }

    /// A write is on stable storage, and so are those before it. Do not call this after a failed write. Drop the voter
    /// instead, and make another one with what the disk holds.
    pub fn on_persisted(&mut self, io_id: u64, effects: &mut Vec<AcceptorEffect>) {
        self.persisted = self.persisted.max(io_id.min(self.io_id));
        let ready = self.waiting.iter().take_while(|(io_id, _)| *io_id <= self.persisted).count();
        effects.extend(self.waiting.drain(..ready).map(|(_, effect)| effect));
    }

    fn persist(&mut self, effects: &mut Vec<AcceptorEffect>) {
        self.io_id += 1;
        effects.push(AcceptorEffect::Persist { io_id: self.io_id, state: self.state.clone() });
    }

    /// Emits an effect when everything that it depends on is on disk. Refusals wait as well, because they name a
    /// promise.
    fn emit_when_durable(&mut self, effect: AcceptorEffect, effects: &mut Vec<AcceptorEffect>) {
        if self.persisted == self.io_id {
            effects.push(effect);
        } else {
            self.waiting.push_back((self.io_id, effect));
        }
    }
}
