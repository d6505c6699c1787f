//! Moves tokens from nodes that have too many to nodes that have too few, so that as few walks as possible skip.

use std::cmp::Reverse;

use super::{
    board::Board,
    shape::{VACANT, mix},
    token_moves::Receiver,
};

/// How many zones are compared for each vacant token at most.
const ZONES_COMPARED: usize = 16;

/// The strategies for giving tokens, in order. Each handles the receivers for which the previous one found nothing.
#[derive(Clone, Copy)]
enum Strategy {
    /// Takes only tokens that make no walk skip.
    Clean,
    /// Trades with a third node, so that no walk skips.
    ThroughThirdNode,
    /// Lets walks skip.
    Skipping,
    /// Lets walks skip, and ignores the limit on extra moves.
    AtAnyCost,
}

const STRATEGIES: [Strategy; 4] =
    [Strategy::Clean, Strategy::ThroughThirdNode, Strategy::Skipping, Strategy::AtAnyCost];

/// Moves tokens until every node has the tokens that it is due.
pub fn transfer(board: &mut Board) {
    if board.shape.zones.len() <= ZONES_COMPARED {
        fill_vacant(board);
    }
    // Each zone gets its number of tokens first. After that, tokens only move within zones.
    for strategy in STRATEGIES {
        between_zones(board, strategy);
    }
    for strategy in STRATEGIES {
        inside_zones(board, strategy);
    }
}

fn gain(board: &mut Board, receiver: Receiver, strategy: Strategy) -> usize {
    match strategy {
        Strategy::Clean => receiver.gain(board, 0),
        Strategy::ThroughThirdNode => receiver.gain_through_third_node(board),
        Strategy::Skipping => receiver.gain(board, usize::MAX),
        Strategy::AtAnyCost => {
            let extra_moves_left = std::mem::replace(&mut board.extra_moves_left, usize::MAX);
            let gained = receiver.gain(board, usize::MAX);
            board.extra_moves_left = extra_moves_left;
            gained
        }
    }
}

/// Serves the zone that is due the most tokens, until the strategy finds nothing for any zone.
fn between_zones(board: &mut Board, strategy: Strategy) {
    let mut stuck = vec![false; board.zone_due.len()];
    loop {
        let receivers = (0..stuck.len()).filter(|zone| !stuck[*zone] && board.zone_due[*zone] > 0);
        let Some(zone) = receivers.max_by_key(|zone| (board.zone_due[*zone], Reverse(*zone))) else { return };
        stuck[zone] = gain(board, Receiver::Zone(zone), strategy) == 0;
    }
}

/// Serves each node that is due tokens from the other nodes of its zone, the neediest first.
fn inside_zones(board: &mut Board, strategy: Strategy) {
    let mut receivers: Vec<u16> =
        (0..board.node_due.len() as u16).filter(|node| board.node_due[usize::from(*node)] > 0).collect();
    receivers.sort_by_key(|node| (Reverse(board.node_due[usize::from(*node)]), *node));
    for node in receivers {
        while board.node_due[usize::from(node)] > 0 {
            if gain(board, Receiver::Node(node), strategy) == 0 {
                break;
            }
        }
    }
}

/// A vacant token, and the zones that are due a token and can take it without a skip.
struct Vacancy {
    token: usize,
    zones: Vec<usize>,
}

/// Assigns the vacant tokens, beginning with those that fit the fewest zones.
fn fill_vacant(board: &mut Board) {
    loop {
        let vacancies = vacancies(board);
        let Some(fewest_zones) = vacancies.first().map(|vacancy| vacancy.zones.len()) else { return };

        // If there is a choice, each token that is assigned changes the choice for the others. So a pass assigns only
        // a part of them.
        let batch = if fewest_zones == 1 { usize::MAX } else { (vacancies.len() / 8).max(1) };
        let mut filled_any = false;
        for vacancy in vacancies.iter().take_while(|vacancy| vacancy.zones.len() == fewest_zones).take(batch) {
            filled_any |= fill(board, vacancy.token, &vacancy.zones);
        }
        if !filled_any {
            return;
        }
    }
}

/// The vacant tokens that fit some zone. Those that fit the fewest come first, in a pseudo-random order.
fn vacancies(board: &Board) -> Vec<Vacancy> {
    let mut vacancies = Vec::new();
    for token in (0..board.owners.len()).filter(|token| board.owners[*token] == VACANT) {
        let can_take = |zone: &usize| board.zone_due[*zone] > 0 && Receiver::Zone(*zone).fits(board, token);
        let zones: Vec<usize> = (0..board.zone_due.len()).filter(can_take).collect();
        if !zones.is_empty() {
            vacancies.push(Vacancy { token, zones });
        }
    }
    vacancies.sort_by_key(|vacancy| (vacancy.zones.len(), mix(vacancy.token as u64)));
    vacancies
}

/// Assigns a vacant token to the best of `zones`, unless that would make a walk skip. Returns whether it did.
fn fill(board: &mut Board, token: usize, zones: &[usize]) -> bool {
    let continues_row = |zone: usize| Receiver::Zone(zone).continues_row(board, token, board.shape.replicas);
    let due = zones.iter().copied().filter(|zone| board.zone_due[*zone] > 0);
    let Some(zone) = due.max_by_key(|zone| (continues_row(*zone), board.zone_due[*zone], Reverse(*zone))) else {
        return false;
    };
    let to = Receiver::Zone(zone).node(board, token);
    let clean = board.skips(token, to) == 0;
    if clean {
        board.move_token(token, to);
    }
    clean
}
