//! Whether a table's partitions are recent enough to send (REGIONS.md, rule 9, "Old disks").
//!
//! A partition's highest low watermark never falls, unless its disks go back. A low watermark lies a day back, so a
//! partition has the deletions of about a day after its low watermark. The other regions keep the tombstones above the
//! low watermark that this region has reported. So a partition whose low watermark is only a little below that report
//! misses no deletion for good.

use crate::regions::calls::AgeRule;

/// The highest low watermarks of one table's partitions.
pub(super) struct DiskAge {
    pub rule: AgeRule,
    /// `None` until the partition has answered.
    low_watermarks_us: Vec<Option<u64>>,
    /// Whether a partition has proven to be too old.
    pub is_too_old: bool,
}

impl DiskAge {
    pub fn new(rule: AgeRule, partitions: u32) -> Self {
        Self { rule, low_watermarks_us: vec![None; partitions as usize], is_too_old: false }
    }

    /// Takes the low watermark that a round has found, and the one that it has left. `reported_us` is from before the
    /// round. A later report could come from a second replicator, whose rounds have overtaken this one.
    pub fn on_round(&mut self, partition: u16, found_us: u64, left_us: u64, reported_us: u64) {
        assert!(left_us >= found_us, "a round never lowers a low watermark");
        self.is_too_old |= !self.is_recent(partition, found_us, reported_us);
        self.low_watermarks_us[usize::from(partition)] = Some(left_us);
    }

    /// Whether a partition with this low watermark has all deletions whose tombstones the other regions may have
    /// dropped.
    fn is_recent(&self, partition: u16, low_watermark_us: u64, reported_us: u64) -> bool {
        let rule = self.rule;
        match low_watermark_us {
            // The definition is there, so this partition was not emptied. It is from before the table's first low
            // watermark.
            0 if partition == rule.catalog_partition => rule.created_us >= reported_us,
            // An emptied partition has no low watermark, and no items that it could bring back.
            0 => true,
            _ => low_watermark_us.saturating_add(rule.margin_us) >= reported_us,
        }
    }

    /// Whether the partition's last round is enough for this report.
    pub fn has_shown(&self, partition: u16, reported_us: u64) -> bool {
        self.low_watermarks_us[usize::from(partition)].is_some_and(|us| self.is_recent(partition, us, reported_us))
    }

    /// Whether the partition has shown that its disks are recent. So must the partition with the table's definition.
    pub fn may_send(&self, partition: u16, reported_us: u64) -> bool {
        let is_catalog_recent = self.has_shown(self.rule.catalog_partition, reported_us);
        !self.is_too_old && is_catalog_recent && self.has_shown(partition, reported_us)
    }

    /// A new low watermark must neither hide old disks, nor make an emptied partition look old.
    pub fn may_raise(&self, partition: u16, low_watermark_us: u64, reported_us: u64) -> bool {
        let raised_us = self.low_watermarks_us[usize::from(partition)].unwrap_or(0).max(low_watermark_us);
        self.may_send(partition, reported_us) && self.is_recent(partition, raised_us, reported_us)
    }

    /// The low watermark that all partitions have stored, and that this region can report. 0 until all have answered.
    pub fn stored_us(&self) -> u64 {
        self.low_watermarks_us.iter().copied().min().flatten().unwrap_or(0)
    }
}
