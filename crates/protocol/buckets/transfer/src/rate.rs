//! Limits how many bytes may be sent: a token bucket.

/// Bytes are counted in millionths, so that a rate of 1 byte a second gives whole numbers for each microsecond.
const UNITS_PER_BYTE: i128 = 1_000_000;

/// A token bucket of bytes. Times are in microseconds.
#[derive(Debug)]
pub(crate) struct Rate {
    bytes_per_s: u64,
    burst_bytes: u64,
    /// What may be sent now. Negative after something that was larger than the rest.
    allowance: i128,
    refilled_at: u64,
}

impl Rate {
    /// A full bucket. A rate or burst of 0 counts as 1.
    pub(crate) fn new(bytes_per_s: u64, burst_bytes: u64, now: u64) -> Self {
        let bytes_per_s = bytes_per_s.max(1);
        let burst_bytes = burst_bytes.max(1);
        Self { bytes_per_s, burst_bytes, allowance: i128::from(burst_bytes) * UNITS_PER_BYTE, refilled_at: now }
    }

    /// Changes the rate from now on.
    pub(crate) fn set(&mut self, bytes_per_s: u64, now: u64) {
        self.refill(now);
        self.bytes_per_s = bytes_per_s.max(1);
    }

    /// Adds what was earned since the last refill.
    pub(crate) fn refill(&mut self, now: u64) {
        let elapsed = now.saturating_sub(self.refilled_at);
        self.refilled_at = self.refilled_at.max(now);
        let earned = i128::from(elapsed) * i128::from(self.bytes_per_s);
        self.allowance = (self.allowance + earned).min(i128::from(self.burst_bytes) * UNITS_PER_BYTE);
    }

    /// Whether anything may be sent, as of the last refill.
    pub(crate) fn allows(&self) -> bool {
        self.allowance > 0
    }

    /// Takes bytes from the bucket, even more than it has.
    pub(crate) fn spend(&mut self, bytes: u32) {
        self.allowance -= i128::from(bytes) * UNITS_PER_BYTE;
    }

    /// When something may be sent again.
    pub(crate) fn allowed_at(&self) -> u64 {
        if self.allows() {
            return self.refilled_at;
        }
        // The allowance has to reach 1, and the division rounds up.
        let missing = 1 - self.allowance;
        let rate = i128::from(self.bytes_per_s);
        let wait_us = (missing + rate - 1) / rate;
        self.refilled_at.saturating_add(u64::try_from(wait_us).unwrap_or(u64::MAX))
    }
}
