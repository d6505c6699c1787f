//! Compares small plans with all possible rings: which of these are as fair and skip as few tokens, and how little do
//! they move?
//!
//! The planner's own bound ([`Plan::replicas_least`]) may be out of reach, above all if a zone has nearly all its
//! possible places. Here the minimum is found by trying everything.
//!
//! [`Plan::replicas_least`]: dynamo_ring::planner::Plan::replicas_least

use dynamo_test_long::long;

use crate::planner_clusters::*;
use dynamo_ring::{Member, Ring, planner};
use proptest::prelude::*;

const Q: usize = 8;
type Owners = [u8; Q];

/// Preference lists, computed in another way than the ring does, with one bit for each node.
struct Walker {
    zones: Vec<usize>,
    zone_count: usize,
    n: usize,
}

impl Walker {
    fn new(members: &[Member], n: usize) -> Self {
        let mut names: Vec<&str> = members.iter().map(|member| member.zone.as_str()).collect();
        names.sort_unstable();
        names.dedup();
        let of = |member: &Member| names.iter().position(|name| *name == member.zone).expect("it is one of them");
        Self { zones: members.iter().map(of).collect(), zone_count: names.len(), n: n.min(members.len()) }
    }

    /// The list of a partition, and whether the walk skipped a token before the list was complete.
    fn list(&self, owners: &Owners, start: usize) -> (u8, bool) {
        let mut nodes = 0_u8;
        let mut spread = 0_u8;
        let mut skipped = false;
        // First nodes of new zones, then any nodes.
        for another in [true, false] {
            for token in 0..Q {
                if nodes.count_ones() as usize == self.n || another && spread.count_ones() as usize == self.zone_count {
                    break;
                }
                let owner = owners[(start + token) % Q];
                let node = 1 << owner;
                let zone = 1 << self.zones[usize::from(owner)];
                if nodes & node == 0 && (!another || spread & zone == 0) {
                    nodes |= node;
                    spread |= zone;
                }
            }
        }
        let first = (0..self.n).fold(0, |first, token| first | 1 << owners[(start + token) % Q]);
        skipped |= first != nodes;
        (nodes, skipped)
    }
}

/// A ring with the figures that the limits are about.
struct Seen {
    lists: [u8; Q],
    skips: usize,
    off: f64,
}

fn look(walker: &Walker, fair: &[f64], owners: &Owners) -> Seen {
    let mut seen = Seen { lists: [0; Q], skips: 0, off: 0.0 };
    for start in 0..Q {
        let (nodes, skipped) = walker.list(owners, start);
        seen.lists[start] = nodes;
        seen.skips += usize::from(skipped);
    }
    for (node, fair) in fair.iter().enumerate() {
        let held = seen.lists.iter().filter(|list| *list >> node & 1 == 1).count();
        seen.off = seen.off.max((held as f64 - fair).abs());
    }
    seen
}

/// The lists of the ring before the change, with the members' new places. Nodes that left are in no list.
fn lists_before(before: &Ring, members: &[Member]) -> [u8; Q] {
    let mut lists = [0; Q];
    for (list, partition) in lists.iter_mut().zip(before.partitions().iter()) {
        for id in before.preference_list(partition) {
            if let Some(place) = members.iter().position(|member| member.id == id) {
                *list |= 1 << place;
            }
        }
    }
    lists
}

fn moved(before: &[u8; Q], after: &[u8; Q]) -> usize {
    before.iter().zip(after).map(|(before, after)| (after & !before).count_ones() as usize).sum()
}

/// The fewest replicas that move to any ring that is as good as `good`.
fn least(walker: &Walker, fair: &[f64], before: &[u8; Q], good: &Seen) -> usize {
    let nodes = fair.len();
    let every = (1 << nodes) - 1;
    let mut best = usize::MAX;
    for mut number in 0..nodes.pow(Q as u32) {
        let owners: Owners = std::array::from_fn(|_| {
            let owner = number % nodes;
            number /= nodes;
            owner as u8
        });
        if owners.iter().fold(0, |all, owner| all | 1 << owner) != every {
            continue;
        }
        let seen = look(walker, fair, &owners);
        if seen.off <= good.off + 1e-9 && seen.skips <= good.skips {
            best = best.min(moved(before, &seen.lists));
        }
    }
    best
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, failure_persistence: None, ..ProptestConfig::default() })]

    #[long]
    #[test]
    fn no_ring_as_good_is_much_nearer(
        n in 1..=3_u8,
        nodes in 2..=4_usize,
        draws in proptest::collection::vec((0..3_usize, 1..=2_u32), 5),
        leaves in any::<bool>(),
    ) {
        let mut members: Vec<Member> =
            draws.iter().take(nodes).enumerate().map(|(index, (zone, weight))| member(index, *zone, *weight)).collect();
        let last = members.pop().expect("two at least");
        let without = ring(n, Q, &members);
        members.push(last.clone());
        let with = ring(n, Q, &members);
        let (before, wanted) =
            if leaves { (with, without.members().to_vec()) } else { (without, with.members().to_vec()) };
        let plan = planner::plan(&before, &wanted).expect("members that make a ring");
        let after = plan.ring();
        let members = after.members();
        let walker = Walker::new(members, n.into());
        let fair = planner::fair_shares(members, after.partitions(), n);
        let owners: Owners = std::array::from_fn(|token| after.owners()[token] as u8);
        let good = look(&walker, &fair, &owners);
        prop_assert!((good.off - off(&after)).abs() < 1e-9, "the oracle walks as the ring does");
        let lists = lists_before(&before, members);
        prop_assert_eq!(moved(&lists, &good.lists), plan.replicas_moved);
        let least = least(&walker, &fair, &lists, &good);
        prop_assert!(least <= plan.replicas_moved);
        let bound = least * 11 + 20 * usize::from(n);
        prop_assert!(plan.replicas_moved * 10 <= bound, "moved {}, {} would do", plan.replicas_moved, least);
    }
}
