//! The cluster's time: the median of the wall clocks of a node and its neighbours, which pings carry.
//!
//! A node does not believe at once that its own wall clock has jumped. It goes on counting from the time before, and
//! tells its neighbours no time. It takes the new time when that has lasted, or when a neighbour has it too.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_item::clock::{AGREE_US, WallClock};
use dynamo_ring::NodeId;

/// A wall clock that changes by more than this at once has jumped.
const JUMP_US: u64 = 1_000_000;

/// A reading of a machine's clocks.
#[derive(Debug, Clone, Copy)]
pub struct ClockReading {
    /// The time since 1970.
    pub wall_us: u64,
    /// A monotonic clock that also runs while the machine sleeps.
    pub uptime_us: u64,
}

/// The wall clocks of this node and its neighbours. Each is kept as its *offset*: its time minus this machine's uptime.
#[derive(Default)]
pub(crate) struct Clocks {
    /// How long a jump has to last.
    timeout_us: u64,
    /// The uptime minus the state machine's `now`.
    uptime_us: i64,
    /// The offset that this node believes.
    own_us: Option<i64>,
    /// Set while this machine's wall clock has jumped away from `own_us`.
    jump: Option<Jump>,
    neighbours: BTreeMap<NodeId, NeighbourClock>,
    /// The two median offsets that [`Clocks::update_median`] has found. They are equal for an odd number of clocks.
    early_median_us: i64,
    late_median_us: i64,
    /// Whether the median is taken from the clocks of most nodes.
    is_confirmed: bool,
    /// Whether most nodes that have answered have a steady clock near the median.
    is_agreed: bool,
}

#[derive(Clone, Copy)]
struct Jump {
    /// The wall clock's offset since the jump.
    offset_us: i64,
    /// The uptime at the jump.
    since_us: u64,
}

#[derive(Default, Clone, Copy)]
struct NeighbourClock {
    /// Its last offset. The range is as wide as the ping has taken.
    range: Option<OffsetRange>,
    /// Whether its last response had a time.
    is_steady: bool,
}

#[derive(Clone, Copy)]
struct OffsetRange {
    low_us: i64,
    high_us: i64,
}

/// One clock's share in the median.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Sample {
    offset_us: i64,
    /// Whether it may count as agreeing with the median.
    is_reliable: bool,
}

impl NeighbourClock {
    /// A clock that may equal this node's own counts as equal, so a slow network changes no time.
    fn sample(&self, own_us: i64) -> Option<Sample> {
        let OffsetRange { low_us, high_us } = self.range?;
        // A slow response can confirm this node's clock, but can't tell a better time.
        let is_exact = (low_us..=high_us).contains(&own_us) || high_us.abs_diff(low_us) <= JUMP_US;
        Some(Sample { offset_us: own_us.clamp(low_us, high_us), is_reliable: self.is_steady && is_exact })
    }
}

/// The limit leaves room to add and subtract times without an overflow.
fn signed(us: u64) -> i64 {
    us.min(1 << 61) as i64
}

impl Clocks {
    pub fn new(timeout_us: u64) -> Self {
        Self { timeout_us, ..Self::default() }
    }

    /// Takes a reading of this machine's clocks, and decides whether to believe it.
    pub fn on_reading(&mut self, ClockReading { wall_us, uptime_us }: ClockReading, now: u64) {
        self.uptime_us = signed(uptime_us) - signed(now);
        let offset_us = signed(wall_us) - signed(uptime_us);
        let is_near = |other_us: i64| offset_us.abs_diff(other_us) <= JUMP_US;

        // Each further jump restarts the wait.
        let since_us = match self.jump {
            Some(jump) if is_near(jump.offset_us) => jump.since_us,
            _ => uptime_us,
        };
        let has_lasted = uptime_us.saturating_sub(since_us) >= self.timeout_us;
        if self.own_us.is_none_or(is_near) || has_lasted || self.has_neighbour_near(offset_us) {
            self.own_us = Some(offset_us);
            self.jump = None;
        } else {
            self.jump = Some(Jump { offset_us, since_us });
        }
    }

    fn has_neighbour_near(&self, offset_us: i64) -> bool {
        let mut ranges = self.neighbours.values().filter(|clock| clock.is_steady).filter_map(|clock| clock.range);
        ranges.any(|range| offset_us.abs_diff(offset_us.clamp(range.low_us, range.high_us)) <= JUMP_US)
    }

    /// A neighbour has answered a ping that was sent at `sent_at`.
    pub fn on_pong(&mut self, node: NodeId, wall_ms: Option<u64>, sent_at: u64, now: u64) {
        let offset_us = |ms: u64, at: u64| signed(ms.saturating_mul(1000)) - signed(at) - self.uptime_us;
        let clock = self.neighbours.entry(node).or_default();
        clock.is_steady = wall_ms.is_some();
        if let Some(ms) = wall_ms {
            // The neighbour has read its clock between `sent_at` and `now`, and has rounded the time down.
            clock.range =
                Some(OffsetRange { low_us: offset_us(ms, now), high_us: offset_us(ms.saturating_add(1), sent_at) });
        }
    }

    /// Computes the cluster's time from the clocks of this node and of these neighbours.
    pub fn update_median(&mut self, neighbours: &BTreeSet<NodeId>) {
        self.neighbours.retain(|node, _| neighbours.contains(node));
        let Some(own_us) = self.own_us else { return };

        let own = Sample { offset_us: own_us, is_reliable: self.jump.is_none() };
        let mut samples: Vec<Sample> =
            self.neighbours.values().filter_map(|clock| clock.sample(own_us)).chain([own]).collect();
        samples.sort_unstable();
        self.early_median_us = samples[(samples.len() - 1) / 2].offset_us;
        self.late_median_us = samples[samples.len() / 2].offset_us;

        let agrees =
            |sample: &&Sample| sample.is_reliable && sample.offset_us.abs_diff(self.early_median_us) <= AGREE_US;
        self.is_agreed = 2 * samples.iter().filter(agrees).count() > self.neighbours.len() + 1;
        self.is_confirmed = 2 * samples.len() > neighbours.len() + 1;
    }

    /// Whether the clock of another neighbour could still improve the time.
    pub fn is_unsure(&self) -> bool {
        !self.is_confirmed || !self.is_agreed
    }

    pub fn has_answered(&self, node: NodeId) -> bool {
        self.neighbours.contains_key(&node)
    }

    fn time_us(&self, offset_us: i64, now: u64) -> u64 {
        now.saturating_add_signed(offset_us + self.uptime_us)
    }

    /// The cluster's time.
    pub fn read(&self, now: u64) -> WallClock {
        WallClock {
            us: self.time_us(self.early_median_us, now),
            late_us: self.time_us(self.late_median_us, now),
            is_confirmed: self.is_confirmed,
            is_agreed: self.is_agreed,
        }
    }

    /// The time that this node sends to its neighbours. `None` during a jump.
    pub fn own_ms(&self, now: u64) -> Option<u64> {
        if self.jump.is_some() {
            return None;
        }
        Some(self.time_us(self.own_us?, now) / 1000)
    }

    /// How far this machine's wall clock is ahead of the cluster's time.
    pub fn skew_ms(&self) -> i64 {
        let wall_us = self.jump.map(|jump| jump.offset_us).or(self.own_us);
        wall_us.map_or(0, |wall_us| (wall_us - self.early_median_us) / 1000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;
    const HOUR: i64 = 3_600_000_000;
    const EPOCH: u64 = 1_800_000_000 * SECOND;

    /// Nodes that share one monotonic clock, and ping each other once a second.
    struct Nodes {
        clocks: Vec<Clocks>,
        errors_us: Vec<i64>,
        /// The first so many run.
        running: usize,
        now: u64,
        slept_us: u64,
        /// How long a message takes.
        delay_us: u64,
    }

    impl Nodes {
        fn new(errors_us: &[i64], running: usize) -> Self {
            let clocks = errors_us.iter().map(|_| Clocks::new(600 * SECOND)).collect();
            let mut nodes = Self {
                clocks,
                errors_us: errors_us.to_vec(),
                running,
                now: 5 * SECOND,
                slept_us: 0,
                delay_us: 100_000,
            };
            nodes.run(1);
            nodes
        }

        fn run(&mut self, seconds: u64) {
            let id = |node: usize| NodeId(node as u128);
            for _ in 0..seconds {
                self.now += SECOND;
                let now = self.now;
                let uptime_us = self.now + self.slept_us;
                for (clocks, error_us) in self.clocks.iter_mut().zip(&self.errors_us).take(self.running) {
                    let wall_us = (EPOCH + uptime_us).saturating_add_signed(*error_us);
                    clocks.on_reading(ClockReading { wall_us, uptime_us }, now);
                }
                for node in 0..self.running {
                    for other in (0..self.running).filter(|other| *other != node) {
                        let wall_ms = self.clocks[other].own_ms(now - self.delay_us);
                        self.clocks[node].on_pong(id(other), wall_ms, now - 2 * self.delay_us, now);
                    }
                    let neighbours = (0..self.clocks.len()).filter(|other| *other != node).map(id).collect();
                    self.clocks[node].update_median(&neighbours);
                }
            }
        }

        /// For each running node: the error of its time in whole minutes, and whether the clocks agree.
        fn times(&self) -> Vec<(i64, bool)> {
            let error = |clock: WallClock| (signed(clock.us) - signed(EPOCH + self.now + self.slept_us)) as f64 / 6e7;
            let readings = self.clocks.iter().take(self.running).map(|clocks| clocks.read(self.now));
            readings.map(|clock| (error(clock).round() as i64, clock.is_agreed)).collect()
        }
    }

    #[test]
    fn right_clocks_give_the_exact_time_also_when_most_nodes_are_down() {
        let nodes = Nodes::new(&[0; 5], 2);
        let exact = WallClock { is_confirmed: false, ..WallClock::certain(EPOCH + nodes.now) };
        assert_eq!(nodes.clocks[0].read(nodes.now), exact);
    }

    #[test]
    fn one_wrong_clock_among_three_changes_no_time_and_shows_as_skew() {
        for (at_start, later) in [(HOUR, HOUR), (-HOUR, -HOUR), (0, HOUR), (0, -HOUR), (HOUR, 0)] {
            let mut nodes = Nodes::new(&[0, 0, at_start], 3);
            nodes.errors_us[2] = later;
            for seconds in [1, 700] {
                nodes.run(seconds);
                assert_eq!(nodes.times(), [(0, true); 3]);
                assert!(nodes.clocks[2].skew_ms().abs_diff(later / 1000) < 4000);
                assert_eq!(nodes.clocks[0].skew_ms(), 0);
            }
        }
    }

    #[test]
    fn two_clocks_that_differ_do_not_agree_and_enclose_the_time() {
        for error_us in [HOUR, -HOUR] {
            let nodes = Nodes::new(&[0, error_us, 0], 2);
            let clock = nodes.clocks[0].read(nodes.now);
            assert!(!clock.is_agreed && (clock.us..=clock.late_us).contains(&(EPOCH + nodes.now)));
        }
    }

    #[test]
    fn a_jump_of_most_clocks_counts_only_when_it_has_lasted() {
        let mut nodes = Nodes::new(&[0; 3], 3);
        for _ in 0..2 {
            nodes.errors_us = vec![0, 2 * HOUR, 2 * HOUR];
            nodes.run(590);
            assert_eq!(nodes.times(), [(0, false); 3]);
            nodes.errors_us = vec![0; 3];
            nodes.run(1);
            assert_eq!(nodes.times(), [(0, true); 3]);
        }
        nodes.errors_us = vec![0, 2 * HOUR, 2 * HOUR];
        nodes.run(602);
        assert_eq!(nodes.times(), [(120, true); 3]);
        // The first node has kept the right time, so the others believe their correction at once.
        nodes.errors_us = vec![0; 3];
        nodes.run(1);
        assert_eq!(nodes.times(), [(0, true); 3]);
    }

    #[test]
    fn slow_pings_confirm_a_right_clock_and_do_not_correct_a_wrong_one() {
        let mut nodes = Nodes::new(&[0, 0, HOUR], 3);
        nodes.delay_us = 3 * SECOND;
        nodes.run(1);
        assert_eq!(nodes.times(), [(0, true), (0, true), (0, false)]);
        assert_eq!(nodes.clocks[0].read(nodes.now).us, EPOCH + nodes.now);
    }

    #[test]
    fn a_machine_that_has_slept_has_no_jump() {
        let mut nodes = Nodes::new(&[0; 3], 3);
        nodes.slept_us = 8 * HOUR as u64;
        nodes.running = 1;
        nodes.run(1);
        assert_eq!(nodes.times(), [(0, true)]);
    }
}
