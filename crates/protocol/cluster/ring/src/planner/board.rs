//! The planner's working copy of the ring. Tokens may be vacant here, and each node has a number of tokens to gain or
//! lose. The board also tells how many walks a token move would cause to skip.

use super::shape::{Shape, TokenMove, VACANT};
use crate::ring::REPLICAS_MAX;

/// The most tokens that can be in one walk together with a given token.
const NEIGHBOURS_MAX: usize = 2 * REPLICAS_MAX as usize;

/// The owners of tokens, and how many tokens each node is still due.
#[derive(Clone)]
pub struct Board<'a> {
    /// Nodes and zones.
    pub shape: &'a Shape,
    /// By token: its owner, or [`VACANT`].
    pub owners: Vec<u16>,
    /// By node: tokens to gain, or to lose if negative.
    pub node_due: Vec<i64>,
    /// By zone: the sum over its nodes.
    pub zone_due: Vec<i64>,
    /// How many more tokens may be taken from owners that have no surplus, and so need another token in return.
    pub extra_moves_left: usize,
}

impl<'a> Board<'a> {
    /// A board without a limit on extra moves. `node_due` adds up to the number of vacant tokens.
    pub fn new(shape: &'a Shape, owners: Vec<u16>, node_due: Vec<i64>) -> Self {
        let sum_of = |nodes: &Vec<u16>| nodes.iter().map(|node| node_due[usize::from(*node)]).sum();
        let zone_due = shape.zones.iter().map(sum_of).collect();
        Self { shape, owners, node_due, zone_due, extra_moves_left: usize::MAX }
    }

    /// The zone of a token's owner.
    pub fn zone(&self, token: usize) -> Option<usize> {
        let owner = self.owners[token];
        (owner != VACANT).then(|| self.shape.zone_of(owner))
    }

    /// How many tokens a zone will have.
    pub fn tokens_of(&self, zone: usize) -> usize {
        let now = (0..self.owners.len()).filter(|token| self.zone(*token) == Some(zone)).count();
        (now as i64 + self.zone_due[zone]).max(0) as usize
    }

    /// How many of the walks that pass this token would skip a token if it belonged to `owner`.
    pub fn skips(&self, token: usize, owner: u16) -> usize {
        self.skips_if(token, &[TokenMove { token, to: owner }])
    }

    /// How many of the walks that pass this token would skip a token after all of `token_moves`.
    pub fn skips_if(&self, token: usize, token_moves: &[TokenMove]) -> usize {
        let tokens = self.owners.len();
        let replicas = self.shape.replicas;

        // Collects the owners of the token and of H - 1 tokens on each side. Each window of H of them is one walk.
        let mut neighbours = [VACANT; NEIGHBOURS_MAX];
        let neighbours = &mut neighbours[..2 * replicas - 1];
        let mut neighbour = (token + tokens - (replicas - 1)) % tokens;
        for owner in neighbours.iter_mut() {
            let token_move = token_moves.iter().find(|token_move| token_move.token == neighbour);
            *owner = token_move.map_or(self.owners[neighbour], |token_move| token_move.to);
            neighbour = if neighbour + 1 == tokens { 0 } else { neighbour + 1 };
        }
        neighbours.windows(replicas).filter(|window| self.shape.skips(window)).count()
    }

    /// Assigns a token to a node, and updates what its old and new owner are due.
    pub fn move_token(&mut self, token: usize, to: u16) {
        let from = std::mem::replace(&mut self.owners[token], to);
        for (node, change) in [(from, 1), (to, -1)] {
            if node != VACANT {
                self.node_due[usize::from(node)] += change;
                self.zone_due[self.shape.zone_of(node)] += change;
            }
        }
    }
}
