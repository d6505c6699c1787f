//! The cost of a ring while the planner works on it: how fair it is, how much moves, and which walks skip.

use super::{
    lists::{Counted, Lists, Replaced},
    shape::{EPSILON, Shape, TokenMove, VACANT},
};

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
    pub fn is_fair(&self) -> bool {
        self.excess < EPSILON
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
        let lists = Lists::new(&shape.node_zone, shape.replicas, owners, Counted::AllNodes);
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
            for node in list.into_iter().filter(|node| *node != VACANT) {
                placement.held[usize::from(node)] += 1;
            }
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

    /// By how many replicas a node is above its fair share. It is negative below.
    pub fn deviation(&self, node: usize) -> f64 {
        self.held[node] as f64 - self.measure.fair[node]
    }

    /// By how many replicas a node is outside of its bounds.
    pub fn excess(&self, node: usize) -> f64 {
        (self.deviation(node).abs() - self.measure.tolerance).max(0.0)
    }

    /// Whether the walk of a partition skips a token.
    pub fn skips(&self, partition: usize) -> bool {
        self.lists.skips(partition)
    }

    /// How many of these nodes were no replicas of the partition before the change.
    fn gained(&self, partition: usize, replicas: &[u16]) -> usize {
        // A first ring has nothing before it, so nothing moves.
        let list_length = self.measure.before.len() / self.shape.tokens;
        if list_length == 0 {
            return 0;
        }
        let before = &self.measure.before[partition * list_length..][..list_length];
        replicas.iter().filter(|node| **node != VACANT && !before.contains(node)).count()
    }

    /// Assigns a token to a node, and updates the cost.
    pub fn move_token(&mut self, token: usize, to: u16) -> Replaced {
        let replaced = self.lists.move_token(token, to);
        for old in replaced.lists(self.shape.replicas) {
            self.adjust_held(old.replicas, -1);
            self.cost.gained -= self.gained(old.partition, old.replicas);
            self.cost.skips -= usize::from(old.skipped);

            let new_replicas = self.lists.of(old.partition).to_vec();
            self.adjust_held(&new_replicas, 1);
            self.cost.gained += self.gained(old.partition, &new_replicas);
            self.cost.skips += usize::from(self.lists.skips(old.partition));
        }
        replaced
    }

    fn adjust_held(&mut self, replicas: &[u16], change: i64) {
        for node in replicas.iter().filter(|node| **node != VACANT).map(|node| usize::from(*node)) {
            self.cost.excess -= self.excess(node);
            self.held[node] += change;
            self.cost.excess += self.excess(node);
        }
    }

    /// Makes these token moves.
    pub fn apply(&mut self, token_moves: &[TokenMove]) {
        for &TokenMove { token, to } in token_moves {
            self.move_token(token, to);
        }
    }

    /// The cost after these token moves. It makes them and undoes them.
    pub fn cost_of(&mut self, token_moves: &[TokenMove]) -> Cost {
        let before = self.cost;
        let undo_log: Vec<Replaced> =
            token_moves.iter().map(|&TokenMove { token, to }| self.move_token(token, to)).collect();
        let cost = self.cost;

        for replaced in undo_log.iter().rev() {
            for old in replaced.lists(self.shape.replicas) {
                let new_replicas = self.lists.of(old.partition).to_vec();
                self.adjust_held(&new_replicas, -1);
                self.adjust_held(old.replicas, 1);
            }
            self.lists.undo(replaced);
        }
        // Restored exactly, so that rounding errors do not add up.
        self.cost = before;
        cost
    }
}
