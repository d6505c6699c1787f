//! The three tasks of streams: one finishes switching a stream on or off, one looks after its shards in a partition,
//! and one deletes streams that have ended.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_item::{
    PageSize,
    stream::{Chunk, ShardAction, ShardState},
};
use futures_util::future::BoxFuture;

use super::{
    stream_debt::Debt,
    task::{DELETION_BYTES, Next, Progress, Step, StepContext, Task},
};
use crate::{
    Backend, TableSchema,
    definition::Table,
    error::Result,
    streams::{self, Shard, ShardEnd, Stream, ended, shards},
};

/// How often an open shard's age and size are checked.
const POLL_MS: u64 = 2000;
pub(super) const TRIM_PAGE: PageSize = PageSize { items: 256, bytes: 4 << 20 };
/// Records stay longer by up to this part of their time, so that many go in one write.
const SLACK: u64 = 100;

/// The leader of the catalog's partition runs it for a table with a stream that is not settled.
pub(super) struct Switch<S>(pub Arc<Table<S>>);

impl<S: TableSchema> Task<S> for Switch<S> {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async {
            streams::settle(context.catalog, context.backend, self.0.clone()).await.map(|_| Step::default())
        })
    }
}

/// It ends when it has changed the definition. The next survey begins a new one.
pub(super) struct Shards<S> {
    table: Arc<Table<S>>,
    /// For each shard: the time before which it has nothing to delete.
    quiet_until_ms: BTreeMap<u64, u64>,
    debt: Debt,
}

impl<S: TableSchema> Shards<S> {
    pub fn new(table: Arc<Table<S>>) -> Self {
        Shards { table, quiet_until_ms: BTreeMap::new(), debt: Debt::default() }
    }

    async fn look(&mut self, context: &StepContext<'_, S>) -> Result<Step> {
        let table = self.table.clone();
        let rest = Step { next: Next::Rest(POLL_MS), ..Step::default() };
        // Without the catalog a closed shard would get no child. By one wrong clock, records would go too early.
        let now_ms = context.backend.cluster_ms().filter(|_| context.knows_catalog);
        let (Some(stream), Some(now_ms)) = (table.definition.stream(), now_ms) else { return Ok(rest) };
        let clock = context.backend.wall_clock();
        let is_ahead = |end: &ShardEnd| clock.is_far_behind(end.at_ms.saturating_mul(1000));
        if stream.shards.iter().filter_map(|shard| shard.end.as_ref()).any(is_ahead) {
            // Wrong clocks have closed it. Its records would stay until that time.
            let set_back = |streams: &mut Vec<Stream>| {
                let ends =
                    streams.iter_mut().flat_map(|stream| &mut stream.shards).filter_map(|shard| shard.end.as_mut());
                ends.filter(|end| is_ahead(end)).for_each(|end| end.at_ms = clock.late_us / 1000);
            };
            context.catalog.change_streams(context.backend, &table, &set_back).await?;
            return Ok(Step::default());
        }
        let must_pay =
            context.backend.stream_limits().may_drop_early() && context.backend.is_full(context.leadership.partition);
        // The open shards first, so that they do not wait for the deletion of old records.
        for shard in stream.shards.iter().rev() {
            let is_quiet = self.quiet_until_ms.get(&shard.id).is_some_and(|until_ms| now_ms < *until_ms);
            if shard.partition != context.leadership.partition || is_quiet && shard.end.is_some() && !must_pay {
                continue;
            }
            let state = shards::state(context.backend, stream, shard).await?.unwrap_or_default();
            if let Some(parents) = due_to_close(context, stream, shard, &state, now_ms).await? {
                shards::roll_over(context.catalog, context.backend, &table, stream, &parents).await?;
                return Ok(Step::default());
            }
            if !is_quiet && let Some(step) = self.trim(context, stream, shard, &state, now_ms).await? {
                return Ok(step);
            }
            if must_pay && let Some(step) = self.debt.count(context.backend, (stream, shard, &state), now_ms).await? {
                return Ok(step);
            }
        }
        Ok(self.debt.pay(context.backend, stream, now_ms).await?.unwrap_or(rest))
    }

    /// Deletes a page of old records, or the shard itself. `None` if nothing is old enough.
    async fn trim(
        &mut self,
        context: &StepContext<'_, S>,
        stream: &Stream,
        shard: &Shard,
        state: &ShardState,
        now_ms: u64,
    ) -> Result<Option<Step>> {
        let backend = context.backend;
        let retention_ms = context.backend.stream_limits().retention_ms;
        let is_old = |ms: u64| ms.saturating_add(retention_ms) <= now_ms;
        let mut oldest_ms = shard.end.map_or(now_ms, |end| end.at_ms);
        if state.trimmed < state.last {
            let chunks = shards::chunks(backend, stream, shard, state.trimmed + 1, TRIM_PAGE).await?;
            // Wrong clocks may have dated a chunk behind its shard's end.
            let time_ms = |chunk: &Chunk| shard.end.map_or(u64::MAX, |end| end.at_ms).min(chunk.time_us / 1000);
            oldest_ms = chunks.first().map_or(now_ms, |(_, chunk)| time_ms(chunk));
            let old = &chunks[..chunks.iter().take_while(|(_, chunk)| is_old(time_ms(chunk))).count()];
            if let Some((last, _)) = old.last() {
                let bytes = delete_chunks(backend, stream, shard, old).await?;
                let next = Next::Work(Progress { left: state.last.saturating_sub(*last), backlog: 0 });
                return Ok(Some(Step { bytes, next, ..Step::default() }));
            }
        } else if shard.end.is_some_and(|end| is_old(end.at_ms)) {
            shards::change(backend, stream.table(), shard, ShardAction::Remove).await?;
            let forget = |streams: &mut Vec<Stream>| {
                streams.iter_mut().for_each(|stream| stream.shards.retain(|other| other.id != shard.id));
            };
            context.catalog.change_streams(backend, &self.table, &forget).await?;
            return Ok(Some(Step::default()));
        }
        self.quiet_until_ms.insert(shard.id, oldest_ms.saturating_add(retention_ms + retention_ms / SLACK));
        Ok(None)
    }
}

/// Deletes a shard's oldest chunks. Returns what that counts for in the rate of background work.
pub(super) async fn delete_chunks(
    backend: &dyn Backend,
    stream: &Stream,
    shard: &Shard,
    chunks: &[(u64, Chunk)],
) -> Result<usize> {
    let trim = ShardAction::Trim(chunks.iter().map(|(last, _)| *last).collect());
    shards::change(backend, stream.table(), shard, trim).await?;
    // Clients have written these at full speed, so their reading counts only in part.
    let read: usize = chunks.iter().flat_map(|(_, chunk)| &chunk.records).map(Bytes::len).sum();
    Ok(chunks.len() * DELETION_BYTES + read / 8)
}

/// The shards to close now because of this one: itself, or all of a stream that has no records left.
async fn due_to_close<'a, S: TableSchema>(
    context: &StepContext<'_, S>,
    stream: &'a Stream,
    shard: &'a Shard,
    state: &ShardState,
    now_ms: u64,
) -> Result<Option<Vec<&'a Shard>>> {
    let limits = context.backend.stream_limits();
    let is_old = state.last > 0 && now_ms >= shard.name.created_ms.saturating_add(limits.shard_ms);
    // The times in a shard never fall, so only a child can have right ones again.
    let is_ahead = context.backend.wall_clock().is_far_behind(state.time_us);
    if shard.end.is_none() && (state.is_closed || is_old || is_ahead || state.bytes >= limits.shard_bytes) {
        return Ok(Some(vec![shard]));
    }
    let open = Vec::from_iter(stream.open_shards());
    if open.len() < 2 || open.len() < stream.shards.len() || shard.sources.start > 0 {
        return Ok(None);
    }
    for other in &open {
        if shards::state(context.backend, stream, other).await?.is_none_or(|state| state.last > 0 || state.is_closed) {
            return Ok(None);
        }
    }
    Ok(Some(open))
}

impl<S: TableSchema> Task<S> for Shards<S> {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(self.look(context))
    }
}

/// Reads the ended streams in passes. A stream with a shard on full disks goes early, if the limits allow that.
#[derive(Default)]
pub(super) struct EndedStreams {
    after: Bytes,
    /// The next pass begins then, or as soon as a partition is full.
    quiet_until_ms: u64,
}

impl<S: TableSchema> Task<S> for EndedStreams {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async {
            let backend = context.backend;
            let limits = context.backend.stream_limits();
            let rest = Step { next: Next::Rest(POLL_MS), ..Step::default() };
            let is_quiet = self.after.is_empty() && backend.now_ms() < self.quiet_until_ms;
            if is_quiet && !backend.partitions().iter().any(|partition| backend.is_full(partition.0)) {
                return Ok(rest);
            }
            let page = ended::page(backend, None, &self.after).await?;
            let (Some(now_ms), Some(last)) = (backend.cluster_ms(), page.last()) else {
                self.after = Bytes::new();
                self.quiet_until_ms = backend.now_ms() + limits.retention_ms / SLACK;
                return Ok(rest);
            };
            let is_old = |shards: &[Shard]| {
                let is_full = shards.iter().any(|shard| backend.is_full(shard.partition));
                let kept_ms = limits.retention_ms.min(if is_full { limits.retention_min_ms } else { u64::MAX });
                shards.iter().all(|shard| shard.end.is_some_and(|end| end.at_ms.saturating_add(kept_ms) <= now_ms))
            };
            let old = page.iter().find(|ended| is_old(&ended.stream.shards));
            if let Some(old) = old {
                ended::remove(backend, old).await?;
            }
            self.after = old.unwrap_or(last).sort_key();
            Ok(Step { bytes: page.len() * DELETION_BYTES, next: Next::Work(Progress::default()), ..Step::default() })
        })
    }
}
