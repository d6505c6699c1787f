//! Reads log segments in their order, and joins old ones into *bundles*.
//!
//! A round adds a segment even if no table has changed. With bundles, an archive has about one object for each day and
//! each few MiB of changes, besides the segments of the last two hours.

use std::collections::BTreeSet;

use dynamo_archiver::{Bundle, Contents, Listing, LogSegmentName, SEGMENTS};
use dynamo_item::{clock::AHEAD_US, codec::Codec};
use dynamo_table_layer::archive::LogSegment;
use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};

use super::{
    Archive,
    format::{pack_segment, unpack_segment},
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

/// The outer error is the store's. The inner one says what is wrong with the object.
type SegmentRead = (LogSegmentName, Result<Result<LogSegment, Corruption>>);

/// Reads segments in order, a few ahead. If a bundle has replaced the next one meanwhile, it goes on in that bundle.
pub(super) struct SegmentReader<'a> {
    archive: &'a Archive,
    /// The segments that the caller wants, in order.
    wanted: Vec<LogSegmentName>,
    reads: BoxStream<'a, SegmentRead>,
}

impl<'a> SegmentReader<'a> {
    pub fn new(archive: &'a Archive, wanted: Vec<LogSegmentName>) -> Self {
        Self { archive, reads: archive.read_all(wanted.clone()), wanted }
    }

    pub async fn next(&mut self) -> Result<Option<(LogSegmentName, Result<LogSegment, Corruption>)>> {
        loop {
            let Some((name, read)) = self.reads.next().await else { return Ok(None) };
            let segment = read?;
            if segment != Err(Corruption::Missing) {
                return Ok(Some((name, segment)));
            }

            // The segment may have been bundled since the listing.
            let mut remaining = self.archive.list_segments().await?.names;
            remaining.retain(|listed| listed.last >= name.number && self.is_wanted(listed));
            if !remaining.first().is_some_and(|first| first.contains(name)) {
                return Ok(Some((name, segment)));
            }
            self.reads = self.archive.read_all(remaining);
        }
    }

    /// Whether a segment or a bundle has any of the wanted numbers.
    fn is_wanted(&self, name: &LogSegmentName) -> bool {
        let first_not_before = self.wanted.partition_point(|wanted| wanted.last < name.number);
        self.wanted.get(first_not_before).is_some_and(|wanted| wanted.number <= name.last)
    }
}

impl Archive {
    fn read_all(&self, names: Vec<LogSegmentName>) -> BoxStream<'_, SegmentRead> {
        let read = move |name: LogSegmentName| async move {
            let segment = async {
                let content = self.inner.get(&name.object()).await?;
                Ok(compute(move || unpack_segment(name, &content.ok_or(Corruption::Missing)?)).await)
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
        let mut last_bundle: Option<LogSegmentName> = None;
        for (name, bytes) in found {
            listing.bytes += bytes;
            if last_bundle.is_some_and(|bundle| bundle.contains(name)) {
                listing.bundled.push(name);
                continue;
            }
            if name.bundle.is_some() {
                last_bundle = Some(name);
            }
            listing.names.push(name);
            // Only a bundle's name has its plain size.
            let plain_bytes = name.bundle.map_or(4 * bytes, |bundle| bundle.plain_bytes);
            if plain_bytes >= FULL_BYTES {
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
        // Only what a new listing shows to be in a bundle is deleted.
        let listing = self.list_segments().await?;
        self.inner.delete_all(&Vec::from_iter(listing.bundled.iter().map(|name| name.object()))).await
    }

    /// Stores a group as one bundle, or as several if it is large or has a damaged segment.
    async fn bundle_group(&self, group: &[LogSegmentName]) -> Result<()> {
        let mut reads = self.read_all(group.to_vec());
        let mut names = Vec::new();
        let mut joined = LogSegment::default();
        let mut bytes = 0;
        // Segments with the same number go into one bundle. Mostly there is only one.
        for duplicates in group.chunk_by(|one, next| next.number <= one.last).collect::<Vec<_>>() {
            let mut segments = Vec::new();
            for (_, segment) in reads.by_ref().take(duplicates.len()).collect::<Vec<_>>().await {
                segments.extend(segment?.ok());
            }
            // A damaged segment stays as it is, for `verify` to report.
            let is_whole = segments.len() == duplicates.len();
            if is_whole {
                let runs = segments.iter().flat_map(|segment| &segment.windows).flat_map(|window| &window.runs);
                bytes += runs.map(|run| run.encode().len() as u64).sum::<u64>();
                joined = segments.into_iter().fold(joined, LogSegment::join);
                names.extend(duplicates);
            }
            if !is_whole || bytes >= FULL_BYTES || duplicates.last() == group.last() {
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
        // A single segment is stored again only if it is large, so that its name says so.
        if first.last == last && (first.bundle.is_some() || plain_bytes < FULL_BYTES) {
            return Ok(());
        }
        let from_us = names.iter().map(|name| name.first_us()).find(|us| *us > 0).unwrap_or(0);
        let bundle = Some(Bundle { from_us, plain_bytes });
        let name =
            LogSegmentName { number: first.number, last, until_us: segment.until_us, run: rand::random(), bundle };
        self.inner.put(&name.object(), compute(move || pack_segment(name, &segment)).await).await
    }
}

/// The runs of segments to join. None crosses a missing segment, a leap of the time, a base, or either end of a
/// recovery window. So the names still show which times can be restored, and `prune` can delete by the base.
fn groups(contents: &Contents) -> Vec<&[LogSegmentName]> {
    let names = &contents.segments.names;
    let old_us = contents.until_us().saturating_sub(HOUR_US);
    let old_count = count_old(contents, old_us);
    let borders = borders(contents);
    // The start of a time's day if that day is over, and otherwise of its hour.
    let period = |us: u64| if us / DAY_US < old_us / DAY_US { us / DAY_US * DAY_US } else { us / HOUR_US * HOUR_US };

    let mut groups = Vec::new();
    let mut start = 0;
    // The time of the last round so far. A segment in the middle of a round has none.
    let mut round_us = names.first().map_or(0, |name| name.until_us);
    for index in 1..=old_count {
        let previous = names[index - 1];
        let name = names[index];
        let has_time = name.until_us > 0;
        let leaps = has_time && name.first_us().abs_diff(round_us) >= AHEAD_US / 2;
        let begins_period = has_time && period(name.until_us) != period(round_us);
        let follows_gap = name.number > previous.last + 1;
        let is_beside_large = contents.segments.large.contains(&previous) || contents.segments.large.contains(&name);
        let ends_group = index == old_count
            || follows_gap
            || borders.contains(&name.number)
            || leaps
            || begins_period
            || is_beside_large;
        // Two segments with one number stay together.
        if ends_group && name.number > previous.last {
            groups.push(&names[start..index]);
            start = index;
        }
        if has_time {
            round_us = name.until_us;
        }
    }
    // A group with only one number has nothing to join.
    groups.retain(|group| group.first().zip(group.last()).is_some_and(|(first, last)| first.last < last.number));
    groups
}

/// How many segments at the start may be joined: those before this time, or of an earlier history. Never the last one.
fn count_old(contents: &Contents, old_us: u64) -> usize {
    let names = &contents.segments.names;
    let newest_history_start = contents.histories().pop().map_or(0, |history| history.segments.start);
    let old = names.iter().take_while(|name| name.until_us < old_us || name.last < newest_history_start);
    old.count().min(names.len().saturating_sub(1))
}

/// The numbers of the segments with which a base or a recovery window begins, and behind which a window ends.
fn borders(contents: &Contents) -> BTreeSet<u64> {
    let mut borders = BTreeSet::new();
    for window in &contents.windows {
        borders.extend(window.bases.iter().map(|base| base.first_segment));
        borders.extend([window.first_segment, window.end_segment()]);
    }
    borders
}
