//! Scans the range of one old segment, and turns it into one or more new segments.

use bytes::Bytes;
use dynamo_wire::v1::{Record, ScanRequest};
use futures_util::future::try_join;

use super::{
    known::{KnownRecord, KnownRecords, bytes_of},
    source::{Members, Source},
    writer::Writer,
};
use crate::{
    error::Result,
    format::{
        manifest::Group,
        segment::{Point, Segment, width},
    },
    progress::Meter,
};

/// Scans one old segment.
pub(super) struct Scanner<'a> {
    source: &'a Source<'a>,
    writer: &'a Writer<'a>,
    meter: &'a Meter,
    group: &'a Group,
    members: Members,
    known: KnownRecords,
    /// Where the next page begins, and where the old segment ends.
    next_point: Point,
    end: Point,
    /// The old segment has grown to the size of two parts.
    needs_split: bool,
}

/// The pages of the segment that is being filled.
#[derive(Default)]
struct NewSegment {
    /// The records that the nodes have sent.
    fresh: Vec<Record>,
    fresh_bytes: u64,
    /// The stored records that the nodes have confirmed.
    unchanged: Vec<KnownRecord>,
    unchanged_bytes: u64,
}

impl<'a> Scanner<'a> {
    pub async fn new(
        source: &'a Source<'a>,
        writer: &'a Writer<'a>,
        meter: &'a Meter,
        group: &'a Group,
        old: &Segment,
    ) -> Result<Self> {
        let members = source.members(&group.name);
        let known = KnownRecords::read(writer, &old.layers, &members.names).await?;
        let needs_split = writer.repository.limits.is_full(old.records() / 2, old.bytes() / 2);
        Ok(Self {
            source,
            writer,
            meter,
            group,
            members,
            known,
            next_point: old.from.clone(),
            end: old.to.clone(),
            needs_split,
        })
    }

    /// Scans each segment while it stores the one before.
    pub async fn run(mut self) -> Result<Vec<Segment>> {
        let writer = self.writer;
        let group = self.group;
        let names = self.members.names.clone();
        let mut segments = Vec::new();
        let mut next = self.next_segment().await?;
        while let Some((segment, fresh)) = next {
            let (stored, following) =
                try_join(writer.store(group, segment, &names, fresh), self.next_segment()).await?;
            segments.push(stored);
            next = following;
        }
        Ok(segments)
    }

    /// A segment with the layers that it keeps, and the records for its new layer. `None` at the end of the range.
    async fn next_segment(&mut self) -> Result<Option<(Segment, Vec<Record>)>> {
        let from = self.next_point.clone();
        let mut new_segment = NewSegment::default();
        while self.next_point < self.end && !self.is_full(&new_segment) {
            self.read_page(&mut new_segment).await?;
        }
        let segment = Segment { from, to: self.next_point.clone(), layers: self.known.layers(new_segment.unchanged) };
        Ok((segment.from < segment.to).then_some((segment, new_segment.fresh)))
    }

    /// Unchanged records count only if the segment is to be split. Otherwise its borders stay where they are.
    fn is_full(&self, new_segment: &NewSegment) -> bool {
        let mut records = new_segment.fresh.len();
        let mut bytes = new_segment.fresh_bytes;
        if self.needs_split {
            records += new_segment.unchanged.len();
            bytes += new_segment.unchanged_bytes;
        }
        self.writer.repository.limits.is_full(records as u64, bytes)
    }

    async fn read_page(&mut self, new_segment: &mut NewSegment) -> Result<()> {
        let position = self.next_point.position;
        let width = width(self.source.summary.partitions);
        let partition = (position / width) as u32;
        let request = ScanRequest {
            partition,
            after: self.next_point.cursor.clone().into(),
            until: if position == self.end.position { self.end.cursor.clone().into() } else { Bytes::new() },
            seed: self.group.seed,
            known: self.known.fingerprints(partition),
            ..ScanRequest::default()
        };
        let page = self.source.scan(&self.members, request).await?;
        let next = if page.next.is_empty() {
            Point::at(position + width)
        } else {
            Point { position, cursor: page.next.to_vec() }
        };
        self.next_point = next.min(self.end.clone());

        let unchanged = self.known.confirm(partition, &page);
        let fresh = page.records.iter().map(|record| (record.dataset as usize, record.bytes() as u64));
        let fresh_bytes = fresh.clone().map(|(_, bytes)| bytes).sum::<u64>();
        let unchanged_bytes = bytes_of(&unchanged);
        self.source.count(&self.members, fresh.chain(unchanged.iter().map(|record| (record.dataset, record.bytes))));
        let keys = (page.records.len() + unchanged.len()) as u64;
        let partitions_done = u64::from(self.next_point.position > position);
        self.meter.add(partitions_done, keys, fresh_bytes + unchanged_bytes);
        new_segment.fresh.extend(page.records);
        new_segment.fresh_bytes += fresh_bytes;
        new_segment.unchanged.extend(unchanged);
        new_segment.unchanged_bytes += unchanged_bytes;
        Ok(())
    }
}
