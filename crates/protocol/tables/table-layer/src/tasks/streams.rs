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
/// Records stay longer by up to the retention divided by this, so that many go in one write.
const SLACK_DIVISOR: u64 = 100;
/// Bytes of records that a task only reads count for this many times less in the rate of background work. Clients have
/// written them at full speed.
pub(super) const READ_DISCOUNT: usize = 8;

/// Finishes switching a stream on or off. The leader of the catalog's partition runs it for a table with a stream that
/// is not settled.
pub(super) struct Switch<S>(pub Arc<Table<S>>);

impl<S: TableSchema> Task<S> for Switch<S> {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(async {
            streams::settle(context.catalog, context.backend, self.0.clone()).await?;
            Ok(Step::default())
        })
    }
}

/// Closes and trims a stream's shards in one partition. It ends when it has changed the definition, and the next survey
/// begins a new one.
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

    async fn maintain(&mut self, context: &StepContext<'_, S>) -> Result<Step> {
        let table = self.table.clone();
        let rest = Step::rest(POLL_MS);
        let Some(stream) = table.definition.stream() else { return Ok(rest) };
        // With only this node's clock, records could go too early.
        let Some(now_ms) = context.backend.cluster_ms() else { return Ok(rest) };
        // Without the catalog, a closed shard would get no child.
        if !context.knows_catalog {
            return Ok(rest);
        }
        if set_back_ends(context, &table, stream).await? {
            return Ok(Step::default());
        }

        let must_pay =
            context.backend.stream_limits().may_drop_early() && context.backend.is_full(context.leadership.partition);
        // The open shards first, so that they do not wait for the deletion of old records.
        for shard in stream.shards.iter().rev() {
            let is_quiet = self.quiet_until_ms.get(&shard.id).is_some_and(|until_ms| now_ms < *until_ms);
            let has_nothing_to_do = is_quiet && shard.end.is_some() && !must_pay;
            if shard.partition != context.leadership.partition || has_nothing_to_do {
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
            if must_pay && let Some(step) = self.debt.count(context.backend, stream, shard, &state, now_ms).await? {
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
            // Wrong clocks may have dated a chunk after its shard's end.
            let time_ms = |chunk: &Chunk| shard.end.map_or(u64::MAX, |end| end.at_ms).min(chunk.time_us / 1000);
            oldest_ms = chunks.first().map_or(now_ms, |(_, chunk)| time_ms(chunk));
            let old_count = chunks.iter().take_while(|(_, chunk)| is_old(time_ms(chunk))).count();
            let old = &chunks[..old_count];
            if let Some((last, _)) = old.last() {
                let bytes = delete_chunks(backend, stream, shard, old).await?;
                let next = Next::Work(Progress { left: state.last.saturating_sub(*last), backlog: 0 });
                return Ok(Some(Step { bytes, next, ..Step::default() }));
            }
        } else if shard.end.is_some_and(|end| is_old(end.at_ms)) {
            shards::change(backend, stream.table(), shard, ShardAction::Remove).await?;
            let forget = |streams: &mut Vec<Stream>| {
                for stream in streams {
                    stream.shards.retain(|other| other.id != shard.id);
                }
            };
            context.catalog.change_streams(backend, &self.table, &forget).await?;
            return Ok(Some(Step::default()));
        }
        self.quiet_until_ms.insert(shard.id, oldest_ms.saturating_add(retention_ms + retention_ms / SLACK_DIVISOR));
        Ok(None)
    }
}

/// Corrects the ends that wrong clocks have dated far ahead. Their shards' records would stay until that time. Returns
/// whether there were any.
async fn set_back_ends<S: TableSchema>(
    context: &StepContext<'_, S>,
    table: &Table<S>,
    stream: &Stream,
) -> Result<bool> {
    let clock = context.backend.wall_clock();
    let is_ahead = |end: &ShardEnd| clock.is_far_behind(end.at_ms.saturating_mul(1000));
    if !stream.shards.iter().filter_map(|shard| shard.end.as_ref()).any(is_ahead) {
        return Ok(false);
    }
    let set_back = |streams: &mut Vec<Stream>| {
        for shard in streams.iter_mut().flat_map(|stream| &mut stream.shards) {
            if let Some(end) = &mut shard.end
                && is_ahead(end)
            {
                end.at_ms = clock.late_us / 1000;
            }
        }
    };
    context.catalog.change_streams(context.backend, table, &set_back).await?;
    Ok(true)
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
    let read_bytes: usize = chunks.iter().flat_map(|(_, chunk)| &chunk.records).map(Bytes::len).sum();
    Ok(chunks.len() * DELETION_BYTES + read_bytes / READ_DISCOUNT)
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

    // Shards are joined only if no closed one is left, and all are empty. The first shard's task does that.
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
        Box::pin(self.maintain(context))
    }
}

/// Deletes the ended streams whose retention is over. It reads them in passes. A stream with a shard on full disks goes
/// early, if the limits allow that.
#[derive(Default)]
pub(super) struct EndedStreams {
    /// The sort key after which the pass goes on. Empty between passes.
    after: Bytes,
    /// The next pass begins then, or as soon as a partition is full.
    quiet_until_ms: u64,
}

impl EndedStreams {
    async fn remove_one<S>(&mut self, context: &StepContext<'_, S>) -> Result<Step> {
        let backend = context.backend;
        let is_quiet = self.after.is_empty() && backend.now_ms() < self.quiet_until_ms;
        if is_quiet && !backend.partitions().iter().any(|partition| backend.is_full(partition.0)) {
            return Ok(Step::rest(POLL_MS));
        }

        let page = ended::page(backend, None, &self.after).await?;
        let (Some(now_ms), Some(last)) = (backend.cluster_ms(), page.last()) else {
            self.after = Bytes::new();
            self.quiet_until_ms = backend.now_ms() + backend.stream_limits().retention_ms / SLACK_DIVISOR;
            return Ok(Step::rest(POLL_MS));
        };
        // A removal writes to all partitions, so a step makes only one.
        let expired = page.iter().find(|ended| has_expired(backend, &ended.stream, now_ms));
        if let Some(expired) = expired {
            ended::remove(backend, expired).await?;
        }
        self.after = expired.unwrap_or(last).sort_key();
        Ok(Step { bytes: page.len() * DELETION_BYTES, next: Next::Work(Progress::default()), ..Step::default() })
    }
}

/// Whether all shards of an ended stream are past their retention.
fn has_expired(backend: &dyn Backend, stream: &Stream, now_ms: u64) -> bool {
    let limits = backend.stream_limits();
    let is_on_full_disks = stream.shards.iter().any(|shard| backend.is_full(shard.partition));
    let kept_ms = if is_on_full_disks { limits.retention_ms.min(limits.retention_min_ms) } else { limits.retention_ms };
    stream.shards.iter().all(|shard| shard.end.is_some_and(|end| end.at_ms.saturating_add(kept_ms) <= now_ms))
}

impl<S: TableSchema> Task<S> for EndedStreams {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(self.remove_one(context))
    }
}
