//! Makes the backup that a `CreateBackup` has ordered: a base, with the changes up to the time of the call.
//!
//! A table without recovery gets a recovery window for this. Its first base is later than the call, and so is the
//! backup's time.

use std::ops::Range;

use dynamo_archiver::{Contents, LogSegmentName, Reach};
use dynamo_table_layer::archive::mailbox::OrderedBackup;
use dynamo_wire::v1::Record;

use super::{
    Archive,
    changes::{Changes, LastValues, ReplaySource},
    contents::UncertainPeriod,
    segments::SegmentReader,
    timestamp,
};
use crate::{
    Error, Summary,
    create::{Amendments, NewBackup},
    error::{Result, refuse},
    format::segment::{position_of, width},
};

/// As on AWS, a backup has no write from so long after its call.
const LATE_US: u64 = 60_000_000;
/// The changes that it holds in memory. It reads the log segments once for each so many.
pub(super) const MEMORY_BYTES: usize = 128 << 20;
const ADVICE: &str = "no backup was made; make another one";

/// An order whose time the archive has reached.
pub(super) struct ReadyOrder {
    pub id: String,
    /// The time of the call.
    ordered_us: u64,
    /// With one source.
    changes: Changes,
    /// The window's segments from its beginning to the backup's time.
    segments: Vec<LogSegmentName>,
}

impl ReadyOrder {
    /// `reach` is the result of [`Contents::reach_for`].
    pub fn new(contents: &Contents, order: &OrderedBackup, reach: &Reach<'_>) -> ReadyOrder {
        let ordered_us = order.created_ms * 1000;
        let mut changes = Changes::default();
        changes.add(contents, reach, ordered_us.max(reach.base.from_us));
        let segments = contents.segments_from(reach.window, reach.window.first_segment).to_vec();
        ReadyOrder { id: order.id.clone(), ordered_us, changes, segments }
    }

    /// The one table that is replayed.
    fn source(&self) -> &ReplaySource {
        &self.changes.sources[0]
    }
}

struct ReplayedChanges<'a> {
    archive: &'a Archive,
    ready: &'a ReadyOrder,
}

#[async_trait::async_trait]
impl Amendments for ReplayedChanges<'_> {
    async fn records(&self, partitions: Range<u32>) -> Result<Option<Vec<Record>>> {
        let mut pass = self.ready.changes.pass(self.archive, ADVICE);
        let mut last_values = LastValues::default();
        let width = width(self.ready.source().window.partitions);
        let is_in_partitions = |key: &[u8]| partitions.contains(&((position_of(key) / width) as u32));
        while !pass.is_complete() {
            pass.step(|_, change| {
                if is_in_partitions(&change.key.partition_key) {
                    last_values.add(change);
                }
            })
            .await?;
            if last_values.bytes > MEMORY_BYTES && partitions.len() > 1 {
                return Ok(None);
            }
        }
        Ok(Some(last_values.into_records()))
    }
}

impl Archive {
    /// The backup's `started` is the time of its state.
    pub(super) async fn make_ordered(&self, ready: &ReadyOrder) -> Result<Summary> {
        let ReplaySource { window, base, time_us } = ready.source();
        if let Some(uncertainty) = window.uncertainty_at(*time_us).map(UncertainPeriod::of) {
            refuse!(
                Incomplete,
                "the cluster's clocks were wrong or did not agree {uncertainty}, so the state at the call is unknown; \
                 correct them and try again, or use `dynamo backup create`"
            );
        }
        if self.has_changed_late(ready).await? {
            refuse!(
                Incomplete,
                "the archiver could read the table only by {:.0}, and it may have changed over a minute after the \
                 call; switch its recovery on with UpdateContinuousBackups, so that a backup has the state at its call",
                timestamp(*time_us)
            );
        }
        let time = timestamp(*time_us);
        let replayed = ReplayedChanges { archive: self, ready };
        self.inner.amend(&base.backup, window.table_id, NewBackup { id: &ready.id, started: time }, &replayed).await
    }

    /// Whether the table may have changed between a minute after the call and the backup's time.
    pub(super) async fn has_changed_late(&self, ready: &ReadyOrder) -> Result<bool> {
        let ReplaySource { window, time_us, .. } = ready.source();
        let limit_us = ready.ordered_us + LATE_US;
        if *time_us <= limit_us {
            return Ok(false);
        }
        // The logs have no change from before the window's first round.
        let first_round_us = ready.segments.iter().map(|name| name.first_us()).find(|us| *us > 0);
        if first_round_us.is_none_or(|us| us > limit_us) {
            return Ok(true);
        }
        let mut reader = SegmentReader::new(self, ready.segments.clone());
        while let Some((name, segment)) = reader.next().await? {
            let log_segment = segment.map_err(|corruption| self.inner.unusable(&name.object(), corruption, ADVICE))?;
            let of_window = log_segment.windows.iter().filter(|segment| segment.window.0 == window.id);
            let mut changes = of_window.flat_map(|segment| &segment.runs).flat_map(|run| &run.changes);
            if changes.any(|change| (limit_us..=*time_us).contains(&change.time_us)) {
                return Ok(true);
            }
            if log_segment.until_us >= *time_us {
                return Ok(false);
            }
        }
        Err(Error::Damaged(format!("a piece in {} is missing: {ADVICE}", self.inner.location)))
    }
}
