//! The walk (§4.3): distinct nodes, clockwise from a partition's token. It skips zones that it has used while others
//! remain.
//!
//! The first N nodes of a walk are the preference list. The nodes after them replace replicas that are down (§4.6),
//! again spread over zones.

use std::collections::{BTreeMap, BTreeSet};

use crate::ring::Member;

/// How many fallbacks are kept for each partition after its N replicas (§4.6). If more nodes of one walk are down at
/// once, a request uses only the nodes that are up.
pub const FALLBACKS: usize = 8;

/// By member: the number of its zone. Zones are numbered in the order of their names.
pub fn zones(members: &[Member]) -> Vec<u16> {
    let mut numbers: BTreeMap<&str, u16> = members.iter().map(|member| (member.zone.as_str(), 0)).collect();
    for (number, zone) in (0..).zip(numbers.values_mut()) {
        *zone = number;
    }
    members.iter().map(|member| numbers[member.zone.as_str()]).collect()
}

/// The walks of all partitions one after the other, `length` nodes each, as indices of `members`. At least `length`
/// nodes must own a token.
///
/// This takes one step for each partition, and each step goes over the nodes, not over the tokens. The walks are
/// computed counter-clockwise. The order in which a walk meets the nodes is that of the next partition, with the owner
/// of its own token moved to the front.
pub fn walks(owners: &[u16], members: &[Member], length: usize) -> Vec<u16> {
    let mut clockwise = in_order_of_first_token(owners);
    let zones = Zones::new(&clockwise, members, length);
    let mut walks = vec![0; owners.len() * length];
    for (owner, walk) in owners.iter().zip(walks.chunks_exact_mut(length)).rev() {
        let index = clockwise.iter().position(|node| node == owner).expect("every owner is met");
        clockwise[..=index].rotate_right(1);
        zones.spread(&clockwise, walk);
    }
    walks
}

fn in_order_of_first_token(owners: &[u16]) -> Vec<u16> {
    let mut seen = BTreeSet::new();
    owners.iter().copied().filter(|owner| seen.insert(*owner)).collect()
}

/// What a walk needs to know about the zones.
struct Zones {
    /// By index of a member: the number of its zone.
    zone_of: Vec<usize>,
    /// By round: how many zones have a node left for it.
    in_round: Vec<usize>,
}

impl Zones {
    /// Counts only the `owning` nodes, which have a token.
    fn new(owning: &[u16], members: &[Member], rounds: usize) -> Self {
        let zone_of: Vec<usize> = zones(members).into_iter().map(usize::from).collect();
        let mut zone_sizes = vec![0; zone_of.iter().max().map_or(0, |last| last + 1)];
        for node in owning {
            zone_sizes[zone_of[usize::from(*node)]] += 1;
        }
        let in_round = (0..rounds).map(|round| zone_sizes.iter().filter(|size| **size > round).count()).collect();
        Self { zone_of, in_round }
    }

    /// Fills the walk from `clockwise`, which has the nodes in the order in which the walk meets them. Each round takes
    /// one node of each zone that has any left. Only then do zones come again.
    fn spread(&self, clockwise: &[u16], walk: &mut [u16]) {
        let zone = |node: u16| self.zone_of[usize::from(node)];
        let mut filled = 0;
        for in_round in &self.in_round {
            let begin = filled;
            let end = walk.len().min(filled + in_round);
            for node in clockwise {
                if filled == end {
                    break;
                }
                let taken = walk[..begin].contains(node);
                let zone_used = walk[begin..filled].iter().any(|other| zone(*other) == zone(*node));
                if !taken && !zone_used {
                    walk[filled] = *node;
                    filled += 1;
                }
            }
        }
    }
}
