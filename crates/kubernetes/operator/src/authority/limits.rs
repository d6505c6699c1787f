//! Rate limits for the signer: one token bucket for each requester. The caller supplies the time.

use std::{collections::BTreeMap, time::Duration};

/// How many buckets are remembered. If there are more, those that were used longest ago are forgotten.
const REMEMBERED_MAX: usize = 4096;

/// Token buckets by the requester's name.
#[derive(Debug)]
pub struct Limits {
    burst: f64,
    refill_period: Duration,
    buckets: BTreeMap<String, Bucket>,
}

#[derive(Debug, Clone, Copy)]
struct Bucket {
    tokens: f64,
    updated_at: Duration,
}

impl Bucket {
    /// The tokens that it would have by now, if it had no limit.
    fn tokens_at(&self, now: Duration, refill_period: Duration) -> f64 {
        self.tokens + now.saturating_sub(self.updated_at).as_secs_f64() / refill_period.as_secs_f64()
    }
}

impl Limits {
    /// Lets each requester ask `burst` times at once, and then once in each period of `refill_period`.
    pub fn new(burst: u32, refill_period: Duration) -> Limits {
        Limits { burst: f64::from(burst), refill_period, buckets: BTreeMap::new() }
    }

    /// Whether the requester may ask now. `now` counts from any fixed moment.
    pub fn take(&mut self, requester: &str, now: Duration) -> bool {
        if self.buckets.len() >= REMEMBERED_MAX && !self.buckets.contains_key(requester) {
            self.evict(now);
        }
        let full = Bucket { tokens: self.burst, updated_at: now };
        let bucket = self.buckets.entry(requester.to_owned()).or_insert(full);
        bucket.tokens = bucket.tokens_at(now, self.refill_period).min(self.burst);
        bucket.updated_at = now.max(bucket.updated_at);
        if bucket.tokens < 1.0 {
            return false;
        }
        bucket.tokens -= 1.0;
        true
    }

    /// Forgets full buckets, which are like new ones. If there is none, forgets the one that was used longest ago.
    fn evict(&mut self, now: Duration) {
        self.buckets.retain(|_, bucket| bucket.tokens_at(now, self.refill_period) < self.burst);
        if self.buckets.len() < REMEMBERED_MAX {
            return;
        }
        let oldest =
            self.buckets.iter().min_by_key(|(_, bucket)| bucket.updated_at).map(|(requester, _)| requester.clone());
        if let Some(requester) = oldest {
            self.buckets.remove(&requester);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn second(second: u64) -> Duration {
        Duration::from_secs(second)
    }

    #[test]
    fn a_burst_is_let_through_and_then_one_at_a_time() {
        let mut limits = Limits::new(3, second(10));
        let taken: Vec<bool> = (0..4).map(|_| limits.take("a", second(0))).collect();
        assert_eq!(taken, [true, true, true, false]);
        assert!(limits.take("b", second(0)), "each has a bucket of its own");
        assert!(!limits.take("a", second(9)));
        assert!(limits.take("a", second(11)) && !limits.take("a", second(12)));
        assert!(
            (0..3).all(|_| limits.take("a", second(1000))) && !limits.take("a", second(1000)),
            "never over a burst"
        );
    }

    #[test]
    fn many_that_ask_once_do_not_fill_the_memory_nor_free_who_asks_all_the_time() {
        let mut limits = Limits::new(1, second(1_000_000));
        assert!(limits.take("often", second(0)));
        for number in 0..2 * REMEMBERED_MAX {
            assert!(!limits.take("often", second(number as u64)));
            limits.take(&number.to_string(), second(number as u64));
        }
        assert!(limits.buckets.len() <= REMEMBERED_MAX);
    }
}
