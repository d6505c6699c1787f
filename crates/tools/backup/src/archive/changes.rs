//! Replays log segments for several tables at once, and keeps the last value of each item.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_archiver::{Base, Contents, LogSegmentName, Reach, RecoveryWindow};
use dynamo_item::{Key, TableId};
use dynamo_table_layer::archive::{Archived, Break, Replay};
use dynamo_wire::v1::Record;
use futures_util::stream::{self, BoxStream};

use super::{Archive, Ending, segments::SegmentReader};
use crate::{
    Error,
    error::Result,
    restore::{Change, ChangeLog},
};

/// What to replay of one table.
#[derive(Clone)]
pub(super) struct ReplaySource {
    pub window: RecoveryWindow,
    pub base: Base,
    /// The replay ends at this time.
    pub time_us: u64,
}

/// Some sources, and the segments that they need.
#[derive(Clone, Default)]
pub(super) struct Changes {
    pub sources: Vec<ReplaySource>,
    segments: BTreeSet<LogSegmentName>,
}

/// One pass over [`Changes`].
pub(super) struct Pass<'a> {
    archive: &'a Archive,
    sources: &'a [ReplaySource],
    replays: Vec<Replay>,
    reader: SegmentReader<'a>,
    /// The end of each error.
    advice: String,
}

impl Changes {
    /// Adds a table, which is replayed from the reach's base up to this time, or to the reach's end.
    pub fn add(&mut self, contents: &Contents, &Reach { window, base, until_us, .. }: &Reach<'_>, time_us: u64) {
        let time_us = time_us.min(until_us);
        let segments = contents.segments_from(window, base.first_segment);
        self.segments.extend(segments);
        self.sources.push(ReplaySource { window: window.clone(), base: base.clone(), time_us });
    }

    /// About how many segments a pass reads.
    pub fn segments(&self) -> u64 {
        let latest_us = self.sources.iter().map(|source| source.time_us).max().unwrap_or(0);
        let last_needed = self.segments.iter().position(|name| name.until_us >= latest_us);
        last_needed.map_or(self.segments.len(), |index| index + 1) as u64
    }

    pub fn pass<'a>(&'a self, archive: &'a Archive, advice: &str) -> Pass<'a> {
        let begin = |ReplaySource { window, base, time_us }: &ReplaySource| {
            Replay::new(TableId(window.id), &base.positions, base.from_us, *time_us)
        };
        let reader = SegmentReader::new(archive, self.segments.iter().copied().collect());
        let replays = self.sources.iter().map(begin).collect();
        Pass { archive, sources: &self.sources, replays, reader, advice: advice.to_owned() }
    }
}

impl Pass<'_> {
    pub fn is_complete(&self) -> bool {
        self.replays.iter().all(Replay::is_complete)
    }

    /// Reads one segment, and passes each of its changes to `visit`, with the index of its source.
    pub async fn step(&mut self, mut visit: impl FnMut(usize, &Archived) + Send) -> Result<()> {
        let inner = &self.archive.inner;
        let advice = &self.advice;
        let Some((name, segment)) = self.reader.next().await? else {
            return Err(Error::Damaged(format!("the pieces in {} end before the time: {advice}", inner.location)));
        };
        let log_segment = segment.map_err(|corruption| inner.unusable(&name.object(), corruption, advice))?;
        for (index, (replay, source)) in self.replays.iter_mut().zip(self.sources).enumerate() {
            // The segment is there for a table with an older base.
            if name.last < source.base.first_segment {
                continue;
            }
            let changes = replay.take(&log_segment).map_err(|why| {
                let url = inner.url(&name.object());
                let table = &source.window.table;
                Error::Damaged(match why {
                    Break::Gap => format!("changes of {table} are missing before {url}: {advice}"),
                    Break::Rollback => {
                        format!("{} before {url}, so {table} mixes two histories: {advice}", Ending::Rollback)
                    }
                })
            })?;
            for change in changes {
                visit(index, change);
            }
        }
        Ok(())
    }
}

/// [`Changes`] as a restore reads them. Each segment gives one batch.
pub(super) struct ArchiveLog {
    pub archive: Archive,
    pub changes: Changes,
}

impl ChangeLog for ArchiveLog {
    fn batches(&self) -> u64 {
        self.changes.segments()
    }

    fn read(&self, outcome: &'static str) -> BoxStream<'_, Result<Vec<Change>>> {
        let advice = format!("{outcome}; choose a time before the damage, or after the next daily backup");
        Box::pin(stream::try_unfold(self.changes.pass(&self.archive, &advice), |mut pass| async move {
            if pass.is_complete() {
                return Ok(None);
            }
            let mut batch = Vec::new();
            pass.step(|target, change| {
                batch.push(Change { target, record: record_of(change.key.clone(), change.value.clone()) });
            })
            .await?;
            Ok(Some((batch, pass)))
        }))
    }
}

/// A record without a value is a deletion.
fn record_of(key: Key, value: Option<Bytes>) -> Record {
    Record { key: key.partition_key, sort_key: key.sort_key, values: Vec::from_iter(value), ..Record::default() }
}

/// The last value of each item of one table.
#[derive(Default)]
pub(super) struct LastValues {
    values: BTreeMap<Key, Option<Bytes>>,
    /// The memory that they take, roughly.
    pub bytes: usize,
}

impl LastValues {
    pub fn add(&mut self, change: &Archived) {
        // Copies, because a small change would keep its whole segment in memory.
        let copy = |bytes: &Bytes| Bytes::copy_from_slice(bytes);
        let key = Key { partition_key: copy(&change.key.partition_key), sort_key: copy(&change.key.sort_key) };
        self.bytes += change.bytes();
        if let Some(value) = self.values.insert(key, change.value.as_ref().map(copy)) {
            self.bytes -= Archived { value, ..change.clone() }.bytes();
        }
    }

    /// A record without a value is a deletion.
    pub fn into_records(self) -> Vec<Record> {
        self.values.into_iter().map(|(key, value)| record_of(key, value)).collect()
    }
}
