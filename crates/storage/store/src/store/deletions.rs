//! Tells when deletions have paused. A compaction in the middle of them would copy what is about to go.

use std::time::{Duration, Instant};

/// Deletions go on while they free this much within a delay.
const DELETING_BYTES: u64 = 1 << 20;
/// An urgent compaction waits only for so many delays.
pub(super) const DELAYS_MAX: u32 = 60;

/// How much a store needs a compaction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    None,
    Worthwhile,
    /// Space is short, or most of the data is gone.
    Urgent,
}

pub(super) struct Deletions {
    delay: Duration,
    /// When deletions last freed [`DELETING_BYTES`].
    freed_at: Instant,
    /// The bytes that were deleted by then.
    deleted: u64,
    /// Since when a compaction has been needed without a break.
    needed_since: Option<Instant>,
}

impl Deletions {
    pub fn new(delay: Duration, now: Instant) -> Deletions {
        Deletions { delay, freed_at: now, deleted: 0, needed_since: None }
    }

    /// Takes the bytes that are deleted now, and returns whether a compaction should begin.
    pub fn allow_compaction(&mut self, need: Need, deleted: u64, now: Instant) -> bool {
        if deleted >= self.deleted + DELETING_BYTES {
            self.freed_at = now;
            self.deleted = deleted;
        }
        self.deleted = self.deleted.min(deleted);
        if need == Need::None {
            self.needed_since = None;
            return false;
        }

        let needed_since = *self.needed_since.get_or_insert(now);
        let have_paused = now - self.freed_at >= self.delay;
        let is_overdue = need == Need::Urgent && now - needed_since >= self.delay * DELAYS_MAX;
        have_paused || is_overdue
    }

    pub fn on_compacted(&mut self) {
        self.needed_since = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_urgent_compaction_begins_within_an_hour_of_deletions() {
        let began = Instant::now();
        for (need, second) in [(Need::None, None), (Need::Worthwhile, Some(3605)), (Need::Urgent, Some(300))] {
            let mut deletions = Deletions::new(Duration::from_secs(5), began);
            let is_allowed = |&second: &u64| {
                deletions.allow_compaction(need, second.min(3600) << 20, began + Duration::from_secs(second))
            };
            assert_eq!((0..4000).find(is_allowed), second);
        }
    }
}
