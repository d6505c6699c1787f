//! Decides which node owns which token (§6.2, strategy 3): it spreads zones, follows weights, and moves little.
//!
//! [`assign`] makes the first ring, [`plan`] plans the way from one ring to another, and [`steps`] cuts that way into
//! pieces. All are pure: the same members give the same tokens on every node, in whatever order they are named.
//!
//! A *walk* finds the nodes of a partition, clockwise from its token. It *skips* a token if the owner does not fit, for
//! example because the walk has already used that node or its zone.
//!
//! # Goals
//! 1. Every preference list has min(N, nodes) nodes in min(N, zones) zones. The walk guarantees this, whichever nodes
//!    own the tokens.
//! 2. The owners of N neighbouring tokens are such a list themselves. Then no walk skips a token, and N replicas follow
//!    each token. Arithmetic may forbid it: with three zones and N = 3 zones have to follow each other in turn, and 256
//!    tokens leave a seam.
//! 3. Every node holds its fair share of replicas, give or take N. [`fair_shares`] says what is fair.
//! 4. A change moves at most a tenth and two tokens more than the replicas that have to move (four tokens in one of
//!    some thousand changes). See [`Plan::replicas_least`].
//!
//! # Limits
//! How well the goals go together depends on how many of its possible places the largest zone has. The possible places
//! are every N-th token. With fewer zones than N, they are those of the zone's nodes.
//! - With as many zones as N, and where the largest zone has less than a third of its places, all goals are met. A
//!   change may leave a few more walks that skip (at most 4·N have been seen), rather than move more.
//! - Above a third, vacant tokens lie where they do not fit. Either other tokens make way, at twice the cost, or walks
//!   skip. A plan takes the way that keeps nodes fair, then the one nearest to the tenth, then the one with fewer
//!   skips. Of random changes two or three in a hundred move more than the tenth, seldom half as much again.
//! - A zone that has all its possible places is full. Every list has it, and what it gains or loses shifts all others.
//!   In such a ring a node was seen up to 4.2·N off its share, in one of 250 changes, until later changes mended it. A
//!   first ring with four tokens a node was not.
//! - If zones come or go so that there are N of them, all walks would have to be laid out again. The planner does not
//!   do that. The walks skip, and later changes mend them within what they may move.
//!
//! # Method
//! Fair shares give each node a number of tokens to gain or lose. A node within one token of its share stays as it is.
//! Tokens then go from nodes that have too many to nodes that have too few, where they fit: tokens of one zone keep N
//! tokens apart. Walks that skip give some nodes more or fewer replicas than their tokens say. At the end these nodes
//! are brought within bounds one by one.

mod board;
mod change;
mod deal;
mod fair;
mod first;
mod forced;
mod gifts;
mod homes;
mod least;
mod lists;
mod plan;
mod polish;
mod report;
mod shape;
mod steps;
mod targets;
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
use change::Change;
use fair::Fair;
use homes::{Homes, Measure};
use shape::{Shape, VACANT};
use targets::Before;

/// How much a plan may move to mend walks, in tenths of the least possible.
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
    let fair = Fair::of(&shape);
    let none = vec![0; shape.nodes()];
    let held = vec![0; shape.nodes()];
    let before = Before { held: &held, owned: &none, left: &none[..shape.zones.len()], vacant: shape.tokens };
    let tokens: Vec<usize> =
        targets::targets(&shape, &fair, &before).into_iter().map(|tokens| tokens as usize).collect();
    let measure = Measure { before: &[], fair: &fair.nodes, tolerance: f64::from(n) };
    let mut homes = Homes::new(&shape, first::first(&shape, &tokens), measure);
    polish::balance(&mut homes);
    polish::mend(&mut homes, usize::MAX);
    homes.owners().to_vec()
}

/// Plans the way from a ring to the `wanted` members, which may be in any order. Some may join, leave, change their
/// weight or move to another zone, all at once. N and Q stay the same.
/// - A node that moves to another zone is planned like one that leaves and one that joins.
/// - A zone that only gets another name stays where it is.
/// - A node with weight 0 holds nothing: it leaves the ring, or does not join it.
///
/// # Errors
/// The members make no ring ([`RingError::NoMembers`] also if all have weight 0). Or a node joins under the name of one
/// that leaves, because the ring has both while it changes.
pub fn plan(current: &Ring, wanted: &[Member]) -> Result<Plan, RingError> {
    let mut members = wanted.to_vec();
    members.sort_by_key(|member| member.id);
    check_names(&members)?;
    members.retain(|member| member.weight > 0);
    check_members(current.n(), current.partitions(), &members)?;
    let change = Change::new(current, &members);
    let leaving = current.members().iter().zip(&change.same).filter(|(_, same)| **same == VACANT);
    for (gone, _) in leaving {
        if members.iter().any(|member| member.name == gone.name) {
            return Err(RingError::DuplicateName(gone.name.clone()));
        }
    }
    let (owners, least) = moved(current, &members, &change);
    Ok(Plan::new(current, members, owners, least))
}

/// By token: its new owner. Also returns how many replicas have to move at least.
fn moved(current: &Ring, members: &[Member], change: &Change) -> (Vec<u16>, usize) {
    let shape = Shape::new(members, current.partitions(), current.n());
    let fair = Fair::of(&shape);
    let (mut held, mut kept) = (vec![0; shape.nodes()], vec![0; shape.nodes()]);
    for ((held_before, same), stays) in change::held(current).into_iter().zip(&change.same).zip(&change.stays) {
        for (held, to) in [(&mut held, same), (&mut kept, stays)] {
            if *to != VACANT {
                held[usize::from(*to)] = held_before as i64;
            }
        }
    }
    let was = Shape::new(current.members(), current.partitions(), current.n());
    let as_before = (was.rounds, was.extra, was.zoned, was.zones.len())
        == (shape.rounds, shape.extra, shape.zoned, shape.zones.len())
        && change.keeps_zones(current, members);
    let least = least::least(&shape, &fair, &held, as_before);
    let budget = least * BUDGET_TENTHS / 10;

    let before = change.homes(current);
    let measure = Measure { before: &before, fair: &fair.nodes, tolerance: f64::from(current.n()) };
    let board = board(current, members, change, &shape, &fair, &kept);
    let most = budget + usize::from(current.n());
    let rank = |homes: &Homes| (!homes.cost.fair(), homes.cost.gained.max(most), homes.cost.skips);
    let mut best = transferred(&shape, board.clone(), measure, budget);
    // If tokens find no place unless others make way, the spare tenth is used for that. Or none of it is, and walks
    // skip.
    for spare in [(budget - least) / shape.homes, 0] {
        if best.cost.gained <= most {
            break;
        }
        let other = transferred(&shape, Board { spare, ..board.clone() }, measure, budget);
        if rank(&other) < rank(&best) {
            best = other;
        }
    }
    if best.cost.skips > 0 || !best.cost.fair() {
        // With few nodes, each of which holds nearly everything, a newly dealt ring may move hardly more.
        let anew = Homes::new(&shape, assign(members, current.partitions(), current.n()), measure);
        if anew.cost.gained <= budget.max(best.cost.gained) && rank(&anew) < rank(&best) {
            best = anew;
        }
    }
    (best.owners().to_vec(), least)
}

/// The ring once every node has the tokens that it is due.
fn transferred<'a>(shape: &'a Shape, mut board: Board<'a>, measure: Measure<'a>, budget: usize) -> Homes<'a> {
    transfer::transfer(&mut board);
    let mut homes = Homes::new(shape, board.owners, measure);
    polish::balance(&mut homes);
    polish::mend(&mut homes, budget);
    homes
}

/// The tokens as the nodes that stay own them, and the number that each node is due.
fn board<'a>(
    current: &Ring,
    members: &[Member],
    change: &Change,
    shape: &'a Shape,
    fair: &Fair,
    held: &[i64],
) -> Board<'a> {
    let owners = change.owners(current);
    let mut owned = vec![0; shape.nodes()];
    owners.iter().filter(|owner| **owner != VACANT).for_each(|owner| owned[usize::from(*owner)] += 1);
    let vacant = owners.iter().filter(|owner| **owner == VACANT).count();
    let left = change.left(current, members, shape);
    let need = targets::targets(shape, fair, &Before { held, owned: &owned, left: &left, vacant });
    Board::new(shape, owners, need, usize::MAX)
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
/// The other nodes share by weight what these limits take or leave.
pub fn fair_shares(members: &[Member], partitions: PartitionCount, n: u8) -> Vec<f64> {
    Fair::of(&Shape::new(members, partitions, n)).nodes
}

/// How many partitions of a ring have a walk that skips a token before it has found all homes.
pub fn skips(ring: &Ring) -> usize {
    let zones = walk::zones(ring.members());
    let lists = lists::Lists::new(&zones, ring.homes(), ring.owners().to_vec(), false);
    (0..ring.owners().len()).filter(|partition| lists.skips(*partition)).count()
}
