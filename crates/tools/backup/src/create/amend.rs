//! Makes a backup of one DynamoDB table from an earlier backup and the changes since then. It asks no cluster.
//!
//! The new backup shares the parts of the old one, without the changed items, and adds parts with their new values.

use std::{
    collections::{BTreeMap, HashSet},
    ops::Range,
};

use async_trait::async_trait;
use bytes::Bytes;
use dynamo_wire::v1::Record;
use jiff::Timestamp;

use super::{base::Base, writer::Writer};
use crate::{
    DatasetSummary, Error, Repository, Summary,
    error::Result,
    format::{
        manifest::{Group, Manifest},
        names,
        segment::{Layer, Segment, position_of, width},
    },
    lock::{Lock, Purpose},
};

const ADVICE: &str = "no backup was made; run `dynamo backup verify`";

/// The changes since a backup.
#[async_trait]
pub(crate) trait Amendments: Sync {
    /// The last value of each changed item of these partitions. A record without a value is a deletion. `None` if they
    /// need too much memory, but never for a single partition.
    async fn records(&self, partitions: Range<u32>) -> Result<Option<Vec<Record>>>;
}

/// The backup to make.
#[derive(Clone, Copy)]
pub(crate) struct NewBackup<'a> {
    pub id: &'a str,
    /// The time of its state.
    pub started: Timestamp,
}

/// What a backup has of one DynamoDB table.
pub(crate) struct TableInBackup {
    pub backup: Summary,
    pub dataset: DatasetSummary,
    pub group: Group,
}

impl Repository {
    /// Makes a backup of a table from the backup `old`. If one with the new ID exists, it returns that.
    pub(crate) async fn amend(
        &self,
        old: &str,
        table_id: u64,
        new: NewBackup<'_>,
        amendments: &dyn Amendments,
    ) -> Result<Summary> {
        let lock = Lock::write(self, Purpose::Create, new.id).await?;
        let amended = Box::pin(self.amend_locked(old, table_id, new, amendments, &lock)).await;
        lock.release().await;
        amended
    }

    /// Reads what a backup has of one DynamoDB table. `advice` ends the error if that is damaged.
    pub(crate) async fn table_in(&self, backup: &str, table_id: u64, advice: &str) -> Result<TableInBackup> {
        let object = &self.find(Some(backup)).await?[0].object;
        let Manifest { summary, groups } =
            self.read_manifest(object).await?.map_err(|corruption| self.unusable(object, corruption, advice))?;
        let dataset = summary.datasets.iter().find(|dataset| dataset.table_id() == Some(table_id)).cloned();
        let group = dataset.as_ref().and_then(|dataset| groups.into_iter().find(|group| group.name == dataset.group()));
        let (Some(group), Some(dataset)) = (group, dataset) else {
            return Err(Error::Damaged(format!("{} lacks the table: {advice}", self.url(object))));
        };
        Ok(TableInBackup { backup: summary, dataset, group })
    }

    async fn amend_locked(
        &self,
        old: &str,
        table_id: u64,
        NewBackup { id, started }: NewBackup<'_>,
        amendments: &dyn Amendments,
        lock: &Lock,
    ) -> Result<Summary> {
        lock.exclude_others(id).await?;
        let catalog = self.catalog().await?;
        if let Some(done) = catalog.iter().flat_map(|entry| &entry.summary).find(|summary| summary.id == id) {
            return Ok(done.clone());
        }
        let TableInBackup { backup: old, dataset, mut group } = self.table_in(old, table_id, ADVICE).await?;
        group.generation = group.generation.wrapping_add(1);
        // Without a cluster, it can't store the keys of a damaged part again.
        if let Some(finding) = self.recheck(std::slice::from_ref(&group)).await?.first() {
            return Err(self.unusable(&finding.object, finding.corruption, ADVICE));
        }

        let sequence = self.next_sequence(&catalog, started).await?;
        let mut summary = Summary {
            id: id.to_owned(),
            sequence,
            started,
            finished: started,
            full: false,
            everything: false,
            datasets: vec![dataset],
            ..old
        };

        let writer = Writer::open(self, lock, &summary, &Base::default()).await?;
        // The ranges of partitions that are still to do. One whose changes need too much memory is halved.
        let all_partitions = 0..summary.partitions;
        let mut waiting = vec![all_partitions];
        while let Some(Range { start, end }) = waiting.pop() {
            match amendments.records(start..end).await? {
                Some(records) => amend_group(&writer, &mut group, &summary, records).await?,
                None => {
                    assert!(end - start > 1, "the changes of a single partition are always returned");
                    waiting.extend([start..start.midpoint(end), start.midpoint(end)..end]);
                }
            }
        }
        summary.datasets[0].keys = group.segments.iter().map(Segment::records).sum();
        summary.datasets[0].bytes = group.segments.iter().map(Segment::bytes).sum();
        writer.commit(Manifest { summary, groups: vec![group] }).await
    }
}

/// Takes the changed items out of the group's layers, and stores their new values as new layers.
async fn amend_group(writer: &Writer<'_>, group: &mut Group, summary: &Summary, records: Vec<Record>) -> Result<()> {
    let changed: ChangedKeys = records.iter().map(|record| (record.key.clone(), record.sort_key.clone())).collect();
    // By the first position of their partition. A partition with only deletions has an empty list.
    let mut new_values = BTreeMap::<u64, Vec<Record>>::new();
    let width = width(summary.partitions);
    for record in records {
        let of_partition = new_values.entry(position_of(&record.key) / width * width).or_default();
        if !record.values.is_empty() {
            of_partition.push(Record { digest: record.compute_digest(group.seed), ..record });
        }
    }

    let repository = writer.repository;
    let dataset_names = [summary.datasets[0].name.clone()];
    for index in 0..group.segments.len() {
        let mut segment = group.segments[index].clone();
        let positions = segment.positions(summary.partitions);
        if new_values.range(positions.clone()).next().is_none() {
            continue;
        }
        for layer in std::mem::take(&mut segment.layers) {
            segment.layers.extend(without_changed(repository, layer, &changed).await?);
        }

        // The first segment of a partition takes all its new values. A restore goes only by the partition.
        let fresh = Vec::from_iter(new_values.range_mut(positions).flat_map(|(_, records)| std::mem::take(records)));
        let mut part = Vec::new();
        let mut part_bytes = 0;
        for record in fresh {
            part_bytes += record.bytes() as u64;
            part.push(record);
            if repository.limits.is_full(part.len() as u64, part_bytes) {
                segment = writer.store(group, segment, &dataset_names, std::mem::take(&mut part)).await?;
                part_bytes = 0;
            }
        }
        group.segments[index] = writer.store(group, segment, &dataset_names, part).await?;
    }
    assert!(new_values.values().all(Vec::is_empty), "the segments cover all partitions, so each new value is stored");
    Ok(())
}

/// Partition keys with their sort keys.
type ChangedKeys = HashSet<(Bytes, Bytes)>;

/// The layer in which no changed item is live. `None` if nothing is left of it.
async fn without_changed(repository: &Repository, layer: Layer, changed: &ChangedKeys) -> Result<Option<Layer>> {
    let index = repository.read_index(&layer.part).await?;
    let index = index.map_err(|corruption| repository.unusable(&names::index(&layer.part.name), corruption, ADVICE))?;
    let mut live = layer.live();
    live.retain(|row| !changed.contains(&(index.keys.keys[*row].clone(), index.keys.sort_keys[*row].clone())));
    if live.is_empty() {
        return Ok(None);
    }
    let bytes = live.iter().map(|row| u64::from(index.digests.bytes[*row])).sum();
    Ok(Some(Layer::new(layer.part, &live, bytes)))
}
