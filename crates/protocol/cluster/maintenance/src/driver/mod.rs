//! The decisions that every driver of [`Maintenance`] needs. The node and the simulator share them, and only do I/O.

mod calls;
mod disk;

pub use self::{
    calls::{LOST_US, MARK, OpenCalls},
    disk::{Departure, OnDisk, Start, Verdict},
};
use crate::Maintenance;

/// How often maintenance is told the time, in microseconds.
const TICK_US: u64 = 100_000;
/// The same while it is busy.
const TICK_BUSY_US: u64 = 20_000;
/// How often it is told the latency of requests, in microseconds.
const SAMPLE_US: u64 = 100_000;
/// How long a node keeps polling a ring change after a user has watched it, in microseconds.
pub const WATCH_US: u64 = 5_000_000;

/// The time from one call of [`Maintenance::on_time`] to the next, in microseconds.
pub fn tick_us(maintenance: &Maintenance) -> u64 {
    if maintenance.is_busy() { TICK_BUSY_US } else { TICK_US }
}

/// Says when to call [`Maintenance::on_foreground`].
#[derive(Debug, Default)]
pub struct Sampler {
    next_us: u64,
}

impl Sampler {
    /// Whether a sample is due. If so, the next interval begins.
    pub fn take(&mut self, now: u64) -> bool {
        let due = now >= self.next_us;
        if due {
            self.next_us = now.saturating_add(SAMPLE_US);
        }
        due
    }
}
