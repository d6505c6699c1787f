//! Which voters an attempt asked, what they answered, and whether that makes majorities.

use std::collections::BTreeMap;

use super::ballot::{Ballot, Voter};

/// What a voter has said so far.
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
pub(super) fn majority(of: usize) -> usize {
    of / 2 + 1
}

/// The count of one group of voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Count {
    pub of: usize,
    pub yes: usize,
    pub refused: usize,
    pub gone: usize,
}

impl Count {
    pub fn needed(self) -> usize {
        majority(self.of)
    }

    /// Whether the group has its majority. A group without voters need not be asked.
    pub fn filled(self) -> bool {
        self.of == 0 || self.yes >= self.needed()
    }

    /// Whether too many voters are gone for a majority.
    pub fn vacant(self) -> bool {
        !self.filled() && self.of - self.gone < self.needed()
    }

    /// Whether refusals make its majority impossible.
    pub fn hopeless(self) -> bool {
        self.refused > 0 && !self.filled() && !self.vacant() && self.of - self.gone - self.refused < self.needed()
    }

    /// Whether refusals, and not silence, keep this group from its majority.
    pub fn outbid(self) -> bool {
        self.hopeless() || (self.refused > 0 && !self.filled() && self.answered() >= self.needed())
    }

    pub fn answered(self) -> usize {
        self.yes + self.refused
    }
}

/// The responses to one phase of an attempt.
#[derive(Debug, Default)]
pub(super) struct Votes(BTreeMap<Voter, Vote>);

impl Votes {
    /// Marks the voters of the groups that were not asked yet as asked, and returns them.
    pub fn ask(&mut self, groups: &[&[Voter]]) -> Vec<Voter> {
        let mut asked = Vec::new();
        for voter in groups.iter().copied().flatten() {
            self.0.entry(*voter).or_insert_with(|| {
                asked.push(*voter);
                Vote::Silent
            });
        }
        asked
    }

    /// Prepares the next phase. All voters are asked again, except those that refused or are gone.
    pub fn next_phase(&mut self) {
        self.0.retain(|_, vote| matches!(vote, Vote::Refused(_) | Vote::Gone));
    }

    /// Records what a voter said. Returns false if the voter was not asked, or has already answered.
    pub fn set(&mut self, voter: Voter, vote: Vote) -> bool {
        match self.0.get_mut(&voter) {
            Some(now) if *now == Vote::Silent => {
                *now = vote;
                true
            }
            _ => false,
        }
    }

    pub fn silent(&self) -> Vec<Voter> {
        self.0.iter().filter(|(_, vote)| **vote == Vote::Silent).map(|(voter, _)| *voter).collect()
    }

    pub fn count(&self, group: &[Voter]) -> Count {
        let mut count = Count { of: group.len(), yes: 0, refused: 0, gone: 0 };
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
    pub fn outbid_by(&self) -> Option<Ballot> {
        let ballots = self.0.values().filter_map(|vote| match vote {
            Vote::Refused(ballot) => Some(*ballot),
            _ => None,
        });
        ballots.max()
    }
}
