//! What a backup has read so far. Once it has a whole partition, the checkers learn what it has of each key.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use dynamo_bucket_requests::Settings;
use dynamo_history::{
    BackedUp, WriteId, WriteRecord,
    tables::{Command, Operation, TableCallOutcome},
};
use dynamo_ring::NodeId;
use dynamo_wire::{
    fingerprint,
    v1::{Bucket, Coverage, Dataset, Record, ScanRequest, ScanResponse},
};

use crate::{
    backup_plan::{CoveragePlan, PlannedBackup},
    coverage::cover,
    fault::Fault,
    table_client::{TABLE, key_of, number_in, partition_of},
    world::{Kernel, Shape},
};

/// The records between two cursors.
#[derive(Clone, Default)]
pub(super) struct Part {
    partition: u16,
    after: Bytes,
    until: Bytes,
    records: Vec<Record>,
}

pub(super) struct Backup {
    pub id: u64,
    pub parts: Vec<Part>,
    began_us: u64,
    /// The ranges that are still to be read, with the records that the last backup had there.
    unread: VecDeque<Part>,
    /// The partitions for which some node did not answer, and those for which too many did not.
    degraded: BTreeSet<u16>,
    partial: BTreeSet<u16>,
}

/// The keys of a backup's buckets.
pub(super) fn keys(plan: &PlannedBackup, shape: &Shape) -> impl Iterator<Item = u16> {
    (0..shape.plan.keys).filter(|key| plan.buckets.contains(&shape.key(*key).bucket))
}

impl Backup {
    pub fn new(id: u64, base: Option<Vec<Part>>, kernel: &Kernel) -> Self {
        let whole =
            kernel.shape.ring.partitions().iter().map(|partition| Part { partition: partition.0, ..Part::default() });
        let unread = base.map_or_else(|| whole.collect(), VecDeque::from);
        Self {
            id,
            parts: Vec::new(),
            began_us: kernel.now,
            unread,
            degraded: BTreeSet::new(),
            partial: BTreeSet::new(),
        }
    }

    pub fn is_complete(&self) -> bool {
        self.unread.is_empty()
    }

    /// Moves the next range to the end of the queue.
    pub fn postpone(&mut self) {
        self.unread.rotate_left(self.unread.len().min(1));
    }

    /// The request for the next page.
    pub fn request(&self, plan: &PlannedBackup, shape: &Shape) -> ScanRequest {
        let Part { partition, after, until, records } = self.unread[0].clone();
        let bucket = |at: &u8| Bucket { name: shape.buckets[usize::from(*at)].name.clone(), ..Bucket::default() };
        let table = plan.buckets.is_empty().then(|| Bucket::table(TABLE));
        let datasets: Vec<Dataset> = plan.buckets.iter().map(bucket).chain(table).map(Dataset::from).collect();
        let known =
            records.iter().map(|record| fingerprint(datasets[record.dataset as usize].name(), record.digest)).collect();
        let coverage = match plan.coverage {
            CoveragePlan::Acknowledged => Coverage::Unspecified,
            CoveragePlan::AllNodes => Coverage::AllNodes,
            CoveragePlan::BestEffort => Coverage::BestEffort,
        };
        let partition = partition.into();
        let coverage = coverage.into();
        ScanRequest { scan: self.id, datasets, partition, after, until, known, coverage, ..ScanRequest::default() }
    }

    /// Takes the response to [`Backup::request`].
    pub fn add(&mut self, page: ScanResponse, plan: &PlannedBackup, kernel: &mut Kernel) {
        let requested = self.unread.pop_front().expect("the page was asked for");
        // The page leaves out the records that have not changed since the last backup.
        let mut records = Vec::new();
        for (at, record) in requested.records.iter().enumerate() {
            if page.is_unchanged(at) {
                cover!("backup.unchanged");
                records.push(record.clone());
            }
        }
        records.extend_from_slice(&page.records);

        let mut part = Part { records, ..requested.clone() };
        let partition = part.partition;
        if !page.next.is_empty() {
            cover!("backup.page_cut");
            part.until = page.next.clone();
            self.unread.push_front(Part { after: page.next, ..requested });
        }
        self.parts.push(part);

        if page.partial {
            cover!("backup.partial");
            self.partial.insert(partition);
        } else if !page.missing_nodes.is_empty() {
            cover!("backup.node_missing");
            self.degraded.insert(partition);
        }
        if self.unread.iter().all(|part| part.partition != partition) {
            self.notify_checkers(partition, plan, kernel);
        }
    }

    /// The values that the backup has of a key.
    pub fn values(&self, key: &[u8], sort_key: &[u8]) -> &[Bytes] {
        let records = self.parts.iter().flat_map(|part| &part.records);
        let mut found = records.filter(|record| record.key == key && record.sort_key == sort_key);
        let record = found.next();
        assert!(found.next().is_none(), "backup {} has {record:?} twice", self.id);
        record.map_or(&[], |record| &record.values)
    }

    fn notify_checkers(&self, partition: u16, plan: &PlannedBackup, kernel: &mut Kernel) {
        let shape = kernel.shape.clone();
        let began_us = self.began_us;
        let ended_us = kernel.now;
        for key in keys(plan, &shape).filter(|key| shape.partition(*key).0 == partition) {
            let values = self.values(shape.key(key).name.as_bytes(), &[]);
            let Some(found) = values.iter().map(|value| kernel.history.write_in(key, value)).collect() else {
                return kernel
                    .report_violation("backup", format!("key-{key} has {values:?}, which no client wrote there"));
            };
            let excused = self.excused(key, kernel);
            kernel.history.backed_up.push(BackedUp { key, began_us, ended_us, found, excused });
        }

        // A backup of the table counts as a read of each item.
        let items = match &shape.plan.table {
            Some(table) if plan.buckets.is_empty() => table.items,
            _ => 0,
        };
        let command = if self.partial.contains(&partition) { Command::EventualGet } else { Command::Get };
        for item in (0..items).filter(|item| partition_of(*item, &shape) == partition) {
            let key = key_of(item);
            let outcome = TableCallOutcome::Done(
                self.values(&key.partition_key, &key.sort_key).first().map(|value| number_in(value)),
            );
            kernel.table_clients.history.push(Operation { item, command, outcome, began_us, ended_us });
        }
    }

    /// The writes for which the limits in docs/internals/BUCKETS.md apply: of a sloppy bucket's W copies, fewer may be
    /// left.
    fn excused(&self, key: u16, kernel: &Kernel) -> Vec<WriteId> {
        let shape = &kernel.shape;
        let partition = kernel.shape.partition(key);
        let loses_disk = |what: &Fault| matches!(what, Fault::Wipe { .. } | Fault::RollBack { .. });
        let may_lose_copies =
            !shape.plan.edits.is_empty() || shape.plan.faults.iter().any(|fault| loses_disk(&fault.what));
        // Two copies are for one replica only if a fallback coordinates, or replaces a replica that answers late.
        let may_share_replica = |write: &WriteRecord| {
            write.minted.is_some_and(|minted| !shape.ring.is_replica(partition, NodeId(minted.dot.actor.node)))
                || write.ended_us >= Some(write.began_us + Settings::default().replica_us)
        };
        let is_degraded = self.degraded.contains(&partition.0);
        let excused = |write: &WriteRecord| {
            if self.partial.contains(&partition.0) {
                return true;
            }
            if shape.bucket_of(key).strict {
                return false;
            }
            // A missing node and a lost disk each take one copy. One of them is enough if two copies share a replica.
            (is_degraded && may_lose_copies) || ((is_degraded || may_lose_copies) && may_share_replica(write))
        };
        let writes = (0..).zip(&kernel.history.writes);
        writes.filter(|(_, write)| write.key == key && excused(write)).map(|(id, _)| id).collect()
    }
}
