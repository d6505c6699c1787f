//! Reads log segments in their order, and joins old ones into *bundles*.
//!
//! A round adds a segment even if no table has changed. With bundles, an archive has about one object for each day and
//! each few MiB of changes, besides the segments of the last two hours.

use std::collections::BTreeSet;

use dynamo_item::{clock::AHEAD_US, codec::Codec};
use dynamo_table_layer::archive::LogSegment;
use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};

use super::{
    Archive,
    contents::Contents,
    format::{Bundle, LogSegmentName, SEGMENTS},
};
use crate::{
    error::Result,
    format::Corruption,
    tasks::{SMALL, compute},
};

const HOUR_US: u64 = 3600 * 1_000_000;
const DAY_US: u64 = 24 * HOUR_US;
/// A bundle of this plain size takes no more segments. Nor is a segment bundled that has a quarter of it when
/// compressed.
const FULL_BYTES: u64 = 8 << 20;
/// One upkeep reads so many at most, because backups wait for it.
const JOINED_MAX: usize = 20_000;

/// The segments of an archive, without those that a bundle has.
#[derive(Default)]
pub(super) struct Listing {
    /// In order.
    pub names: Vec<LogSegmentName>,
    /// Those that are not worth joining.
    pub large: BTreeSet<LogSegmentName>,
    /// Those that are in a bundle, and not deleted yet.
    pub bundled: Vec<LogSegmentName>,
    pub bytes: u64,
}

type Read = (LogSegmentName, Result<Result<LogSegment, Corruption>>);

/// Goes on in a bundle when that has replaced the next segment.
pub(super) struct Reader<'a> {
    archive: &'a Archive,
    /// Those that it was asked for.
    wanted: Vec<LogSegmentName>,
    reads: BoxStream<'a, Read>,
}

impl<'a> Reader<'a> {
    pub fn new(archive: &'a Archive, wanted: Vec<LogSegmentName>) -> Self {
        Self { archive, reads: archive.read_all(wanted.clone()), wanted }
    }

    pub async fn next(&mut self) -> Result<Option<(LogSegmentName, Result<LogSegment, Corruption>)>> {
        loop {
            let Some((name, segment)) = self.reads.next().await else { return Ok(None) };
            let log_segment = segment?;
            if log_segment != Err(Corruption::Missing) {
                return Ok(Some((name, log_segment)));
            }
            let mut names = self.archive.list_segments().await?.names;
            let is_wanted = |log_segment_name: &LogSegmentName| {
                let first =
                    self.wanted.get(self.wanted.partition_point(|wanted| wanted.last < log_segment_name.number));
                log_segment_name.last >= name.number
                    && first.is_some_and(|wanted| wanted.number <= log_segment_name.last)
            };
            names.retain(is_wanted);
            if !names.first().is_some_and(|first| first.contains(name)) {
                return Ok(Some((name, log_segment)));
            }
            self.reads = self.archive.read_all(names);
        }
    }
}

impl Archive {
    fn read_all(&self, names: Vec<LogSegmentName>) -> BoxStream<'_, Read> {
        let read = move |name: LogSegmentName| async move {
            let segment = async {
                let content = self.inner.get(&name.object()).await?;
                Ok(compute(move || name.unpack(&content.ok_or(Corruption::Missing)?)).await)
            };
            (name, segment.await)
        };
        stream::iter(names).map(read).buffered(SMALL / 2).boxed()
    }

    pub(super) async fn list_segments(&self) -> Result<Listing> {
        let mut listing = Listing::default();
        let objects = self.inner.location.list(SEGMENTS).await?;
        let mut found = Vec::from_iter(
            objects.iter().filter_map(|object| Some((LogSegmentName::parse(&object.name)?, object.bytes))),
        );
        // A bundle comes before the segments that it has.
        found.sort_unstable_by_key(|(name, _)| (name.number, std::cmp::Reverse((name.last, name.bundle.is_some()))));
        let mut bundle: Option<LogSegmentName> = None;
        for (name, bytes) in found {
            listing.bytes += bytes;
            if bundle.is_some_and(|bundle| bundle.contains(name)) {
                listing.bundled.push(name);
                continue;
            }
            bundle = name.bundle.map(|_| name).or(bundle);
            listing.names.push(name);
            if name.bundle.map_or(4 * bytes, |bundle| bundle.plain_bytes) >= FULL_BYTES {
                listing.large.insert(name);
            }
        }
        listing.names.sort_unstable();
        Ok(listing)
    }

    /// Joins the segments that are over an hour old: by the day if that is over, and otherwise by the hour.
    pub(super) async fn bundle(&self, contents: &Contents) -> Result<()> {
        let mut left = JOINED_MAX;
        for group in groups(contents) {
            if left == 0 {
                break;
            }
            left = left.saturating_sub(group.len());
            self.bundle_group(group).await?;
        }
        let listing = self.list_segments().await?;
        self.inner.delete_all(&Vec::from_iter(listing.bundled.iter().map(|name| name.object()))).await
    }

    async fn bundle_group(&self, group: &[LogSegmentName]) -> Result<()> {
        let mut reads = self.read_all(group.to_vec());
        let mut names = Vec::new();
        let mut joined = LogSegment::default();
        let mut bytes = 0;
        for same in group.chunk_by(|one, next| next.number <= one.last).collect::<Vec<_>>() {
            let mut segments = Vec::new();
            for (_, segment) in reads.by_ref().take(same.len()).collect::<Vec<_>>().await {
                segments.extend(segment?.ok());
            }
            // A damaged segment stays as it is, for `verify` to report.
            let is_whole = segments.len() == same.len();
            if is_whole {
                let runs = segments.iter().flat_map(|segment| &segment.windows).flat_map(|window| &window.runs);
                bytes += runs.map(|run| run.encode().len() as u64).sum::<u64>();
                joined = segments.into_iter().fold(joined, LogSegment::join);
                names.extend(same);
            }
            if !is_whole || bytes >= FULL_BYTES || same.last() == group.last() {
                self.store_bundle(&std::mem::take(&mut names), std::mem::take(&mut joined), bytes).await?;
                bytes = 0;
            }
        }
        Ok(())
    }

    async fn store_bundle(&self, names: &[LogSegmentName], segment: LogSegment, plain_bytes: u64) -> Result<()> {
        let (Some(first), Some(last)) = (names.first(), names.iter().map(|name| name.last).max()) else {
            return Ok(());
        };
        if first.last == last && (first.bundle.is_some() || plain_bytes < FULL_BYTES) {
            return Ok(());
        }
        let from_us = names.iter().map(|name| name.first_us()).find(|us| *us > 0).unwrap_or(0);
        let bundle = Some(Bundle { from_us, plain_bytes });
        let name =
            LogSegmentName { number: first.number, last, until_us: segment.until_us, run: rand::random(), bundle };
        self.inner.put(&name.object(), compute(move || name.pack(&segment)).await).await
    }
}

/// The runs of segments to join. None crosses a missing segment, a leap of the time, a base, or either end of a
/// recovery window. So the names still show which times can be restored, and `prune` can delete by the base.
fn groups(contents: &Contents) -> Vec<&[LogSegmentName]> {
    let borders = contents.windows.iter().flat_map(|window| {
        window.bases.iter().map(|base| base.first_segment).chain([window.first_segment, window.end_segment()])
    });
    let borders = BTreeSet::from_iter(borders);
    let names = &contents.segments.names;
    let old_us = contents.until_us().saturating_sub(HOUR_US);
    let newest = contents.histories().pop();
    let is_old = |name: &LogSegmentName| {
        name.until_us < old_us || newest.as_ref().is_some_and(|history| name.last < history.segments.start)
    };
    let old = names.iter().take_while(|name| is_old(name)).count().min(names.len().saturating_sub(1));
    let period = |us: u64| if us / DAY_US < old_us / DAY_US { us / DAY_US * DAY_US } else { us / HOUR_US * HOUR_US };
    let mut groups = Vec::new();
    let mut start = 0;
    let mut time_us = names.first().map_or(0, |name| name.until_us);
    for at in 1..=old {
        let before = names[at - 1];
        let name = names[at];
        // Two segments with one number stay together. One in the middle of a round has no time.
        let is_repeat = name.number <= before.last;
        let leaps = name.until_us > 0
            && (name.first_us().abs_diff(time_us) >= AHEAD_US / 2 || period(name.until_us) != period(time_us));
        let is_large = [before, name].iter().any(|name| contents.segments.large.contains(name));
        if !is_repeat
            && (at == old || name.number > before.last + 1 || borders.contains(&name.number) || leaps || is_large)
        {
            groups.push(&names[start..at]);
            start = at;
        }
        time_us = if name.until_us > 0 { name.until_us } else { time_us };
    }
    groups.retain(|group| group.first().zip(group.last()).is_some_and(|(first, last)| first.last < last.number));
    groups
}
