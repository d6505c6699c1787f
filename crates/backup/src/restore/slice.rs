//! Reads the keys that the cluster has, one slice at a time, so that they fit into memory.
//!
//! The order of a scan depends on the cluster. So a restore can't merge two sorted lists, and looks keys up instead.

use std::{collections::HashMap, ops::Range};

use bytes::Bytes;
use dynamo_wire::v1::{Record, ScanRequest};
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::{
    Cluster,
    cluster::check_page,
    error::Result,
    format::segment::{position_of, width},
    tasks::{LARGE, concurrently},
};

/// The memory for one key, besides its bytes and those of its context.
pub(super) const ENTRY_BYTES: usize = 224;

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Key {
    /// An index into the restore's targets.
    pub target: usize,
    pub key: Bytes,
    pub sort_key: Bytes,
}

/// What the cluster has under a key.
pub(super) struct Present {
    pub digest: u64,
    pub context: Bytes,
}

/// Some partitions of the target cluster, or a share of the keys of one partition.
#[derive(Clone)]
pub(super) struct Slice {
    partitions: Range<u32>,
    /// The positions in each partition.
    width: u64,
    shares: u64,
    share: u64,
}

impl Slice {
    /// Divides all partitions into equal slices. Both numbers are powers of two.
    pub fn divide(partitions: u32, slices: u32) -> Vec<Self> {
        let (length, width) = ((partitions / slices).max(1), width(partitions));
        let starts = (0..partitions).step_by(length as usize);
        starts.map(|start| Self { partitions: start..start + length, width, shares: 1, share: 0 }).collect()
    }

    pub fn halves(&self) -> [Self; 2] {
        let Range { start, end } = self.partitions;
        if end - start > 1 {
            let middle = start.midpoint(end);
            return [start..middle, middle..end].map(|partitions| Self { partitions, ..*self });
        }
        [self.share, self.share + self.shares].map(|share| Self { shares: 2 * self.shares, share, ..self.clone() })
    }

    pub fn positions(&self) -> Range<u64> {
        u64::from(self.partitions.start) * self.width..u64::from(self.partitions.end) * self.width
    }

    pub fn contains(&self, key: &Key) -> bool {
        self.has_in_share(key) && self.positions().contains(&position_of(&key.key))
    }

    fn has_in_share(&self, Key { target, key, sort_key }: &Key) -> bool {
        self.shares == 1
            || xxh3_64_with_seed(sort_key, xxh3_64_with_seed(key, *target as u64)) % self.shares == self.share
    }
}

/// Scans the targets of one group.
pub(super) struct Reader<'a> {
    pub cluster: &'a dyn Cluster,
    /// Without partition and cursor.
    pub request: ScanRequest,
    /// The target for each dataset of the request.
    pub targets: Vec<usize>,
    pub bytes_max: usize,
}

#[derive(Default)]
struct Gathered {
    keys: HashMap<Key, Present>,
    bytes: usize,
}

impl Gathered {
    fn fits(&self, bytes_max: usize) -> bool {
        self.bytes <= bytes_max || self.keys.len() == 1
    }
}

impl Reader<'_> {
    /// The keys of a slice, or `None` if they need too much memory.
    pub async fn read(&self, slice: &Slice) -> Result<Option<HashMap<Key, Present>>> {
        let gathered = Mutex::new(Gathered::default());
        let partitions = if self.targets.is_empty() { 0..0 } else { slice.partitions.clone() };
        concurrently(LARGE, partitions.map(|partition| self.read_partition(partition, slice, &gathered))).await?;
        let gathered = gathered.into_inner();
        Ok(gathered.fits(self.bytes_max).then_some(gathered.keys))
    }

    async fn read_partition(&self, partition: u32, slice: &Slice, gathered: &Mutex<Gathered>) -> Result<()> {
        let mut after = Bytes::new();
        while gathered.lock().fits(self.bytes_max) {
            let page =
                self.cluster.scan(ScanRequest { partition, after: after.clone(), ..self.request.clone() }).await?;
            check_page(&page, &after, self.targets.len())?;
            self.add(page.records, slice, &mut gathered.lock());
            if page.next.is_empty() {
                break;
            }
            after = page.next;
        }
        Ok(())
    }

    fn add(&self, records: Vec<Record>, slice: &Slice, gathered: &mut Gathered) {
        // Without a copy, each key would keep its whole page in memory.
        let copy = |bytes: Bytes| Bytes::copy_from_slice(&bytes);
        for Record { dataset, key, sort_key, digest, context, .. } in records {
            let key = Key { target: self.targets[dataset as usize], key: copy(key), sort_key: copy(sort_key) };
            if slice.has_in_share(&key) {
                gathered.bytes += ENTRY_BYTES + key.key.len() + key.sort_key.len() + context.len();
                gathered.keys.insert(key, Present { digest, context: copy(context) });
            }
        }
    }
}
