//! The node's clocks. Only this module of the node reads the time. The protocol crates get it as numbers.

use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// A monotonic clock that counts from the node's start, and the wall clock.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    start: Instant,
}

impl Clock {
    /// Starts at 1 second, so that 0 can mean "never".
    pub fn new() -> Self {
        Self { start: Instant::now() }
    }

    /// Microseconds of the monotonic clock.
    pub fn now_us(&self) -> u64 {
        1_000_000 + self.start.elapsed().as_micros() as u64
    }

    /// Milliseconds since the Unix epoch. May jump.
    pub fn wall_ms() -> u64 {
        SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
    }
}

impl Default for Clock {
    fn default() -> Self {
        Self::new()
    }
}
