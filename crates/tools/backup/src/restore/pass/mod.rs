//! One pass over a backup and a cluster: compares their keys by digest, and acts on the differences.
//!
//! It takes one group at a time, and of that one [slice](super::slice) at a time. It reads the cluster's keys of the
//! slice into memory, and looks up the keys of each layer among them. The keys that are left over are new ones.

mod changes;
mod tally;

use std::{
    collections::{BTreeMap, HashMap},
    ops::RangeInclusive,
};

use bytes::Bytes;
use dynamo_wire::v1::{Record, ScanRequest};
use parking_lot::Mutex;

pub(super) use self::tally::Tally;
use super::{
    Restore,
    overlay::Overlay,
    slice::{ClusterRecord, ENTRY_BYTES, Slice, SliceReader, TargetKey, table_cursor},
    target::{Expiry, Target},
};
use crate::{
    Cluster, Counts, Error, Phase,
    cluster::{bad_response, new_scan},
    error::Result,
    format::{
        Corruption,
        manifest::Group,
        names,
        part::{Index, Part},
        segment::Layer,
    },
    progress::Meter,
    tasks::{LARGE, concurrently},
};

/// The records in one call of [`Cluster::store`].
const BATCH_RECORDS: usize = 2048;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    /// Counts, and reads the needed parts, so that damage shows before anything is written.
    Plan,
    /// Writes missing keys, and with `overwrite` changed ones.
    Write { overwrite: bool, delete_new: bool },
    /// Counts, and checks whether missing items have expired.
    Check,
}

impl Action {
    /// What an error leaves behind.
    fn outcome(self) -> &'static str {
        match self {
            Action::Plan => "nothing was restored",
            Action::Write { .. } => "the restore stopped, and the keys that it has written stay",
            Action::Check => "the restore could not be checked",
        }
    }
}

pub(super) struct Pass<'a> {
    restore: &'a Restore,
    cluster: &'a dyn Cluster,
    targets: &'a [Target],
    action: Action,
    /// See [`ScanRequest::scan`].
    scan: u64,
    meter: Meter,
    tally: Mutex<Tally>,
}

/// The comparison of one slice of one group.
struct Comparison<'a> {
    group: &'a Group,
    /// The targets by their names in the backup.
    members: &'a BTreeMap<&'a str, usize>,
    slice: Slice,
    /// The changes since the backup, in a restore to a time.
    overlay: Option<&'a Mutex<Overlay>>,
    /// The cluster's keys that were not found in the backup so far.
    unmatched: Mutex<HashMap<TargetKey, ClusterRecord>>,
    /// The cursors of the parts that earlier slices have read. A segment's own cursors do not bound amended layers.
    cursors: &'a Mutex<HashMap<String, RangeInclusive<Bytes>>>,
}

/// A record of a part that the action applies to.
struct Difference {
    row: usize,
    target: usize,
    /// The context of the cluster's record. It is empty if the cluster lacks the key.
    context: Bytes,
}

/// What the comparison of one layer has found.
#[derive(Default)]
struct LayerMatch {
    differences: Vec<Difference>,
    /// The number and the size of the layer's keys in the slice, for the progress.
    keys: u64,
    bytes: u64,
}

impl<'a> Pass<'a> {
    pub async fn run(
        restore: &'a Restore,
        cluster: &'a dyn Cluster,
        targets: &'a [Target],
        action: Action,
    ) -> Result<Tally> {
        let phase = if matches!(action, Action::Write { .. }) { Phase::Restore } else { Phase::Compare };
        let total = targets.iter().map(|target| target.source.bytes).fold(0, u64::saturating_add);
        let meter = Meter::start(&restore.repository.listener, phase, total);
        let tally = Mutex::new(Tally { counts: vec![Counts::default(); targets.len()], ..Tally::default() });
        let pass = Self { restore, cluster, targets, action, scan: new_scan(), meter, tally };
        match &restore.overlays {
            Some(overlays) => Box::pin(pass.compare_with_changes(overlays)).await?,
            None => pass.compare_groups(None).await?,
        }
        let mut tally = pass.tally.into_inner();
        tally.restored.lost += tally.unreadable_parts.values().sum::<u64>();
        Ok(tally)
    }

    /// With an overlay it handles only the keys of that overlay's slice, and leaves out those that have changed.
    async fn compare_groups(&self, overlay: Option<&Mutex<Overlay>>) -> Result<()> {
        for group in &self.restore.manifest.groups {
            Box::pin(self.compare_group(group, overlay)).await?;
        }
        Ok(())
    }

    async fn compare_group(&self, group: &Group, overlay: Option<&Mutex<Overlay>>) -> Result<()> {
        let members = self.members(group);
        if members.is_empty() {
            return Ok(());
        }
        let reader = self.reader(group, &members);
        let mut slices = match overlay {
            Some(overlay) => vec![overlay.lock().slice.clone()],
            None => self.slices(&reader),
        };
        let cursors = Mutex::default();
        while let Some((slice, mut present)) = reader.next(&mut slices).await? {
            if let Some(overlay) = overlay {
                overlay.lock().compare(&mut present);
            }
            let unmatched = Mutex::new(present);
            let comparison = Comparison { group, members: &members, slice, overlay, unmatched, cursors: &cursors };
            concurrently(
                LARGE,
                self.layers_in_slice(&comparison).into_iter().map(|layer| self.compare_layer(layer, &comparison)),
            )
            .await?;
            self.handle_new_keys(comparison.unmatched.into_inner()).await?;
        }
        Ok(())
    }

    /// The indexes of the group's targets, by their names in the backup.
    fn members(&self, group: &Group) -> BTreeMap<&str, usize> {
        let members = self.targets.iter().enumerate().filter(|(_, target)| target.source.group() == group.name);
        members.map(|(index, target)| (target.source.name.as_str(), index)).collect()
    }

    /// Scans those of the members that the cluster has.
    fn reader(&self, group: &Group, members: &BTreeMap<&str, usize>) -> SliceReader<'_> {
        let targets = Vec::from_iter(members.values().copied().filter(|target| self.targets[*target].exists));
        let datasets = targets.iter().map(|target| self.targets[*target].dataset.clone()).collect();
        let request =
            ScanRequest { scan: self.scan, datasets, seed: group.seed, without_values: true, ..ScanRequest::default() };
        SliceReader {
            cluster: self.cluster,
            request,
            targets,
            meter: &self.meter,
            bytes_max: self.restore.repository.limits.compare_bytes,
        }
    }

    /// For buckets: slices that fit into memory if the cluster has about the backup's keys. None is narrower than a
    /// partition of the backup, whose parts each such slice would have to read.
    fn slices(&self, reader: &SliceReader<'_>) -> Vec<Slice> {
        if reader.is_of_table() {
            return Slice::divide(self.restore.partitions, 1);
        }
        let keys = reader.targets.iter().map(|target| self.targets[*target].source.keys).fold(0, u64::saturating_add);
        // The factor leaves room for the keys and contexts themselves.
        let keys_in_slice = (reader.bytes_max / (3 * ENTRY_BYTES)).max(1) as u64;
        let wanted = keys.div_ceil(keys_in_slice);
        let count = wanted.min(self.restore.manifest.summary.partitions.into()).next_power_of_two();
        Slice::divide(self.restore.partitions, count as u32)
    }

    fn layers_in_slice<'g>(&self, comparison: &Comparison<'g>) -> Vec<&'g Layer> {
        let cursors = comparison.cursors.lock();
        let mut layers = Vec::new();
        for segment in &comparison.group.segments {
            let positions = segment.positions(self.restore.manifest.summary.partitions);
            if comparison.slice.overlaps(&positions, None) {
                let overlaps = |layer: &&Layer| comparison.slice.overlaps(&positions, cursors.get(&layer.part.name));
                layers.extend(segment.layers.iter().filter(overlaps));
            }
        }
        layers
    }

    async fn compare_layer(&self, layer: &Layer, comparison: &Comparison<'_>) -> Result<()> {
        let Some(index) = self.read_index(&layer.part, comparison.group).await? else { return Ok(()) };
        if comparison.slice.is_cut() {
            // The later slices of this partition can then skip the part without reading its index.
            let keys = index.keys.keys.iter().zip(&index.keys.sort_keys);
            let cursors = Vec::from_iter(keys.map(|(key, sort_key)| table_cursor(key, sort_key)));
            if let Some((first, last)) = cursors.iter().min().zip(cursors.iter().max()) {
                comparison.cursors.lock().insert(layer.part.name.clone(), first.clone()..=last.clone());
            }
        }
        let LayerMatch { differences, keys, bytes } = self.match_keys(layer, index, comparison);
        if let Some(&Difference { target, .. }) = differences.first() {
            match self.action {
                Action::Plan => {
                    // The read only verifies the values.
                    self.read_records(&layer.part, differences).await?;
                }
                Action::Write { overwrite, .. } => {
                    self.write(self.read_records(&layer.part, differences).await?, !overwrite, &self.meter).await?;
                }
                Action::Check => self.excuse_expired(&layer.part, target, differences).await?,
            }
        }
        self.meter.add(bytes, keys, bytes);
        Ok(())
    }

    /// A part's index, if need be from its values. `None` if both are damaged, and may be skipped.
    async fn read_index(&self, part: &Part, group: &Group) -> Result<Option<Index>> {
        let Restore { repository, manifest, .. } = self.restore;
        match repository.read_index(part).await? {
            Ok(index) => return Ok(Some(index)),
            Err(corruption) => self.note_damage(names::index(&part.name), corruption).await,
        }
        let rebuilt = repository.rebuild_index(part, manifest.hashing(group)).await?;
        if let Err(corruption) = rebuilt {
            self.skip_or_fail(part, corruption).await?;
            let layers = group.layers().into_iter().filter(|layer| layer.part.name == part.name);
            self.tally
                .lock()
                .unreadable_parts
                .insert(part.name.clone(), layers.map(|layer| u64::from(layer.records)).sum());
        }
        Ok(rebuilt.ok())
    }

    /// Looks up the layer's keys among those of the cluster, and counts them.
    fn match_keys(&self, layer: &Layer, Index { digests, keys }: Index, comparison: &Comparison<'_>) -> LayerMatch {
        // For each dataset of the part: its target, unless it is not restored.
        let targets = Vec::from_iter(digests.names.iter().map(|name| comparison.members.get(name.as_str())));
        let acts_on_changed = matches!(self.action, Action::Plan | Action::Write { overwrite: true, .. });
        let mut unmatched = comparison.unmatched.lock();
        let mut tally = self.tally.lock();
        let mut matched = LayerMatch::default();
        for row in layer.live() {
            let Some(&target) = targets[digests.datasets[row] as usize] else { continue };
            let key = TargetKey { target, key: keys.keys[row].clone(), sort_key: keys.sort_keys[row].clone() };
            if !comparison.slice.contains(&key) {
                continue;
            }
            let record_bytes = u64::from(digests.bytes[row]);
            matched.keys += 1;
            matched.bytes += record_bytes;
            if comparison.overlay.is_some_and(|overlay| overlay.lock().replaces(&key)) {
                continue;
            }

            tally.bytes += record_bytes;
            match unmatched.remove(&key) {
                Some(ClusterRecord { digest, .. }) if digest == digests.digests[row] => {
                    tally.counts[target].unchanged += 1;
                    continue;
                }
                Some(ClusterRecord { context, .. }) => {
                    tally.counts[target].changed += 1;
                    if acts_on_changed {
                        matched.differences.push(Difference { row, target, context });
                    }
                }
                None => {
                    tally.counts[target].deleted += 1;
                    tally.needs.bytes += record_bytes;
                    matched.differences.push(Difference { row, target, context: Bytes::new() });
                }
            }
            tally.needs.add_sizes(
                &self.targets[target].dataset,
                key.key.len() as u64,
                keys.largest_value_bytes[row].into(),
            );
        }
        matched
    }

    /// The records with their targets. Empty if the part is damaged, and may be skipped.
    async fn read_records(&self, part: &Part, differences: Vec<Difference>) -> Result<Vec<(usize, Record)>> {
        match self.restore.repository.read_values(part).await? {
            Ok(values) => {
                let record_of =
                    |Difference { row, target, context }| (target, Record { context, ..values.rows[row].to_record() });
                Ok(differences.into_iter().map(record_of).collect())
            }
            Err(corruption) => {
                self.skip_or_fail(part, corruption).await?;
                self.tally.lock().restored.lost += differences.len() as u64;
                Ok(Vec::new())
            }
        }
    }

    /// Remembers a damaged object, and marks it in the location the first time.
    async fn note_damage(&self, object: String, corruption: Corruption) {
        if self.tally.lock().corruptions.insert(object.clone(), corruption).is_none() {
            self.restore.repository.mark(&object, corruption).await;
        }
    }

    /// Fails unless the restore may go on without a part's values.
    async fn skip_or_fail(&self, part: &Part, corruption: Corruption) -> Result<()> {
        let object = names::values(&part.name);
        let id = &self.restore.plan.backup.id;
        self.note_damage(object.clone(), corruption).await;
        if self.restore.skip_damaged {
            return Ok(());
        }
        let choice = match self.restore.overlays {
            Some(_) => "Choose a time that another backup of the archive leads to".to_owned(),
            None => {
                format!("Choose another backup than {id} with --backup, or restore all other keys with --skip-damaged")
            }
        };
        let advice = format!("{}; `dynamo backup verify` names the affected keys. {choice}", self.action.outcome());
        Err(self.restore.repository.unusable(&object, corruption, &advice))
    }

    /// A DynamoDB table is alone in its group, so all these keys belong to one target.
    async fn excuse_expired(&self, part: &Part, target: usize, missing: Vec<Difference>) -> Result<()> {
        let Some(expiry) = Expiry::of(&self.targets[target].dataset) else { return Ok(()) };
        let records = self.read_records(part, missing).await?;
        let expired = records.iter().filter(|(_, record)| expiry.has_passed(record)).count() as u64;
        self.tally.lock().excuse_expired(target, expired);
        Ok(())
    }

    /// Counts or deletes the keys that only the cluster has.
    async fn handle_new_keys(&self, keys: HashMap<TargetKey, ClusterRecord>) -> Result<()> {
        for key in keys.keys() {
            self.tally.lock().counts[key.target].new += 1;
        }
        if keys.is_empty() || !matches!(self.action, Action::Write { delete_new: true, .. }) {
            return Ok(());
        }
        if let Some(part) = self.tally.lock().unreadable_parts.keys().next() {
            return Err(Error::Damaged(format!(
                "both objects of the part {part} are damaged, so its keys can't be told from new ones: the restore \
                 stopped, and has deleted none of them; run it again without --delete-new"
            )));
        }
        let deletion = |(TargetKey { target, key, sort_key }, ClusterRecord { context, .. })| {
            (target, Record { key, sort_key, context, ..Record::default() })
        };
        self.write(keys.into_iter().map(deletion).collect(), false, &self.meter).await
    }

    /// Writes records, each into the target with its index. A record without a value is a deletion.
    async fn write(&self, mut records: Vec<(usize, Record)>, keep_existing: bool, meter: &Meter) -> Result<()> {
        assert!(matches!(self.action, Action::Write { .. }), "a plan or a check writes nothing to the cluster");
        records.sort_by_key(|(target, _)| *target);
        let by_target = records.chunk_by(|(target, _), (next_target, _)| target == next_target);
        let batches = Vec::from_iter(by_target.flat_map(|records| records.chunks(BATCH_RECORDS)));
        for batch in batches {
            let (target_index, _) = batch[0];
            let target = &self.targets[target_index];
            let records = Vec::from_iter(batch.iter().map(|(_, record)| record.clone()));
            let results = self.cluster.store(&target.dataset, records, keep_existing).await?;
            if results.len() != batch.len() {
                return Err(bad_response("a wrong number of results"));
            }
            meter.report_activity();
            let mut tally = self.tally.lock();
            for ((_, record), result) in batch.iter().zip(results) {
                tally.count_write(target, record, result);
            }
        }
        Ok(())
    }
}
