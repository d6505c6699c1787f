//! Creates a backup.
//!
//! Every run scans all keys, so the backup has each write that was acknowledged before this run began. Earlier backups
//! and interrupted runs only spare the transfer: the run tells the nodes which records are stored already.

mod amend;
mod base;
mod known;
mod recheck;
mod scan;
mod source;
mod writer;

use std::{collections::BTreeMap, sync::atomic::Ordering::Relaxed};

use dynamo_wire::{
    NEW_CLUSTER_FLAG,
    v1::{Coverage, Dataset, DescribeDatasetsResponse},
};
use jiff::Timestamp;
use serde::Serialize;

pub(crate) use self::amend::{Amendments, NewBackup};
use self::{base::Base, scan::Scanner, source::Source, writer::Writer};
use crate::{
    Cluster, DatasetSummary, Error, Label, Phase, Repository, Selection, Summary,
    catalog::Entry,
    check_id, cluster,
    dataset::list_labels,
    error::{Result, refuse},
    format::{
        Corruption,
        manifest::{Group, Manifest},
        names,
        segment::Segment,
    },
    lock::{Lock, Purpose},
    progress::Meter,
    repository::optional,
    tasks::concurrently,
};

/// What to back up, and how.
#[derive(Debug, Clone, Default)]
pub struct CreateOptions {
    /// Which buckets and tables to back up.
    pub selection: Selection,
    /// The backup's name. By default it is made from the time.
    pub id: Option<String>,
    /// Shares no part with earlier backups.
    pub full: bool,
    /// Which nodes have to answer.
    pub coverage: Coverage,
    /// Accepts a location that holds only backups of other clusters.
    pub new_cluster: bool,
}

/// The bytes that one run has moved, without the overhead of HTTP, listings and retries.
#[derive(Debug, Clone, Copy, Default, Serialize)]
pub struct Traffic {
    /// To the store.
    pub written_bytes: u64,
    /// From the store.
    pub read_bytes: u64,
    /// To the nodes.
    pub sent_bytes: u64,
    /// From the nodes.
    pub received_bytes: u64,
}

/// A finished backup.
#[derive(Debug, Clone, Serialize)]
pub struct Created {
    /// What it holds.
    pub backup: Summary,
    /// An earlier run has finished the backup with this ID, so this run did nothing.
    pub already_finished: bool,
    /// This run built on parts of an interrupted one.
    pub resumed: bool,
    /// The newest backup that it built on.
    pub based_on: Option<String>,
    /// The keys that this run stored: new ones, changed ones, and those of parts that it replaced.
    pub changed_keys: u64,
    /// What this run cost.
    pub traffic: Traffic,
    /// Sentences for the user.
    pub warnings: Vec<String>,
}

impl Repository {
    /// Creates a backup, or resumes an interrupted one.
    pub async fn create(&self, cluster: &dyn Cluster, options: &CreateOptions) -> Result<Created> {
        let repository = self.with_new_counters();
        let started = Timestamp::now();
        if let Some(id) = &options.id {
            check_id(id)?;
        }
        let description = cluster::describe(cluster, options.coverage).await?;
        let summary = new_summary(description.clone(), options, started)?;
        repository.initialize().await?;
        let lock = Lock::write(&repository, Purpose::Create, &summary.id).await?;
        let created = Box::pin(repository.create_locked(cluster, &description, options, summary, &lock)).await;
        lock.release().await;
        created
    }

    async fn create_locked(
        &self,
        cluster: &dyn Cluster,
        description: &DescribeDatasetsResponse,
        options: &CreateOptions,
        mut summary: Summary,
        lock: &Lock,
    ) -> Result<Created> {
        lock.exclude_others(&summary.id).await?;
        let catalog = self.catalog().await?;
        self.check_location(&catalog, description, options).await?;
        if let Some(entry) = catalog.iter().find(|entry| entry.id == summary.id) {
            return self.report_finished(entry, &summary, options).await;
        }
        summary.sequence = self.next_sequence(&catalog, summary.started).await?;
        let base = Base::find(self, &catalog, &summary, self.limits.lanes(description.nodes)).await?;
        summary.full = base.backup.is_none();

        let writer = Writer::open(self, lock, &summary, &base).await?;
        let source = Source::new(cluster, &summary, options.coverage);
        let groups = self.scan_groups(&base, &summary, &source, &writer).await;
        if matches!(groups, Err(Error::Cluster(_))) {
            // The location still works, so the next run can build on all parts of this one.
            optional(writer.checkpoint()).await;
        }
        let mut manifest = Manifest { summary: summary.clone(), groups: groups? };
        let mut warnings = source.conclude(&mut manifest).await?;
        let backup = writer.commit(manifest).await?;
        warnings.extend(writer.warning());
        let traffic = Traffic {
            written_bytes: self.written_bytes.load(Relaxed),
            read_bytes: self.read_bytes.load(Relaxed),
            ..source.traffic()
        };
        Ok(Created {
            backup,
            already_finished: false,
            resumed: base.is_resumed,
            based_on: base.backup.map(|base| base.id),
            changed_keys: writer.keys(),
            traffic,
            warnings,
        })
    }

    /// A sequence number above those of all backups in the location.
    async fn next_sequence(&self, catalog: &[Entry], started: Timestamp) -> Result<u64> {
        // Backups whose manifests are missing count, too. If they come back, they must not pass for newer ones.
        let ledger = self.ledger().await?;
        let receipts = ledger.iter().filter_map(|object| Some(names::parse_receipt(&object.name)?.sequence));
        let listed = catalog.iter().flat_map(|entry| &entry.summary).map(|backup| backup.sequence);
        let highest = match receipts.max() {
            Some(highest) => highest,
            // Without receipts their numbers are unknown, but the time in seconds is higher than any count.
            None if self.has_parts_of_unlisted(catalog).await? => started.as_second().unsigned_abs(),
            None => 0,
        };
        Ok(listed.fold(highest, u64::max).saturating_add(1))
    }

    /// Scans the range of each old segment, and returns the groups with their new segments.
    async fn scan_groups(
        &self,
        Base { groups, lanes, .. }: &Base,
        summary: &Summary,
        source: &Source<'_>,
        writer: &Writer<'_>,
    ) -> Result<Vec<Group>> {
        let meter = &Meter::start(&self.listener, Phase::Backup, groups.len() as u64 * u64::from(summary.partitions));
        let scans = interleaved(groups).into_iter().map(|(group, old_segment)| async move {
            let scanner = Scanner::new(source, writer, meter, group, old_segment).await?;
            Ok((&group.name, scanner.run().await?))
        });
        let mut scanned: BTreeMap<_, Vec<Segment>> = BTreeMap::new();
        for (group, segments) in concurrently(*lanes, scans).await? {
            scanned.entry(group).or_default().extend(segments);
        }

        let renewed = groups.iter().map(|Group { name, seed, generation, .. }| {
            let mut segments = scanned.remove(name).unwrap_or_default();
            segments.sort_by(|a, b| a.from.cmp(&b.from));
            Group { name: name.clone(), seed: *seed, segments, generation: *generation }
        });
        Ok(renewed.collect())
    }

    /// Refuses a location that holds only the data of other clusters, or a backup of a newer format.
    async fn check_location(
        &self,
        catalog: &[Entry],
        description: &DescribeDatasetsResponse,
        options: &CreateOptions,
    ) -> Result<()> {
        let mut clusters = Vec::new();
        for entry in catalog {
            match &entry.summary {
                Ok(summary) => clusters.push(summary.identity()),
                Err(corruption @ Corruption::Newer(_)) => return Err(self.unusable(&entry.object, *corruption, "")),
                Err(_) => {}
            }
        }
        // A restore prefers a newer backup, so that of an empty cluster would hide another cluster's archive.
        if clusters.is_empty() && !options.new_cluster {
            clusters.extend(self.archive().newest_cluster().await?);
        }
        let location = &self.location;
        let own = cluster::identity_of(description);
        let may_continue =
            options.new_cluster || clusters.iter().any(|earlier| cluster::may_continue(earlier, description));
        if !may_continue && let Some(other) = clusters.first() {
            refuse!(
                OtherCluster,
                "{location} holds the data of another cluster ({other}, not {own}): nothing was written; name another \
                 place, or add {NEW_CLUSTER_FLAG} if this cluster replaces that one"
            );
        }
        Ok(())
    }

    /// Reports the backup that an earlier run with this ID has finished, if it is what the options ask for.
    async fn report_finished(&self, entry: &Entry, wanted: &Summary, options: &CreateOptions) -> Result<Created> {
        let listed = self.assess(entry, &self.inventory().await?).await?;
        let fits = |backup: &Summary| {
            let has_datasets = if wanted.everything { backup.everything } else { backup.labels() == wanted.labels() };
            has_datasets && backup.identity() == wanted.identity()
        };
        let is_whole_enough = |backup: &Summary| match options.coverage {
            Coverage::AllNodes => !backup.partial,
            Coverage::Unspecified => !backup.is_best_effort(),
            Coverage::BestEffort => true,
        };
        let problem = match (listed.summary.filter(fits), listed.problem) {
            (_, Some(problem)) => problem,
            (None, _) => "it holds other data".to_owned(),
            (Some(backup), _) if !is_whole_enough(&backup) => "it is partial".into(),
            (Some(backup), _) => {
                return Ok(Created {
                    backup,
                    already_finished: true,
                    resumed: false,
                    based_on: None,
                    changed_keys: 0,
                    traffic: Traffic::default(),
                    warnings: Vec::new(),
                });
            }
        };
        refuse!(BadOption, "the backup {} exists, but {problem}: nothing was written; choose another --id", entry.id)
    }
}

/// The segments of each group, one from each partition in turn. Neighbours in one partition would all ask one leader.
fn interleaved(groups: &[Group]) -> Vec<(&Group, &Segment)> {
    let mut all = Vec::new();
    for group in groups {
        let partitions = group.segments.chunk_by(|one, next| one.from.position == next.from.position);
        let mut ranked = Vec::from_iter(partitions.flat_map(|segments| segments.iter().enumerate()));
        ranked.sort_by_key(|(rank, _)| *rank);
        all.extend(ranked.into_iter().map(|(_, segment)| (group, segment)));
    }
    all
}

/// The summary of a backup that has no keys yet.
fn new_summary(description: DescribeDatasetsResponse, options: &CreateOptions, started: Timestamp) -> Result<Summary> {
    let by_time = || format!("{}-{:04x}", started.strftime("%Y%m%d-%H%M%S"), rand::random::<u16>());
    let id = options.id.clone().unwrap_or_else(by_time);
    let may_be_lost = source::check_loss(&description, options.coverage)?.is_some();
    let datasets = selected_datasets(&description, &options.selection)?;
    Ok(Summary {
        id,
        sequence: 0,
        cluster_id: cluster::identity_of(&description).id,
        cluster: description.cluster,
        partitions: description.partitions,
        started,
        finished: started,
        partial: description.partial || may_be_lost,
        partial_buckets: Vec::new(),
        full: options.full,
        everything: options.selection.is_everything(),
        stored_bytes: 0,
        datasets,
    })
}

/// The datasets to back up, sorted by their labels. Refuses if one that the selection names can't be backed up.
fn selected_datasets(description: &DescribeDatasetsResponse, selection: &Selection) -> Result<Vec<DatasetSummary>> {
    // A table that is still being filled is left out, because a restore could not tell half of it from a whole one.
    let is_filled =
        |dataset: &&Dataset| dataset.dynamodb_table().is_none_or(|table| !description.unfilled.contains(&table.name));
    let filled = || description.datasets.iter().filter(is_filled);

    if let Some(missing) = selection.missing_in(&Vec::from_iter(filled().map(Label::of))) {
        let labels = Vec::from_iter(description.datasets.iter().map(Label::of));
        if labels.contains(&missing) {
            refuse!(Incomplete, "the {missing} is not restored or imported yet: nothing was written; try again later");
        }
        if description.closed.iter().any(|dataset| Label::of(dataset) == missing) {
            refuse!(
                Incomplete,
                "this region has closed the {missing}: nothing was written; see `dynamo region status`"
            );
        }
        refuse!(BadOption, "the cluster has no {missing}: nothing was written; it has {}", list_labels(&labels));
    }

    let mut datasets = Vec::new();
    for dataset in filled() {
        let label = Label::of(dataset);
        if !selection.includes(&label) {
            continue;
        }
        let Some(summary) = DatasetSummary::of(dataset) else {
            refuse!(NewerFormat, "the {label} is of a newer kind: nothing was written; upgrade this program");
        };
        datasets.push(summary);
    }
    datasets.sort_by_cached_key(DatasetSummary::label);
    Ok(datasets)
}
