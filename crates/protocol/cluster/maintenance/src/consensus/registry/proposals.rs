//! Makes this node's proposals, one after the other. Each is planned on one version of the register.
//!
//! An *attempt* stores a fresh ballot, and then runs one [`Proposer`]. If it is preempted or finds no majority, the
//! next attempt follows after a random pause, until the proposal's time is up.

use dynamo_ring::{
    register::{AttemptOutcome, Ballot, Change, Proposer, ProposerEffect, RegisterResponse, Voter},
    ring_config::RingConfig,
};

use super::{Registry, RegistryEffect};
use crate::effect::ChangeError;

/// After this long without a response an attempt's messages are sent again, in microseconds.
const RESEND_US: u64 = 250_000;
/// After this time an attempt is given up, in microseconds.
const GIVE_UP_US: u64 = 2_000_000;
/// After this time a change is given up, in microseconds.
const TIMEOUT_US: u64 = 12_000_000;
/// The longest pause after an attempt that was preempted, in microseconds.
const PAUSE_US: u64 = 400_000;

/// A change that waits to be chosen.
pub(super) struct Proposal {
    /// `None` if it only finishes a half-made change, for a quorum read.
    change: Option<RequestedChange>,
    until: u64,
    not_before: u64,
    /// The next attempt needs a higher ballot than this.
    beyond: Option<Ballot>,
    /// Whether the result of some attempt is unknown.
    may_be_chosen: bool,
    /// Why the last attempt without a majority has failed.
    last_failure: Option<String>,
}

struct RequestedChange {
    request: u64,
    /// The version on which the change was planned.
    expected: u64,
    ring_config: RingConfig,
    /// They are the same in each attempt, so that a later attempt recognises the value of an earlier one.
    voters: Vec<Voter>,
    /// Whether the change is a [recovery](Proposer::recover).
    recovers: bool,
}

pub(super) enum Attempt {
    /// The attempt waits for its ballot.
    Minting,
    Running {
        proposer: Box<Proposer>,
        resend_at: u64,
        give_up_at: u64,
    },
}

impl Registry {
    /// Asks for a change: `ring_config` is to be the value after version `expected`, with these voters.
    pub fn change(
        &mut self,
        request: u64,
        expected: u64,
        ring_config: RingConfig,
        voters: Vec<Voter>,
        now: u64,
        effects: &mut Vec<RegistryEffect>,
    ) {
        let change = RequestedChange { request, expected, ring_config, voters, recovers: false };
        self.enqueue(Some(change), now.saturating_add(TIMEOUT_US));
        self.advance(now, effects);
    }

    /// Asks for a [recovery](Proposer::recover): `ring_config` is to follow the known value, whose majority is lost.
    pub fn recover(&mut self, request: u64, ring_config: RingConfig, now: u64, effects: &mut Vec<RegistryEffect>) {
        // All members vote, because each may keep a half-accepted value from a time when it was a voter.
        let voters = ring_config.member_disks();
        let change = RequestedChange { request, expected: self.known.version(), ring_config, voters, recovers: true };
        self.enqueue(Some(change), now.saturating_add(TIMEOUT_US));
        self.advance(now, effects);
    }

    /// Whether a change is being made.
    pub fn is_changing(&self) -> bool {
        !self.proposals.is_empty()
    }

    /// Finishes a change that a quorum read has found half accepted. Any other proposal does that too.
    pub(super) fn finish_half_made_change(&mut self, now: u64, effects: &mut Vec<RegistryEffect>) {
        if self.proposals.is_empty() {
            self.enqueue(None, now.saturating_add(GIVE_UP_US));
            self.advance(now, effects);
        }
    }

    fn enqueue(&mut self, change: Option<RequestedChange>, until: u64) {
        self.proposals.push_back(Proposal {
            change,
            until,
            not_before: 0,
            beyond: None,
            may_be_chosen: false,
            last_failure: None,
        });
    }

    pub(super) fn on_proposer_reply(
        &mut self,
        reply: RegisterResponse,
        now: u64,
        random: u64,
        effects: &mut Vec<RegistryEffect>,
    ) {
        let mut out = Vec::new();
        if let Some(Attempt::Running { proposer, .. }) = &mut self.attempt {
            proposer.on_reply(reply, &mut out);
        }
        self.carry_out_proposer(out, now, random, effects);
    }

    /// Resends or gives up the present attempt, and begins the next one if it is due.
    pub(super) fn drive_proposals(&mut self, now: u64, random: u64, effects: &mut Vec<RegistryEffect>) {
        assert!(self.attempt.is_none() || self.is_changing(), "each attempt belongs to a proposal");
        let mut out = Vec::new();
        if let Some(Attempt::Running { proposer, resend_at, give_up_at }) = &mut self.attempt {
            if now >= *give_up_at {
                proposer.give_up(&mut out);
            } else if now >= *resend_at {
                *resend_at = now.saturating_add(RESEND_US);
                proposer.resend(&mut out);
            }
        }
        self.carry_out_proposer(out, now, random, effects);
        self.advance(now, effects);
    }

    /// Begins the next attempt, or gives up a proposal whose time is up.
    fn advance(&mut self, now: u64, effects: &mut Vec<RegistryEffect>) {
        if self.attempt.is_some() {
            return;
        }
        let Some(proposal) = self.proposals.front() else { return };
        if now >= proposal.until {
            return self.give_up(effects);
        }
        if self.held || now < proposal.not_before {
            return;
        }
        let mut out = Vec::new();
        match self.acceptor.mint(proposal.beyond, &mut out) {
            Ok(()) => {
                self.attempt = Some(Attempt::Minting);
                self.carry_out(out, now, effects);
            }
            Err(error) => self.end(Err(ChangeError::Unable(error.to_string())), effects),
        }
    }

    fn give_up(&mut self, effects: &mut Vec<RegistryEffect>) {
        let Some(proposal) = self.proposals.front() else { return };
        let error = match &proposal.last_failure {
            _ if proposal.may_be_chosen => ChangeError::Unknown,
            Some(why) => ChangeError::NoMajority(why.clone()),
            None => ChangeError::NoMajority("the members did not answer in time: nothing was changed".into()),
        };
        self.end(Err(error), effects);
    }

    /// Ends the present proposal.
    pub(super) fn end(&mut self, result: Result<u64, ChangeError>, effects: &mut Vec<RegistryEffect>) {
        self.attempt = None;
        if let Some(RequestedChange { request, .. }) = self.proposals.pop_front().and_then(|proposal| proposal.change) {
            effects.push(RegistryEffect::Done { request, result });
        }
    }

    /// The attempt's ballot is durable, so it is never used again. The proposer can begin.
    pub(super) fn on_ballot_minted(&mut self, ballot: Ballot, now: u64, effects: &mut Vec<RegistryEffect>) {
        let (Some(Attempt::Minting), Some(proposal)) = (&self.attempt, self.proposals.front()) else { return };
        let proposer = match &proposal.change {
            None => Ok(Proposer::read(ballot, self.known.clone())),
            Some(RequestedChange { expected, ring_config, voters, recovers: true, .. })
                if *expected == self.known.version() =>
            {
                Proposer::recover(ballot, self.known.clone(), voters.clone(), ring_config.encode())
            }
            Some(RequestedChange { expected, ring_config, voters, .. }) => {
                let change =
                    Change { expected_version: *expected, voters: voters.clone(), payload: ring_config.encode() };
                Proposer::change(ballot, self.known.clone(), change)
            }
        };
        let mut proposer = match proposer {
            Ok(proposer) => proposer,
            Err(error) => return self.end(Err(ChangeError::Unable(error.to_string())), effects),
        };

        let mut out = Vec::new();
        proposer.start(&mut out);
        let resend_at = now.saturating_add(RESEND_US);
        let give_up_at = now.saturating_add(GIVE_UP_US);
        self.attempt = Some(Attempt::Running { proposer: Box::new(proposer), resend_at, give_up_at });
        // The attempt has a fresh ballot, so no random pause is needed yet.
        self.carry_out_proposer(out, now, 0, effects);
    }

    fn carry_out_proposer(
        &mut self,
        out: Vec<ProposerEffect>,
        now: u64,
        random: u64,
        effects: &mut Vec<RegistryEffect>,
    ) {
        for effect in out {
            match effect {
                ProposerEffect::Send(request) => effects.push(RegistryEffect::Vote(request)),
                ProposerEffect::Finished(outcome) => self.on_attempt_ended(outcome, now, random, effects),
            }
        }
    }

    fn on_attempt_ended(&mut self, outcome: AttemptOutcome, now: u64, random: u64, effects: &mut Vec<RegistryEffect>) {
        self.attempt = None;
        let description = outcome.to_string();
        let Some(proposal) = self.proposals.front_mut() else { return };
        let retry_at = now.saturating_add(1 + random % PAUSE_US);
        match outcome {
            AttemptOutcome::Chosen(value) => {
                let version = value.version();
                self.on_chosen(value, effects);
                self.end(Ok(version), effects);
            }
            AttemptOutcome::Outdated { current } => {
                let version = current.version();
                self.on_chosen(current, effects);
                self.end(Err(ChangeError::Outdated { version }), effects);
            }
            AttemptOutcome::Preempted { by } => {
                proposal.beyond = Some(by);
                proposal.not_before = retry_at;
            }
            AttemptOutcome::NoMajority { .. } => {
                proposal.last_failure = Some(description);
                proposal.not_before = retry_at;
            }
            AttemptOutcome::Unknown { by, .. } => {
                proposal.beyond = by.or(proposal.beyond);
                proposal.not_before = retry_at;
                proposal.may_be_chosen = true;
            }
        }
        self.advance(now, effects);
    }
}
