//! The window: how much work a node lets run at once.
//!
//! All queues behind the listeners are first come, first served. So the window shrinks while they are slow, and calls
//! wait at the listener instead, where the node can choose among them. The window follows the delay in those queues,
//! and not the time that calls take. A distant zone, an election or a lock makes calls slow too, and fewer calls would
//! not help there.

use std::collections::BTreeMap;

use crate::FlowId;

/// How often a node adapts its window while that matters.
pub const TICK_US: u64 = 10_000;
/// The window is never smaller. So a node that is slow for another reason still serves every caller.
pub(crate) const SIZE_MIN: u64 = 16;
/// A lone caller has this much before it has shown that the cluster can take more.
const ALONE_SIZE_INITIAL: u64 = 2048;
/// Without a light flow the window does not shrink below this.
const ALONE_SIZE_MIN: u64 = 512;
/// After it has shrunk, the window waits for the effect for this long at most.
const SHRINK_PAUSE_MAX_US: u64 = 10 * TICK_US;
/// The time of a disk without a queue is the shortest one seen. It rises by this fraction in each tick, and so doubles
/// in seven seconds if the disk has become slower.
const DISK_FLOOR_RISE: u64 = 1024;
/// A peer's report counts for this long.
const REPORT_US: u64 = 2_000_000;

/// The delay that the window aims for. The values were found with `dynamo-bench neighbours`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    /// A light flow shares the cluster with a busy one that reads.
    BesideReads,
    /// The same with one that makes small writes. These share their syncs, so they need some queue.
    BesideSmallWrites,
    /// The same with batches or large items. Their bytes queue in front of the disk, so that queue counts too.
    BesideLargeWrites,
    /// The busiest flow reads large pages. They need little queue, and a light flow may begin at any time.
    LargeReads,
    /// No flow would gain by short queues, and longer ones would add no throughput.
    Alone,
}

impl Target {
    fn delay_us(self) -> u64 {
        match self {
            Target::BesideReads | Target::BesideLargeWrites => 1_500,
            Target::BesideSmallWrites => 5_000,
            Target::LargeReads => 8_000,
            Target::Alone => 80_000,
        }
    }

    /// With a short target the window shrinks fast and grows slowly. Otherwise it does the opposite.
    fn is_short(self) -> bool {
        self != Target::Alone
    }
}

/// What a node measures in each tick.
#[derive(Debug, Clone, Copy, Default)]
pub struct Delays {
    /// The time that a probe has taken through the queues of its store and its runtime.
    pub queues_us: u64,
    /// The time that its disk takes for a sync at present, or 0 if it is idle.
    pub disk_us: u64,
}

/// What a node tells its peers about its load.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Pressure {
    /// How long work waits in its queues.
    pub delay_us: u64,
    /// The quietest flows at its listeners, each with the work that it has lately asked for.
    pub flows: Vec<(FlowId, u64)>,
}

/// The work since the window was last adapted.
#[derive(Clone, Copy, Default)]
pub(crate) struct Activity {
    /// The most work that was in the window at once.
    pub peak: u64,
    /// The work that has ended.
    pub completed: u64,
}

struct PeerReport {
    received_us: u64,
    pressure: Pressure,
}

pub(crate) struct Window {
    /// The cost that may run at once.
    pub size: u64,
    /// This node's delay, smoothed.
    pub delay_us: u64,
    /// How many peers were asked for a report.
    pub reports_expected: usize,
    /// See [`DISK_FLOOR_RISE`].
    disk_floor_us: u64,
    /// The window does not shrink again before the last step can have had an effect.
    next_shrink_us: u64,
    peers: BTreeMap<u128, PeerReport>,
}

impl Window {
    pub fn new() -> Self {
        Self {
            size: ALONE_SIZE_INITIAL,
            delay_us: 0,
            reports_expected: 0,
            disk_floor_us: u64::MAX,
            next_shrink_us: 0,
            peers: BTreeMap::new(),
        }
    }

    /// A load begins. Beside other flows it has to earn its window.
    pub fn restart(&mut self, has_other_flows: bool) {
        self.size = if has_other_flows { SIZE_MIN } else { ALONE_SIZE_INITIAL };
    }

    pub fn on_report(&mut self, now_us: u64, from: u128, mut pressure: Pressure) {
        self.peers.retain(|_, report| now_us < report.received_us + REPORT_US);
        // The number comes from a peer, and must not overflow in `adapt`.
        pressure.delay_us = pressure.delay_us.min(REPORT_US);
        self.peers.insert(from, PeerReport { received_us: now_us, pressure });
    }

    /// The peers' reports that still count.
    pub fn reports(&self, now_us: u64) -> impl Iterator<Item = &Pressure> {
        self.peers.values().filter(move |report| now_us < report.received_us + REPORT_US).map(|report| &report.pressure)
    }

    /// This node's delay, or the second longest of its peers if that is longer. One slow peer has a fault that quorums
    /// hide, and must not slow down the whole cluster.
    fn cluster_delay_us(&self, now_us: u64) -> u64 {
        let mut longest_us = 0;
        let mut second_longest_us = 0;
        for report in self.reports(now_us) {
            second_longest_us = second_longest_us.max(longest_us.min(report.delay_us));
            longest_us = longest_us.max(report.delay_us);
        }
        // While a peer is silent, quorums need all the others, and hide no slow one.
        let is_a_peer_silent = self.reports(now_us).count() < self.reports_expected;
        self.delay_us.max(if is_a_peer_silent { longest_us } else { second_longest_us })
    }

    /// Takes a measurement of this node's delay, and moves the size towards the one that gives the target.
    pub fn adapt(&mut self, now_us: u64, measured: Delays, activity: Activity, target: Target) {
        if measured.disk_us > 0 {
            let risen_us = self.disk_floor_us.saturating_add(self.disk_floor_us.div_ceil(DISK_FLOOR_RISE));
            self.disk_floor_us = risen_us.min(measured.disk_us);
        }
        // A disk's time varies by itself, and the more the slower it is.
        let disk_queue_us = measured.disk_us.saturating_sub(self.disk_floor_us.saturating_mul(2));
        let measured_us = measured.queues_us + if target == Target::BesideLargeWrites { disk_queue_us } else { 0 };
        self.delay_us = (3 * self.delay_us + measured_us) / 4;
        let delay_us = self.cluster_delay_us(now_us);

        // The work that ends in a given time is the work that makes a queue of that delay. The window changes by so
        // much, which is a small part of it if calls spend most of their time elsewhere.
        let correction = (activity.completed * delay_us.abs_diff(target.delay_us())).div_ceil(TICK_US);
        let size = if delay_us <= target.delay_us() {
            if activity.peak < self.size {
                self.size_while_unfilled(activity.peak, target)
            } else {
                self.grown_size(correction, delay_us, target)
            }
        } else if now_us >= self.next_shrink_us {
            self.next_shrink_us = now_us + delay_us.min(SHRINK_PAUSE_MAX_US);
            self.shrunk_size(activity.peak, correction, delay_us, target)
        } else {
            self.size
        };

        let size_min = if target.is_short() { SIZE_MIN } else { ALONE_SIZE_MIN.min(self.size) };
        self.size = size.max(size_min);
    }

    /// The delay is above the target.
    fn shrunk_size(&self, peak: u64, correction: u64, delay_us: u64, target: Target) -> u64 {
        // Removing room that was not used would change nothing.
        let used = self.size.min(peak);
        let step_max = if target.is_short() { used / 2 } else { used / 8 };
        // While the queues are far too long, little work ends, and the correction is too small. This bound takes over
        // beyond four times the target.
        let proportional = used * 4 * target.delay_us() / delay_us;
        (used - correction.min(step_max)).min(proportional)
    }

    /// The delay is within the target, and the window was full.
    fn grown_size(&self, correction: u64, delay_us: u64, target: Target) -> u64 {
        let step = if !target.is_short() {
            correction.min(self.size / 2)
        } else if delay_us < target.delay_us() / 4 {
            self.size / 16
        } else {
            correction.min(self.size / 16)
        };
        self.size + step
    }

    /// The delay is within the target, but the window was not full. So the delay says nothing about its size.
    fn size_while_unfilled(&self, peak: u64, target: Target) -> u64 {
        if target.is_short() {
            // Decays to twice the load, so that a burst can't fill the queues in front of a light flow.
            self.size.min(2 * peak).max(self.size / 8 * 7)
        } else {
            self.size.max(ALONE_SIZE_INITIAL.min(self.size + self.size / 2))
        }
    }
}
