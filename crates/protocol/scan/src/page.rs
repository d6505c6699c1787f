//! Builds the response to a scan, for buckets and tables alike: filters the records, and decides where the page ends.

use std::fmt::Display;

use bytes::Bytes;
use dynamo_bucket_requests::{Refused, Surroundings};
use dynamo_ring::Partition;
use dynamo_wire::{
    KNOWN_MAX, fingerprint,
    v1::{Coverage, ErrorCode, Record, ScanRequest, ScanResponse},
};

/// What a record takes in a response beside its keys, values and context.
const RECORD_OVERHEAD_BYTES: usize = 20;

/// The size of a page.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// A page ends after the record that reaches this size. One read from a disk has about this size, too.
    pub page_bytes: u32,
    /// A page ends after this many ranges were read for it, even if it is empty.
    pub reads: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self { page_bytes: 1 << 20, reads: 8 }
    }
}

pub(crate) struct Page {
    /// Its cursor `after` moves on with each read.
    pub request: ScanRequest,
    pub partition: u16,
    limits: Limits,
    /// The caller's fingerprints, sorted, each with its place in the request.
    known: Vec<(u64, usize)>,
    unchanged: Vec<u8>,
    response: ScanResponse,
    bytes: usize,
    reads: u32,
}

pub(crate) fn invalid(what: impl Display, advice: &str) -> Refused {
    Refused::new(ErrorCode::InvalidArgument, format!("{what}: nothing was read or written; {advice}"))
}

impl Page {
    pub fn new(
        mut request: ScanRequest,
        is_cursor: impl Fn(&[u8]) -> bool,
        limits: Limits,
        node: &impl Surroundings,
    ) -> Result<Self, Refused> {
        let partitions = node.ring().partitions();
        let Some(partition) = u16::try_from(request.partition).ok().filter(|one| partitions.contains(Partition(*one)))
        else {
            let advice = format!("choose one below {}", partitions.get());
            return Err(invalid(format!("there is no partition {}", request.partition), &advice));
        };
        check(&request, is_cursor)?;
        let mut known: Vec<_> = std::mem::take(&mut request.known).into_iter().zip(0..).collect();
        known.sort_unstable();
        let unchanged = vec![0; known.len().div_ceil(8)];
        let response = ScanResponse::default();
        Ok(Self { request, partition, limits, known, unchanged, response, bytes: 0, reads: 0 })
    }

    /// The bytes that still fit. An empty page always has room.
    pub fn room(&self) -> u32 {
        (self.limits.page_bytes.max(1) as usize).saturating_sub(self.bytes) as u32
    }

    /// Adds a record, unless it is deleted, lacks the prefix, or is known to the caller.
    pub fn push(&mut self, mut record: Record) {
        if record.values.is_empty() || !record.key.starts_with(&self.request.prefix) {
            return;
        }
        record.values.sort_unstable();
        record.digest = record.compute_digest(self.request.seed);
        if self.mark_unchanged(&record) {
            return;
        }
        if self.request.without_values {
            record.values = Vec::new();
        }
        self.bytes += record.bytes() + record.context.len() + RECORD_OVERHEAD_BYTES;
        self.response.records.push(record);
    }

    fn mark_unchanged(&mut self, record: &Record) -> bool {
        let wanted = fingerprint(self.request.datasets[record.dataset as usize].name(), record.digest);
        let rest = &self.known[self.known.partition_point(|(known, _)| *known < wanted)..];
        let equal = &rest[..rest.partition_point(|(known, _)| *known == wanted)];
        equal.iter().for_each(|(_, index)| self.unchanged[index / 8] |= 1 << (index % 8));
        !equal.is_empty()
    }

    pub fn note_missing(&mut self, nodes: Vec<String>, partial: bool) {
        self.response.partial |= partial;
        self.response.missing_nodes.extend(nodes);
        self.response.missing_nodes.sort();
        self.response.missing_nodes.dedup();
    }

    /// All records up to the cursor `last` were pushed, or all of the range if there is none. Returns the response if
    /// the page ends here.
    pub fn advance(&mut self, last: Option<Bytes>) -> Option<ScanResponse> {
        let until = &self.request.until;
        let next = last.filter(|last| until.is_empty() || last < until).unwrap_or_default();
        self.reads += 1;
        // Each read fills at most the room that is left, so further ones would get ever smaller.
        if !next.is_empty() && self.reads < self.limits.reads && self.room() > self.limits.page_bytes / 2 {
            self.request.after = next;
            return None;
        }
        let unchanged = std::mem::take(&mut self.unchanged).into();
        Some(ScanResponse { next, unchanged, ..std::mem::take(&mut self.response) })
    }
}

fn check(request: &ScanRequest, is_cursor: impl Fn(&[u8]) -> bool) -> Result<(), Refused> {
    if request.datasets.is_empty() {
        return Err(invalid("the scan names no bucket and no table", "name at least one"));
    }
    if request.known.len() > KNOWN_MAX {
        return Err(invalid(format!("the scan names more than {KNOWN_MAX} known records"), "scan a shorter range"));
    }
    if Coverage::try_from(request.coverage).is_err() {
        return Err(invalid(format!("this node does not know coverage {}", request.coverage), "upgrade the node"));
    }
    if [&request.after, &request.until].into_iter().any(|cursor| !cursor.is_empty() && !is_cursor(cursor)) {
        return Err(invalid("the cursor is damaged, or belongs to another scan", "begin again without a cursor"));
    }
    Ok(())
}
