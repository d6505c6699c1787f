//! Finds the keys with the highest counts in bounded memory: Space-Saving (Metwally, Agrawal and El Abbadi, 2005).
//!
//! The original evicts the lowest key for each new one. This sketch grows to twice its size, and then evicts the lower
//! half at once, so it needs no order. The bound is the same: no count is off by more than the total over [`KEYS`].

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap},
};

use dynamo_item::TableId;
use dynamo_wire::v1::{HotKey, Ranking};

/// How many keys a sketch reports.
pub const KEYS: usize = 256;

#[derive(Default)]
pub struct Sketch {
    /// By the hash of dataset and key.
    entries: HashMap<u64, Entry>,
    /// No key without an entry has a higher count.
    evicted_max: u64,
    total: u64,
}

struct Entry {
    dataset: TableId,
    /// A copy, because a slice would keep its whole request in memory.
    key: Box<[u8]>,
    /// What was added since the entry exists.
    count: u64,
    /// The most that the key may have had before that.
    error: u64,
}

impl Sketch {
    pub fn add(&mut self, hash: u64, dataset: TableId, key: &[u8], amount: u64) {
        self.total += amount;
        let new = || Entry { dataset, key: key.into(), count: 0, error: self.evicted_max };
        self.entries.entry(hash).or_insert_with(new).count += amount;
        if self.entries.len() >= 2 * KEYS {
            self.evict();
        }
    }

    /// Keeps at most [`KEYS`] entries: those with the highest upper bounds.
    fn evict(&mut self) {
        let mut bounds = Vec::from_iter(self.entries.values().map(|entry| Reverse(entry.count + entry.error)));
        if bounds.len() > KEYS {
            let (_, Reverse(highest_evicted), _) = bounds.select_nth_unstable(KEYS);
            self.evicted_max = *highest_evicted;
            self.entries.retain(|_, entry| entry.count + entry.error > self.evicted_max);
        }
    }

    /// In no order. `describe` gives a key its names.
    pub fn ranking(mut self, measure: &str, describe: impl Fn(TableId, &[u8]) -> HotKey) -> Ranking {
        self.evict();
        let key = |Entry { dataset, key, count, error }| HotKey { count, error, ..describe(dataset, &key) };
        let keys = self.entries.into_values().map(key).collect();
        Ranking { measure: measure.to_owned(), total: self.total, keys, others_at_most: self.evicted_max }
    }
}

/// The `top` keys of several nodes together. A node that does not list a key adds its `others_at_most` to that key's
/// error.
pub fn merge<'a>(measure: &str, rankings: impl Iterator<Item = &'a Ranking> + Clone, top: usize) -> Ranking {
    let evicted_sum: u64 = rankings.clone().map(|ranking| ranking.others_at_most).sum();
    let mut sums = BTreeMap::new();
    let mut total = 0;
    for ranking in rankings {
        total += ranking.total;
        for key in &ranking.keys {
            let name = (&key.dataset, key.dynamodb, &key.index, &key.key, key.partition);
            // At first the error is as if no node listed the key. Each node that does replaces its part by its own.
            let sum = sums.entry(name).or_insert_with(|| HotKey { count: 0, error: evicted_sum, ..key.clone() });
            sum.count += key.count;
            sum.error = (sum.error + key.error).saturating_sub(ranking.others_at_most);
        }
    }

    let mut keys = Vec::from_iter(sums.into_values());
    keys.sort_by_key(|key| Reverse(key.count));
    let others_at_most = keys.drain(top.min(keys.len())..).map(|key| key.count + key.error).fold(evicted_sum, u64::max);
    Ranking { measure: measure.to_owned(), total, keys, others_at_most }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*};

    use super::*;

    /// Each request has its node, its key and its amount.
    fn ranked(requests: &[(usize, u32, u64)], top: usize) -> Ranking {
        let mut nodes: [Sketch; 3] = Default::default();
        for &(node, key, amount) in requests {
            nodes[node].add(key.into(), TableId(0), &key.to_be_bytes(), amount);
            assert!(nodes[node].entries.len() < 2 * KEYS);
        }
        let describe =
            |_, key: &[u8]| HotKey { partition: u32::from_be_bytes(key.try_into().unwrap()), ..HotKey::default() };
        merge("reads", nodes.map(|sketch| sketch.ranking("reads", describe)).iter(), top)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]
        #[test]
        fn each_true_count_is_within_the_reported_bounds(
            requests in vec((0..3usize, prop_oneof![0..20u32, 0..5000u32, 0..5000u32], 1..50u64), 0..12_000),
            top in 1..=KEYS,
        ) {
            let (ranking, mut truth) = (ranked(&requests, top), BTreeMap::<u32, u64>::new());
            requests.iter().for_each(|(_, key, amount)| *truth.entry(*key).or_default() += amount);
            prop_assert_eq!(ranking.total, truth.values().sum::<u64>());
            for key in &ranking.keys {
                prop_assert!((key.count..=key.count + key.error).contains(&truth.remove(&key.partition).unwrap()));
                prop_assert!(key.error <= ranking.total / KEYS as u64);
            }
            prop_assert!(truth.values().all(|count| *count <= ranking.others_at_most));
        }
    }

    #[test]
    fn a_zipf_load_over_100_000_keys_gives_its_top_ten() {
        use rand::{SeedableRng, seq::SliceRandom};
        let mut keys = Vec::from_iter((1..=100_000).flat_map(|rank| vec![rank; (50_000 / rank).max(1) as usize]));
        keys.shuffle(&mut rand::rngs::StdRng::seed_from_u64(1));
        let requests = Vec::from_iter(keys.into_iter().enumerate().map(|(at, key)| (at % 3, key, 1)));
        assert!(ranked(&requests, 10).keys.iter().map(|key| key.partition).eq(1..=10));
    }
}
