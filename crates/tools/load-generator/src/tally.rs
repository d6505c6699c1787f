//! Counts the results of requests.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;

use crate::{Completion, RequestError};

/// Two minutes, in microseconds.
const LATENCY_MAX_US: u64 = 120_000_000;

/// Latencies in microseconds, to three digits, and the number of failures.
#[derive(Debug, Clone)]
pub struct Tally {
    /// The latencies of reads.
    pub reads: Histogram<u64>,
    /// The latencies of writes.
    pub writes: Histogram<u64>,
    /// Requests that failed.
    pub failed: u64,
    /// The same for each code of an error.
    pub failed_by_code: BTreeMap<String, u64>,
    /// Reads that found nothing, or something of another length.
    pub missing: u64,
    /// One error as an example.
    pub example: Option<String>,
}

/// An empty histogram of latencies.
pub fn latencies() -> Histogram<u64> {
    Histogram::new_with_bounds(1, LATENCY_MAX_US, 3).expect("the bounds are valid")
}

impl Default for Tally {
    fn default() -> Self {
        Self {
            reads: latencies(),
            writes: latencies(),
            failed: 0,
            failed_by_code: BTreeMap::new(),
            missing: 0,
            example: None,
        }
    }
}

impl Tally {
    /// Counts one request. Latencies above the maximum count as the maximum.
    pub fn count(&mut self, result: &Result<Completion, RequestError>, latency_us: u64) {
        match result {
            Ok(Completion::Read) => self.reads.saturating_record(latency_us.max(1)),
            Ok(Completion::Written) => self.writes.saturating_record(latency_us.max(1)),
            Ok(Completion::Missing) => self.missing += 1,
            Err(error) => {
                self.failed += 1;
                *self.failed_by_code.entry(error.code.clone()).or_default() += 1;
                self.example.get_or_insert_with(|| error.message.clone());
            }
        }
    }

    /// Adds the results of another client.
    pub fn add(&mut self, other: &Self) {
        self.reads.add(&other.reads).expect("same bounds");
        self.writes.add(&other.writes).expect("same bounds");
        self.failed += other.failed;
        for (code, count) in &other.failed_by_code {
            *self.failed_by_code.entry(code.clone()).or_default() += count;
        }
        self.missing += other.missing;
        self.example = self.example.take().or_else(|| other.example.clone());
    }

    /// The latencies of reads and writes together.
    pub fn all(&self) -> Histogram<u64> {
        let mut all = self.reads.clone();
        all.add(&self.writes).expect("same bounds");
        all
    }

    /// Requests that succeeded.
    pub fn operations(&self) -> u64 {
        self.reads.len() + self.writes.len()
    }

    /// Requests that failed, and reads that did not find the expected value.
    pub fn errors(&self) -> u64 {
        self.failed + self.missing
    }
}

/// A quantile in milliseconds.
pub fn quantile_ms(latencies: &Histogram<u64>, quantile: f64) -> f64 {
    latencies.value_at_quantile(quantile) as f64 / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_of_nothing_and_a_failure_are_errors_and_no_latencies() {
        let mut tally = Tally::default();
        tally.count(&Ok(Completion::Read), 1500);
        tally.count(&Ok(Completion::Written), 2500);
        tally.count(&Ok(Completion::Missing), 1);
        tally.count(&Err(RequestError::other("refused")), 1);
        let mut sum = Tally::default();
        sum.add(&tally);
        sum.add(&tally);
        assert_eq!((sum.operations(), sum.errors(), sum.failed, sum.missing), (4, 4, 2, 2));
        assert_eq!((sum.reads.len(), sum.writes.len()), (2, 2));
        assert_eq!(sum.failed_by_code["Other"], 2);
        assert_eq!(sum.example.as_deref(), Some("refused"));
        assert_eq!((quantile_ms(&sum.all(), 0.5), quantile_ms(&sum.reads, 0.5)), (1.5, 1.5));
    }

    #[test]
    fn a_latency_beyond_the_bounds_counts_as_the_bound() {
        let mut tally = Tally::default();
        tally.count(&Ok(Completion::Read), u64::MAX);
        tally.count(&Ok(Completion::Read), 0);
        assert_eq!(tally.reads.len(), 2);
        assert!(quantile_ms(&tally.reads, 1.0) >= 120_000.0);
    }
}
