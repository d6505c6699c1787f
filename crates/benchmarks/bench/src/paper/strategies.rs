//! The paper's three strategies to partition the ring and to place partitions (§6.2):
//!
//! 1. T random tokens for each node. The ranges between tokens are the partitions.
//! 2. T random tokens for each node, and Q equal partitions.
//! 3. Q/S tokens for each node, and Q equal partitions.
//!
//! Strategies 1 and 2 are models for this comparison. Strategy 3 exists twice: [`shuffled`] follows the paper, and
//! [`ours`] is the layout that this project's nodes use, from the crate `ring`. Each function returns a [`Layout`].
//! Keys are spread evenly over the ring.

use anyhow::Result;
use dynamo_load_generator::Random;
use dynamo_ring::{Member, NodeId, PartitionCount, Ring};

/// The number of positions in the models. The 128 bits of real keys would change nothing.
pub const RING: u128 = 1 << 64;
/// The number of zones for our layout. A cluster needs them to survive the loss of one.
const ZONES: usize = 3;

/// A range of keys that have the same replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Range {
    /// The size of the range, as a part of [`RING`].
    pub width: u128,
    /// The nodes that store it, in order of preference.
    pub replicas: Vec<u16>,
}

/// Which node stores which keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    /// The number of nodes.
    pub nodes: u16,
    /// Ranges that cover the whole ring.
    pub ranges: Vec<Range>,
}

impl Layout {
    /// The mean load divided by the largest, if all keys are equally popular and each request counts once at each
    /// replica.
    pub fn efficiency(&self) -> f64 {
        let mut loads = vec![0u128; usize::from(self.nodes)];
        for range in &self.ranges {
            for node in &range.replicas {
                loads[usize::from(*node)] += range.width;
            }
        }
        let sum = loads.iter().sum::<u128>();
        let most = loads.iter().copied().max().unwrap_or(0);
        sum as f64 / f64::from(self.nodes) / most as f64
    }
}

/// A token: its position and its node.
type Token = (u64, u16);

/// Strategy 1: a range ends at a token, and the first N nodes from that token on store it.
pub fn by_token(random: &mut Random, nodes: u16, tokens: u32, n: usize) -> Layout {
    let ring = random_tokens(random, nodes, tokens);
    let previous_position = |index: usize| ring[(index + ring.len() - 1) % ring.len()].0;
    let width = |index: usize| match ring.len() {
        1 => RING,
        _ => u128::from(ring[index].0.wrapping_sub(previous_position(index))),
    };
    let ranges = (0..ring.len()).map(|index| Range { width: width(index), replicas: preference_list(&ring, index, n) });
    Layout { nodes, ranges: ranges.collect() }
}

/// Strategy 2: the first N nodes from the end of an equal partition on store it.
pub fn by_token_equal_parts(random: &mut Random, nodes: u16, tokens: u32, partitions: u32, n: usize) -> Layout {
    let ring = random_tokens(random, nodes, tokens);
    let replicas = |partition: u32| {
        let end = (boundary(partition + 1, partitions) % RING) as u64;
        preference_list(&ring, ring.partition_point(|token| token.0 < end) % ring.len(), n)
    };
    Layout { nodes, ranges: equal_ranges(partitions, replicas) }
}

/// Strategy 3 as in the paper: each node has Q/S tokens at random places.
pub fn shuffled(random: &mut Random, nodes: u16, partitions: u32, n: usize) -> Layout {
    let mut ring: Vec<Token> =
        (0..partitions).map(|index| (u64::from(index), (index % u32::from(nodes)) as u16)).collect();
    // The Fisher-Yates shuffle.
    for index in (1..ring.len()).rev() {
        ring.swap(index, random.below(index as u64 + 1) as usize);
    }
    Layout { nodes, ranges: equal_ranges(partitions, |partition| preference_list(&ring, partition as usize, n)) }
}

/// Strategy 3 as in this project.
///
/// # Errors
/// A ring with these numbers is not possible.
pub fn ours(nodes: u16, partitions: u32, n: u8) -> Result<Layout> {
    let ring = ring(nodes, partitions, n)?;
    let replicas = |partition: u32| {
        let walk = ring.walk_ids(dynamo_ring::Partition(partition as u16));
        walk[..ring.replicas()].to_vec()
    };
    Ok(Layout { nodes, ranges: equal_ranges(partitions, replicas) })
}

/// The first ring of this many nodes with equal weights, in three zones.
///
/// # Errors
/// A ring with these numbers is not possible.
pub fn ring(nodes: u16, partitions: u32, n: u8) -> Result<Ring> {
    let member = |number: u16| {
        let name = format!("node-{number}");
        let zone = format!("zone-{}", usize::from(number) % ZONES);
        Member { id: NodeId::initial("paper", &name), name, zone, weight: 1 }
    };
    Ok(Ring::bootstrap(n, PartitionCount::try_from(partitions)?, (0..nodes).map(member).collect())?)
}

fn random_tokens(random: &mut Random, nodes: u16, tokens: u32) -> Vec<Token> {
    let mut ring = Vec::with_capacity(usize::from(nodes) * tokens as usize);
    for node in 0..nodes {
        ring.extend((0..tokens).map(|_| (random.below(u64::MAX), node)));
    }
    ring.sort_unstable();
    ring
}

/// The first N nodes clockwise from a token, beginning with its own. All nodes if there are fewer.
fn preference_list(ring: &[Token], from: usize, n: usize) -> Vec<u16> {
    let mut replicas = Vec::with_capacity(n);
    for (_, node) in ring[from..].iter().chain(&ring[..from]) {
        if !replicas.contains(node) {
            replicas.push(*node);
        }
        if replicas.len() == n {
            break;
        }
    }
    replicas
}

/// The position where a partition begins.
fn boundary(partition: u32, partitions: u32) -> u128 {
    u128::from(partition) * RING / u128::from(partitions)
}

fn equal_ranges(partitions: u32, replicas: impl Fn(u32) -> Vec<u16>) -> Vec<Range> {
    let width = |partition| boundary(partition + 1, partitions) - boundary(partition, partitions);
    (0..partitions).map(|partition| Range { width: width(partition), replicas: replicas(partition) }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const N: usize = 3;

    /// The layouts of all four functions, for clusters of several sizes.
    fn layouts(seed: u64) -> Vec<Layout> {
        let mut all = Vec::new();
        for (nodes, tokens, partitions) in [(3, 1, 4), (4, 7, 64), (30, 2, 64), (30, 64, 1024), (97, 11, 512)] {
            let mut random = Random::new(seed);
            all.push(by_token(&mut random, nodes, tokens, N));
            all.push(by_token_equal_parts(&mut random, nodes, tokens, partitions, N));
            all.push(shuffled(&mut random, nodes, partitions, N));
            all.push(shuffled(&mut random, nodes, 10 * u32::from(nodes), N));
            all.push(ours(nodes, partitions, N as u8).unwrap());
        }
        all
    }

    #[test]
    fn every_key_has_n_replicas_none_of_them_twice_and_all_of_the_ring_is_covered() {
        for layout in (0..20).flat_map(layouts) {
            assert_eq!(layout.ranges.iter().map(|range| range.width).sum::<u128>(), RING);
            for Range { replicas, .. } in &layout.ranges {
                let mut distinct = replicas.clone();
                distinct.sort_unstable();
                distinct.dedup();
                assert_eq!((replicas.len(), distinct.len()), (N, N), "{replicas:?}");
                assert!(replicas.iter().all(|node| *node < layout.nodes));
            }
        }
    }

    #[test]
    fn one_seed_gives_one_layout_and_another_seed_another_but_for_ours_which_knows_no_chance() {
        let one = layouts(1);
        let again = layouts(1);
        let other = layouts(2);
        assert_eq!(one, again);
        for (number, (one, other)) in one.iter().zip(&other).enumerate() {
            assert_eq!(one == other, number % 5 == 4, "{number}");
        }
    }

    #[test]
    fn equal_partitions_differ_by_no_more_than_what_can_not_be_divided() {
        for layout in layouts(3).chunks(5).flat_map(|chunk| &chunk[1..]) {
            let widths = || layout.ranges.iter().map(|range| range.width);
            assert!(widths().max().unwrap() - widths().min().unwrap() <= 1);
        }
    }

    #[test]
    fn in_strategy_three_each_node_owns_as_many_tokens_as_any_other() {
        let mut random = Random::new(9);
        for layout in [shuffled(&mut random, 30, 480, N), ours(30, 1024, N as u8).unwrap()] {
            let mut owned = vec![0; 30];
            for range in &layout.ranges {
                owned[usize::from(range.replicas[0])] += 1;
            }
            let least = owned.iter().min().unwrap();
            let most = owned.iter().max().unwrap();
            assert!(most - least <= 1, "{owned:?}");
        }
    }

    #[test]
    fn one_token_is_the_whole_ring_and_fewer_nodes_than_n_store_all_of_it() {
        let layout = by_token(&mut Random::new(1), 1, 1, N);
        assert_eq!(layout.ranges, [Range { width: RING, replicas: vec![0] }]);
        let layout = by_token(&mut Random::new(1), 2, 5, N);
        assert!(layout.ranges.iter().all(|range| range.replicas.len() == 2));
        assert_eq!(layout.efficiency(), 1.0);
    }

    #[test]
    fn efficiency_is_the_mean_load_over_the_largest() {
        let range = |parts: u128, replicas: &[u16]| Range { width: RING / 8 * parts, replicas: replicas.to_vec() };
        let layout = Layout { nodes: 4, ranges: vec![range(4, &[0, 1]), range(3, &[0, 2]), range(1, &[2, 1])] };
        // The loads are 7, 5, 4 and 0 eighths. Their sum is 16.
        assert_eq!(layout.efficiency(), 4.0 / 7.0);
    }

    #[test]
    fn a_walk_goes_round_the_ring_and_begins_at_the_partitions_end() {
        let ring = [(10, 0), (20, 1), (30, 0), (40, 2)];
        assert_eq!((preference_list(&ring, 2, 3), preference_list(&ring, 1, 2)), (vec![0, 2, 1], vec![1, 0]));
        assert_eq!((boundary(0, 3), boundary(3, 3)), (0, RING));
    }
}
