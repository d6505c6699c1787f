//! Builds the response to a scan, for buckets and tables alike: filters the records, and decides where the page ends.

use std::fmt::Display;

use bytes::Bytes;
use dynamo_bucket_requests::{NodeContext, Refused};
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

/// A response while it is built.
pub(crate) struct Page {
    /// Its cursor `after` moves on with each read.
    pub request: ScanRequest,
    pub partition: u16,
    limits: Limits,
    /// The records that the caller has already, sorted by fingerprint.
    known: Vec<KnownRecord>,
    /// A bit for each of the request's known records: whether the scan has met it unchanged.
    unchanged: Vec<u8>,
    response: ScanResponse,
    /// The size of the response so far.
    bytes: usize,
    /// How many ranges were read for it.
    reads: u32,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct KnownRecord {
    fingerprint: u64,
    /// Its index in the request.
    index: usize,
}

/// The refusal of a request that is wrong in itself.
pub(crate) fn invalid(what: impl Display, advice: &str) -> Refused {
    Refused::new(ErrorCode::InvalidArgument, format!("{what}: nothing was read or written; {advice}"))
}

impl Page {
    /// Checks a request. `is_cursor` says whether bytes are a cursor of this kind of scan.
    pub fn new(
        mut request: ScanRequest,
        is_cursor: impl Fn(&[u8]) -> bool,
        limits: Limits,
        node: &impl NodeContext,
    ) -> Result<Self, Refused> {
        let partitions = node.ring().partitions();
        let partition = match u16::try_from(request.partition) {
            Ok(partition) if partitions.contains(Partition(partition)) => partition,
            _ => {
                let advice = format!("choose one below {}", partitions.get());
                return Err(invalid(format!("there is no partition {}", request.partition), &advice));
            }
        };
        check(&request, is_cursor)?;

        let fingerprints = std::mem::take(&mut request.known).into_iter().enumerate();
        let mut known: Vec<_> = fingerprints.map(|(index, fingerprint)| KnownRecord { fingerprint, index }).collect();
        known.sort_unstable();
        let unchanged = vec![0; known.len().div_ceil(8)];
        Ok(Self { request, partition, limits, known, unchanged, response: ScanResponse::default(), bytes: 0, reads: 0 })
    }

    /// The bytes that still fit. An empty page always has room.
    pub fn bytes_left(&self) -> u32 {
        (self.limits.page_bytes.max(1) as usize).saturating_sub(self.bytes) as u32
    }

    /// Adds a record, unless it is deleted, lacks the prefix, or is known to the caller.
    pub fn push(&mut self, mut record: Record) {
        if record.values.is_empty() || !record.key.starts_with(&self.request.prefix) {
            return;
        }
        // Sorted values give the same digest, whichever replica has sent them.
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

    /// Marks the caller's known records that are equal to this one. Returns whether there are any.
    fn mark_unchanged(&mut self, record: &Record) -> bool {
        let wanted = fingerprint(self.request.datasets[record.dataset as usize].name(), record.digest);
        let first = self.known.partition_point(|known| known.fingerprint < wanted);
        let mut is_known = false;
        for known in self.known[first..].iter().take_while(|known| known.fingerprint == wanted) {
            self.unchanged[known.index / 8] |= 1 << (known.index % 8);
            is_known = true;
        }
        is_known
    }

    /// Names nodes that a read had to do without. `partial` says that the page may lack acknowledged writes.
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
        // An empty cursor tells the client that its range has ended.
        let next = last.filter(|last| until.is_empty() || last < until).unwrap_or_default();
        self.reads += 1;

        // Each read fills at most the room that is left, so reads into a page that is half full would get ever smaller.
        let is_worth_a_read = self.reads < self.limits.reads && self.bytes_left() > self.limits.page_bytes / 2;
        if !next.is_empty() && is_worth_a_read {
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
