//! The tokens while the planner assigns them, and how each assignment (a *token move*) changes the walks around it.

use super::shape::{Shape, VACANT};
use crate::ring::REPLICAS_MAX;

/// The most tokens that can be in one walk together with a given token.
const AROUND: usize = 2 * REPLICAS_MAX as usize;

/// The owners of tokens, and how many tokens each node is still due.
#[derive(Clone)]
pub struct Board<'a> {
    /// Nodes and zones.
    pub shape: &'a Shape,
    /// By token.
    pub owners: Vec<u16>,
    /// By node: tokens to gain, or to lose if negative.
    pub need: Vec<i64>,
    /// By zone: the sum over its nodes.
    pub net: Vec<i64>,
    /// How many more tokens may be taken from owners that have no surplus, and so need another token in return.
    pub spare: usize,
}

impl<'a> Board<'a> {
    /// A board with these owners, and the number of tokens that each node gains. They add up to the vacant ones.
    pub fn new(shape: &'a Shape, owners: Vec<u16>, need: Vec<i64>, spare: usize) -> Self {
        let net = shape.zones.iter().map(|nodes| nodes.iter().map(|node| need[usize::from(*node)]).sum()).collect();
        Self { shape, owners, need, net, spare }
    }

    /// The zone of a token's owner.
    pub fn zone(&self, token: usize) -> Option<usize> {
        let owner = self.owners[token];
        (owner != VACANT).then(|| self.shape.zone_of(owner))
    }

    /// How many tokens a zone will have.
    pub fn tokens_of(&self, zone: usize) -> usize {
        let now = (0..self.owners.len()).filter(|token| self.zone(*token) == Some(zone)).count();
        (now as i64 + self.net[zone]).max(0) as usize
    }

    /// Of the walks that look at this token, how many would skip a token if it belonged to `owner`.
    pub fn skips(&self, token: usize, owner: u16) -> usize {
        self.skips_if(token, &[(token, owner)])
    }

    /// The same, if all of `token_moves` were given.
    pub fn skips_if(&self, token: usize, token_moves: &[(usize, u16)]) -> usize {
        let tokens = self.owners.len();
        let replicas = self.shape.replicas;
        let mut around = [VACANT; AROUND];
        let around = &mut around[..2 * replicas - 1];
        let mut at = (token + tokens - (replicas - 1)) % tokens;
        for owner in around.iter_mut() {
            *owner =
                token_moves.iter().find(|(token_move, _)| *token_move == at).map_or(self.owners[at], |(_, to)| *to);
            at = if at + 1 == tokens { 0 } else { at + 1 };
        }
        around.windows(replicas).filter(|window| self.shape.skips(window)).count()
    }

    /// Gives a token away.
    pub fn give(&mut self, token: usize, to: u16) {
        let from = std::mem::replace(&mut self.owners[token], to);
        for (node, by) in [(from, 1), (to, -1)] {
            if node != VACANT {
                self.need[usize::from(node)] += by;
                self.net[self.shape.zone_of(node)] += by;
            }
        }
    }
}
