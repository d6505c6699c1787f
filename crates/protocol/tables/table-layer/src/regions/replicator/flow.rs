//! A *flow*: what one link has sent of one table, under one generation.

use dynamo_item::{Key, TableId};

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

/// A report for the low watermark, which waits until the link has sent the entries from before it (REGIONS.md, rule 3,
/// "Tombstones").
pub(super) struct PendingReport {
    pub closed_us: u64,
    /// The position that the link must reach in each partition's log.
    pub positions: Vec<u64>,
    /// Whether these are after all writes that have to arrive before this region leaves.
    pub is_sealed: bool,
}

/// A log has each write up to this position that was acknowledged before this time of the other region (REGIONS.md,
/// rule 8, "Watermarks").
#[derive(Clone, Copy)]
pub(super) struct LogEnd {
    pub position: u64,
    pub us: u64,
}

/// One link's progress with one table.
pub(super) struct Flow {
    /// The link's cursor in the table's logs.
    pub link: TableId,
    pub partitions: Vec<PartitionFlow>,
    /// Whether the other region has this generation.
    pub is_agreed: bool,
    /// Whether the other region has replied with the low watermarks that it remembers.
    pub has_replied: bool,
    /// Whether the other region has a separate table of this name.
    pub is_split: bool,
    /// Whether a log has lost entries that the link needs.
    pub is_broken: bool,
    /// The same for the flow before this one.
    pub was_broken: bool,
    /// Why the other region has refused the last heartbeat.
    pub refusal: Option<String>,
    /// Why the last sending has failed.
    pub problem: Option<String>,
    /// The flow sends nothing before this time.
    pub retry_ms: u64,
    /// The items and tombstones that its copy has sent.
    pub copied_items: u64,
    /// The items that the comparison under way has read.
    pub checking: Option<u64>,
    /// The closed timestamp that the other region held before this replicator made any.
    pub held_us: Option<u64>,
    /// The highest [count of heartbeats](crate::regions::records::Progress::heartbeats) that the other region has
    /// shown.
    pub heartbeats: u64,
    /// The entries from before this flow have waited no longer than this, by the last report of its predecessor.
    pub inherited: Option<Since>,
    pub pending: Option<PendingReport>,
    /// The link's last report: the other region has the copy, and all writes up to this time.
    pub delivered_us: u64,
    /// Whether that report covers all writes that have to arrive before this region leaves.
    pub is_drained: bool,
    /// Whether its last reply has shown that it has the table, and knows that this region is leaving.
    pub confirms_leaving: bool,
    /// Whether the other region knows that this one has left.
    pub is_released: bool,
}

/// What the other region has of one partition.
#[derive(Clone, Default)]
pub(super) struct PartitionFlow {
    /// It has the log's entries up to here.
    pub position: u64,
    /// Since when the next entry has waited.
    pub since: Option<Since>,
    /// The oldest end of the log that the link has not reached.
    pub next_end: Option<LogEnd>,
    /// The time of the last end that it has reached.
    pub complete_us: Option<u64>,
    pub copy: CopyState,
    /// The cursor's position, as the last round has found it.
    pub stored_position: u64,
    /// Whether the cursor said then that the copy is done.
    pub is_copy_stored: bool,
}

impl PartitionFlow {
    pub fn is_copied(&self) -> bool {
        self.copy == CopyState::Done
    }

    /// Whether a round would change the stored cursor.
    pub fn has_moved(&self) -> bool {
        self.stored_position != self.position || self.is_copy_stored != self.is_copied()
    }
}

/// How far the copy of one partition is.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum CopyState {
    /// This page is next.
    Due(CopyPage),
    /// A copier is sending a page.
    Running,
    Done,
}

/// Where a page of a copy begins. A partition's items come first, and then its tombstones.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct CopyPage {
    pub of_tombstones: bool,
    pub after: Option<Key>,
}

impl Default for CopyState {
    fn default() -> Self {
        CopyState::Due(CopyPage::default())
    }
}

impl Flow {
    /// A flow that has sent nothing.
    pub fn new(link: TableId, partitions: u32) -> Self {
        Flow {
            link,
            partitions: vec![PartitionFlow::default(); partitions as usize],
            is_agreed: false,
            has_replied: false,
            is_split: false,
            is_broken: false,
            was_broken: false,
            refusal: None,
            problem: None,
            retry_ms: 0,
            copied_items: 0,
            checking: None,
            held_us: None,
            heartbeats: 0,
            inherited: None,
            pending: None,
            delivered_us: 0,
            is_drained: false,
            confirms_leaving: false,
            is_released: false,
        }
    }

    /// Whether sending may succeed.
    pub fn is_ready(&self, now_ms: u64) -> bool {
        self.is_agreed && !self.is_broken && self.retry_ms <= now_ms
    }

    /// The other region has all writes up to this time of its own clock.
    pub fn complete_us(&self) -> Option<u64> {
        if !self.has_copied() || self.is_broken {
            return None;
        }
        // `None` is the lowest, so one partition without a time is enough for none.
        self.partitions.iter().map(|partition| partition.complete_us).min().flatten()
    }

    /// Whether its copy has still to make up for entries that a log has dropped.
    pub fn replaces_dropped(&self) -> bool {
        self.was_broken && !self.has_copied()
    }

    pub fn copied_percent(&self) -> u8 {
        let copied = self.partitions.iter().filter(|partition| partition.is_copied()).count();
        (100 * copied / self.partitions.len()) as u8
    }

    pub fn has_copied(&self) -> bool {
        self.partitions.iter().all(PartitionFlow::is_copied)
    }
}
