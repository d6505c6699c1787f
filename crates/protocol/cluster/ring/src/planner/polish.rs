//! The last phase of planning: a local search. Walks that skip leave some nodes with more or fewer than N replicas for
//! each token. So the planner moves or swaps single tokens until all nodes are within their bounds. Then it repairs
//! walks that skip, as far as the budget of moved replicas allows.

use super::{
    placement::{Cost, Placement, TokenMoves},
    shape::mix,
};

/// How many nodes are tried as partners, in a node's own zone and in all others.
const PARTNERS: usize = 6;
/// How many tokens of a node are tried.
const TOKENS: usize = 48;
/// How many tokens of each node are tried in exchanges.
const EXCHANGED: usize = 16;
/// How often the cost may rise on the way to a lower one.
const DETOURS: usize = 60;
/// For how many token moves a token stays where it was put on such a detour.
const RESTS: usize = 12;
/// The most walks that are examined for mending.
const MENDED: usize = 400;

/// Brings nodes within their bounds.
pub fn balance(placement: &mut Placement) {
    descend(placement);
    if placement.cost.fair() {
        return;
    }
    // No single step lowers the cost any more, so the search accepts worse ones. A token that just moved is locked for
    // a while, or the next step would move it back.
    let mut best: (Cost, Vec<u16>) = (placement.cost, placement.owners().to_vec());
    let mut resting: Vec<usize> = Vec::new();
    for _ in 0..DETOURS {
        let Some(worst) = worst(placement, &[]) else { break };
        let mut candidates = single(placement, worst);
        candidates.extend(exchanges(placement, worst));
        candidates.retain(|token_moves| token_moves.iter().all(|(token, _)| !resting.contains(token)));
        let Some((_, token_moves)) = cheapest(placement, candidates) else { break };
        placement.give_all(&token_moves);
        resting.extend(token_moves.iter().map(|(token, _)| *token));
        resting.drain(..resting.len().saturating_sub(RESTS));
        if worth(placement.cost) < worth(best.0) {
            best = (placement.cost, placement.owners().to_vec());
        }
    }
    for token in 0..best.1.len() {
        if placement.owners()[token] != best.1[token] {
            placement.give(token, best.1[token]);
        }
    }
}

fn descend(placement: &mut Placement) {
    let mut hopeless = Vec::new();
    for _ in 0..8 * placement.shape.nodes() + 64 {
        let Some(worst) = worst(placement, &hopeless) else { return };
        let least = worth(placement.cost) - 1e-3;
        let better = |best: &(f64, TokenMoves)| best.0 < least;
        let one = cheapest(placement, single(placement, worst)).filter(better);
        match one.or_else(|| cheapest(placement, exchanges(placement, worst)).filter(better)) {
            Some((_, token_moves)) => placement.give_all(&token_moves),
            None => hopeless.push(worst),
        }
    }
}

/// The node that is furthest outside of its bounds.
fn worst(placement: &Placement, except: &[usize]) -> Option<usize> {
    let out = (0..placement.shape.nodes()).filter(|node| placement.excess(*node) > 1e-6 && !except.contains(node));
    out.max_by(|one, other| placement.excess(*one).total_cmp(&placement.excess(*other)).then(other.cmp(one)))
}

fn worth(cost: Cost) -> f64 {
    cost.excess * 1e4 + cost.gained as f64 + cost.skips as f64 * 0.5
}

fn cheapest(placement: &mut Placement, candidates: Vec<TokenMoves>) -> Option<(f64, TokenMoves)> {
    let mut best: Option<(f64, TokenMoves)> = None;
    for token_moves in candidates {
        let worth = worth(placement.cost_of(&token_moves));
        if best.as_ref().is_none_or(|best| worth < best.0) {
            best = Some((worth, token_moves));
        }
    }
    best
}

/// Nodes by how far they are above their fair share, the lowest first.
fn by_share(placement: &Placement, mut nodes: Vec<u16>) -> Vec<u16> {
    let off = |node: u16| placement.off(usize::from(node));
    nodes.sort_by(|one, other| off(*one).total_cmp(&off(*other)).then(one.cmp(other)));
    nodes
}

/// The nodes with which a node may trade: those furthest off their share in the opposite direction, in its own zone and
/// in others.
fn partners(placement: &Placement, node: usize) -> Vec<u16> {
    let mut others =
        by_share(placement, (0..placement.shape.nodes() as u16).filter(|other| usize::from(*other) != node).collect());
    if placement.off(node) < 0.0 {
        others.reverse();
    }
    let zone = |other: &u16| placement.shape.zone[usize::from(*other)] == placement.shape.zone[node];
    let (inside, outside): (Vec<u16>, Vec<u16>) = others.into_iter().partition(zone);
    inside.into_iter().take(PARTNERS).chain(outside.into_iter().take(PARTNERS)).collect()
}

/// Some of a node's tokens.
fn tokens(placement: &Placement, node: u16) -> Vec<usize> {
    let mut tokens: Vec<usize> =
        (0..placement.shape.tokens).filter(|token| placement.owners()[*token] == node).collect();
    tokens.sort_by_key(|token| mix(*token as u64 ^ placement.shape.seed[usize::from(node)]));
    tokens.truncate(TOKENS);
    tokens
}

/// Token moves of one token from or to a node.
fn single(placement: &Placement, node: usize) -> Vec<TokenMoves> {
    let over = placement.off(node) > 0.0;
    let mut token_moves = Vec::new();
    for partner in partners(placement, node) {
        let (from, to) = if over { (node as u16, partner) } else { (partner, node as u16) };
        if placement.owned(from) > 1 {
            token_moves.extend(tokens(placement, from).into_iter().map(|token| vec![(token, to)]));
        }
    }
    token_moves
}

/// Exchanges of one token between a node and another.
fn exchanges(placement: &Placement, node: usize) -> Vec<TokenMoves> {
    let mine = tokens(placement, node as u16);
    let mut token_moves = Vec::new();
    for partner in partners(placement, node) {
        let theirs = tokens(placement, partner);
        for one in mine.iter().take(EXCHANGED) {
            token_moves.extend(theirs.iter().take(EXCHANGED).map(|other| vec![(*other, node as u16), (*one, partner)]));
        }
    }
    token_moves
}

/// Reduces the number of walks that skip. At most `budget` replicas move in all, and no node gets further outside of
/// its bounds.
pub fn mend(placement: &mut Placement, budget: usize) {
    let mut looked = 0;
    let mut partition = 0;
    while partition < placement.shape.tokens && looked < MENDED {
        if !placement.skips(partition) {
            partition += 1;
            continue;
        }
        looked += 1;
        let before = placement.cost;
        let mut best: Option<(Cost, TokenMoves)> = None;
        for token_moves in mends(placement, partition) {
            let cost = placement.cost_of(&token_moves);
            let may = cost.gained <= budget.max(before.gained) && (cost.fair() || cost.excess <= before.excess);
            let rank = |cost: &Cost| (cost.skips, cost.gained);
            if may && cost.skips < before.skips && best.as_ref().is_none_or(|(best, _)| rank(&cost) < rank(best)) {
                best = Some((cost, token_moves));
            }
        }
        match best {
            Some((_, token_moves)) => placement.give_all(&token_moves),
            None => partition += 1,
        }
    }
}

/// Changes that may keep a walk from skipping. A token near the walk's start goes to a node that has too little, or is
/// exchanged for another.
fn mends(placement: &Placement, partition: usize) -> Vec<TokenMoves> {
    let tokens = placement.shape.tokens;
    let reach = placement.shape.replicas;
    let owner = |token: usize| placement.owners()[token];
    let poorest = placement.shape.zones.iter().map(|nodes| by_share(placement, nodes.clone())[0]).collect();
    let mut poorest = by_share(placement, poorest);
    poorest.truncate(PARTNERS + 2);
    let mut token_moves = Vec::new();
    for token in (0..=reach).map(|step| (partition + step) % tokens) {
        if placement.owned(owner(token)) > 1 {
            let others = poorest.iter().filter(|to| **to != owner(token));
            token_moves.extend(others.map(|to| vec![(token, *to)]));
        }
        let near = (1..=2 * reach).map(|step| (token + step) % tokens);
        let far = (0..4 * PARTNERS).map(|turn| mix((token * 32 + turn) as u64) as usize % tokens);
        let others = near.chain(far).filter(|other| owner(*other) != owner(token));
        token_moves.extend(others.map(|other| vec![(token, owner(other)), (other, owner(token))]));
    }
    token_moves
}
