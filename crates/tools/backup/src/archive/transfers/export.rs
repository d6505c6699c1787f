//! Reads an export from the archive: a base, and the changes since then. It asks no node.
//!
//! It holds the changes of as many partitions as fit into memory, and merges them with the base's items of these
//! partitions. Then it takes the next partitions.

use std::{collections::BTreeMap, ops::Range};

use bytes::Bytes;
use dynamo_archiver::{Contents, Reach, RecoveryWindow};
use dynamo_item::{Key, clock::AHEAD_US};
use dynamo_table_layer::archive::{Archived, orders::Orders, transfer::Export};

use super::{
    Job, Stop,
    files::{CHECKPOINTS, ExportFiles, Position},
    lines::Line,
};
use crate::{
    Error,
    archive::{
        changes::{Changes, ReplaySource},
        contents::UncertainPeriod,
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
struct ItemChanges {
    /// The last one before the period of an incremental export.
    before: Option<Option<Bytes>>,
    /// The last one that the export shows.
    last: Option<LastChange>,
}

struct LastChange {
    value: Option<Bytes>,
    time_us: u64,
}

impl Plan {
    /// `None` while the export has to wait for a round or a base.
    pub fn find(contents: &Contents, orders: &Orders, table_id: u64, export: Export) -> Result<Option<Self>, Stop> {
        let invalid_time = |why: String| Err(Stop::Final("InvalidExportTime", why));
        let newest = contents.histories().pop().map(|history| history.number);
        let is_selected = |window: &&RecoveryWindow| {
            window.table_id == table_id && export.window.map_or(Some(window.history) == newest, |id| id == window.id)
        };
        let windows = Vec::from_iter(contents.windows.iter().filter(is_selected));

        // A client passes the time on to its next export, and boto3 cuts it to a whole second.
        let step_us = if export.window.is_none() { 1_000_000 } else { 1000 };
        let time_in = |reach: &Reach<'_>| export.time_us.max(reach.base.from_us.next_multiple_of(step_us));
        let mut reaches = Vec::from_iter(windows.iter().flat_map(|window| contents.reaches(window)));
        reaches.retain(|reach| time_in(reach) <= reach.until_us);
        let exact = reaches.iter().rfind(|reach| reach.base.from_us <= export.from_us.unwrap_or(export.time_us));
        // An export that names no window wants no particular time, so it may take a base that is later than its call.
        let later = if export.window.is_none() { reaches.first() } else { None };
        let Some(reach) = exact.or(later) else {
            let may_come = windows.iter().any(|window| window.end.is_none())
                && (export.window.is_none() || export.time_us > contents.until_us())
                && export.time_us < orders.now_ms * 1000 + AHEAD_US;
            let why = "the archive lacks this time: it has a gap, or recovery was switched off, or the time is too old";
            return if may_come { Ok(None) } else { invalid_time(why.to_owned()) };
        };
        let mut times_us = export.from_us.into_iter().chain([time_in(reach)]);
        if let Some(uncertainty) = times_us.find_map(|us| reach.window.uncertainty_at(us)) {
            return invalid_time(format!(
                "the cluster's clocks were wrong or did not agree {}",
                UncertainPeriod::of(uncertainty)
            ));
        }
        let mut changes = Changes::default();
        changes.add(contents, reach, time_in(reach));
        let running = orders.transfers.iter().flatten().map(|transfer| transfer.id.clone()).collect();
        Ok(Some(Self { export, changes, running }))
    }

    fn source(&self) -> &ReplaySource {
        &self.changes.sources[0]
    }

    pub async fn run(self, job: &Job) -> Result<(), Stop> {
        let archive = &job.archive.inner;
        // A checkpoint outlives its export, until the cluster no longer lists that as unfinished.
        for object in archive.location.list(CHECKPOINTS).await.map_err(Error::from)? {
            if !self.running.iter().any(|id| object.name.ends_with(id)) {
                archive.delete(&object.name).await?;
            }
        }
        // It keeps `prune` from the base and its log segments.
        let lock = Lock::write(archive, Purpose::Restore, &self.source().base.backup).await?;
        let result = Box::pin(self.write(job)).await;
        lock.release().await;
        result
    }

    async fn write(&self, job: &Job) -> Result<(), Stop> {
        let ReplaySource { window, base, .. } = self.source();
        let mut files = ExportFiles::open(job, &self.export, self.source()).await?;
        let group = job.archive.inner.table_in(&base.backup, window.table_id, ADVICE).await?.group;
        let mut position = files.position(group.segments.len())?;
        while !position.partitions.is_empty() {
            let Range { start, end } = position.partitions;
            let positions = u64::from(start) * width(window.partitions)..u64::from(end) * width(window.partitions);
            // Once a segment is in the files, the range of partitions has to stay.
            let can_split = end - start > 1 && position.segments == 0;
            let Some(mut changed) = self.collect_changes(job, &positions, can_split).await? else {
                position.partitions.end = start.midpoint(end);
                continue;
            };

            for segment in &group.segments[position.segments..] {
                let in_segment = segment.positions(window.partitions);
                if in_segment.start < positions.end && positions.start < in_segment.end {
                    for layer in &segment.layers {
                        self.write_layer(job, layer, &positions, &mut changed, &mut files).await?;
                    }
                }
                position.segments += 1;
                // An incremental export takes changes out as it goes, and could not tell which ones after a restart.
                if self.export.from_us.is_none() {
                    files.advance_to(position.clone()).await?;
                }
            }

            // These are all changed items of a full export. Of an incremental one they are those that the base lacks.
            for changed in changed.into_values() {
                if let Some(line) = self.line(changed, None) {
                    files.add(line).await?;
                }
            }
            // The next range has as many partitions as this one.
            position = Position { partitions: end..window.partitions.min(2 * end - start), segments: 0 };
            files.advance_to(position.clone()).await?;
        }
        files.finish().await
    }

    /// The changed items with these positions. `None` if they need too much memory, and the caller can split the range.
    async fn collect_changes(
        &self,
        job: &Job,
        positions: &Range<u64>,
        can_split: bool,
    ) -> Result<Option<BTreeMap<Key, ItemChanges>>, Stop> {
        let mut pass = self.changes.pass(&job.archive, ADVICE);
        let mut all = BTreeMap::<Key, ItemChanges>::new();
        let mut bytes = 0;
        while !pass.is_complete() {
            let add = |_, Archived { key, value, time_us, .. }: &Archived| {
                // The period of an incremental export does not include its end.
                let is_too_late = self.export.from_us.is_some() && *time_us >= self.export.time_us;
                if is_too_late || !positions.contains(&position_of(&key.partition_key)) {
                    return;
                }
                let own_key = Key { partition_key: copy(&key.partition_key), sort_key: copy(&key.sort_key) };
                let item = all.entry(own_key).or_insert_with(|| {
                    bytes += ENTRY_BYTES + key.partition_key.len() + key.sort_key.len();
                    ItemChanges::default()
                });
                let value = value.as_ref().map(copy);
                bytes += value.as_ref().map_or(0, Bytes::len);
                let replaced = if self.export.from_us.is_some_and(|from_us| *time_us < from_us) {
                    item.before.replace(value)
                } else {
                    item.last.replace(LastChange { value, time_us: *time_us }).map(|last| last.value)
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

    /// A full export writes the layer's unchanged items. An incremental one writes the changed ones, with their old
    /// values from the layer, and removes them from `changed`.
    async fn write_layer(
        &self,
        job: &Job,
        layer: &Layer,
        positions: &Range<u64>,
        changed: &mut BTreeMap<Key, ItemChanges>,
        files: &mut ExportFiles<'_>,
    ) -> Result<(), Stop> {
        let archive = &job.archive.inner;
        let is_full = self.export.from_us.is_none();
        // The index is much smaller than the values, and may show that no item of the part has changed.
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

    /// The line for a changed item. `None` if the export shows nothing of it.
    fn line(&self, changed: ItemChanges, in_base: Option<Bytes>) -> Option<Line> {
        let LastChange { value: new, time_us } = changed.last?;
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
