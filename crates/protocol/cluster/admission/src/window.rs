//! The window: how much work a node lets run at once.
//!
//! All queues behind the listeners are first come, first served. So the window shrinks while they are slow, and calls
//! wait at the listener instead, where they can take turns. It follows the delay in those queues, and not the time that
//! calls take. A distant zone, an election or a lock makes calls slow too, and fewer calls would not help there.

use std::collections::BTreeMap;

use crate::FlowId;

/// How often a node adapts its window while that matters.
pub const TICK_US: u64 = 10_000;
/// The window is never smaller. So a node that is slow for another reason still serves every caller.
pub(crate) const FLOOR: u64 = 16;
/// A lone caller has this much before it has shown that the cluster can take more.
const OPEN: u64 = 2048;
/// Without a light flow the window does not shrink below this.
const ALONE_FLOOR: u64 = 512;
/// A peer's report counts for this long.
const REPORT_US: u64 = 2_000_000;

/// The delay that the window keeps. The statistics were found with `dynamo-bench neighbours`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    /// A light flow shares the cluster with a busy one that reads.
    BesideReads = 1_500,
    /// The same with one that writes. Writes share their syncs, so they need some queue.
    BesideWrites = 5_000,
    /// The busiest flow reads large pages. They need little queue, and a light flow may begin at any time.
    LargeReads = 8_000,
    /// No flow would gain by short queues, and longer ones would add no throughput.
    Alone = 80_000,
}

/// What a node tells its peers about its load.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Pressure {
    /// How long work waits in its queues.
    pub delay_us: u64,
    /// The quietest flows at its listeners, each with the work that it has lately asked for.
    pub flows: Vec<(FlowId, u64)>,
}

pub(crate) struct Window {
    pub size: u64,
    /// This node's delay, smoothed.
    pub delay_us: u64,
    /// It does not shrink again before the last step can have had an effect.
    held_until_us: u64,
    peers: BTreeMap<u128, (u64, Pressure)>,
    /// How many peers were asked for a report.
    pub asked: usize,
}

impl Window {
    pub fn new() -> Self {
        Self { size: OPEN, delay_us: 0, held_until_us: 0, peers: BTreeMap::new(), asked: 0 }
    }

    /// A load begins. Beside other flows it has to earn its window.
    pub fn restart(&mut self, has_others: bool) {
        self.size = if has_others { FLOOR } else { OPEN };
    }

    pub fn on_report(&mut self, now_us: u64, from: u128, report: Pressure) {
        self.peers.retain(|_, (at_us, _)| now_us < *at_us + REPORT_US);
        self.peers.insert(from, (now_us, Pressure { delay_us: report.delay_us.min(REPORT_US), ..report }));
    }

    pub fn reports(&self, now_us: u64) -> impl Iterator<Item = &Pressure> {
        self.peers.values().filter(move |(at_us, _)| now_us < at_us + REPORT_US).map(|(_, report)| report)
    }

    /// This node's delay, or the second longest of all nodes. One slow peer has a fault that quorums hide, and must not
    /// slow down the whole cluster. A silent peer is that one, so quorums then need all the others.
    fn felt_us(&self, now_us: u64) -> u64 {
        let longest_two = |[first, second]: [u64; 2], us: u64| [first.max(us), second.max(first.min(us))];
        let [first, second] = self.reports(now_us).map(|report| report.delay_us).fold([0, 0], longest_two);
        self.delay_us.max(if self.reports(now_us).count() < self.asked { first } else { second })
    }

    /// Since the last step, at most `used` has run at once, and `done` has ended.
    ///
    /// The work that ends in a given time is the work that makes a queue of that delay. The window changes by so much,
    /// which is a small part of it if calls spend most of their time elsewhere.
    pub fn adapt(&mut self, now_us: u64, measured_us: u64, (used, done): (u64, u64), target: Target) {
        self.delay_us = (3 * self.delay_us + measured_us) / 4;
        let delay_us = self.felt_us(now_us);
        let target_us = target as u64;
        let is_short = target != Target::Alone;
        let size = self.size;
        let difference = (done * delay_us.abs_diff(target_us)).div_ceil(TICK_US);
        let next = match delay_us > target_us {
            true if now_us < self.held_until_us => size,
            true => {
                self.held_until_us = now_us + delay_us.min(10 * TICK_US);
                let size = size.min(used);
                // While the queues are far too long, little ends.
                (size - difference.min(size / if is_short { 2 } else { 8 })).min(size * 4 * target_us / delay_us)
            }
            false if used < size && is_short => size.min(2 * used).max(size / 8 * 7),
            false if used < size => size.max(OPEN.min(size + size / 2)),
            false if is_short && delay_us < target_us / 4 => size + size / 16,
            false => size + difference.min(size / if is_short { 16 } else { 2 }),
        };
        self.size = next.max(if is_short { FLOOR } else { ALONE_FLOOR.min(size) });
    }
}
