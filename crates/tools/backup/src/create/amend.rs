//! Makes a backup of one DynamoDB table from an earlier backup and the changes since then. It asks no cluster.
//!
//! The new backup shares the parts of the old one, without the changed items, and adds parts with their new values.

use std::{
    collections::{BTreeMap, HashSet},
    ops::Range,
};

use async_trait::async_trait;
use dynamo_wire::v1::Record;
use jiff::Timestamp;

use super::{base::Base, writer::Writer};
use crate::{
    DatasetSummary, Error, Repository, Settings, Summary,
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

impl Repository {
    /// `new` is the ID of the new backup, and the time of its state. A backup with that ID counts as done.
    pub(crate) async fn amend(
        &self,
        old: &str,
        table_id: u64,
        new: (&str, Timestamp),
        amendments: &dyn Amendments,
    ) -> Result<Summary> {
        let lock = Lock::write(self, Purpose::Create, new.0).await?;
        let amended = Box::pin(self.amend_locked(old, table_id, new, amendments, &lock)).await;
        lock.release().await;
        amended
    }

    /// A backup's summary, and what it has of one DynamoDB table.
    pub(crate) async fn table_in(
        &self,
        backup: &str,
        table_id: u64,
        advice: &str,
    ) -> Result<(Summary, DatasetSummary, Group)> {
        let object = &self.find(Some(backup)).await?[0].object;
        let Manifest { summary, groups } =
            self.read_manifest(object).await?.map_err(|corruption| self.unusable(object, corruption, advice))?;
        let is_it =
            |dataset: &&DatasetSummary| matches!(dataset.settings, Settings::DynamoDb { id, .. } if id == table_id);
        let dataset = summary.datasets.iter().find(is_it).cloned();
        let group = dataset.as_ref().and_then(|dataset| groups.into_iter().find(|group| group.name == dataset.group()));
        let (Some(group), Some(dataset)) = (group, dataset) else {
            return Err(Error::Damaged(format!("{} lacks the table: {advice}", self.url(object))));
        };
        Ok((summary, dataset, group))
    }

    async fn amend_locked(
        &self,
        old: &str,
        table_id: u64,
        (id, started): (&str, Timestamp),
        amendments: &dyn Amendments,
        lock: &Lock,
    ) -> Result<Summary> {
        lock.exclude_others(id).await?;
        let catalog = self.catalog().await?;
        if let Some(done) = catalog.iter().flat_map(|entry| &entry.summary).find(|summary| summary.id == id) {
            return Ok(done.clone());
        }
        let (old, dataset, mut group) = self.table_in(old, table_id, ADVICE).await?;
        group.generation = group.generation.wrapping_add(1);
        // Without a cluster, it can't store the keys of a damaged part again.
        if let Some(finding) = self.recheck(std::slice::from_ref(&group)).await?.first() {
            return Err(self.unusable(&finding.object, finding.corruption, ADVICE));
        }
        let id = id.to_owned();
        let datasets = vec![dataset];
        let sequence = self.next_sequence(&catalog, started).await?;
        let mut summary =
            Summary { id, sequence, started, finished: started, full: false, everything: false, datasets, ..old };

        let writer = Writer::open(self, lock, &summary, &Base::default()).await?;
        let mut waiting = Vec::from_iter(Some(0..summary.partitions));
        while let Some(Range { start, end }) = waiting.pop() {
            match amendments.records(start..end).await? {
                Some(records) => amend_group(&writer, &mut group, &summary, records).await?,
                None => waiting.extend([start..start.midpoint(end), start.midpoint(end)..end]),
            }
        }
        summary.datasets[0].keys = group.segments.iter().map(Segment::records).sum();
        summary.datasets[0].bytes = group.segments.iter().map(Segment::bytes).sum();
        writer.commit(Manifest { summary, groups: vec![group] }).await
    }
}

async fn amend_group(writer: &Writer<'_>, group: &mut Group, summary: &Summary, records: Vec<Record>) -> Result<()> {
    let changed: HashSet<_> = records.iter().map(|record| (record.key.clone(), record.sort_key.clone())).collect();
    let (mut by_partition, width) = (BTreeMap::<u64, Vec<Record>>::new(), width(summary.partitions));
    for record in records {
        let own = by_partition.entry(position_of(&record.key) / width * width).or_default();
        own.extend((!record.values.is_empty()).then(|| Record { digest: record.compute_digest(group.seed), ..record }));
    }
    let repository = writer.repository;
    let names = [summary.datasets[0].name.clone()];
    for at in 0..group.segments.len() {
        let mut segment = group.segments[at].clone();
        let positions = segment.positions(summary.partitions);
        if by_partition.range(positions.clone()).next().is_none() {
            continue;
        }
        for layer in std::mem::take(&mut segment.layers) {
            let index = repository.read_index(&layer.part).await?;
            let index =
                index.map_err(|corruption| repository.unusable(&names::index(&layer.part.name), corruption, ADVICE))?;
            let mut live = layer.live();
            live.retain(|row| !changed.contains(&(index.keys.keys[*row].clone(), index.keys.sort_keys[*row].clone())));
            let bytes = live.iter().map(|row| u64::from(index.digests.bytes[*row])).sum();
            segment.layers.extend((!live.is_empty()).then(|| Layer::new(layer.part, &live, bytes)));
        }
        // The first segment of a partition takes all its new values. A restore goes only by the partition.
        let fresh = Vec::from_iter(by_partition.range_mut(positions).flat_map(|(_, records)| std::mem::take(records)));
        let mut part = Vec::new();
        let mut bytes = 0;
        for record in fresh {
            bytes += record.bytes() as u64;
            part.push(record);
            if repository.limits.is_full(part.len() as u64, bytes) {
                segment = writer.store(group, segment, &names, std::mem::take(&mut part)).await?;
                bytes = 0;
            }
        }
        group.segments[at] = writer.store(group, segment, &names, part).await?;
    }
    Ok(())
}
