//! The last phase of planning: a local search. Walks that skip leave some nodes with more or fewer than N replicas for
//! each token. So the planner moves or swaps single tokens until all nodes are within their bounds. Then it repairs
//! walks that skip, as far as the budget of moved replicas allows.
//!
//! A *candidate* is one token move, or the two moves of a swap. The constants limit how many are tried.

use super::{
    placement::{Cost, Placement},
    shape::{EPSILON, TokenMove, mix},
};

/// How many nodes are tried as partners, in a node's own zone and in all others.
const PARTNERS_MAX: usize = 6;
/// How many tokens of a node are tried in single moves.
const TOKENS_TRIED_MAX: usize = 48;
/// How many tokens of each node are tried in swaps.
const TOKENS_SWAPPED_MAX: usize = 16;
/// How many steps the tabu search takes.
const TABU_STEPS: usize = 60;
/// For how many token moves the tabu search leaves a token where it has put it.
const TABU_TENURE: usize = 12;
/// How often a repair of a walk is tried.
const REPAIRS_MAX: usize = 400;
/// A score has to fall by this much to count as better.
const IMPROVEMENT_MIN: f64 = 1e-3;

type Candidate = Vec<TokenMove>;

/// Brings nodes within their bounds.
pub fn balance(placement: &mut Placement) {
    descend(placement);
    if !placement.cost.is_fair() {
        tabu_search(placement);
    }
}

/// Improves the most unbalanced node, step by step, for as long as that lowers the score.
fn descend(placement: &mut Placement) {
    let steps_max = 8 * placement.shape.nodes() + 64;
    let mut stuck_nodes = Vec::new();
    for _ in 0..steps_max {
        let Some(node) = most_unbalanced(placement, &stuck_nodes) else { return };
        let score_limit = score(placement.cost) - IMPROVEMENT_MIN;

        // A swap moves two tokens, so it is tried only if no single move helps.
        let candidate = cheapest(placement, single_moves(placement, node), score_limit)
            .or_else(|| cheapest(placement, swaps(placement, node), score_limit));
        match candidate {
            Some(candidate) => placement.apply(&candidate),
            None => stuck_nodes.push(node),
        }
    }
}

/// Leaves a local minimum: takes the best step even if it raises the score, and returns to the best ring that it saw.
fn tabu_search(placement: &mut Placement) {
    let mut best_score = score(placement.cost);
    let mut best_owners = placement.owners().to_vec();
    // A token that has just moved is tabu for a while, or the next step would move it back.
    let mut tabu: Vec<usize> = Vec::new();

    for _ in 0..TABU_STEPS {
        let Some(node) = most_unbalanced(placement, &[]) else { break };
        let mut candidates = single_moves(placement, node);
        candidates.extend(swaps(placement, node));
        candidates.retain(|candidate| candidate.iter().all(|token_move| !tabu.contains(&token_move.token)));
        let Some(candidate) = cheapest(placement, candidates, f64::INFINITY) else { break };

        placement.apply(&candidate);
        tabu.extend(candidate.iter().map(|token_move| token_move.token));
        tabu.drain(..tabu.len().saturating_sub(TABU_TENURE));
        if score(placement.cost) < best_score {
            best_score = score(placement.cost);
            best_owners = placement.owners().to_vec();
        }
    }

    for (token, owner) in best_owners.into_iter().enumerate() {
        if placement.owners()[token] != owner {
            placement.move_token(token, owner);
        }
    }
}

/// The node that is furthest outside of its bounds.
fn most_unbalanced(placement: &Placement, except: &[usize]) -> Option<usize> {
    (0..placement.shape.nodes())
        .filter(|node| placement.excess(*node) > EPSILON && !except.contains(node))
        .max_by(|one, other| placement.excess(*one).total_cmp(&placement.excess(*other)).then(other.cmp(one)))
}

/// The cost as one number. Fairness outweighs all else, and a moved replica counts as much as two skips.
fn score(cost: Cost) -> f64 {
    cost.excess * 1e4 + cost.gained as f64 + cost.skips as f64 * 0.5
}

/// The first candidate with the lowest score, if that is below `score_limit`.
fn cheapest(placement: &mut Placement, candidates: Vec<Candidate>, score_limit: f64) -> Option<Candidate> {
    let mut best = None;
    let mut best_score = score_limit;
    for candidate in candidates {
        let score = score(placement.cost_of(&candidate));
        if score < best_score {
            best_score = score;
            best = Some(candidate);
        }
    }
    best
}

/// Sorts nodes by how far they are above their fair share, the lowest first.
fn sorted_by_deviation(placement: &Placement, mut nodes: Vec<u16>) -> Vec<u16> {
    let deviation = |node: u16| placement.deviation(usize::from(node));
    nodes.sort_by(|one, other| deviation(*one).total_cmp(&deviation(*other)).then(one.cmp(other)));
    nodes
}

/// The nodes with which a node may trade: those furthest off their share in the opposite direction, in its own zone and
/// in others.
fn partners(placement: &Placement, node: usize) -> Vec<u16> {
    let shape = placement.shape;
    let others = (0..shape.nodes() as u16).filter(|other| usize::from(*other) != node).collect();
    let mut others = sorted_by_deviation(placement, others);
    if placement.deviation(node) < 0.0 {
        others.reverse();
    }

    let (same_zone, other_zones): (Vec<u16>, Vec<u16>) =
        others.into_iter().partition(|other| shape.node_zone[usize::from(*other)] == shape.node_zone[node]);
    same_zone.into_iter().take(PARTNERS_MAX).chain(other_zones.into_iter().take(PARTNERS_MAX)).collect()
}

/// Up to `limit` of a node's tokens, in a pseudo-random order.
fn sample_tokens(placement: &Placement, node: u16, limit: usize) -> Vec<usize> {
    let mut tokens: Vec<usize> =
        (0..placement.shape.tokens).filter(|token| placement.owners()[*token] == node).collect();
    tokens.sort_by_key(|token| mix(*token as u64 ^ placement.shape.seed[usize::from(node)]));
    tokens.truncate(limit);
    tokens
}

/// Moves of one token from a node that has too much, or to a node that has too little.
fn single_moves(placement: &Placement, node: usize) -> Vec<Candidate> {
    let has_too_much = placement.deviation(node) > 0.0;
    let mut candidates = Vec::new();
    for partner in partners(placement, node) {
        let (from, to) = if has_too_much { (node as u16, partner) } else { (partner, node as u16) };
        // Every node keeps at least one token.
        if placement.owned(from) > 1 {
            for token in sample_tokens(placement, from, TOKENS_TRIED_MAX) {
                candidates.push(vec![TokenMove { token, to }]);
            }
        }
    }
    candidates
}

/// Swaps of one token between a node and a partner.
fn swaps(placement: &Placement, node: usize) -> Vec<Candidate> {
    let own_tokens = sample_tokens(placement, node as u16, TOKENS_SWAPPED_MAX);
    let mut candidates = Vec::new();
    for partner in partners(placement, node) {
        let partner_tokens = sample_tokens(placement, partner, TOKENS_SWAPPED_MAX);
        for &given in &own_tokens {
            for &taken in &partner_tokens {
                candidates
                    .push(vec![TokenMove { token: taken, to: node as u16 }, TokenMove { token: given, to: partner }]);
            }
        }
    }
    candidates
}

/// Reduces the number of walks that skip. At most `budget` replicas move in all, and no node gets further outside of
/// its bounds.
pub fn repair_skips(placement: &mut Placement, budget: usize) {
    let mut attempts = 0;
    for partition in 0..placement.shape.tokens {
        // A repair lowers the number of skips in the whole ring, but this walk may still skip afterwards.
        while placement.skips(partition) && attempts < REPAIRS_MAX {
            attempts += 1;
            let Some(repair) = best_repair(placement, partition, budget) else { break };
            placement.apply(&repair);
        }
    }
}

/// The allowed candidate that leaves the fewest skips, and among those moves the fewest replicas.
fn best_repair(placement: &mut Placement, partition: usize, budget: usize) -> Option<Candidate> {
    let before = placement.cost;
    let is_allowed = |cost: &Cost| {
        let within_budget = cost.gained <= budget.max(before.gained);
        let stays_fair = cost.is_fair() || cost.excess <= before.excess;
        within_budget && stays_fair && cost.skips < before.skips
    };
    repair_candidates(placement, partition)
        .into_iter()
        .map(|candidate| (placement.cost_of(&candidate), candidate))
        .filter(|(cost, _)| is_allowed(cost))
        .min_by_key(|(cost, _)| (cost.skips, cost.gained))
        .map(|(_, candidate)| candidate)
}

/// Changes that may keep a walk from skipping. A token near the walk's start goes to a node that has too little, or is
/// swapped for another.
fn repair_candidates(placement: &Placement, partition: usize) -> Vec<Candidate> {
    let shape = placement.shape;
    let owners = placement.owners();
    let emptiest_of_each_zone = shape.zones.iter().map(|nodes| sorted_by_deviation(placement, nodes.clone())[0]);
    let mut receivers = sorted_by_deviation(placement, emptiest_of_each_zone.collect());
    receivers.truncate(PARTNERS_MAX + 2);

    let mut candidates = Vec::new();
    for token in (0..=shape.replicas).map(|step| (partition + step) % shape.tokens) {
        let owner = owners[token];
        if placement.owned(owner) > 1 {
            for &to in receivers.iter().filter(|to| **to != owner) {
                candidates.push(vec![TokenMove { token, to }]);
            }
        }

        let nearby = (1..=2 * shape.replicas).map(|step| (token + step) % shape.tokens);
        let random = (0..4 * PARTNERS_MAX).map(|draw| mix((token * 32 + draw) as u64) as usize % shape.tokens);
        for other in nearby.chain(random).filter(|other| owners[*other] != owner) {
            candidates.push(vec![TokenMove { token, to: owners[other] }, TokenMove { token: other, to: owner }]);
        }
    }
    candidates
}
