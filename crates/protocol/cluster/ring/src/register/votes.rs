//! Which voters an attempt asked, what they answered, and whether that makes majorities.

use std::collections::{BTreeMap, btree_map::Entry};

use super::ballot::{Ballot, Voter};

/// A voter's response so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Vote {
    Silent,
    Yes,
    /// It promised that ballot, and will never take part in this attempt.
    Refused(Ballot),
    /// Another voter answers in its place.
    Gone,
}

/// More than half.
pub(super) fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// The count of one group of voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Count {
    pub voters: usize,
    pub yes: usize,
    pub refused: usize,
    pub gone: usize,
}

impl Count {
    pub fn needed(self) -> usize {
        majority(self.voters)
    }

    /// Whether the group has its majority. A group without voters need not be asked.
    pub fn has_majority(self) -> bool {
        self.voters == 0 || self.yes >= self.needed()
    }

    /// Whether too many voters are gone for a majority.
    pub fn too_many_gone(self) -> bool {
        !self.has_majority() && self.voters - self.gone < self.needed()
    }

    /// Whether refusals make its majority impossible.
    pub fn too_many_refused(self) -> bool {
        self.refused > 0
            && !self.has_majority()
            && !self.too_many_gone()
            && self.voters - self.gone - self.refused < self.needed()
    }

    /// Whether refusals, and not silence, keep this group from its majority.
    pub fn is_preempted(self) -> bool {
        self.too_many_refused() || (self.refused > 0 && !self.has_majority() && self.answered() >= self.needed())
    }

    pub fn answered(self) -> usize {
        self.yes + self.refused
    }
}

/// The responses to one phase of an attempt.
#[derive(Debug, Default)]
pub(super) struct Votes(BTreeMap<Voter, Vote>);

impl Votes {
    /// Marks those of the voters that were not asked yet as asked, and returns them.
    pub fn ask(&mut self, voters: Vec<Voter>) -> Vec<Voter> {
        let mut newly_asked = Vec::new();
        for voter in voters {
            if let Entry::Vacant(entry) = self.0.entry(voter) {
                entry.insert(Vote::Silent);
                newly_asked.push(voter);
            }
        }
        newly_asked
    }

    /// Prepares the next phase. All voters are asked again, except those that refused or are gone.
    pub fn next_phase(&mut self) {
        self.0.retain(|_, vote| matches!(vote, Vote::Refused(_) | Vote::Gone));
    }

    /// Records what a voter said. Returns false if the voter was not asked, or has already answered.
    pub fn set(&mut self, voter: Voter, vote: Vote) -> bool {
        match self.0.get_mut(&voter) {
            Some(recorded) if *recorded == Vote::Silent => {
                *recorded = vote;
                true
            }
            _ => false,
        }
    }

    /// The voters that were asked and have not answered.
    pub fn silent(&self) -> Vec<Voter> {
        self.0.iter().filter(|(_, vote)| **vote == Vote::Silent).map(|(voter, _)| *voter).collect()
    }

    pub fn count(&self, group: &[Voter]) -> Count {
        let mut count = Count { voters: group.len(), yes: 0, refused: 0, gone: 0 };
        for voter in group {
            match self.0.get(voter) {
                Some(Vote::Yes) => count.yes += 1,
                Some(Vote::Refused(_)) => count.refused += 1,
                Some(Vote::Gone) => count.gone += 1,
                Some(Vote::Silent) | None => {}
            }
        }
        count
    }

    /// The latest attempt that a voter preferred to this one.
    pub fn preempted_by(&self) -> Option<Ballot> {
        let ballots = self.0.values().filter_map(|vote| match vote {
            Vote::Refused(ballot) => Some(*ballot),
            _ => None,
        });
        ballots.max()
    }
}
