//! Chooses the key of the next request. Keys are numbered from 0, the most popular one first.

use crate::Random;

/// An f64 has 53 binary digits, so it holds each number below this one exactly.
const F64_STEPS: u64 = 1 << 53;

/// How often each key is requested.
#[derive(Debug, Clone)]
pub struct Popularity {
    keys: u64,
    /// For each key, the share of requests for it and all keys before it. `None`: all keys are equally popular.
    cumulative_shares: Option<Vec<f64>>,
}

impl Popularity {
    /// All keys are equally popular. There must be at least one.
    pub fn uniform(keys: u64) -> Self {
        assert!(keys > 0, "a load needs a key");
        Self { keys, cumulative_shares: None }
    }

    /// Zipf's law: the k-th key is requested in proportion to 1/k^skew. It takes 8 bytes of memory for each key.
    pub fn zipf(keys: u64, skew: f64) -> Self {
        let mut shares = Vec::with_capacity(keys as usize);
        let mut sum = 0.0;
        for rank in 1..=keys {
            sum += (rank as f64).powf(-skew);
            shares.push(sum);
        }
        for share in &mut shares {
            *share /= sum;
        }
        Self { cumulative_shares: Some(shares), ..Self::uniform(keys) }
    }

    /// The number of the next requested key.
    pub fn next(&self, random: &mut Random) -> u64 {
        let Some(shares) = &self.cumulative_shares else { return random.below(self.keys) };
        let point = random.below(F64_STEPS) as f64 / F64_STEPS as f64;
        let key = shares.partition_point(|share| *share <= point) as u64;
        key.min(self.keys - 1)
    }

    /// The share of requests for the most popular key.
    pub fn top_share(&self) -> f64 {
        self.cumulative_shares.as_ref().map_or(1.0 / self.keys as f64, |shares| shares[0])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(popularity: &Popularity, requests: u32) -> Vec<f64> {
        let mut random = Random::new(11);
        let mut counts = vec![0.0; popularity.keys as usize];
        for _ in 0..requests {
            counts[popularity.next(&mut random) as usize] += 1.0;
        }
        counts
    }

    #[test]
    fn without_skew_all_keys_are_requested_alike() {
        for popularity in [Popularity::uniform(10), Popularity::zipf(10, 0.0)] {
            let counts = counts(&popularity, 100_000);
            assert!(counts.iter().all(|count| (9_500.0..10_500.0).contains(count)), "{counts:?}");
        }
    }

    #[test]
    fn with_a_skew_of_one_the_second_key_is_requested_half_as_often_as_the_first() {
        let popularity = Popularity::zipf(100, 1.0);
        let counts = counts(&popularity, 200_000);
        assert!((counts[0] / counts[1] - 2.0).abs() < 0.1, "{counts:?}");
        assert!((counts[0] / counts[9] - 10.0).abs() < 1.0, "{counts:?}");
        assert!((counts[0] / 200_000.0 / popularity.top_share() - 1.0).abs() < 0.03, "{counts:?}");
    }

    #[test]
    fn a_single_key_gets_all_requests() {
        assert_eq!(counts(&Popularity::zipf(1, 3.0), 1000), [1000.0]);
    }
}
