//! One pass over a backup and a cluster: compares their keys by digest, and acts on the differences.

mod changes;

use std::{
    collections::{BTreeMap, HashMap},
    ops::RangeInclusive,
};

use bytes::Bytes;
use dynamo_client::Stored;
use dynamo_wire::v1::{Record, ScanRequest};
use parking_lot::Mutex;

use super::{
    Restore,
    overlay::Overlay,
    slice::{ENTRY_BYTES, Key, Present, Reader, Slice, table_cursor},
    target::{Expiry, Needs, Target},
};
use crate::{
    Cluster, Counts, Error, Label, Phase, Restored,
    cluster::{bad_response, new_scan},
    dataset::{item_format, show_key},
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
    /// Counts, and looks whether missing items have expired.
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

#[derive(Default)]
pub(super) struct Tally {
    /// For each target.
    pub counts: Vec<Counts>,
    /// The size of all keys and values of the state to restore.
    pub bytes: u64,
    pub needs: Needs,
    pub restored: Restored,
    pub expired: u64,
    /// The keys that the cluster has refused, and the first of them with the reason.
    pub failures: u64,
    pub first_failure: Option<String>,
    /// The damaged objects that the pass has met.
    pub corruptions: BTreeMap<String, Corruption>,
    /// The parts that have lost both objects, with the number of their live keys.
    pub unknown: BTreeMap<String, u64>,
}

pub(super) struct Pass<'a> {
    restore: &'a Restore,
    cluster: &'a dyn Cluster,
    targets: &'a [Target],
    action: Action,
    scan: u64,
    meter: Meter,
    tally: Mutex<Tally>,
}

/// The comparison of one slice of one group.
struct Join<'a> {
    group: &'a Group,
    /// The targets by their names in the backup.
    members: &'a BTreeMap<&'a str, usize>,
    slice: Slice,
    /// The changes since the backup, in a restore to a time.
    overlay: Option<&'a Mutex<Overlay>>,
    /// The cluster's keys that were not found in the backup so far.
    unmatched: Mutex<HashMap<Key, Present>>,
    /// The cursors of the parts that earlier slices have read. A segment's own cursors do not bound amended layers.
    cursors: &'a Mutex<HashMap<String, RangeInclusive<Bytes>>>,
}

/// A record of a part that the action applies to.
struct Difference {
    number: usize,
    target: usize,
    context: Bytes,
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
            Some(overlays) => Box::pin(pass.with_changes(overlays)).await?,
            None => pass.groups(None).await?,
        }
        let mut tally = pass.tally.into_inner();
        tally.restored.lost += tally.unknown.values().sum::<u64>();
        Ok(tally)
    }

    /// With an overlay it handles only the keys of that overlay's slice, and leaves out those that have changed.
    async fn groups(&self, overlay: Option<&Mutex<Overlay>>) -> Result<()> {
        for group in &self.restore.manifest.groups {
            Box::pin(self.group(group, overlay)).await?;
        }
        Ok(())
    }

    async fn group(&self, group: &Group, overlay: Option<&Mutex<Overlay>>) -> Result<()> {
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
            let join = Join { group, members: &members, slice, overlay, unmatched, cursors: &cursors };
            concurrently(LARGE, self.layers(&join).into_iter().map(|layer| self.layer(layer, &join))).await?;
            self.new_keys(join.unmatched.into_inner()).await?;
        }
        Ok(())
    }

    fn members(&self, group: &Group) -> BTreeMap<&str, usize> {
        let members = self.targets.iter().enumerate().filter(|(_, target)| target.source.group() == group.name);
        members.map(|(index, target)| (target.source.name.as_str(), index)).collect()
    }

    fn reader(&self, group: &Group, members: &BTreeMap<&str, usize>) -> Reader<'_> {
        let targets = Vec::from_iter(members.values().copied().filter(|target| self.targets[*target].exists));
        let datasets = targets.iter().map(|target| self.targets[*target].dataset.clone()).collect();
        let scan = self.scan;
        let seed = group.seed;
        let request = ScanRequest { scan, datasets, seed, without_values: true, ..ScanRequest::default() };
        Reader {
            cluster: self.cluster,
            request,
            targets,
            meter: &self.meter,
            bytes_max: self.restore.repository.limits.compare_bytes,
        }
    }

    /// For buckets: slices that fit into memory if the cluster has about the backup's keys. None is narrower than a
    /// partition of the backup, whose parts each such slice would have to read.
    fn slices(&self, reader: &Reader<'_>) -> Vec<Slice> {
        if reader.is_of_table() {
            return Slice::divide(self.restore.partitions, 1);
        }
        let keys = reader.targets.iter().map(|target| self.targets[*target].source.keys).fold(0, u64::saturating_add);
        let wanted = keys.div_ceil((reader.bytes_max / (3 * ENTRY_BYTES)).max(1) as u64);
        let count = wanted.min(self.restore.manifest.summary.partitions.into()).next_power_of_two();
        Slice::divide(self.restore.partitions, count as u32)
    }

    fn layers<'g>(&self, join: &Join<'g>) -> Vec<&'g Layer> {
        let cursors = join.cursors.lock();
        let mut layers = Vec::new();
        for segment in &join.group.segments {
            let positions = segment.positions(self.restore.manifest.summary.partitions);
            if join.slice.overlaps(&positions, None) {
                let overlaps = |layer: &&Layer| join.slice.overlaps(&positions, cursors.get(&layer.part.name));
                layers.extend(segment.layers.iter().filter(overlaps));
            }
        }
        layers
    }

    async fn layer(&self, layer: &Layer, join: &Join<'_>) -> Result<()> {
        let Some(index) = self.index(&layer.part, join.group).await? else { return Ok(()) };
        if join.slice.is_cut() {
            let keys = index.keys.keys.iter().zip(&index.keys.sort_keys);
            let cursors = Vec::from_iter(keys.map(|(key, sort_key)| table_cursor(key, sort_key)));
            if let Some((first, last)) = cursors.iter().min().zip(cursors.iter().max()) {
                join.cursors.lock().insert(layer.part.name.clone(), first.clone()..=last.clone());
            }
        }
        let (differences, keys, bytes) = self.compare(layer, index, join);
        if let Some(&Difference { target, .. }) = differences.first() {
            match self.action {
                Action::Plan => drop(self.records(&layer.part, differences).await?),
                Action::Write { overwrite, .. } => {
                    self.write(self.records(&layer.part, differences).await?, !overwrite, &self.meter).await?;
                }
                Action::Check => self.excuse_expired(&layer.part, target, differences).await?,
            }
        }
        self.meter.add(bytes, keys, bytes);
        Ok(())
    }

    /// A part's index, if need be from its values. `None` if both are damaged, and may be skipped.
    async fn index(&self, part: &Part, group: &Group) -> Result<Option<Index>> {
        let Restore { repository, manifest, .. } = self.restore;
        match repository.read_index(part).await? {
            Ok(index) => return Ok(Some(index)),
            Err(corruption) => self.note(names::index(&part.name), corruption).await,
        }
        let rebuilt = repository.rebuild_index(part, manifest.hashing(group)).await?;
        if let Err(corruption) = rebuilt {
            self.skip(part, corruption).await?;
            let layers = group.layers().into_iter().filter(|layer| layer.part.name == part.name);
            self.tally.lock().unknown.insert(part.name.clone(), layers.map(|layer| u64::from(layer.records)).sum());
        }
        Ok(rebuilt.ok())
    }

    /// Counts the layer's keys in the slice. Returns those to act on, and the number and size of all.
    fn compare(&self, layer: &Layer, Index { digests, keys }: Index, join: &Join<'_>) -> (Vec<Difference>, u64, u64) {
        let targets = Vec::from_iter(digests.names.iter().map(|name| join.members.get(name.as_str())));
        let acts_on_changed = matches!(self.action, Action::Plan | Action::Write { overwrite: true, .. });
        let mut unmatched = join.unmatched.lock();
        let mut tally = self.tally.lock();
        let Tally { counts, bytes, needs, .. } = &mut *tally;
        let mut differences = Vec::new();
        let mut all_keys = 0;
        let mut all_bytes = 0;
        for number in layer.live() {
            let Some(&target) = targets[digests.datasets[number] as usize] else { continue };
            let key = Key { target, key: keys.keys[number].clone(), sort_key: keys.sort_keys[number].clone() };
            if !join.slice.contains(&key) {
                continue;
            }
            all_keys += 1;
            all_bytes += u64::from(digests.bytes[number]);
            if join.overlay.is_some_and(|overlay| overlay.lock().replaces(&key)) {
                continue;
            }
            *bytes += u64::from(digests.bytes[number]);
            match unmatched.remove(&key) {
                Some(Present { digest, .. }) if digest == digests.digests[number] => {
                    counts[target].unchanged += 1;
                    continue;
                }
                Some(Present { context, .. }) => {
                    counts[target].changed += 1;
                    differences.extend(acts_on_changed.then_some(Difference { number, target, context }));
                }
                None => {
                    counts[target].deleted += 1;
                    needs.bytes += u64::from(digests.bytes[number]);
                    differences.push(Difference { number, target, context: Bytes::new() });
                }
            }
            if let Some(bucket) = self.targets[target].dataset.bucket() {
                needs.key_bytes = needs.key_bytes.max(key.key.len() as u64);
                // A merged set or map may be larger than the limit, and the nodes take it back.
                if bucket.data_type().is_none() {
                    needs.value_bytes = needs.value_bytes.max(keys.largest_value_bytes[number].into());
                }
            }
        }
        (differences, all_keys, all_bytes)
    }

    /// The records with their targets. Empty if the part is damaged, and may be skipped.
    async fn records(&self, part: &Part, differences: Vec<Difference>) -> Result<Vec<(usize, Record)>> {
        match self.restore.repository.read_values(part).await? {
            Ok(values) => Ok(Vec::from_iter(differences.into_iter().map(|Difference { number, target, context }| {
                (target, Record { context, ..values.rows[number].to_record() })
            }))),
            Err(corruption) => {
                self.skip(part, corruption).await?;
                self.tally.lock().restored.lost += differences.len() as u64;
                Ok(Vec::new())
            }
        }
    }

    async fn note(&self, object: String, corruption: Corruption) {
        if self.tally.lock().corruptions.insert(object.clone(), corruption).is_none() {
            self.restore.repository.mark(&object, corruption).await;
        }
    }

    /// Fails unless the restore may go on without a part's values.
    async fn skip(&self, part: &Part, corruption: Corruption) -> Result<()> {
        let object = names::values(&part.name);
        let id = &self.restore.plan.backup.id;
        self.note(object.clone(), corruption).await;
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
        let records = self.records(part, missing).await?;
        let expired = records.iter().filter(|(_, record)| expiry.has_passed(record)).count() as u64;
        self.tally.lock().excuse_expired(target, expired);
        Ok(())
    }

    /// Counts or deletes the keys that only the cluster has.
    async fn new_keys(&self, keys: HashMap<Key, Present>) -> Result<()> {
        keys.keys().for_each(|key| self.tally.lock().counts[key.target].new += 1);
        if keys.is_empty() || !matches!(self.action, Action::Write { delete_new: true, .. }) {
            return Ok(());
        }
        if let Some(part) = self.tally.lock().unknown.keys().next() {
            return Err(Error::Damaged(format!(
                "both objects of the part {part} are damaged, so its keys can't be told from new ones: the restore \
                 stopped, and has deleted none of them; run it again without --delete-new"
            )));
        }
        let deletion = |(Key { target, key, sort_key }, Present { context, .. })| {
            (target, Record { key, sort_key, context, ..Record::default() })
        };
        self.write(keys.into_iter().map(deletion).collect(), false, &self.meter).await
    }

    async fn write(&self, mut records: Vec<(usize, Record)>, keep_existing: bool, meter: &Meter) -> Result<()> {
        records.sort_by_key(|(target, _)| *target);
        let batches = Vec::from_iter(records.chunk_by(|a, b| a.0 == b.0).flat_map(|own| own.chunks(BATCH_RECORDS)));
        for batch in batches {
            let records = Vec::from_iter(batch.iter().map(|(_, record)| record.clone()));
            let target = &self.targets[batch[0].0];
            let results = self.cluster.store(&target.dataset, records, keep_existing).await?;
            if results.len() != batch.len() {
                return Err(bad_response("a wrong number of results"));
            }
            meter.note_life();
            let mut tally = self.tally.lock();
            batch.iter().zip(results).for_each(|((_, record), result)| tally.count_write(target, record, result));
        }
        Ok(())
    }
}

impl Tally {
    /// So many of a target's missing items have expired.
    fn excuse_expired(&mut self, target: usize, items: u64) {
        self.counts[target].deleted -= items;
        self.expired += items;
    }

    fn count_write(&mut self, target: &Target, record: &Record, result: Result<Stored, dynamo_client::Error>) {
        match result {
            Ok(Stored::Kept) => self.restored.kept += 1,
            Ok(_) if record.values.is_empty() => self.restored.deleted += 1,
            Ok(_) => {
                self.restored.keys += 1;
                self.restored.bytes += record.bytes() as u64;
            }
            Err(error) => {
                self.failures += 1;
                self.first_failure.get_or_insert_with(|| {
                    let key = show_key(item_format(&target.dataset).as_ref(), &record.key, &record.sort_key);
                    format!("{key} in the {} ({error})", Label::of(&target.dataset))
                });
            }
        }
    }

    pub fn damage_warning(&self) -> Option<String> {
        let (object, corruption) = self.corruptions.first_key_value()?;
        let outcome = match self.restored.lost {
            0 => "the restore can do without it".to_owned(),
            lost => format!("the restore leaves out {lost} of its keys"),
        };
        Some(format!(
            "the backup is damaged ({object} {corruption}): {outcome}; `dynamo backup verify` shows all damage"
        ))
    }
}
