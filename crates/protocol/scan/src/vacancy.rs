//! Finds out with one request to each replica which of many keys have no record at all, not even a tombstone.
//!
//! A [`Restore`](crate::Restore) first reads its key from all replicas, which costs a third of its time. If all
//! replicas lack the key, that read would find nothing, and can be left out. Backups and exports have their keys in the
//! order of the replicas' disks, so one short range covers many of them.

use bytes::Bytes;
use dynamo_bucket_requests::{Availability, NodeContext, buckets::BucketSettings};
use dynamo_ring::{NodeId, Position};
use dynamo_store::RecordKey;

use crate::{NodeScanRequest, NodeScanResponse, Range, ScanRequestKind};

/// A replica reads no more than this, if the range has other records.
const READ_BYTES: u32 = 32 << 10;

/// Keys of one bucket and partition, while their replicas are asked.
#[derive(Debug)]
pub struct Vacancy {
    keys: Vec<Bytes>,
    replicas: usize,
}

/// Where the replicas store a key. Neighbours in this order suit one [`Vacancy`].
pub fn record_key_of(bucket: &BucketSettings, key: &[u8], node: &impl NodeContext) -> Option<RecordKey> {
    let partition = node.ring().partitions().partition_of(Position::of(key));
    RecordKey::new(partition, bucket.stored_name().as_bytes(), key, None).ok()
}

impl Vacancy {
    /// Returns the requests to ask. `None` if a replica is not up, because other nodes may then have its records.
    pub fn new(keys: &[RecordKey], node: &impl NodeContext) -> Option<(Self, Vec<(NodeId, NodeScanRequest)>)> {
        let ring = node.ring();
        let first = keys.iter().min()?;
        let last = keys.iter().max()?;
        let partition = first.partition();
        let is_up = |index: &u16| node.member(usize::from(*index)).availability == Availability::Up;
        if last.partition() != partition || !ring.walk_ids(partition)[..ring.replicas()].iter().all(is_up) {
            return None;
        }

        let range = Range {
            // The lower bound is exclusive, and a key's prefix sorts before the key.
            after: first.as_bytes().slice(..first.as_bytes().len() - 1),
            until: Some(last.as_bytes().clone()),
            buckets: vec![first.parts().bucket],
            prefix: Bytes::new(),
            bytes: READ_BYTES,
        };
        let wanted = ScanRequestKind::Digests { range, unless_root: None };
        let request = NodeScanRequest { epoch: ring.epoch(), partition: partition.0, wanted };
        let requests: Vec<_> =
            ring.preference_list(partition).into_iter().map(|replica| (replica, request.clone())).collect();
        let keys = keys.iter().map(|key| key.as_bytes().clone()).collect();
        Some((Self { keys, replicas: requests.len() }, requests))
    }

    /// For each key, whether all replicas are known to lack it. `responses` has `None` for a call that has failed.
    pub fn vacant(self, responses: &[(NodeId, Option<NodeScanResponse>)]) -> Vec<bool> {
        let count_lacking =
            |key| responses.iter().filter(|(_, response)| proves_absence(response.as_ref(), key)).count();
        self.keys.iter().map(|key| count_lacking(key) == self.replicas).collect()
    }
}

/// Whether a complete replica has read as far as the key, and has not found it.
fn proves_absence(response: Option<&NodeScanResponse>, key: &Bytes) -> bool {
    let Some(NodeScanResponse::Found(found)) = response else { return false };
    let was_read = found.complete && found.cut.as_ref().is_none_or(|cut| key <= cut);
    was_read && found.entries.iter().all(|entry| entry.key != key)
}
