//! A hybrid logical clock. It orders concurrent writes in last-write-wins buckets (§6), and has no other use.

/// 48 bits of milliseconds since the Unix epoch, then 16 bits that count within one millisecond. 0 means never written.
///
/// ```
/// use dynamo_version::Timestamp;
///
/// let first = Timestamp::after(1_000, Timestamp::default());
/// assert_eq!(first.wall_ms(), 1_000);
/// // Another node's clock is behind. What it writes over the first still gets a later timestamp.
/// let second = Timestamp::after(900, first);
/// assert!(second > first);
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Timestamp(pub u64);

const LOGICAL_BITS: u32 = 16;
const MS_MAX: u64 = (1 << 48) - 1;

impl Timestamp {
    /// The first moment of a wall-clock millisecond (since the Unix epoch), or the moment right after `watermark` if
    /// that is later. So a version never has an earlier timestamp than what it replaces, whatever the clocks say. A
    /// watermark that is the last possible moment stays as it is.
    pub fn after(wall_ms: u64, watermark: Timestamp) -> Timestamp {
        let wall = Timestamp(wall_ms.min(MS_MAX) << LOGICAL_BITS);
        if wall > watermark { wall } else { Timestamp(watermark.0.saturating_add(1)) }
    }

    /// Milliseconds since the Unix epoch, less than 2^48. They may run ahead of the clock, by one for each 65,536
    /// versions that were written within one millisecond.
    pub fn wall_ms(self) -> u64 {
        self.0 >> LOGICAL_BITS
    }
}
