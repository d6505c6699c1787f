//! Chooses the token to give to a zone or node that is due one.
//!
//! A *token move* assigns one token to a new owner. It is *clean* if no walk that passes the token skips afterwards.
//! Among clean token moves, the planner prefers vacant and surplus tokens, because no former owner then needs a
//! replacement. For a zone it also prefers a token that continues a *row*: the zone already owns the N-th token before
//! or after it. Zones that stay in rows leave whole stretches free, into which other zones can grow.

use std::cmp::Reverse;

use super::{
    board::Board,
    shape::{TokenMove, VACANT, mix},
};

/// How many pairs of tokens are tried for a token move through a third node.
const PAIRS_TRIED_MAX: usize = 20_000;

/// How many nodes of a zone are compared for a token.
const NODES_COMPARED: usize = 4;

/// The zone or node that is due tokens.
#[derive(Clone, Copy)]
pub enum Receiver {
    /// Any node of a zone.
    Zone(usize),
    /// One node. It gets tokens from other nodes of its zone.
    Node(u16),
}

/// How good a token is for a receiver. The lowest rank is the best, and fields are compared from first to last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Walks that would skip.
    skips: usize,
    /// The former owner would need another token in return.
    costs_extra_move: bool,
    /// The receiver keeps to rows, and the token continues none.
    starts_row: bool,
    has_owner: bool,
    tie_breaker: u64,
}

/// Whether a receiver may take a token from its owner.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Availability {
    /// The token is vacant, or its owner has one too many.
    Surplus,
    /// Only the owner's zone has a token too many. The owner needs another one in return.
    ZoneSurplus,
    Unavailable,
}

impl Receiver {
    /// The number of tokens that it is due.
    pub fn due(self, board: &Board) -> i64 {
        match self {
            Receiver::Zone(zone) => board.zone_due[zone],
            Receiver::Node(node) => board.node_due[usize::from(node)],
        }
    }

    /// The distance between the receiver's tokens, if it is so close to its capacity that it has to keep to rows.
    fn row_stride(self, board: &Board) -> Option<usize> {
        let shape = board.shape;
        match self {
            Receiver::Zone(zone) => {
                let is_crowded = shape.zoned || board.tokens_of(zone) * (2 * shape.replicas - 1) >= shape.tokens;
                is_crowded.then_some(shape.replicas)
            }
            Receiver::Node(node) => {
                let zone = shape.zone_of(node);
                let spacing = shape.spacing(zone) as f64;
                let capacity = shape.capacity(zone);
                let owned = board.owners.iter().filter(|owner| **owner == node).count();
                // Each token bars the node from 2 * spacing - 1 of the zone's tokens, which are Q * capacity / H.
                let barred = (owned as i64 + self.due(board)) as f64 * (2.0 * spacing - 1.0);
                let is_crowded = barred * shape.replicas as f64 >= shape.tokens as f64 * capacity;
                let stride = (spacing * shape.replicas as f64 / capacity).round() as usize;
                is_crowded.then_some(stride)
            }
        }
    }

    /// The node that would own a token.
    pub fn node(self, board: &Board, token: usize) -> u16 {
        let zone = match self {
            Receiver::Node(node) => return node,
            Receiver::Zone(zone) => zone,
        };
        let due = |node: u16| board.node_due[usize::from(node)];
        let priority = |node: u16| (Reverse(due(node)), mix(board.shape.seed[usize::from(node)] ^ token as u64));
        let nodes = &board.shape.zones[zone];
        if board.shape.spacing(zone) < 2 {
            return *nodes.iter().min_by_key(|node| priority(**node)).expect("a zone has nodes");
        }

        // Keeps the few nodes that are due the most tokens, in order. This runs for every token, so it sorts no more.
        let mut shortlist = [None; NODES_COMPARED];
        for entry in nodes.iter().map(|node| (priority(*node), *node)) {
            if shortlist[NODES_COMPARED - 1].is_none_or(|last| entry < last) {
                shortlist[NODES_COMPARED - 1] = Some(entry);
                shortlist.sort_by_key(|entry| (entry.is_none(), *entry));
            }
        }

        let mut shortlist = shortlist.into_iter().flatten().map(|(_, node)| node);
        let best_fit = shortlist.clone().filter(|node| due(*node) > 0).min_by_key(|node| board.skips(token, *node));
        best_fit.or(shortlist.next()).expect("a zone has nodes")
    }

    /// The node that represents the receiver when a token is ranked. The choice matters only if the nodes of a zone
    /// have to keep their distance.
    fn representative(self, board: &Board, token: usize) -> u16 {
        match self {
            Receiver::Zone(zone) if board.shape.spacing(zone) < 2 => board.shape.zones[zone][0],
            _ => self.node(board, token),
        }
    }

    fn availability(self, board: &Board, token: usize) -> Availability {
        let owner = board.owners[token];
        if owner == VACANT {
            return Availability::Surplus;
        }
        let zone = board.shape.zone_of(owner);
        let owner_has_surplus = board.node_due[usize::from(owner)] < 0;
        match self {
            Receiver::Zone(to) if zone != to && board.zone_due[zone] < 0 => {
                if owner_has_surplus {
                    Availability::Surplus
                } else {
                    Availability::ZoneSurplus
                }
            }
            Receiver::Node(to) if zone == board.shape.zone_of(to) && owner_has_surplus => Availability::Surplus,
            _ => Availability::Unavailable,
        }
    }

    fn owns(self, board: &Board, token: usize) -> bool {
        match self {
            Receiver::Zone(zone) => board.zone(token) == Some(zone),
            Receiver::Node(node) => board.owners[token] == node,
        }
    }

    /// Whether the receiver owns the token `stride` before or after this one.
    pub fn continues_row(self, board: &Board, token: usize, stride: usize) -> bool {
        let tokens = board.owners.len();
        self.owns(board, (token + stride) % tokens) || self.owns(board, (token + tokens - stride % tokens) % tokens)
    }

    /// Whether the receiver can have a token without making a walk skip one.
    pub fn fits(self, board: &Board, token: usize) -> bool {
        board.skips(token, self.representative(board, token)) == 0
    }

    /// `None` if the receiver may not take the token.
    fn rank(self, board: &Board, token: usize, stride: Option<usize>) -> Option<Rank> {
        let availability = self.availability(board, token);
        if availability == Availability::Unavailable {
            return None;
        }
        let to = self.representative(board, token);
        Some(Rank {
            skips: board.skips(token, to),
            costs_extra_move: availability == Availability::ZoneSurplus,
            starts_row: stride.is_some_and(|stride| !self.continues_row(board, token, stride)),
            has_owner: board.owners[token] != VACANT,
            tie_breaker: mix(token as u64 ^ mix(u64::from(to))),
        })
    }

    /// Gives the receiver tokens, the best first. Each may make at most `skips_max` walks skip, and may cost an extra
    /// move only if the board has one left. Returns how many were given.
    pub fn gain(self, board: &mut Board, skips_max: usize) -> usize {
        let is_affordable = |board: &Board, rank: &Rank| board.extra_moves_left > 0 || !rank.costs_extra_move;
        let stride = self.row_stride(board);
        let mut ranked: Vec<(Rank, usize)> = (0..board.owners.len())
            .filter_map(|token| Some((self.rank(board, token, stride)?, token)))
            .filter(|(rank, _)| rank.skips <= skips_max && is_affordable(board, rank))
            .collect();
        ranked.sort_unstable();
        let Some((best, _)) = ranked.first().copied() else { return 0 };

        // Only a few tokens may start new rows. The next pass finds the tokens that continue these.
        let due = self.due(board) as usize;
        let gain_max = if best.starts_row { (due / 8).max(1) } else { due };
        let mut gained = 0;
        for (rank, token) in ranked {
            if gained == gain_max || rank.skips != best.skips || rank.starts_row != best.starts_row {
                break;
            }
            // The tokens that were given since the ranking may have made this one worse.
            let Some(now) = self.rank(board, token, None) else { continue };
            let is_as_good = (now.skips, now.costs_extra_move) <= (rank.skips, rank.costs_extra_move);
            if is_as_good && is_affordable(board, &rank) {
                board.extra_moves_left -= usize::from(rank.costs_extra_move);
                board.move_token(token, self.node(board, token));
                gained += 1;
            }
        }
        gained
    }

    /// For a receiver to which no available token fits. A third node takes such a token, and gives the receiver one of
    /// its own that fits. Returns how many tokens the receiver gained: 0 or 1.
    pub fn gain_through_third_node(self, board: &mut Board) -> usize {
        if board.extra_moves_left == 0 {
            return 0;
        }

        // Pairs each surplus token with all tokens, from a pseudo-random one on.
        let tokens = board.owners.len();
        let surplus_tokens = (0..tokens).filter(|token| self.availability(board, *token) == Availability::Surplus);
        let pairs = surplus_tokens.flat_map(|surplus| {
            let start = mix(surplus as u64) as usize % tokens;
            (0..tokens).map(move |step| (surplus, (start + step) % tokens))
        });
        let is_usable = |&(surplus, traded): &(usize, usize)| {
            self.belongs_to_third_node(board, traded) && self.is_clean_trade(board, surplus, traded)
        };
        let Some((surplus, traded)) = pairs.take(PAIRS_TRIED_MAX).find(is_usable) else { return 0 };

        let third_node = board.owners[traded];
        board.move_token(traded, self.node(board, traded));
        board.move_token(surplus, third_node);
        board.extra_moves_left -= 1;
        1
    }

    /// Whether the token's owner could give it to the receiver, in return for another one.
    fn belongs_to_third_node(self, board: &Board, token: usize) -> bool {
        if self.availability(board, token) != Availability::Unavailable {
            return false;
        }
        let owner = board.owners[token];
        match self {
            // If the problem is nodes that are too close together, another node of the same zone may help.
            Receiver::Zone(zone) => board.shape.spacing(zone) > 1 || board.shape.zone_of(owner) != zone,
            Receiver::Node(node) => owner != node && board.shape.zone_of(owner) == board.shape.zone_of(node),
        }
    }

    /// Whether no walk skips if the receiver takes `traded`, and that token's owner takes `surplus` instead.
    fn is_clean_trade(self, board: &Board, surplus: usize, traded: usize) -> bool {
        let to = self.representative(board, traded);
        let third_node = board.owners[traded];
        let token_moves = [TokenMove { token: surplus, to: third_node }, TokenMove { token: traded, to }];
        to != third_node && board.skips_if(traded, &token_moves) == 0 && board.skips_if(surplus, &token_moves) == 0
    }
}
