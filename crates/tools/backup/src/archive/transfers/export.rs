//! Reads an export from the archive: a base, and the changes since then. It asks no node.
//!
//! It holds the changes of as many partitions as fit into memory, and passes the base's items of these by them.

use std::{collections::BTreeMap, ops::Range};

use bytes::Bytes;
use dynamo_dynamodb_server::recovery::Orders;
use dynamo_item::{Key, clock::AHEAD_US};
use dynamo_table_layer::archive::{Archived, transfer::Export};

use super::{
    Job, Stop,
    files::{CHECKPOINTS, Files, Position},
    lines::Line,
};
use crate::{
    Error,
    archive::{
        changes::{Changes, Source},
        contents::{Contents, Reach, UncertainPeriod},
        format::RecoveryWindow,
        ordered::MEMORY_BYTES,
    },
    format::{
        names,
        segment::{Layer, position_of, width},
    },
    lock::{Lock, Purpose},
};

const ADVICE: &str = "ask the cluster's owner to run `dynamo backup verify`";
/// What a changed item takes in memory, besides its key and its values.
const ENTRY_BYTES: usize = 256;

/// An export whose times the archive has.
pub(super) struct Plan {
    export: Export,
    /// With one source.
    changes: Changes,
    /// The IDs of all unfinished transfers.
    running: Vec<String>,
}

/// The changes of one item. A value of `None` is a deletion.
#[derive(Default)]
struct Changed {
    /// The last one before the period of an incremental export.
    before: Option<Option<Bytes>>,
    /// The last one that the export shows, with its time.
    last: Option<(Option<Bytes>, u64)>,
}

impl Plan {
    /// `None` while the export has to wait for a round or a base.
    pub fn find(contents: &Contents, orders: &Orders, table_id: u64, export: Export) -> Result<Option<Self>, Stop> {
        let lacking = |why: String| Err(Stop::Final("InvalidExportTime", why));
        let newest = contents.histories().pop().map(|history| history.number);
        let is_meant = |window: &&RecoveryWindow| {
            window.table_id == table_id && export.window.map_or(Some(window.history) == newest, |id| id == window.id)
        };
        let windows = Vec::from_iter(contents.windows.iter().filter(is_meant));
        // A client passes the time on to its next export, and boto3 cuts it to a whole second.
        let step_us = if export.window.is_none() { 1_000_000 } else { 1000 };
        let time_in = |reach: &Reach<'_>| export.time_us.max(reach.base.from_us.next_multiple_of(step_us));
        let mut reaches = Vec::from_iter(windows.iter().flat_map(|window| contents.reaches(window)));
        reaches.retain(|reach| time_in(reach) <= reach.until_us);
        let exact = reaches.iter().rfind(|reach| reach.base.from_us <= export.from_us.unwrap_or(export.time_us));
        let Some(reach) = exact.or(reaches.first().filter(|_| export.window.is_none())) else {
            let may_come = windows.iter().any(|window| window.end.is_none())
                && (export.window.is_none() || export.time_us > contents.until_us())
                && export.time_us < orders.now_ms * 1000 + AHEAD_US;
            let why = "the archive lacks this time: it has a gap, or recovery was switched off, or the time is too old";
            return if may_come { Ok(None) } else { lacking(why.to_owned()) };
        };
        if let Some(uncertainty) =
            export.from_us.into_iter().chain([time_in(reach)]).find_map(|us| reach.window.uncertainty_at(us))
        {
            return lacking(format!(
                "the cluster's clocks were wrong or did not agree {}",
                UncertainPeriod::of(uncertainty)
            ));
        }
        let mut changes = Changes::default();
        changes.add(contents, reach, time_in(reach));
        Ok(Some(Self {
            export,
            changes,
            running: orders.transfers.iter().flatten().map(|transfer| transfer.id.clone()).collect(),
        }))
    }

    fn source(&self) -> &Source {
        &self.changes.sources[0]
    }

    pub async fn run(self, job: &Job) -> Result<(), Stop> {
        let archive = &job.archive.inner;
        // A checkpoint outlives its export, until the cluster has surely heard of the end.
        for object in archive.location.list(CHECKPOINTS).await.map_err(Error::from)? {
            if !self.running.iter().any(|id| object.name.ends_with(id)) {
                archive.delete(&object.name).await?;
            }
        }
        // It keeps `prune` from the base and its log segments.
        let lock = Lock::write(archive, Purpose::Restore, &self.source().base.backup).await?;
        let ended = Box::pin(self.write(job)).await;
        lock.release().await;
        ended
    }

    async fn write(&self, job: &Job) -> Result<(), Stop> {
        let Source { window, base, .. } = self.source();
        let mut files = Files::open(job, &self.export, self.source()).await?;
        let (_, _, group) = job.archive.inner.table_in(&base.backup, window.table_id, ADVICE).await?;
        let mut at = files.position();
        while !at.partitions.is_empty() {
            let Range { start, end } = at.partitions;
            let positions = u64::from(start) * width(window.partitions)..u64::from(end) * width(window.partitions);
            let Some(mut changed) = self.changed(job, &positions, end - start > 1 && at.segments == 0).await? else {
                at.partitions.end = start.midpoint(end);
                continue;
            };
            for segment in &group.segments[at.segments..] {
                let own = segment.positions(window.partitions);
                if own.start < positions.end && positions.start < own.end {
                    for layer in &segment.layers {
                        self.write_layer(job, layer, &positions, &mut changed, &mut files).await?;
                    }
                }
                at.segments += 1;
                // An incremental export takes changes out as it goes, and could not tell which ones after a restart.
                if self.export.from_us.is_none() {
                    files.reach(at.clone()).await?;
                }
            }
            for changed in changed.into_values() {
                if let Some(line) = self.line(changed, None) {
                    files.add(line).await?;
                }
            }
            at = Position { partitions: end..window.partitions.min(2 * end - start), segments: 0 };
            files.reach(at.clone()).await?;
        }
        files.finish().await
    }

    /// `None` if they need too much memory, and the caller can ask for less.
    async fn changed(
        &self,
        job: &Job,
        positions: &Range<u64>,
        can_split: bool,
    ) -> Result<Option<BTreeMap<Key, Changed>>, Stop> {
        let mut pass = self.changes.pass(&job.archive, ADVICE);
        let mut all = BTreeMap::<Key, Changed>::new();
        let mut bytes = 0;
        while !pass.is_complete() {
            let add = |_, Archived { key, value, time_us, .. }: &Archived| {
                let is_behind = self.export.from_us.is_some() && *time_us >= self.export.time_us;
                if is_behind || !positions.contains(&position_of(&key.partition_key)) {
                    return;
                }
                let own = all
                    .entry(Key { partition_key: copy(&key.partition_key), sort_key: copy(&key.sort_key) })
                    .or_insert_with(|| {
                        bytes += ENTRY_BYTES + key.partition_key.len() + key.sort_key.len();
                        Changed::default()
                    });
                let value = value.as_ref().map(copy);
                bytes += value.as_ref().map_or(0, Bytes::len);
                let replaced = if Some(*time_us) < self.export.from_us {
                    own.before.replace(value)
                } else {
                    own.last.replace((value, *time_us)).map(|(value, _)| value)
                };
                bytes -= replaced.flatten().map_or(0, |value| value.len());
            };
            pass.step(add).await?;
            if bytes > MEMORY_BYTES && can_split {
                return Ok(None);
            }
        }
        all.retain(|_, changed| changed.last.is_some());
        Ok(Some(all))
    }

    async fn write_layer(
        &self,
        job: &Job,
        layer: &Layer,
        positions: &Range<u64>,
        changed: &mut BTreeMap<Key, Changed>,
        files: &mut Files<'_>,
    ) -> Result<(), Stop> {
        let archive = &job.archive.inner;
        let is_full = self.export.from_us.is_none();
        // The index is much smaller than the values.
        if !is_full && let Ok(index) = archive.read_index(&layer.part).await? {
            let mut keys = index.keys.keys.into_iter().zip(index.keys.sort_keys);
            if !keys.any(|(partition_key, sort_key)| changed.contains_key(&Key { partition_key, sort_key })) {
                return Ok(());
            }
        }
        let values = archive
            .read_values(&layer.part)
            .await?
            .map_err(|corruption| archive.unusable(&names::values(&layer.part.name), corruption, ADVICE))?;
        for row in layer.live() {
            let record = values.rows[row].to_record();
            let key = Key { partition_key: record.key, sort_key: record.sort_key };
            let line = if is_full {
                let is_current = positions.contains(&position_of(&key.partition_key)) && !changed.contains_key(&key);
                is_current.then(|| Line::Item(copy(&record.values[0])))
            } else {
                changed.remove(&key).and_then(|changed| self.line(changed, Some(copy(&record.values[0]))))
            };
            if let Some(line) = line {
                files.add(line).await?;
            }
        }
        Ok(())
    }

    fn line(&self, changed: Changed, in_base: Option<Bytes>) -> Option<Line> {
        let (new, time_us) = changed.last?;
        if self.export.from_us.is_none() {
            return new.map(Line::Item);
        }
        let old = changed.before.unwrap_or(in_base);
        (old.is_some() || new.is_some()).then_some(Line::Change { old, new, time_us })
    }
}

/// A small slice would keep its whole segment or part in memory.
fn copy(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}
