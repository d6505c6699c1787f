//! The cost of a ring while the planner works on it: how fair it is, how much moves, and which walks skip.

use super::{
    lists::{Lists, Replaced},
    shape::{Shape, VACANT},
};

/// Tokens and their new owners.
pub type TokenMoves = Vec<(usize, u16)>;

/// The cost that the planner keeps as low as it can.
#[derive(Clone, Copy, PartialEq)]
pub struct Cost {
    /// The sum over all nodes of their distance from their fair share beyond the tolerance, in replicas.
    pub excess: f64,
    /// Replicas that nodes hold and did not hold before.
    pub gained: usize,
    /// Walks that skip a token.
    pub skips: usize,
}

impl Cost {
    /// Whether every node is within the tolerance, apart from rounding in the sums.
    pub fn fair(&self) -> bool {
        self.excess < 1e-6
    }
}

/// What a ring is measured against.
#[derive(Clone, Copy)]
pub struct Measure<'a> {
    /// By partition: its former replicas, the same number for each partition. A node that has gone is [`VACANT`].
    pub before: &'a [u16],
    /// By node: its fair share, in replicas.
    pub fair: &'a [f64],
    /// How many replicas a node may be off its fair share.
    pub tolerance: f64,
}

/// A ring in which every node owns a token, with its cost.
pub struct Placement<'a> {
    /// Nodes and zones.
    pub shape: &'a Shape,
    lists: Lists<'a>,
    measure: Measure<'a>,
    /// By node: how many replicas it holds.
    held: Vec<i64>,
    /// The present cost.
    pub cost: Cost,
}

impl<'a> Placement<'a> {
    /// The ring with these owners.
    pub fn new(shape: &'a Shape, owners: Vec<u16>, measure: Measure<'a>) -> Self {
        let lists = Lists::new(&shape.zone, shape.replicas, owners, true);
        let mut placement = Self {
            shape,
            lists,
            measure,
            held: vec![0; shape.nodes()],
            cost: Cost { excess: 0.0, gained: 0, skips: 0 },
        };
        for partition in 0..shape.tokens {
            let list = placement.lists.of(partition).to_vec();
            placement.cost.gained += placement.gained(partition, &list);
            placement.cost.skips += usize::from(placement.lists.skips(partition));
            list.into_iter().filter(|node| *node != VACANT).for_each(|node| placement.held[usize::from(node)] += 1);
        }
        placement.cost.excess = (0..shape.nodes()).map(|node| placement.excess(node)).sum();
        placement
    }

    /// By token: its owner.
    pub fn owners(&self) -> &[u16] {
        &self.lists.owners
    }

    /// How many tokens a node owns.
    pub fn owned(&self, node: u16) -> u32 {
        self.lists.owned[usize::from(node)]
    }

    /// By how many replicas a node is above its fair share.
    pub fn off(&self, node: usize) -> f64 {
        self.held[node] as f64 - self.measure.fair[node]
    }

    /// By how many replicas a node is outside of its bounds.
    pub fn excess(&self, node: usize) -> f64 {
        (self.off(node).abs() - self.measure.tolerance).max(0.0)
    }

    /// Whether the walk of a partition skips a token.
    pub fn skips(&self, partition: usize) -> bool {
        self.lists.skips(partition)
    }

    fn gained(&self, partition: usize, replicas: &[u16]) -> usize {
        // A first ring has nothing before it, so nothing moves.
        let each = self.measure.before.len() / self.shape.tokens;
        if each == 0 {
            return 0;
        }
        let before = &self.measure.before[partition * each..][..each];
        replicas.iter().filter(|node| **node != VACANT && !before.contains(node)).count()
    }

    /// Gives a token away.
    pub fn give(&mut self, token: usize, to: u16) -> Replaced {
        let replaced = self.lists.give(token, to);
        for (partition, replicas, skipped) in replaced.walks(self.shape.replicas) {
            self.hold(replicas, -1);
            self.cost.gained -= self.gained(partition, replicas);
            self.cost.skips -= usize::from(skipped);
            let replicas = self.lists.of(partition).to_vec();
            self.hold(&replicas, 1);
            self.cost.gained += self.gained(partition, &replicas);
            self.cost.skips += usize::from(self.lists.skips(partition));
        }
        replaced
    }

    fn hold(&mut self, replicas: &[u16], by: i64) {
        for node in replicas.iter().filter(|node| **node != VACANT).map(|node| usize::from(*node)) {
            self.cost.excess -= self.excess(node);
            self.held[node] += by;
            self.cost.excess += self.excess(node);
        }
    }

    /// Gives tokens away.
    pub fn give_all(&mut self, token_moves: &[(usize, u16)]) {
        for (token, to) in token_moves {
            self.give(*token, *to);
        }
    }

    /// The cost if these tokens were given away.
    pub fn cost_of(&mut self, token_moves: &[(usize, u16)]) -> Cost {
        let before = self.cost;
        let replaced: Vec<Replaced> = token_moves.iter().map(|(token, to)| self.give(*token, *to)).collect();
        let cost = self.cost;
        for replaced in replaced.iter().rev() {
            for (partition, replicas, _) in replaced.walks(self.shape.replicas) {
                let now = self.lists.of(partition).to_vec();
                self.hold(&now, -1);
                self.hold(replicas, 1);
            }
            self.lists.undo(replaced);
        }
        // Restored exactly, so that rounding errors do not add up.
        self.cost = before;
        cost
    }
}
