//! The node's clocks. Only this module of the node reads the time. The protocol crates get it as numbers.

use std::time::{Instant, SystemTime, UNIX_EPOCH};

use dynamo_table_replication::ClockReading;
use rustix::time::{ClockId, clock_gettime};

/// A monotonic clock that also runs while the machine sleeps.
#[cfg(target_os = "linux")]
const UPTIME: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const UPTIME: ClockId = ClockId::Monotonic;

/// Where [`Clock::now_us`] begins, so that 0 can mean "never".
const START_US: u64 = 1_000_000;
/// The clocks of one reading are read within this time.
const READING_US_MAX: u64 = 1000;

/// A monotonic clock that counts from the node's start, and the wall clock.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    start: Instant,
}

impl Clock {
    /// Starts the monotonic clock.
    pub fn new() -> Self {
        Self { start: Instant::now() }
    }

    /// Microseconds of the monotonic clock.
    pub fn now_us(&self) -> u64 {
        START_US + self.start.elapsed().as_micros() as u64
    }

    /// Microseconds of processor time that this process has used.
    pub fn processor_us() -> u64 {
        let used = clock_gettime(ClockId::ProcessCPUTime);
        used.tv_sec as u64 * 1_000_000 + used.tv_nsec as u64 / 1000
    }

    /// Milliseconds since the Unix epoch, by this machine alone. May jump, so no data of a table may depend on it.
    pub fn wall_ms() -> u64 {
        wall_us() / 1000
    }

    /// All clocks at one moment: the reading, and [`Clock::now_us`].
    pub fn read(&self) -> (ClockReading, u64) {
        loop {
            // In this order the wall clock errs only to the future, so no write is dated before it began.
            let now = self.now_us();
            let uptime = clock_gettime(UPTIME);
            let uptime_us = uptime.tv_sec as u64 * 1_000_000 + uptime.tv_nsec as u64 / 1000;
            let reading = ClockReading { wall_us: wall_us(), uptime_us };
            // If the thread was interrupted, the values are not of one moment.
            if self.now_us().saturating_sub(now) < READING_US_MAX {
                return (reading, now);
            }
        }
    }
}

fn wall_us() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros() as u64)
}

impl Default for Clock {
    fn default() -> Self {
        Self::new()
    }
}
