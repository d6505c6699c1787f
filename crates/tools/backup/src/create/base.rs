//! Chooses what a run builds on: the segments of an earlier backup, overlaid with those of interrupted runs.
//!
//! A poor choice costs only traffic, because a node confirms each record before the new backup refers to it.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
};

use crate::{
    Limits, Repository, Summary,
    catalog::Entry,
    error::Result,
    format::{
        manifest::{Group, Manifest},
        names,
        segment::{Layer, POSITIONS, Point, Segment, width},
    },
    parts::Inventory,
    runs::Run,
    tasks::{SMALL, concurrently},
};

#[derive(Default)]
pub(super) struct Base {
    /// Sorted by name. The segments of each cover all keys, and are the units of work.
    pub groups: Vec<Group>,
    /// The newest backup that a group comes from.
    pub backup: Option<Summary>,
    pub is_resumed: bool,
    /// How many segments are scanned at once.
    pub lanes: usize,
    /// What is wrong with the parts that were left out.
    pub problems: BTreeSet<String>,
}

/// An open run, with the content of its checkpoints.
struct Interrupted {
    run: String,
    sequence: u64,
    groups: Vec<Group>,
}

impl Base {
    pub async fn find(repository: &Repository, catalog: &[Entry], wanted: &Summary, lanes: usize) -> Result<Self> {
        let interrupted = read_interrupted(repository, wanted).await?;
        let inventory = repository.inventory().await?;
        let mut base = Self { lanes, ..Self::default() };
        let mut manifests = HashMap::new();
        let groups = BTreeSet::from_iter(wanted.datasets.iter().map(|dataset| dataset.group()));
        for name in groups {
            let mut group = Group { name, seed: rand::random(), ..Group::default() };
            let mut sequence = 0;
            for (object, summary) in candidates(catalog, wanted, &group.name) {
                if !manifests.contains_key(object) {
                    let manifest = repository.read_manifest(object).await?;
                    manifests.insert(object, manifest.map_or(Vec::new(), |manifest| manifest.groups));
                }
                if let Some(found) = manifests.get_mut(object).into_iter().flatten().find(|old| old.name == group.name)
                {
                    group = std::mem::take(found);
                    sequence = summary.sequence;
                    base.backup = base.backup.into_iter().chain([summary.clone()]).max_by_key(Summary::order);
                    break;
                }
            }
            let runs = Vec::from_iter(interrupted.iter().filter(|run| run.sequence > sequence));
            let segments = base.overlay(&mut group, &runs, &inventory);
            group.segments = segments.into_work(wanted.partitions, lanes, &repository.limits);
            group.generation = group.generation.wrapping_add(1);
            base.groups.push(group);
        }
        base.drop_damaged(repository).await?;
        Ok(base)
    }

    /// Leaves out the parts that turn out to be damaged, so the nodes send their records again.
    async fn drop_damaged(&mut self, repository: &Repository) -> Result<()> {
        let findings = repository.recheck(&self.groups).await?;
        let damaged: HashSet<_> = findings.iter().map(|finding| &finding.part).collect();
        for segment in self.groups.iter_mut().flat_map(|group| &mut group.segments) {
            segment.layers.retain(|layer| !damaged.contains(&layer.part.name));
        }
        self.problems.extend(findings.iter().map(|finding| format!("{} {}", finding.object, finding.corruption)));
        Ok(())
    }

    /// Lays the segments of interrupted runs over those of a group, and leaves out the parts that can't be used.
    fn overlay(&mut self, group: &mut Group, runs: &[&Interrupted], inventory: &Inventory) -> Overlay {
        let newer = Vec::from_iter(runs.iter().flat_map(|run| &run.groups).filter(|own| own.name == group.name));
        if let Some(last) = newer.last().filter(|_| group.segments.is_empty()) {
            group.seed = last.seed;
        }
        let newer = Vec::from_iter(newer.into_iter().filter(|own| own.seed == group.seed));
        self.is_resumed |= !newer.is_empty();
        // `prune` spares only these parts. It may be deleting the others that a checkpoint names.
        let in_backup: HashSet<_> = group.layers().into_iter().map(|layer| layer.part.name.as_str()).collect();
        let is_spared = |part: &str| {
            in_backup.contains(part) || runs.iter().any(|open| names::run_of(part) == Some(open.run.as_str()))
        };
        let mut overlay = Overlay::default();
        for mut segment in group.segments.iter().chain(newer.iter().flat_map(|own| &own.segments)).cloned() {
            segment.layers.retain(|layer| is_spared(&layer.part.name));
            self.problems.extend(segment.layers.iter().filter_map(|layer| inventory.problem(&layer.part)));
            segment.layers.retain(|layer| inventory.problem(&layer.part).is_none());
            overlay.insert(segment);
        }
        overlay
    }
}

/// Cursors are valid only in the cluster that they came from.
fn is_same_cluster(a: &Summary, b: &Summary) -> bool {
    a.identity() == b.identity() && a.partitions == b.partitions
}

/// The manifests that a group can build on. The first is the newest of those that have most of its data.
fn candidates<'a>(catalog: &'a [Entry], wanted: &Summary, group: &str) -> Vec<(&'a str, &'a Summary)> {
    let names: HashSet<_> = wanted.members(group).into_iter().map(|dataset| &dataset.name).collect();
    let mut newest_bytes = HashMap::new();
    let mut found = Vec::new();
    for entry in catalog.iter().filter(|_| !wanted.full) {
        let Some(summary) = entry.summary.as_ref().ok().filter(|own| is_same_cluster(own, wanted)) else { continue };
        let shared = summary.members(group).into_iter().filter(|dataset| names.contains(&dataset.name));
        let sizes = shared.map(|dataset| *newest_bytes.entry(&dataset.name).or_insert(dataset.bytes));
        found.extend(sizes.reduce(u64::saturating_add).map(|bytes| (bytes, (entry.object.as_str(), summary))));
    }
    found.sort_by_key(|(bytes, _)| Reverse(*bytes));
    found.into_iter().map(|(_, candidate)| candidate).collect()
}

/// The oldest first. A full backup resumes only full ones that began after the newest backup.
async fn read_interrupted(repository: &Repository, wanted: &Summary) -> Result<Vec<Interrupted>> {
    let mut found = Vec::new();
    for Run { name, summary, checkpoints, .. } in repository.runs().await? {
        let Some(summary) = summary.filter(|summary| is_same_cluster(summary, wanted)) else { continue };
        if wanted.full && !(summary.full && summary.sequence == wanted.sequence) {
            continue;
        }
        let objects = concurrently(SMALL, checkpoints.iter().map(|object| repository.get(object))).await?;
        let readable = objects.iter().flatten().filter_map(|object| Manifest::decode_checkpoint(object).ok());
        let groups = readable.flat_map(|checkpoint| checkpoint.groups).collect();
        found.push(Interrupted { run: name, sequence: summary.sequence, groups });
    }
    Ok(found)
}

/// The layers that apply from each point to the next. They may also have records outside this range.
#[derive(Default)]
struct Overlay(BTreeMap<Point, Vec<Layer>>);

impl Overlay {
    fn split_at(&mut self, point: Point) {
        let layers = self.0.range(..=&point).next_back().map(|(_, layers)| layers.clone());
        self.0.insert(point, layers.unwrap_or_default());
    }

    fn insert(&mut self, Segment { from, to, layers }: Segment) {
        self.split_at(to.clone());
        self.0.extract_if(from.clone()..to, |_, _| true).for_each(drop);
        self.0.insert(from, layers);
    }

    /// Joins small neighbours, but keeps enough segments to scan several partitions at once.
    fn into_work(mut self, partitions: u32, lanes: usize, limits: &Limits) -> Vec<Segment> {
        let lanes = partitions.min(lanes.next_power_of_two() as u32);
        let borders = Vec::from_iter((0..u64::from(lanes)).map(|lane| Point::at(lane * width(lanes))));
        borders.iter().cloned().chain([Point::at(POSITIONS)]).for_each(|point| self.split_at(point));
        let ends = Vec::from_iter(self.0.keys().skip(1).cloned());
        let mut segments: Vec<Segment> = Vec::new();
        for ((from, layers), to) in self.0.into_iter().zip(ends) {
            let next = Segment { from, to, layers };
            let fits = |last: &Segment| !limits.is_full(last.records() + next.records(), last.bytes() + next.bytes());
            match segments.last_mut().filter(|last| fits(last) && !borders.contains(&next.from)) {
                Some(last) => {
                    last.to = next.to;
                    last.layers.extend(next.layers);
                }
                None => segments.push(next),
            }
        }
        segments
    }
}
