//! Lets deletions free a full disk although a stream copies each deleted item, if an administrator has allowed that.
//!
//! While a shard's partition is full, the stream owes twice the size of the images that recent deletions have put into
//! that shard. It pays with its oldest records on full disks. A full disk alone costs no record.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_item::stream::{Event, Record, ShardState};

use super::{
    streams::{READ_DISCOUNT, TRIM_PAGE, delete_chunks},
    task::{Next, Progress, Step, TaskBackend},
};
use crate::{
    error::Result,
    streams::{Shard, Stream, shards},
};

/// Deletions count for this long. Those before the disk was full count too, because they may have filled it.
const RECENT_MS: u64 = 10 * 60 * 1000;
/// A stream owes this many times the size of a deletion's images, so that the deletion frees space on balance.
const DEBT_FACTOR: usize = 2;

/// What a stream owes for its shards in one partition. A new task counts the recent deletions again.
#[derive(Default)]
pub(super) struct Debt {
    /// For each shard: the position up to which its deletions are counted.
    counted: BTreeMap<u64, u64>,
    /// What is still owed.
    bytes: usize,
}

impl Debt {
    /// Counts the deletions in the next page of a shard. `None` if all are counted.
    pub async fn count(
        &mut self,
        backend: &dyn TaskBackend,
        stream: &Stream,
        shard: &Shard,
        state: &ShardState,
        now_ms: u64,
    ) -> Result<Option<Step>> {
        let counted = self.counted.entry(shard.id).or_default();
        let since_us = now_ms.saturating_sub(RECENT_MS) * 1000;
        if *counted >= state.last || state.time_us < since_us {
            return Ok(None);
        }
        let after = shards::position_before(backend, stream, shard, state, since_us).await?.max(*counted);
        let page = shards::records(backend, stream, shard, after + 1..state.last + 1, TRIM_PAGE).await?;
        let records = page.unwrap_or_default();
        *counted = after + records.len() as u64;

        let size = |record: &Record| record.old.iter().chain(&record.new).map(Bytes::len).sum::<usize>();
        let deletions = records.iter().filter(|record| matches!(record.event, Event::Remove | Event::Expire));
        self.bytes += DEBT_FACTOR * deletions.map(size).sum::<usize>();
        let next = Next::Work(Progress { left: state.last - *counted, backlog: 0 });
        Ok(Some(Step { bytes: records.iter().map(size).sum::<usize>() / READ_DISCOUNT, next, ..Step::default() }))
    }

    /// Deletes a page of the stream's oldest records on full disks. `None` if nothing is owed, or all are too young.
    pub async fn pay(&mut self, backend: &dyn TaskBackend, stream: &Stream, now_ms: u64) -> Result<Option<Step>> {
        if self.bytes == 0 {
            return Ok(None);
        }
        let newest_us = now_ms.saturating_sub(backend.stream_limits().retention_min_ms) * 1000;
        for shard in stream.shards.iter().filter(|shard| backend.is_full(shard.partition)) {
            let state = shards::state(backend, stream, shard).await?.unwrap_or_default();
            let mut chunks = shards::chunks(backend, stream, shard, state.trimmed + 1, TRIM_PAGE).await?;
            let mut owed = self.bytes;
            let mut due_count = 0;
            for (_, chunk) in &chunks {
                if owed == 0 || chunk.time_us > newest_us {
                    break;
                }
                owed = owed.saturating_sub(chunk.records.iter().map(Bytes::len).sum());
                due_count += 1;
            }
            chunks.truncate(due_count);
            if let Some((last, _)) = chunks.last() {
                let bytes = delete_chunks(backend, stream, shard, &chunks).await?;
                self.bytes = owed;
                let next = Next::Work(Progress::default());
                return Ok(Some(Step { bytes, dropped: last - state.trimmed, next, ..Step::default() }));
            }
        }
        Ok(None)
    }
}
