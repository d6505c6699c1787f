//! Drops the tombstones of one table in one partition, once all regions have their deletions.
//!
//! A table's last region may have no replicator. There this task also makes the rounds, by the region's own clock.

use dynamo_item::{
    Action, Key, PageSize, Response, TableId, log,
    region::{FENCE, Fence, RegionStep, Round, WriteTimestamp},
};
use futures_util::future::BoxFuture;

use super::task::{DELETION_BYTES, Next, Progress, Step, StepContext, Task};
use crate::{
    DatabaseError, TableSchema,
    backend::ResponseExt,
    error::Result,
    mailbox,
    regions::{Global, StoredLowWatermarks, records::Peer},
};

const PAGE: PageSize = PageSize { items: 256, bytes: 256 << 10 };
/// What reading a tombstone counts for in the rate of background work.
const READ_BYTES: usize = 256;
/// After a pass, the task rests this long for each of [`StepContext::units_on_node`].
const REST_PER_UNIT_MS: u64 = 50;
/// The shortest rest, unless tests have made tombstones live even shorter.
const REST_MIN_MS: u64 = 60_000;
const REST_MAX_MS: u64 = 60 * 60 * 1000;

pub(super) struct Tombstones {
    table: TableId,
    global: Global,
    /// A split table keeps all its tombstones. They tell a rejoin what this region has deleted.
    is_split: bool,
    /// Of the pass under way, or else of the last one.
    low_watermark_us: u64,
    /// The key after which the pass goes on. `None` between passes.
    after: Option<Key>,
    /// Whether the first pass has begun. Only that one begins at a random key.
    has_begun: bool,
    /// Whether the task has made its one [random seek](StepContext::random_seek).
    has_sought: bool,
    /// Whether the pass has left some out. A whole one follows at once.
    is_partial: bool,
    /// The tombstones that the pass has kept so far.
    kept: u64,
    /// See [`Task::units_kept`].
    units_kept: u64,
}

impl Tombstones {
    pub fn new(table: TableId, global: Global, is_split: bool) -> Self {
        Self {
            table,
            global,
            is_split,
            low_watermark_us: 0,
            after: None,
            has_begun: false,
            has_sought: false,
            is_partial: false,
            kept: 0,
            units_kept: 0,
        }
    }

    /// The time up to which tombstones may go.
    async fn low_watermark_us<S>(&self, context: &StepContext<'_, S>) -> Result<u64> {
        let record = context.request(self.table.fence(), Action::Get(FENCE)).await.item()?;
        let fence = record.map(log::decode::<Fence>).transpose()?.unwrap_or_default();
        if !self.global.is_alone() {
            // No further than the low watermarks that the other regions have stored (REGIONS.md, rule 9, "Old disks").
            let peers = mailbox::list::<Peer>(context.backend, "").await?;
            let peers = Vec::from_iter(peers.into_iter().map(|(peer, _)| peer));
            return Ok(fence.low_watermark_us.min(StoredLowWatermarks::tombstone_limit_us(&peers, &self.global)));
        }

        // No replicator makes this table's rounds. One is needed to begin a generation, or to drop tombstones.
        let generation = self.global.membership.generation();
        if fence.generation >= generation && (context.items == 0 || self.is_split) {
            return Ok(fence.low_watermark_us);
        }
        let low_watermark_us = if self.is_split { 0 } else { context.backend.closed_timestamp_us() };
        let round = RegionStep::Round(Round { generation, low_watermark_us, ..Round::default() });
        context.request(self.table, Action::Region(Box::new(round))).await?;
        Ok(low_watermark_us)
    }

    /// Begins a pass, unless it would find nothing to drop. Returns whether it has begun one.
    async fn begin_pass<S>(&mut self, context: &StepContext<'_, S>) -> Result<bool> {
        let low_watermark_us = self.low_watermark_us(context).await?;
        if low_watermark_us <= self.low_watermark_us && !self.is_partial {
            return Ok(false);
        }
        if !self.has_begun {
            self.has_begun = true;
            self.after = context.random_start();
        }
        self.is_partial = self.after.is_some();
        self.low_watermark_us = low_watermark_us;
        self.kept = 0;
        Ok(true)
    }

    async fn drop_some<S>(&mut self, context: &StepContext<'_, S>) -> Result<Step> {
        let rest_min_ms = context.backend.tombstone_ms().min(REST_MIN_MS);
        if self.after.is_none() && !self.begin_pass(context).await? {
            return Ok(Step::rest(rest_min_ms));
        }

        let tombstones = self.table.tombstones();
        let scan = Action::Scan { after: self.after.clone(), size: PAGE };
        let (records, is_last_page) = context.request(tombstones, scan).await.page()?;
        let seek_to =
            if is_last_page || self.has_sought { None } else { context.random_seek(tombstones, &records).await? };
        let read = records.len();
        let last_key = records.last().map(|(key, _)| key.clone());

        let mut old = Vec::new();
        for (key, record) in records {
            if log::decode::<WriteTimestamp>(record)?.kept_us <= self.low_watermark_us {
                old.push(key);
            }
        }
        let dropped = old.len();
        let forget = Action::Region(Box::new(RegionStep::Forget(old)));
        if dropped > 0 && context.request(self.table, forget).await? != Response::Forgotten {
            return Err(DatabaseError::StrangeResponse);
        }

        self.after = if is_last_page { None } else { last_key };
        self.kept += (read - dropped) as u64;
        if seek_to.is_some() {
            self.has_sought = true;
            self.is_partial = true;
            self.after = seek_to;
        }
        let next = if self.after.is_some() || self.is_partial {
            Next::Work(Progress { left: context.items.saturating_sub(self.kept), backlog: 0 })
        } else {
            self.units_kept = self.kept;
            Next::Rest((context.units_on_node.max(self.kept) * REST_PER_UNIT_MS).clamp(rest_min_ms, REST_MAX_MS))
        };
        Ok(Step { bytes: read * READ_BYTES + dropped * DELETION_BYTES, next, ..Step::default() })
    }
}

impl<S: TableSchema> Task<S> for Tombstones {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(self.drop_some(context))
    }

    fn units_kept(&self) -> u64 {
        self.units_kept
    }
}
