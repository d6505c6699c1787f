//! Computes how many nodes are out of balance for a number of requests (§6.2, figure 6). Requests are drawn by the
//! popularity of keys. Each counts once at each replica of its key. The ring is one of the crate `ring`.

use dynamo_load_generator::{Popularity, Random};
use dynamo_ring::{Position, Ring};

use super::published::OUT_OF_BALANCE;
use crate::workload::draw::key;

/// A ring and the requests that it gets.
pub struct RingLoad<'a> {
    ring: &'a Ring,
    popularity: &'a Popularity,
    /// The partition of each key.
    partitions: &'a [u16],
}

/// The partition of each key, by the key's number.
pub fn partitions(ring: &Ring, keys: u64) -> Vec<u16> {
    (0..keys).map(|number| ring.partitions().partition_of(Position::of(&key(number))).0).collect()
}

impl<'a> RingLoad<'a> {
    /// `partitions` must have an entry for each key in `popularity`.
    pub fn new(ring: &'a Ring, popularity: &'a Popularity, partitions: &'a [u16]) -> Self {
        Self { ring, popularity, partitions }
    }

    /// How many of these requests each node gets.
    pub fn loads(&self, random: &mut Random, requests: u64) -> Vec<u64> {
        let mut loads = vec![0; self.ring.members().len()];
        for _ in 0..requests {
            let partition = self.partitions[self.popularity.next(random) as usize];
            let walk = self.ring.walk_ids(dynamo_ring::Partition(partition));
            for node in &walk[..self.ring.replicas()] {
                loads[usize::from(*node)] += 1;
            }
        }
        loads
    }
}

/// The share of nodes whose load differs from the mean by more than 15 %.
pub fn out_of_balance(loads: &[u64]) -> f64 {
    let mean = loads.iter().sum::<u64>() as f64 / loads.len() as f64;
    let out = loads.iter().filter(|load| (**load as f64 - mean).abs() > OUT_OF_BALANCE * mean);
    out.count() as f64 / loads.len() as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::paper::strategies::ring;

    #[test]
    fn each_request_is_one_at_each_of_its_replicas() {
        let ring = ring(10, 64, 3).unwrap();
        let popularity = Popularity::zipf(500, 0.8);
        let partitions = partitions(&ring, 500);
        let loads = RingLoad::new(&ring, &popularity, &partitions).loads(&mut Random::new(1), 1000);
        assert_eq!((loads.len(), loads.iter().sum::<u64>()), (10, 3000));
        let of_one = RingLoad::new(&ring, &Popularity::zipf(1, 0.0), &partitions).loads(&mut Random::new(1), 100);
        assert_eq!(of_one.iter().filter(|load| **load == 100).count(), 3, "{of_one:?}");
    }

    #[test]
    fn one_seed_gives_the_same_loads_again() {
        let ring = ring(10, 64, 3).unwrap();
        let popularity = Popularity::zipf(500, 0.8);
        let partitions = partitions(&ring, 500);
        let asked = RingLoad::new(&ring, &popularity, &partitions);
        let loads = |seed| asked.loads(&mut Random::new(seed), 1000);
        assert_eq!(loads(1), loads(1));
        assert_ne!(loads(1), loads(2));
    }

    #[test]
    fn a_node_is_out_of_balance_beyond_fifteen_percent_on_either_side() {
        assert_eq!(out_of_balance(&[100, 100, 100, 100]), 0.0);
        assert_eq!(out_of_balance(&[85, 115, 100, 100]), 0.0, "no more than 15 %");
        assert_eq!(out_of_balance(&[84, 116, 100, 100]), 0.5);
        assert_eq!(out_of_balance(&[0, 0, 0, 400]), 1.0);
    }

    #[test]
    fn more_requests_are_spread_better() {
        let ring = ring(30, 256, 3).unwrap();
        let popularity = Popularity::zipf(20_000, 0.5);
        let partitions = partitions(&ring, 20_000);
        let asked = RingLoad::new(&ring, &popularity, &partitions);
        let out = |requests| out_of_balance(&asked.loads(&mut Random::new(4), requests));
        assert!(out(300) > out(30_000), "{} {}", out(300), out(30_000));
    }
}
