//! A process's quota of processor time, as a cgroup enforces it.

const PERIOD_US: u64 = 100_000;
/// The node runs only so long after the beginning of a period.
const SLICE_US: u64 = 5_000;

/// Each event of the node takes the same part of it.
pub struct Quota {
    events: u32,
    period: u64,
    used: u32,
}

impl Quota {
    pub fn new(events: u32) -> Self {
        Self { events, period: 0, used: 0 }
    }

    /// Counts an event. If that uses the quota up, returns the time until which the process stands still.
    pub fn take(&mut self, now: u64) -> Option<u64> {
        if now / PERIOD_US != self.period {
            self.period = now / PERIOD_US;
            self.used = 0;
        }
        self.used += 1;
        (self.used >= self.events || now % PERIOD_US >= SLICE_US).then_some((self.period + 1) * PERIOD_US)
    }
}
