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
pub struct Reading {
    /// Tells answers to this read from those to other requests. It is not used as a ballot, because no voter promises
    /// anything.
    name: Ballot,
    asked: BTreeSet<Voter>,
    /// What voters accepted last, if that is newer than what was known when they were asked.
    said: BTreeMap<Voter, Option<Accepted>>,
}

impl Reading {
    /// A read whose answers carry this name.
    pub fn new(name: Ballot) -> Reading {
        Reading { name, asked: BTreeSet::new(), said: BTreeMap::new() }
    }

    /// Requests to the voters that were not asked yet.
    pub fn ask(&mut self, known: &Value) -> Vec<RegisterRequest> {
        let found = self.found(known).map(|found| found.value.clone());
        let groups = found.iter().flat_map(Value::groups).chain([known.voters()]);
        let voters: BTreeSet<Voter> = groups.flatten().copied().filter(|voter| !self.asked.contains(voter)).collect();
        self.asked.extend(&voters);
        voters.into_iter().map(|to| self.request(to, known)).collect()
    }

    /// The same requests to the voters that have not answered.
    pub fn ask_again(&self, known: &Value) -> Vec<RegisterRequest> {
        let silent = self.asked.iter().filter(|voter| !self.said.contains_key(voter));
        silent.map(|to| self.request(*to, known)).collect()
    }

    /// Forgets the responses, so that all voters are asked again.
    pub fn begin_again(&mut self) {
        self.asked.clear();
        self.said.clear();
    }

    fn request(&self, to: Voter, known: &Value) -> RegisterRequest {
        RegisterRequest { to, ballot: self.name, body: PaxosRequest::QuorumRead { newer_than: known.version() } }
    }

    /// A voter's response. Returns false if it belongs to another request or does not count.
    pub fn on_reply(&mut self, reply: RegisterResponse) -> bool {
        let RegisterResponse { from, ballot, body: PaxosResponse::Seen { accepted } } = reply else { return false };
        let counts = ballot == self.name && self.asked.contains(&from);
        if counts {
            // Two responses may come in any order. The one that was accepted later counts.
            let said = self.said.entry(from).or_insert(None);
            let ballot = |accepted: &Option<Accepted>| accepted.as_ref().map(|accepted| accepted.ballot);
            *said = if ballot(said) < ballot(&accepted) { accepted } else { said.take() };
        }
        counts
    }

    /// What the responses say about the value that is known now. It may have become newer since the voters were asked.
    /// A voter that had nothing newer than an older value has nothing newer than this one.
    pub fn outcome(&self, known: &Value) -> ReadOutcome {
        let lacks = |voter: &&Voter| self.said.get(voter).is_some_and(|said| !is_newer(said.as_ref(), known));
        let lacking = known.voters().iter().filter(lacks).count();
        let needed = majority(known.voters().len());
        if lacking >= needed {
            return ReadOutcome::Newest;
        }
        match self.found(known) {
            Some(found) if self.is_chosen(found) => ReadOutcome::Chosen(found.value.clone()),
            Some(_) => ReadOutcome::HalfDone,
            None => ReadOutcome::Waiting { answered: lacking, needed, of: known.voters().len() },
        }
    }

    /// The newest value that some voter accepted, if it is newer than the known one.
    fn found(&self, known: &Value) -> Option<&Accepted> {
        self.said.values().flatten().filter(|said| is_newer(Some(said), known)).max_by_key(|said| said.ballot)
    }

    /// Whether majorities of both groups have accepted it in one attempt.
    fn is_chosen(&self, found: &Accepted) -> bool {
        let did = |voter: &&Voter| self.said.get(voter).is_some_and(|said| said.as_ref() == Some(found));
        let groups = found.value.groups();
        groups
            .iter()
            .filter(|group| !group.is_empty())
            .all(|group| group.iter().filter(did).count() >= majority(group.len()))
    }
}

fn is_newer(said: Option<&Accepted>, known: &Value) -> bool {
    said.is_some_and(|said| said.value.is_newer(known))
}
