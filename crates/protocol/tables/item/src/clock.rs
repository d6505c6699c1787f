//! A node's reading of the cluster's time. docs/operating/FAILURES.md#wrong-clocks says what holds with wrong clocks.

/// Clocks that differ by no more than this agree.
pub const AGREE_US: u64 = 2_000_000;
/// A stored time that is further ahead of clocks that agree is set back. A nearer one waits for them.
pub const AHEAD_US: u64 = 60_000_000;

/// The time since 1970 by the median of the clocks that a node knows.
///
/// An even number of clocks has two medians. Date a thing that will be deleted for its age by `late_us`, and find its
/// age by `us`. Then one wrong clock deletes nothing, even among two.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WallClock {
    /// The earlier median.
    pub us: u64,
    /// The later one.
    pub late_us: u64,
    /// Whether the node knows the clocks of most of its neighbours.
    pub is_confirmed: bool,
    /// Whether most of those that it knows agree with `us`, and have not jumped.
    pub is_agreed: bool,
}

impl WallClock {
    /// A time on which all clocks agree.
    pub fn certain(us: u64) -> Self {
        Self { us, late_us: us, is_confirmed: true, is_agreed: true }
    }

    /// Whether this time is trustworthy for a change that happens now: the clocks agree, and it is not ahead of them.
    pub fn vouches_for(self, time_us: u64) -> bool {
        self.is_agreed && time_us <= self.us.saturating_add(AGREE_US)
    }

    /// Whether this clock is far behind a stored time. That time is certainly in the future, and too far to wait for.
    pub fn is_far_behind(self, time_us: u64) -> bool {
        self.is_confirmed && self.is_agreed && time_us > self.late_us.saturating_add(AHEAD_US)
    }
}
