//! Reads the keys that the cluster has, one slice at a time, so that they fit into memory.
//!
//! The order of a scan depends on the cluster. So a restore can't merge two sorted lists, and looks keys up instead.
//!
//! A table's slice ends at the cursors where the memory is full, so each item is scanned once. The cursors of buckets
//! can't be computed from a key. So a slice of buckets that is too large is halved, and scanned again.

use std::{
    collections::{BTreeMap, HashMap},
    ops::{Range, RangeInclusive},
};

use bytes::Bytes;
use dynamo_item::cursor::cursor_of;
use dynamo_wire::v1::{Dataset, Record, ScanRequest};
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::{
    Cluster,
    cluster::{bad_response, check_page},
    error::Result,
    format::segment::{position_of, width},
    progress::Meter,
    tasks::{LARGE, concurrently},
};

/// The memory for one key, besides its bytes and those of its context.
pub(super) const ENTRY_BYTES: usize = 224;

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct TargetKey {
    /// An index into the restore's targets.
    pub target: usize,
    pub key: Bytes,
    pub sort_key: Bytes,
}

/// What the cluster has under a key.
pub(super) struct ClusterRecord {
    pub digest: u64,
    pub context: Bytes,
}

/// The cursors behind `after`, up to and with `until`. An empty one is the partition's start or end.
#[derive(Clone, Default)]
struct Cursors {
    after: Bytes,
    until: Bytes,
}

impl Cursors {
    fn overlap(&self, others: &RangeInclusive<Bytes>) -> bool {
        *others.end() > self.after && (self.until.is_empty() || *others.start() <= self.until)
    }

    fn contain(&self, key: &TargetKey) -> bool {
        if self.after.is_empty() && self.until.is_empty() {
            return true;
        }
        let cursor = table_cursor(&key.key, &key.sort_key);
        self.overlap(&(cursor.clone()..=cursor))
    }
}

pub(super) fn table_cursor(key: &Bytes, sort_key: &Bytes) -> Bytes {
    cursor_of(&dynamo_item::Key { partition_key: key.clone(), sort_key: sort_key.clone() })
}

/// Some partitions of the target cluster. Of a table it may have ranges, and of buckets a share of the keys.
#[derive(Clone)]
pub(super) struct Slice {
    partitions: BTreeMap<u32, Cursors>,
    /// The positions in each partition.
    width: u64,
    /// A hash divides the keys into this many shares, and the slice has one of them.
    shares: u64,
    share: u64,
}

impl Slice {
    /// Divides all partitions into equal slices. Both numbers are powers of two.
    pub fn divide(partitions: u32, slices: u32) -> Vec<Self> {
        assert!(partitions.is_power_of_two() && slices.is_power_of_two(), "the slices are of equal length");
        let length = (partitions / slices).max(1);
        let slice_from = |start| Self {
            partitions: (start..start + length).map(|partition| (partition, Cursors::default())).collect(),
            width: width(partitions),
            shares: 1,
            share: 0,
        };
        (0..partitions).step_by(length as usize).map(slice_from).collect()
    }

    /// Divides the partitions, or the share of the keys if there is only one partition.
    pub fn halves(mut self) -> [Self; 2] {
        if let Some(&middle) = self.partitions.keys().nth(self.partitions.len().div_ceil(2)) {
            let upper = Self { partitions: self.partitions.split_off(&middle), ..self };
            return [self, upper];
        }
        [self.share, self.share + self.shares].map(|share| Self { shares: 2 * self.shares, share, ..self.clone() })
    }

    /// Ends the slice where the scans have stopped, and returns the rest.
    fn split_off(&mut self, stops: Vec<ScanStop>) -> Self {
        let mut rest = Self { partitions: BTreeMap::new(), ..*self };
        for ScanStop { partition, cursor } in stops {
            let Cursors { after, until } = self.partitions.remove(&partition).expect("it was scanned");
            // A partition whose scan has not begun goes wholly to the rest.
            if cursor != after {
                self.partitions.insert(partition, Cursors { after, until: cursor.clone() });
            }
            rest.partitions.insert(partition, Cursors { after: cursor, until });
        }
        rest
    }

    /// Whether it ends within a partition.
    pub fn is_cut(&self) -> bool {
        self.partitions.values().any(|cursors| !cursors.until.is_empty())
    }

    /// Whether it may have keys with these positions, and with these cursors if they are known.
    pub fn overlaps(&self, positions: &Range<u64>, cursors: Option<&RangeInclusive<Bytes>>) -> bool {
        let partitions = (positions.start / self.width) as u32..positions.end.div_ceil(self.width) as u32;
        self.partitions.range(partitions).any(|(_, in_slice)| cursors.is_none_or(|cursors| in_slice.overlap(cursors)))
    }

    pub fn contains(&self, key: &TargetKey) -> bool {
        let cursors = || self.partitions.get(&((position_of(&key.key) / self.width) as u32));
        self.is_in_share(key) && cursors().is_some_and(|cursors| cursors.contain(key))
    }

    fn is_in_share(&self, TargetKey { target, key, sort_key }: &TargetKey) -> bool {
        self.shares == 1
            || xxh3_64_with_seed(sort_key, xxh3_64_with_seed(key, *target as u64)) % self.shares == self.share
    }
}

/// Where the scan of a partition was when the memory became full.
struct ScanStop {
    partition: u32,
    cursor: Bytes,
}

/// Scans the targets of one group.
pub(super) struct SliceReader<'a> {
    pub cluster: &'a dyn Cluster,
    /// Without partition and cursor.
    pub request: ScanRequest,
    /// The target for each dataset of the request.
    pub targets: Vec<usize>,
    pub bytes_max: usize,
    /// It is told of each page, so that the command does not seem stalled.
    pub meter: &'a Meter,
}

/// The cluster's keys of a slice so far, and the memory that they take.
#[derive(Default)]
struct Gathered {
    keys: HashMap<TargetKey, ClusterRecord>,
    bytes: usize,
}

impl Gathered {
    /// A single key always fits, because no slice can be smaller.
    fn fits(&self, bytes_max: usize) -> bool {
        self.bytes <= bytes_max || self.keys.len() == 1
    }
}

impl SliceReader<'_> {
    pub fn is_of_table(&self) -> bool {
        self.request.datasets.iter().any(Dataset::is_table)
    }

    /// Takes the next slice that fits into memory from `unread`, and reads its keys.
    pub async fn next(&self, unread: &mut Vec<Slice>) -> Result<Option<(Slice, HashMap<TargetKey, ClusterRecord>)>> {
        while let Some(mut slice) = unread.pop() {
            // If the cluster has none of the targets yet, there is nothing to scan.
            if self.targets.is_empty() {
                return Ok(Some((slice, HashMap::new())));
            }
            let gathered = Mutex::new(Gathered::default());
            let partitions = Vec::from_iter(slice.partitions.keys().copied());
            let scans = partitions.into_iter().map(|partition| self.read_partition(partition, &slice, &gathered));
            let stops = Vec::from_iter(concurrently(LARGE, scans).await?.into_iter().flatten());

            // The memory is full.
            if !stops.is_empty() {
                if !self.is_of_table() {
                    unread.extend(slice.halves());
                    continue;
                }
                unread.push(slice.split_off(stops));
            }
            let keys = gathered.into_inner().keys;
            // A key outside the slice would count as new, and might be deleted.
            if slice.is_cut() && !keys.keys().all(|key| slice.contains(key)) {
                return Err(bad_response("items in an unknown order"));
            }
            return Ok(Some((slice, keys)));
        }
        Ok(None)
    }

    /// Scans one partition of the slice. Returns where it has stopped, if the memory was full before the end.
    async fn read_partition(
        &self,
        partition: u32,
        slice: &Slice,
        gathered: &Mutex<Gathered>,
    ) -> Result<Option<ScanStop>> {
        let mut after = slice.partitions[&partition].after.clone();
        while gathered.lock().fits(self.bytes_max) {
            let page =
                self.cluster.scan(ScanRequest { partition, after: after.clone(), ..self.request.clone() }).await?;
            check_page(&page, &after, self.targets.len())?;
            self.add(page.records, slice, &mut gathered.lock());
            self.meter.report_activity();
            if page.next.is_empty() {
                return Ok(None);
            }
            after = Bytes::copy_from_slice(&page.next);
        }
        Ok(Some(ScanStop { partition, cursor: after }))
    }

    fn add(&self, records: Vec<Record>, slice: &Slice, gathered: &mut Gathered) {
        // Without a copy, each key would keep its whole page in memory.
        let copy = |bytes: Bytes| Bytes::copy_from_slice(&bytes);
        for Record { dataset, key, sort_key, digest, context, .. } in records {
            let key = TargetKey { target: self.targets[dataset as usize], key: copy(key), sort_key: copy(sort_key) };
            if slice.is_in_share(&key) {
                gathered.bytes += ENTRY_BYTES + key.key.len() + key.sort_key.len() + context.len();
                gathered.keys.insert(key, ClusterRecord { digest, context: copy(context) });
            }
        }
    }
}
