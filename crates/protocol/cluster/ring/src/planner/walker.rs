//! Computes one partition's walk at a time (§4.3), over a ring that is being changed.
//!
//! A finished ring has all its walks computed together ([`crate::walk`]). The planner changes one owner, looks at the
//! few walks that see that token, and often takes the change back. The rule is the same, and the tests compare the two.
//!
//! A walk goes in rounds. Each round takes at most one node of each zone, and the next one begins when no unused zone
//! has a node left. So a walk takes a zone's nodes in the order in which it meets them, one a round. The number of
//! nodes that a walk of a given length takes of each zone is known beforehand, but for its last round. So one pass over
//! the tokens is enough.

use crate::position::Partition;

/// Computes walks of one length over rings of the same nodes.
pub struct Walker<'a> {
    /// By node: its zone.
    zones: &'a [u16],
    length: usize,
    /// Rounds that a walk completes.
    rounds: usize,
    /// Nodes that a walk takes in these rounds.
    in_rounds: usize,
    /// By zone: nodes taken on the present walk. All 0 between walks.
    taken: Vec<usize>,
    /// The nodes of the present walk, each after the round that takes it.
    found: Vec<(usize, u16)>,
}

impl<'a> Walker<'a> {
    /// Walks to `length` nodes, or to all if there are fewer. `zones` is the zone of each node, and `owns` says whether
    /// a node has a token.
    pub fn new(zones: &'a [u16], owns: impl Fn(usize) -> bool, length: usize) -> Self {
        let mut zone_sizes = vec![0; zones.iter().max().map_or(0, |last| usize::from(*last) + 1)];
        for (node, zone) in zones.iter().enumerate() {
            if owns(node) {
                zone_sizes[usize::from(*zone)] += 1;
            }
        }

        let length = length.min(zone_sizes.iter().sum());
        let nodes_taken_in = |rounds: usize| zone_sizes.iter().map(|size: &usize| (*size).min(rounds)).sum::<usize>();
        let largest_zone = zone_sizes.iter().copied().max().unwrap_or(0);
        let rounds = (0..=largest_zone).rev().find(|rounds| nodes_taken_in(*rounds) <= length).unwrap_or(0);
        let in_rounds = nodes_taken_in(rounds);
        let taken = vec![0; zone_sizes.len()];
        Self { zones, length, rounds, in_rounds, taken, found: Vec::with_capacity(length) }
    }

    /// Appends the walk from `start` to `out`, as indices of nodes in order of preference. Returns how many tokens it
    /// visited.
    pub fn walk(&mut self, owners: &[u16], start: Partition, out: &mut Vec<u16>) -> usize {
        self.found.clear();
        let mut left_in_rounds = self.in_rounds;
        let mut left_in_last_round = self.length - self.in_rounds;
        let (behind, ahead) = owners.split_at(usize::from(start.0));
        let mut tokens = ahead.iter().chain(behind);
        let mut visited = 0;
        while left_in_rounds + left_in_last_round > 0 {
            let Some(&owner) = tokens.next() else { break };
            visited += 1;
            let taken = &mut self.taken[usize::from(self.zones[usize::from(owner)])];
            // The nodes already taken from this zone say in which round the walk would take this one.
            let left = if *taken < self.rounds {
                &mut left_in_rounds
            } else if *taken == self.rounds {
                &mut left_in_last_round
            } else {
                continue;
            };
            if *left > 0 && !self.found.iter().any(|(_, node)| *node == owner) {
                *left -= 1;
                self.found.push((*taken, owner));
                *taken += 1;
            }
        }

        for (_, node) in &self.found {
            self.taken[usize::from(self.zones[usize::from(*node)])] = 0;
        }
        self.found.sort_by_key(|(round, _)| *round);
        out.extend(self.found.iter().map(|(_, node)| *node));
        visited
    }
}
