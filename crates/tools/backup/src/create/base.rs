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

/// What a run builds on. It is empty for a first backup.
#[derive(Default)]
pub(super) struct Base {
    /// Sorted by name. The segments of each cover all keys, and are the units of work.
    pub groups: Vec<Group>,
    /// The newest backup that a group comes from.
    pub backup: Option<Summary>,
    /// Whether it has segments of an interrupted run.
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
    /// `wanted` is the summary of the new backup.
    pub async fn find(repository: &Repository, catalog: &[Entry], wanted: &Summary, lanes: usize) -> Result<Self> {
        let interrupted = read_interrupted(repository, wanted).await?;
        let inventory = repository.inventory().await?;
        let mut base = Self { lanes, ..Self::default() };
        let mut earlier = EarlierGroups { repository, catalog, by_manifest: HashMap::new() };
        for name in BTreeSet::from_iter(wanted.datasets.iter().map(|dataset| dataset.group())) {
            let mut group = Group { name, seed: rand::random(), ..Group::default() };
            let mut sequence = 0;
            if let Some((found, backup)) = earlier.take_best(wanted, &group.name).await? {
                group = found;
                sequence = backup.sequence;
                if base.backup.as_ref().is_none_or(|newest| newest.order() <= backup.order()) {
                    base.backup = Some(backup.clone());
                }
            }
            // A run from before that backup knows nothing newer.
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
    fn overlay(&mut self, group: &mut Group, runs: &[&Interrupted], inventory: &Inventory) -> LayerMap {
        let newer = Vec::from_iter(runs.iter().flat_map(|run| &run.groups).filter(|other| other.name == group.name));
        // Digests can be compared only under one seed. Without an earlier backup, that of the last run goes on.
        if group.segments.is_empty()
            && let Some(last) = newer.last()
        {
            group.seed = last.seed;
        }
        let newer = Vec::from_iter(newer.into_iter().filter(|other| other.seed == group.seed));
        self.is_resumed |= !newer.is_empty();

        // `prune` spares only these parts. It may be deleting the others that a checkpoint names.
        let in_backup: HashSet<_> = group.layers().into_iter().map(|layer| layer.part.name.as_str()).collect();
        let is_spared = |part: &str| {
            in_backup.contains(part) || runs.iter().any(|open| names::run_of(part) == Some(open.run.as_str()))
        };
        let mut layer_map = LayerMap::default();
        let newer_segments = newer.iter().flat_map(|other| &other.segments);
        for mut segment in group.segments.iter().chain(newer_segments).cloned() {
            segment.layers.retain(|layer| is_spared(&layer.part.name));
            self.problems.extend(segment.layers.iter().filter_map(|layer| inventory.problem(&layer.part)));
            segment.layers.retain(|layer| inventory.problem(&layer.part).is_none());
            layer_map.insert(segment);
        }
        layer_map
    }
}

/// Finds groups in earlier backups. It reads each manifest at most once.
struct EarlierGroups<'a> {
    repository: &'a Repository,
    catalog: &'a [Entry],
    /// The groups that are not taken yet. An unreadable manifest has none.
    by_manifest: HashMap<&'a str, Vec<Group>>,
}

impl<'a> EarlierGroups<'a> {
    /// The group of this name in the best backup that has it, with that backup's summary.
    async fn take_best(&mut self, wanted: &Summary, name: &str) -> Result<Option<(Group, &'a Summary)>> {
        for Candidate { object, summary, .. } in candidates(self.catalog, wanted, name) {
            if !self.by_manifest.contains_key(object) {
                let manifest = self.repository.read_manifest(object).await?;
                self.by_manifest.insert(object, manifest.map_or(Vec::new(), |manifest| manifest.groups));
            }
            let mut groups = self.by_manifest.get_mut(object).into_iter().flatten();
            if let Some(group) = groups.find(|group| group.name == name) {
                return Ok(Some((std::mem::take(group), summary)));
            }
        }
        Ok(None)
    }
}

/// Cursors are valid only in the cluster that they came from.
fn is_same_cluster(one: &Summary, other: &Summary) -> bool {
    one.identity() == other.identity() && one.partitions == other.partitions
}

/// An earlier backup that a group can build on.
struct Candidate<'a> {
    /// The name of its manifest.
    object: &'a str,
    summary: &'a Summary,
    /// How much of the group's data it has.
    shared_bytes: u64,
}

/// The first one is the newest of those that have most of the group's data. A full backup has none.
fn candidates<'a>(catalog: &'a [Entry], wanted: &Summary, group: &str) -> Vec<Candidate<'a>> {
    if wanted.full {
        return Vec::new();
    }
    let names: HashSet<_> = wanted.members(group).into_iter().map(|dataset| &dataset.name).collect();
    // A dataset counts with its newest size in all backups. So an older backup never wins because it was larger.
    let mut newest_bytes = HashMap::new();
    let mut candidates = Vec::new();
    for entry in catalog {
        let Some(summary) = entry.summary.as_ref().ok().filter(|summary| is_same_cluster(summary, wanted)) else {
            continue;
        };
        let shared = summary.members(group).into_iter().filter(|dataset| names.contains(&dataset.name));
        let sizes = shared.map(|dataset| *newest_bytes.entry(&dataset.name).or_insert(dataset.bytes));
        if let Some(shared_bytes) = sizes.reduce(u64::saturating_add) {
            candidates.push(Candidate { object: &entry.object, summary, shared_bytes });
        }
    }
    // The sort is stable, and the catalog has the newest first.
    candidates.sort_by_key(|candidate| Reverse(candidate.shared_bytes));
    candidates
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
struct LayerMap(BTreeMap<Point, Vec<Layer>>);

impl LayerMap {
    /// Makes a range begin at this point. Both halves keep the layers.
    fn split_at(&mut self, point: Point) {
        let layers = self.0.range(..=&point).next_back().map(|(_, layers)| layers.clone());
        self.0.insert(point, layers.unwrap_or_default());
    }

    /// Replaces the layers of the segment's range.
    fn insert(&mut self, Segment { from, to, layers }: Segment) {
        self.split_at(to.clone());
        let covered = Vec::from_iter(self.0.range(from.clone()..to).map(|(point, _)| point.clone()));
        for point in covered {
            self.0.remove(&point);
        }
        self.0.insert(from, layers);
    }

    /// Joins small neighbours, but keeps enough segments to scan several partitions at once.
    fn into_work(mut self, partitions: u32, lanes: usize, limits: &Limits) -> Vec<Segment> {
        let lanes = partitions.min(lanes.next_power_of_two() as u32);
        let borders = Vec::from_iter((0..u64::from(lanes)).map(|lane| Point::at(lane * width(lanes))));
        for border in &borders {
            self.split_at(border.clone());
        }
        self.split_at(Point::at(POSITIONS));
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
