//! Answers the requests of a scan from this node's store. The node keeps nothing between two requests.

use bytes::Bytes;
use dynamo_bucket_requests::NodeContext;
use dynamo_ring::Partition;
use dynamo_store::{Hinted, OpOutcome, PartitionFacts, RangeRead, Read, RecordKey, ScanEntry, StoreError};

use crate::{Entry, Found, NodeScanRequest, NodeScanResponse, Range, ScanRequestKind};

/// A node reads about this much for one request at most, whatever the request asks for.
const READ_BYTES_MAX: usize = 2 << 20;

/// What the driver does with a request.
#[derive(Debug)]
pub enum Served {
    /// Send this response.
    Response(NodeScanResponse),
    /// Make this read in the store, and pass the result to [`PendingPage::finish`].
    Read(Read, PendingPage),
}

/// A request that waits for the store.
#[derive(Debug)]
pub struct PendingPage {
    request: Box<NodeScanRequest>,
    /// The root of the partition's hash tree before the read.
    root: u64,
    /// Whether the node was complete before the read.
    was_complete: bool,
}

/// Begins to answer a request.
pub fn serve(request: NodeScanRequest, node: &impl NodeContext, disk: &impl PartitionFacts) -> Served {
    let ring = node.ring();
    let partition = Partition(request.partition);
    if request.epoch != ring.epoch() {
        return Served::Response(NodeScanResponse::OtherEpoch(ring.epoch()));
    }
    if !ring.partitions().contains(partition) {
        return Served::Response(NodeScanResponse::Failed);
    }

    let was_complete = is_complete(&request, node, disk);
    let root = disk.root(partition);
    let read = match &request.wanted {
        // An old copy of a disk can't promise that it has no hints. So the coordinator has to ask for each page.
        ScanRequestKind::Survey if node.is_quarantined() => {
            let all_partitions = ring.partitions().iter().map(|partition| partition.0).collect();
            return Served::Response(NodeScanResponse::Holds(all_partitions));
        }
        ScanRequestKind::Survey => Read::Hinted,
        ScanRequestKind::Held(range) => {
            // A replica sends its records in a later stage of the round.
            let records = !ring.is_replica(partition, node.me());
            Read::Range(Box::new(RangeRead { records, hints: true, ..read_of_records(partition, range) }))
        }
        // Another thread applies writes and fences, so the node must be complete both before and after it reads the
        // root.
        ScanRequestKind::Digests { unless_root, .. }
            if *unless_root == Some(root) && was_complete && is_complete(&request, node, disk) =>
        {
            return Served::Response(NodeScanResponse::Same);
        }
        ScanRequestKind::States(range) | ScanRequestKind::Digests { range, .. } => {
            Read::Range(Box::new(read_of_records(partition, range)))
        }
        ScanRequestKind::Fetch(keys) => match keys.iter().map(|key| RecordKey::decode(key)).collect() {
            Ok(keys) => Read::Records { keys, bytes_max: READ_BYTES_MAX },
            Err(_) => return Served::Response(NodeScanResponse::Failed),
        },
    };
    Served::Read(read, PendingPage { request: Box::new(request), root, was_complete })
}

fn read_of_records(partition: Partition, range: &Range) -> RangeRead {
    RangeRead {
        partition,
        after: range.after.clone(),
        until: range.until.clone(),
        records: true,
        hints: false,
        bytes_max: READ_BYTES_MAX.min(range.bytes as usize),
    }
}

/// Whether the node has all that the request expects of it. Behind a fence, other replicas may take newer writes.
fn is_complete(request: &NodeScanRequest, node: &impl NodeContext, disk: &impl PartitionFacts) -> bool {
    let partition = Partition(request.partition);
    let as_holder = matches!(request.wanted, ScanRequestKind::Survey | ScanRequestKind::Held(_));
    !node.is_quarantined() && (as_holder || node.is_complete(partition)) && disk.fence(partition) <= request.epoch
}

impl PendingPage {
    /// Makes the response. Also returns the damaged records, which the driver reports to maintenance.
    ///
    /// `node` must show the state after the read: meanwhile the node may have deleted records or collected tombstones.
    pub fn finish(
        self,
        result: Result<OpOutcome, StoreError>,
        node: &impl NodeContext,
        disk: &impl PartitionFacts,
    ) -> (NodeScanResponse, Vec<RecordKey>) {
        if node.ring().epoch() != self.request.epoch {
            return (NodeScanResponse::OtherEpoch(node.ring().epoch()), Vec::new());
        }

        let (entries, cut) = match (result, &self.request.wanted) {
            (Ok(OpOutcome::Hinted(hinted)), _) => return (holds(&hinted, node, disk), Vec::new()),
            (
                Ok(OpOutcome::Range { mut entries, cut }),
                ScanRequestKind::Held(range) | ScanRequestKind::States(range) | ScanRequestKind::Digests { range, .. },
            ) => {
                entries.retain(|entry| selects(range, &entry.key));
                (entries, cut)
            }
            (Ok(OpOutcome::Records(records)), ScanRequestKind::Fetch(keys)) => {
                // The store returns fewer records than keys if it has reached its limit of bytes.
                let was_cut = records.len() < keys.len();
                let cut = if was_cut { records.last().map(|(key, _)| key.as_bytes().clone()) } else { None };
                let existing =
                    records.into_iter().filter_map(|(key, state)| Some(ScanEntry { key, state: state.transpose()? }));
                (existing.collect(), cut)
            }
            _ => return (NodeScanResponse::Failed, Vec::new()),
        };
        self.respond_with(entries, cut, is_complete(&self.request, node, disk))
    }

    fn respond_with(
        &self,
        read: Vec<ScanEntry>,
        cut: Option<Bytes>,
        still_complete: bool,
    ) -> (NodeScanResponse, Vec<RecordKey>) {
        let complete = self.was_complete && still_complete && read.iter().all(|entry| entry.state.is_ok());
        let digests_only = matches!(self.request.wanted, ScanRequestKind::Digests { .. });
        let mut entries = Vec::with_capacity(read.len());
        let mut damaged = Vec::new();
        for ScanEntry { key, state } in read {
            match state {
                Ok((set, digest)) => {
                    let set = if digests_only { Bytes::new() } else { set };
                    entries.push(Entry { key: key.as_bytes().clone(), digest, set });
                }
                Err(StoreError::Corrupt { record, .. }) => damaged.extend(record),
                Err(_) => {}
            }
        }
        (NodeScanResponse::Found(Found { entries, cut, root: self.root, complete }), damaged)
    }
}

/// Whether a key has one of the range's buckets, and its prefix.
fn selects(range: &Range, key: &RecordKey) -> bool {
    let parts = key.parts();
    range.buckets.binary_search(&parts.bucket).is_ok() && parts.key.starts_with(&range.prefix)
}

/// The response to a survey.
fn holds(hinted: &Hinted, node: &impl NodeContext, disk: &impl PartitionFacts) -> NodeScanResponse {
    let ring = node.ring();
    // The tree of an empty partition has the root 0.
    let has_stray_records = |partition| !ring.is_replica(partition, node.me()) && disk.root(partition) != 0;
    let held =
        ring.partitions().iter().filter(|partition| hinted.held.contains(partition) || has_stray_records(*partition));
    NodeScanResponse::Holds(held.map(|partition| partition.0).collect())
}
