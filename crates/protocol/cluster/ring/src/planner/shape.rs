//! How many nodes of each zone a preference list takes. This depends only on the members, N and Q.
//!
//! A walk goes in rounds that take one node of each zone (§4.3). So of N replicas a zone provides one for each whole
//! round, and perhaps one more in the last. If the owners of N neighbouring tokens are such a set, the walk takes each
//! token as it comes. If not, it skips one. [`Shape::skips`] tests this.

use crate::{position::PartitionCount, ring::Member, walk};

/// The owner of a token that is not assigned yet.
pub const VACANT: u16 = u16::MAX;

/// Allows for floating-point errors in a share that should be a whole number.
pub const EPSILON: f64 = 1e-6;

/// The assignment of one token to a new owner.
#[derive(Clone, Copy)]
pub struct TokenMove {
    pub token: usize,
    pub to: u16,
}

/// Nodes, and the zones that they are in.
pub struct Shape {
    /// Q.
    pub tokens: usize,
    /// Replicas of each partition: N, or the number of nodes if that is less.
    pub replicas: usize,
    /// By node: its zone, numbered in the order of the zones' names. If there is only one zone, each node counts as a
    /// zone of its own.
    pub node_zone: Vec<u16>,
    /// Whether there is more than one zone.
    pub zoned: bool,
    /// By node: its weight.
    pub weight: Vec<u32>,
    /// By node: random bits that break ties.
    pub seed: Vec<u64>,
    /// By zone: its nodes.
    pub zones: Vec<Vec<u16>>,
    /// How many rounds every walk completes before it has its replicas.
    pub rounds: usize,
    /// How many replicas are found in the round after these.
    pub last_round_replicas: usize,
}

impl Shape {
    /// The shape for these members. There must be at least one.
    pub fn new(members: &[Member], partitions: PartitionCount, n: u8) -> Self {
        let mut node_zone = walk::zones(members);
        let zoned = node_zone.iter().any(|zone| *zone != node_zone[0]);
        if !zoned {
            // If all nodes are in one zone, a walk looks for other nodes as it otherwise looks for other zones.
            node_zone = (0..members.len() as u16).collect();
        }
        let mut zones = vec![vec![]; node_zone.iter().max().map_or(0, |last| usize::from(*last) + 1)];
        for (node, zone) in (0..).zip(&node_zone) {
            zones[usize::from(*zone)].push(node);
        }

        let replicas = members.len().min(n.into());
        let nodes_taken_in =
            |rounds: usize| zones.iter().map(|nodes: &Vec<u16>| nodes.len().min(rounds)).sum::<usize>();
        let rounds = (0..=replicas).rev().find(|rounds| nodes_taken_in(*rounds) <= replicas).unwrap_or(0);
        let last_round_replicas = replicas - nodes_taken_in(rounds);

        let weight = members.iter().map(|member| member.weight).collect();
        let seed = members.iter().map(|member| mix(member.id.0 as u64 ^ mix((member.id.0 >> 64) as u64))).collect();
        Self {
            tokens: partitions.get() as usize,
            replicas,
            node_zone,
            zoned,
            weight,
            seed,
            zones,
            rounds,
            last_round_replicas,
        }
    }

    /// How many nodes.
    pub fn nodes(&self) -> usize {
        self.node_zone.len()
    }

    /// The zone of a node.
    pub fn zone_of(&self, node: u16) -> usize {
        usize::from(self.node_zone[usize::from(node)])
    }

    /// The most replicas that a zone can have of one partition, on average over all partitions, if every zone had as
    /// many as it can. This is 1 with enough zones. With fewer it is N divided by the number of zones, but no more than
    /// the zone has nodes.
    pub fn capacity(&self, zone: usize) -> f64 {
        let nodes = self.zones[zone].len();
        if self.rounds == 0 || nodes <= self.rounds {
            return nodes.min(self.rounds.max(1)) as f64;
        }
        let large_zones = self.zones.iter().filter(|nodes| nodes.len() > self.rounds).count();
        self.rounds as f64 + self.last_round_replicas as f64 / large_zones as f64
    }

    /// How many neighbouring tokens of a zone have to belong to different nodes, so that no walk meets a node twice.
    pub fn spacing(&self, zone: usize) -> usize {
        (self.capacity(zone) - 1e-9).ceil() as usize
    }

    /// Whether the walk that begins at the first of these tokens skips one of them. `window` has as many tokens as
    /// there are replicas. Vacant tokens count as fitting.
    pub fn skips(&self, window: &[u16]) -> bool {
        let mut left_in_last_round = self.last_round_replicas;
        for (index, &owner) in window.iter().enumerate() {
            if owner == VACANT {
                continue;
            }

            // The walk takes one node of a zone in each round, so the earlier nodes of the zone give this one's round.
            let mut round = 0;
            for &earlier in window[..index].iter().filter(|earlier| **earlier != VACANT) {
                if earlier == owner {
                    return true;
                }
                round += usize::from(self.zone_of(earlier) == self.zone_of(owner));
            }

            if round == self.rounds && left_in_last_round > 0 {
                left_in_last_round -= 1;
            } else if round >= self.rounds {
                return true;
            }
        }
        false
    }
}

/// Turns a number into pseudo-random bits (SplitMix64). The result is the same on every machine. Not for secrets.
pub fn mix(bits: u64) -> u64 {
    let mut bits = bits.wrapping_add(0x9e37_79b9_7f4a_7c15);
    bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ bits >> 31
}
