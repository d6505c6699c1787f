//! A *flow*: what one link has sent of one table, under one generation.

use dynamo_item::Key;

/// A time on the replicator's clock. It is negative if it lies before the replicator's start.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Since(i64);

impl Since {
    pub fn age(age_ms: u64, now_ms: u64) -> Self {
        Self(now_ms.cast_signed().saturating_sub_unsigned(age_ms))
    }

    pub fn age_ms(self, now_ms: u64) -> u64 {
        now_ms.saturating_sub_signed(self.0)
    }
}

/// A report for the low watermark, which waits until the link has sent the entries from before it (rule 3).
pub(super) struct PendingReport {
    pub closed_us: u64,
    /// One for each partition.
    pub positions: Vec<u64>,
    /// Whether these are behind all writes that have to arrive before this region leaves.
    pub is_sealed: bool,
}

/// A log has each write up to this position that was acknowledged before this time of the other region (rule 8).
#[derive(Clone, Copy)]
pub(super) struct LogEnd {
    pub position: u64,
    pub us: u64,
}

#[derive(Default)]
pub(super) struct Flow {
    pub link: u64,
    pub parts: Vec<Sent>,
    /// Whether the other region has this generation.
    pub is_agreed: bool,
    /// Whether it has told the low watermarks that it remembers.
    pub has_replied: bool,
    /// Whether it has a separate table.
    pub is_split: bool,
    /// Whether a log has lost entries that it needs.
    pub is_broken: bool,
    /// The same for its predecessor.
    pub was_broken: bool,
    /// Why the other region has refused the last heartbeat, and why the last sending has failed.
    pub refusal: Option<String>,
    pub problem: Option<String>,
    pub retry_ms: u64,
    pub copied_items: u64,
    pub checking: Option<u64>,
    /// The closed timestamp that the other region held before this replicator made any.
    pub held_us: Option<u64>,
    /// The highest [`Progress::heartbeats`] that the other region has shown.
    pub heartbeats: u64,
    /// The entries from before this flow have waited no longer than this, by the last report of its predecessor.
    pub inherited: Option<Since>,
    pub pending: Option<PendingReport>,
    pub delivered_us: u64,
    pub is_drained: bool,
    /// Whether its last reply has shown that it has the table, and knows that this region is leaving.
    pub confirms_leaving: bool,
    /// Whether the other region knows that this one has left.
    pub is_released: bool,
}

/// What the other region has of one partition.
#[derive(Clone, Default)]
pub(super) struct Sent {
    pub position: u64,
    /// Since when the next entry has waited.
    pub since: Option<Since>,
    /// The oldest end that it has not reached, and the time of the last one that it has.
    pub next_end: Option<LogEnd>,
    pub complete_us: Option<u64>,
    pub copy: CopyState,
    /// The cursor, as it was last seen.
    pub stored: (u64, bool),
}

#[derive(Clone, PartialEq, Eq)]
pub(super) enum CopyState {
    /// The next page has tombstones or items, behind this key.
    Due(bool, Option<Key>),
    Running,
    Done,
}

impl Default for CopyState {
    fn default() -> Self {
        CopyState::Due(false, None)
    }
}

impl Flow {
    /// Whether sending may succeed.
    pub fn is_ready(&self, now_ms: u64) -> bool {
        self.is_agreed && !self.is_broken && self.retry_ms <= now_ms
    }

    /// The other region has all writes up to this time of its own clock.
    pub fn complete_us(&self) -> Option<u64> {
        self.parts.iter().map(|sent| sent.complete_us).min().flatten().filter(|_| self.has_copied() && !self.is_broken)
    }

    /// Whether its copy has still to make up for entries that a log has dropped.
    pub fn replaces_dropped(&self) -> bool {
        self.was_broken && !self.has_copied()
    }

    pub fn copied_percent(&self) -> u8 {
        (100 * self.parts.iter().filter(|sent| sent.copy == CopyState::Done).count() / self.parts.len()) as u8
    }

    pub fn has_copied(&self) -> bool {
        self.parts.iter().all(|sent| sent.copy == CopyState::Done)
    }
}
