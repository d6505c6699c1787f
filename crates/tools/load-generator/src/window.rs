//! The times of a run: first a warm-up, and then the time that is measured.

use std::time::{Duration, Instant};

/// When a run begins, and which part of it is measured.
#[derive(Debug, Clone, Copy)]
pub struct Window {
    /// When the first request is sent.
    pub began: Instant,
    /// The end of the warm-up.
    pub from: Instant,
    /// The end of the measured time.
    pub to: Instant,
}

impl Window {
    /// The times of a run that begins now.
    pub fn starting_now(warmup: Duration, measured: Duration) -> Self {
        let began = Instant::now();
        Self { began, from: began + warmup, to: began + warmup + measured }
    }

    /// Whether a request with this result counts, given when it has ended.
    ///
    /// A success counts only within the measured time, so that the throughput is right. An error also counts later.
    /// Otherwise a store that answers nothing would seem to have no errors.
    pub(crate) fn counts<T, E>(&self, result: &Result<T, E>, ended: Instant) -> bool {
        ended >= self.from && (ended < self.to || result.is_err())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_counts_during_the_warm_up_and_only_errors_after_the_end() {
        let window = Window::starting_now(Duration::from_secs(1), Duration::from_secs(1));
        let moments = [window.began, window.from, window.to];
        assert_eq!(moments.map(|ended| window.counts(&Ok::<(), ()>(()), ended)), [false, true, false]);
        assert_eq!(moments.map(|ended| window.counts(&Err::<(), ()>(()), ended)), [false, true, true]);
    }
}
