//! Decides which node owns which token (§6.2, strategy 3): it spreads zones, follows weights, and moves little.
//!
//! [`assign`] makes the first ring, [`plan`] plans the change from one ring to another, and [`steps`] splits that
//! change into steps. All are pure: the same members give the same tokens on every node, in whatever order they are
//! named.
//!
//! # Terms
//! - The ring has Q partitions, and each has one *token*. A token without an owner is *vacant*.
//! - A *walk* builds a partition's preference list, clockwise from its token. The first N nodes are the *replicas*.
//! - A walk *skips* a token if the owner does not fit, for example because the list already has that node or its zone.
//! - A *token move* assigns one token to a new owner. A node is *due* the tokens that it still has to gain.
//! - H is the number of replicas: N, or the number of nodes if that is less.
//!
//! # Goals
//! 1. Every preference list has min(N, nodes) nodes in min(N, zones) zones. The walk guarantees this, whichever nodes
//!    own the tokens.
//! 2. The owners of any N consecutive tokens form such a list. Then no walk skips, and each token brings its owner N
//!    replicas. This is not always possible. With three zones and N = 3 the zones have to alternate, but 3 does not
//!    divide 256 tokens, so the pattern breaks in one place (a *seam*).
//! 3. Every node holds its fair share of replicas, give or take N. [`fair_shares`] says what is fair.
//! 4. A change moves at most 10 % more replicas than the minimum ([`Plan::replicas_least`]), plus those of two tokens.
//!    One change in several thousand needs four tokens instead of two.
//!
//! # Limits
//! A zone can own at most every N-th token without causing skips. That is its *capacity*. With fewer zones than N, its
//! capacity is that of its nodes together. The fuller the largest zone is, the more the goals conflict.
//! - All goals are met with exactly N zones, and also if the largest zone uses less than a third of its capacity. To
//! - All goals are met with exactly N zones, and also if the largest zone fills less than a third of its places. To
//!   move less, a change may leave a few more walks that skip (at most 4·N have been seen).
//! - Above a third, vacant tokens may not fit the nodes that need them. Then either other tokens move too, at twice the
//!   cost, or walks skip. The planner prefers fair shares first, then staying near the 10 %, then fewer skips. Two or
//!   three in a hundred random changes exceed the 10 %, and they seldom move half as much again.
//! - A zone at its full capacity is in every preference list, so each token that it gains or loses shifts all
//!   other zones. In one of 250 changes of such rings, a node was up to 4.2·N replicas off its share, until later
//!   changes corrected it. This was not seen in a first ring with four tokens for each node.
//! - If a change brings the number of zones to N, avoiding skips would need a whole new layout. The planner does not
//!   make one. The walks skip, and later changes repair them as far as goal 4 allows.
//!
//! # Method
//! 1. Fair shares give each node a number of tokens to gain or lose (`fair`, `targets`). A node within one token of its
//!    share stays as it is.
//! 2. Tokens go from nodes with too many to nodes with too few, so that the tokens of one zone stay N apart
//!    (`transfer`, `token_moves`).
//! 3. Walks that skip leave some nodes with more or fewer than N replicas for each token. The planner brings these
//!    nodes within bounds one by one (`local_search`).

mod board;
mod change;
mod deal;
mod fair;
mod first_ring;
mod forced_skips;
mod lists;
mod local_search;
mod minimum_moves;
mod placement;
mod plan;
mod report;
mod shape;
mod steps;
mod targets;
mod token_moves;
mod transfer;
mod walker;

pub use plan::{Load, Moved, NodeChange, Plan, ZoneChange};
pub use report::{ReplicaMoved, Report};
pub use steps::{Step, steps};

use crate::{
    error::RingError,
    position::PartitionCount,
    ring::{Member, Ring, check_members, check_names},
    walk,
};
use board::Board;
use change::MemberChange;
use fair::FairShares;
use placement::{Cost, Measure, Placement};
use shape::{Shape, VACANT};
use targets::Holdings;

/// How many replicas a plan may move when it repairs walks that skip, in tenths of the minimum.
const BUDGET_TENTHS: usize = 11;

/// Deals the tokens of a cluster's first ring. Returns the index in `members` of each partition's owner.
///
/// The same members in the same order give the same tokens, on every node. Use [`Ring::bootstrap`], which sorts and
/// checks the members first. Only tests of the placement need this function.
///
/// # Panics
/// With no members, more members than partitions, an `n` of 0, or a weight of 0. `bootstrap` refuses these.
///
/// [`Ring::bootstrap`]: crate::Ring::bootstrap
pub fn assign(members: &[Member], partitions: PartitionCount, n: u8) -> Vec<u16> {
    let shape = Shape::new(members, partitions, n);
    let fair = FairShares::of(&shape);
    let holdings = Holdings {
        replicas: &vec![0; shape.nodes()],
        tokens: &vec![0; shape.nodes()],
        vacated: &vec![0; shape.zones.len()],
        vacant: shape.tokens,
    };
    let targets = targets::targets(&shape, &fair, &holdings);
    let token_counts: Vec<usize> = targets.into_iter().map(|tokens| tokens as usize).collect();

    let measure = Measure { before: &[], fair: &fair.nodes, tolerance: f64::from(n) };
    let mut placement = Placement::new(&shape, first_ring::deal_tokens(&shape, &token_counts), measure);
    local_search::balance(&mut placement);
    local_search::repair_skips(&mut placement, usize::MAX);
    placement.owners().to_vec()
}

/// Plans the change from a ring to the `wanted` members, which may be in any order. Some may join, leave, change their
/// weight or move to another zone, all at once. N and Q stay the same.
/// - A node that moves to another zone is planned like one that leaves and one that joins.
/// - A zone that only gets another name stays where it is.
/// - A node with weight 0 holds nothing: it leaves the ring, or does not join it.
///
/// # Errors
/// If the members do not form a valid ring ([`RingError::NoMembers`] also if all have weight 0). Also if a node joins
/// under the name of one that leaves, because the ring has both while it changes.
pub fn plan(current: &Ring, wanted: &[Member]) -> Result<Plan, RingError> {
    let mut members = wanted.to_vec();
    members.sort_by_key(|member| member.id);
    check_names(&members)?;
    members.retain(|member| member.weight > 0);
    check_members(current.n(), current.partitions(), &members)?;

    let change = MemberChange::new(current, &members);
    for (member, new_index) in current.members().iter().zip(&change.new_index) {
        if *new_index == VACANT && members.iter().any(|other| other.name == member.name) {
            return Err(RingError::DuplicateName(member.name.clone()));
        }
    }

    let shape = Shape::new(&members, current.partitions(), current.n());
    let fair = FairShares::of(&shape);
    let minimum = minimum_moves::minimum_moves(current, &members, &change, &shape, &fair);
    let owners = reassign(current, &members, &change, &shape, &fair, minimum);
    Ok(Plan::new(current, members, owners, minimum))
}

/// Returns the new owner of each token. It tries up to four placements, and keeps the best. `minimum` is the number of
/// replicas that have to move.
fn reassign(
    current: &Ring,
    members: &[Member],
    change: &MemberChange,
    shape: &Shape,
    fair: &FairShares,
    minimum: usize,
) -> Vec<u16> {
    let budget = minimum * BUDGET_TENTHS / 10;
    let acceptable = budget + usize::from(current.n());
    // Lower is better: fair shares come first, then the replicas that move beyond what is acceptable, then skips.
    let rank = |cost: Cost| (!cost.is_fair(), cost.gained.max(acceptable), cost.skips);

    let before = change.replicas(current);
    let measure = Measure { before: &before, fair: &fair.nodes, tolerance: f64::from(current.n()) };
    let board = starting_board(current, members, change, shape, fair);
    let mut best = place_tokens(board.clone(), measure, budget);

    // If that moves too much, tries again with a limit on the tokens that move only to make room for others. The limit
    // is first the spare 10 %, and then zero, which lets walks skip instead.
    for extra_moves_left in [(budget - minimum) / shape.replicas, 0] {
        if best.cost.gained <= acceptable {
            break;
        }
        let candidate = place_tokens(Board { extra_moves_left, ..board.clone() }, measure, budget);
        if rank(candidate.cost) < rank(best.cost) {
            best = candidate;
        }
    }

    if best.cost.skips > 0 || !best.cost.is_fair() {
        // With few nodes, each of which holds nearly everything, a newly dealt ring may move hardly more.
        let redealt = Placement::new(shape, assign(members, current.partitions(), current.n()), measure);
        if redealt.cost.gained <= budget.max(best.cost.gained) && rank(redealt.cost) < rank(best.cost) {
            best = redealt;
        }
    }
    best.owners().to_vec()
}

/// Gives every node the tokens that it is due, and improves the result by local search.
fn place_tokens<'a>(mut board: Board<'a>, measure: Measure<'a>, budget: usize) -> Placement<'a> {
    transfer::transfer(&mut board);
    let mut placement = Placement::new(board.shape, board.owners, measure);
    local_search::balance(&mut placement);
    local_search::repair_skips(&mut placement, budget);
    placement
}

/// Nodes that stay in their zone keep their tokens, and each node gets a number of tokens to gain or lose.
fn starting_board<'a>(
    current: &Ring,
    members: &[Member],
    change: &MemberChange,
    shape: &'a Shape,
    fair: &FairShares,
) -> Board<'a> {
    let owners = change.owners(current);
    let mut tokens = vec![0; shape.nodes()];
    let mut vacant = 0;
    for &owner in &owners {
        if owner == VACANT {
            vacant += 1;
        } else {
            tokens[usize::from(owner)] += 1;
        }
    }

    let holdings = Holdings {
        replicas: &change::replicas_by_new_index(current, &change.new_index_in_zone, shape.nodes()),
        tokens: &tokens,
        vacated: &change.vacated_tokens(current, members, shape),
        vacant,
    };
    Board::new(shape, owners, targets::targets(shape, fair, &holdings))
}

/// By member: the fair share of a ring's replicas.
///
/// Each node gets replicas in proportion to its weight, within these limits:
/// - A zone gets no more than its walks can take. That is Q with N zones or more. With fewer zones it is Q·N/zones, and
///   all zones hold that much, whatever their weights. It is never more than Q for each of the zone's nodes.
/// - A node gets no more than walks can take without meeting it twice. With fewer zones than N that is 1/⌈N/zones⌉ of
///   its zone's share (with one zone 1/N of everything, which is Q).
/// - A node gets no less than the one token that every node owns, which is worth N replicas. If its zone has more nodes
///   than that allows, it gets an equal part of the zone's share.
///
/// The other nodes share the remaining replicas by weight.
pub fn fair_shares(members: &[Member], partitions: PartitionCount, n: u8) -> Vec<f64> {
    FairShares::of(&Shape::new(members, partitions, n)).nodes
}

/// How many partitions of a ring have a walk that skips a token before it has found all replicas.
pub fn skips(ring: &Ring) -> usize {
    let zones = walk::zones(ring.members());
    let lists = lists::Lists::new(&zones, ring.replicas(), ring.owners().to_vec(), lists::Counted::Owners);
    (0..ring.owners().len()).filter(|partition| lists.skips(*partition)).count()
}
