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
const REST_MAX_MS: u64 = 60 * 60 * 1000;

pub(super) struct Tombstones {
    table: TableId,
    global: Global,
    /// A split table keeps all its tombstones. They tell a rejoin what this region has deleted.
    is_split: bool,
    /// Of the pass under way, or else of the last one.
    low_watermark_us: u64,
    after: Option<Key>,
    has_begun: bool,
    has_sought: bool,
    /// Whether the pass has left some out. A whole one follows at once.
    is_partial: bool,
    kept: u64,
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

    async fn low_watermark_us<S>(&self, context: &StepContext<'_, S>) -> Result<u64> {
        let record = context.request(self.table.fence(), Action::Get(FENCE)).await.item()?;
        let fence = record.map(log::decode::<Fence>).transpose()?.unwrap_or_default();
        if !self.global.is_alone() {
            let peers =
                Vec::from_iter(mailbox::list::<Peer>(context.backend, "").await?.into_iter().map(|(peer, _)| peer));
            return Ok(fence.low_watermark_us.min(StoredLowWatermarks::tombstone_limit_us(&peers, &self.global)));
        }
        let generation = self.global.membership.generation();
        if fence.generation >= generation && (context.items == 0 || self.is_split) {
            return Ok(fence.low_watermark_us);
        }
        let low_watermark_us = if self.is_split { 0 } else { context.backend.closed_timestamp_us() };
        let round = RegionStep::Round(Round { generation, low_watermark_us, ..Round::default() });
        context.request(self.table, Action::Region(Box::new(round))).await?;
        Ok(low_watermark_us)
    }

    async fn drop_some<S>(&mut self, context: &StepContext<'_, S>) -> Result<Step> {
        let least_ms = context.backend.tombstone_ms().min(60_000);
        if self.after.is_none() {
            let low_watermark_us = self.low_watermark_us(context).await?;
            let rest = Step { next: Next::Rest(least_ms), ..Step::default() };
            if low_watermark_us <= self.low_watermark_us && !self.is_partial {
                return Ok(rest);
            }
            if !std::mem::replace(&mut self.has_begun, true) {
                self.after = context.first_place();
            }
            self.is_partial = self.after.is_some();
            self.low_watermark_us = low_watermark_us;
            self.kept = 0;
        }
        let scan = Action::Scan { after: self.after.clone(), size: PAGE };
        let (records, end) = context.request(self.table.tombstones(), scan).await.page()?;
        let random_seek =
            if end || self.has_sought { None } else { context.random_seek(self.table.tombstones(), &records).await? };
        let read = records.len();
        let last = records.last().map(|(key, _)| key.clone());
        let mut old = Vec::new();
        for (key, record) in records {
            old.extend((log::decode::<WriteTimestamp>(record)?.kept_us <= self.low_watermark_us).then_some(key));
        }
        let dropped = old.len();
        let forget = Action::Region(Box::new(RegionStep::Forget(old)));
        if dropped > 0 && context.request(self.table, forget).await? != Response::Forgotten {
            return Err(DatabaseError::StrangeResponse);
        }
        self.after = last.filter(|_| !end);
        self.kept = self.kept + (read - dropped) as u64;
        if random_seek.is_some() {
            self.has_sought = true;
            self.is_partial = true;
            self.after = random_seek;
        }
        let next = if self.after.is_some() || self.is_partial {
            Next::Work(Progress { left: context.items.saturating_sub(self.kept), backlog: 0 })
        } else {
            self.units_kept = self.kept;
            Next::Rest((context.units_on_node.max(self.kept) * REST_PER_UNIT_MS).clamp(least_ms, REST_MAX_MS))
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
