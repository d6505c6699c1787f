//! Feeds a decoder with seeded random bytes. No coverage guides the inputs.

use std::panic::{self, AssertUnwindSafe};

use crate::random::{SeededRng, seed};

/// An input has fewer than 2 to this power bytes.
const LENGTH_BITS_MAX: u64 = 12;

/// Calls `check` with this many inputs. If it panics, the test's output has the input.
pub fn with_random_bytes(inputs: usize, mut check: impl FnMut(&[u8])) {
    let mut rng = SeededRng(seed());
    for _ in 0..inputs {
        // Each order of magnitude is equally likely, so that inputs often end inside a header.
        let bits = rng.below(LENGTH_BITS_MAX + 1);
        let length = rng.index(1 << bits);
        let mut input = Vec::with_capacity(length + 8);
        while input.len() < length {
            input.extend_from_slice(&rng.draw().to_le_bytes());
        }
        input.truncate(length);
        let outcome = panic::catch_unwind(AssertUnwindSafe(|| check(&input)));
        assert!(outcome.is_ok(), "with DYNAMO_SEED={}, this input fails: b\"{}\"", seed(), input.escape_ascii());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inputs() -> Vec<Vec<u8>> {
        let mut inputs = Vec::new();
        with_random_bytes(500, |input| inputs.push(input.to_vec()));
        inputs
    }

    #[test]
    fn each_run_gets_the_same_short_and_long_inputs() {
        let first = inputs();
        assert_eq!(first, inputs());
        assert!(first.iter().any(Vec::is_empty) && first.iter().any(|input| input.len() > 1000));
    }

    #[test]
    #[should_panic(expected = "this input fails: b\"\"")]
    fn a_failure_names_its_input() {
        with_random_bytes(500, |input| assert!(!input.is_empty()));
    }
}
