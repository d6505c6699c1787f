//! A read that writes nothing. It tells whether the value that a node knows is the register's value now.
//!
//! The reader asks voters what they accepted last. They promise nothing. Let K be the known value, which is chosen. *If
//! a majority of K's voters says that it has accepted nothing newer than K, no newer value was chosen before the read
//! began.* Suppose one was, and let N be the change of K in its chain. N was chosen before the read began, too, so a
//! majority of K's voters had accepted it. One of these answered after that. What it accepted last was proposed at N's
//! ballot or a later one, so it descends from N (the claim in the [module's documentation](super)) and is newer than K.
//!
//! A newer value that the node does not know may be chosen or not. If the responses show the majorities, it is.
//! Otherwise its proposer is about to finish it, or has died. Then a [`Proposer::read`](super::Proposer::read) finishes
//! it.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    ballot::{Ballot, Voter},
    message::{Accepted, PaxosRequest, PaxosResponse, RegisterRequest, RegisterResponse},
    value::Value,
    votes::majority,
};

/// What the responses so far say.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReadOutcome {
    /// The known value was the register's at some moment since the read began, and no newer value was chosen before
    /// that.
    Newest,
    /// This newer value is chosen. Once it is learnt, the responses say more.
    Chosen(Value),
    /// Some voters accepted something newer, which is not known to be chosen.
    HalfDone,
    /// Too few have answered.
    Waiting {
        /// How many have.
        answered: usize,
        /// How many are needed.
        needed: usize,
        /// How many there are.
        of: usize,
    },
}

/// One read. It has no clock, and keeps its responses until it is told to forget them.
#[derive(Debug, Clone)]
pub struct QuorumRead {
    /// Tells responses to this read from those to other requests. It is not used as a ballot, because no voter promises
    /// anything.
    name: Ballot,
    requested: BTreeSet<Voter>,
    /// What voters accepted last, if that is newer than what was known when they were asked.
    responses: BTreeMap<Voter, Option<Accepted>>,
}

impl QuorumRead {
    /// A read whose responses carry this name.
    pub fn new(name: Ballot) -> QuorumRead {
        QuorumRead { name, requested: BTreeSet::new(), responses: BTreeMap::new() }
    }

    /// Requests to the voters that were not asked yet.
    pub fn ask(&mut self, known: &Value) -> Vec<RegisterRequest> {
        // A newer value is chosen by its own two groups of voters, so the read asks those too.
        let found = self.found(known).map(|found| found.value.clone());
        let groups = found.iter().flat_map(Value::groups).chain([known.voters()]);
        let voters: BTreeSet<Voter> =
            groups.flatten().copied().filter(|voter| !self.requested.contains(voter)).collect();
        self.requested.extend(&voters);
        voters.into_iter().map(|to| self.request(to, known)).collect()
    }

    /// The same requests to the voters that have not answered.
    pub fn ask_again(&self, known: &Value) -> Vec<RegisterRequest> {
        let silent = self.requested.iter().filter(|voter| !self.responses.contains_key(voter));
        silent.map(|to| self.request(*to, known)).collect()
    }

    /// Forgets the responses, so that all voters are asked again.
    pub fn begin_again(&mut self) {
        self.requested.clear();
        self.responses.clear();
    }

    fn request(&self, to: Voter, known: &Value) -> RegisterRequest {
        RegisterRequest { to, ballot: self.name, body: PaxosRequest::QuorumRead { newer_than: known.version() } }
    }

    /// A voter's response. Returns false if it belongs to another request or does not count.
    pub fn on_reply(&mut self, reply: RegisterResponse) -> bool {
        let RegisterResponse { from, ballot, body: PaxosResponse::Seen { accepted } } = reply else { return false };
        if ballot != self.name || !self.requested.contains(&from) {
            return false;
        }

        // Two responses may come in any order. The one that was accepted later counts.
        let latest = self.responses.entry(from).or_insert(None);
        if ballot_of(latest) < ballot_of(&accepted) {
            *latest = accepted;
        }
        true
    }

    /// What the responses say about the value that is known now. It may have become newer since the voters were asked.
    /// A voter that had nothing newer than an older value has nothing newer than this one.
    pub fn outcome(&self, known: &Value) -> ReadOutcome {
        let has_nothing_newer = |voter: &&Voter| match self.responses.get(voter) {
            Some(Some(accepted)) => !accepted.value.is_newer(known),
            Some(None) => true,
            None => false,
        };
        let confirmations = known.voters().iter().filter(has_nothing_newer).count();
        let needed = majority(known.voters().len());
        if confirmations >= needed {
            return ReadOutcome::Newest;
        }
        match self.found(known) {
            Some(found) if self.is_chosen(found) => ReadOutcome::Chosen(found.value.clone()),
            Some(_) => ReadOutcome::HalfDone,
            None => ReadOutcome::Waiting { answered: confirmations, needed, of: known.voters().len() },
        }
    }

    /// The newest value that some voter accepted, if it is newer than the known one.
    fn found(&self, known: &Value) -> Option<&Accepted> {
        let accepted_values = self.responses.values().flatten();
        accepted_values.filter(|accepted| accepted.value.is_newer(known)).max_by_key(|accepted| accepted.ballot)
    }

    /// Whether majorities of both groups have accepted it in one attempt.
    fn is_chosen(&self, found: &Accepted) -> bool {
        let has_accepted = |voter: &&Voter| self.responses.get(voter).and_then(Option::as_ref) == Some(found);
        let has_majority = |group: &[Voter]| group.iter().filter(has_accepted).count() >= majority(group.len());
        found.value.groups().into_iter().all(|group| group.is_empty() || has_majority(group))
    }
}

fn ballot_of(accepted: &Option<Accepted>) -> Option<Ballot> {
    accepted.as_ref().map(|accepted| accepted.ballot)
}
