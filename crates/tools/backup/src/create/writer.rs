//! The store's side of a run: writes parts and checkpoints, and at last the manifest.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use bytes::Bytes;
use dynamo_wire::v1::Record;
use futures_util::future::try_join;
use jiff::Timestamp;
use parking_lot::Mutex;

use super::base::Base;
use crate::{
    Error, Repository, Summary,
    cluster::bad_response,
    error::{Result, mebibytes, refuse},
    format::{
        manifest::{Group, Manifest},
        names,
        part::{Digests, Hashing, Part, Values},
        segment::{Layer, POSITIONS, Segment, width},
        summary::BUCKETS,
    },
    ledger::Release,
    lock::Lock,
    repository::optional,
    tasks::compute,
};

/// A checkpoint follows the first part, and then so many parts or the first part after this time.
const CHECKPOINT_PARTS: usize = 8;
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(2);
/// So many keys are a fair sample for the size of the whole backup.
const SAMPLE_KEYS: u64 = 1000;
/// Only this share of the estimate counts, so that no backup is refused that would have fitted.
const ESTIMATE_MARGIN: f64 = 0.8;

pub(super) struct Writer<'a> {
    pub repository: &'a Repository,
    lock: &'a Lock,
    /// Without datasets: only checkpoint 0 needs them.
    summary: Summary,
    /// No records are stored yet, so the first parts show how large the backup will be.
    is_from_scratch: bool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// How many parts, keys and checkpoints this run has written.
    parts: u64,
    keys: u64,
    checkpoints: u64,
    last_checkpoint: Option<Instant>,
    /// The segments with a new part that no checkpoint has yet, each in a group of its own.
    unsaved: Vec<Group>,
    /// What is wrong with old parts.
    problems: BTreeSet<String>,
    sample: Sample,
}

/// What was written of the buckets. Their keys are spread evenly over the positions, unlike those of a DynamoDB table.
#[derive(Default)]
struct Sample {
    keys: u64,
    stored_bytes: u64,
    positions: u64,
    lanes: u64,
}

impl Sample {
    /// Adds a part, and returns a low estimate of the bytes that are still to come.
    fn add(&mut self, segment: &Segment, part: &Part, partitions: u32) -> u64 {
        self.keys += u64::from(part.records);
        self.stored_bytes += part.stored_bytes();
        self.positions += segment.to.position - segment.from.position;
        // Each scanner may be almost through one more partition.
        let done_share = (self.positions + self.lanes * width(partitions)) as f64 / POSITIONS as f64;
        if self.keys < SAMPLE_KEYS {
            return 0;
        }
        (ESTIMATE_MARGIN * self.stored_bytes as f64 * (1.0 / done_share - 1.0)) as u64
    }
}

impl<'a> Writer<'a> {
    /// Opens the run, by writing its checkpoint 0.
    pub async fn open(repository: &'a Repository, lock: &'a Lock, summary: &Summary, base: &Base) -> Result<Self> {
        let first = Manifest { summary: summary.clone(), groups: Vec::new() };
        repository.put(&names::checkpoint(&lock.run, 0), first.encode()).await?;
        let sample = Sample { lanes: base.lanes as u64, ..Sample::default() };
        let state = Mutex::new(State { problems: base.problems.clone(), sample, ..State::default() });
        let summary = Summary { datasets: Vec::new(), ..summary.clone() };
        Ok(Self { repository, lock, is_from_scratch: summary.full && !base.is_resumed, summary, state })
    }

    /// The digests of an old part, unless they are damaged.
    pub async fn read_digests(&self, part: &Part) -> Result<Option<Digests>> {
        let object = names::index(&part.name);
        let digests = self.repository.read_digests(part).await?;
        if let Err(corruption) = digests {
            self.repository.mark(&object, corruption).await;
            self.state.lock().problems.insert(format!("{object} {corruption}"));
        }
        Ok(digests.ok())
    }

    /// Stores records as a new layer of a segment.
    pub async fn store(
        &self,
        group: &Group,
        mut segment: Segment,
        datasets: &[String],
        records: Vec<Record>,
    ) -> Result<Segment> {
        if records.is_empty() {
            return Ok(segment);
        }
        let name = self.next_part();
        let datasets = datasets.to_vec();
        let hashing = Hashing { seed: group.seed, partitions: self.summary.partitions };
        let packed = compute(move || pack_verified(name, &datasets, records, hashing));
        let (part, [values, index]) = packed.await.ok_or_else(|| bad_response("a damaged record"))?;
        self.check_space(group, &segment, &part)?;

        let [(values_name, _), (index_name, _)] = part.objects();
        try_join(self.repository.put(&values_name, values), self.repository.put(&index_name, index)).await?;
        self.state.lock().keys += u64::from(part.records);
        segment.layers.push(Layer::whole(part));
        if self.note_unsaved(group, &segment) {
            self.checkpoint().await?;
        }
        Ok(segment)
    }

    fn next_part(&self) -> String {
        let mut state = self.state.lock();
        state.parts += 1;
        names::numbered(&self.lock.run, state.parts)
    }

    /// Refuses early if a folder's disk is too small for this part, or for the estimated rest of a first backup.
    fn check_space(&self, group: &Group, segment: &Segment, part: &Part) -> Result<()> {
        let location = &self.repository.location;
        let mut needed = part.stored_bytes();
        if self.is_from_scratch && group.name == BUCKETS {
            needed += self.state.lock().sample.add(segment, part, self.summary.partitions);
        }
        if let Some(free) = location.free_bytes().filter(|free| *free < needed) {
            refuse!(
                NoSpace,
                "the disk of {location} has {} free, and the backup needs {} or more: it is unfinished, and earlier \
                 backups are intact; make room and run it again",
                mebibytes(free),
                mebibytes(needed)
            );
        }
        Ok(())
    }

    /// Remembers a segment for the next checkpoint. Returns whether that is due.
    fn note_unsaved(&self, group: &Group, segment: &Segment) -> bool {
        let mut state = self.state.lock();
        let segments = vec![segment.clone()];
        state.unsaved.push(Group {
            name: group.name.clone(),
            seed: group.seed,
            segments,
            generation: group.generation,
        });
        state.unsaved.len() >= CHECKPOINT_PARTS
            || state.last_checkpoint.is_none_or(|time| time.elapsed() >= CHECKPOINT_INTERVAL)
    }

    /// Tells the next run about the parts that were stored since the last checkpoint.
    pub async fn checkpoint(&self) -> Result<()> {
        let (number, groups) = {
            let mut state = self.state.lock();
            state.checkpoints += 1;
            state.last_checkpoint = Some(Instant::now());
            (state.checkpoints, std::mem::take(&mut state.unsaved))
        };
        self.lock.confirm().await?;
        let checkpoint = Manifest { summary: self.summary.clone(), groups };
        self.repository.put(&names::checkpoint(&self.lock.run, number), checkpoint.encode()).await
    }

    /// Finishes the backup. The manifest is first written as a commit record, whose parts `prune` spares. If the lock
    /// is intact after that, each `prune` sees the lock or the record, even if this process stands still afterwards.
    pub async fn commit(&self, mut manifest: Manifest) -> Result<Summary> {
        let repository = self.repository;
        let run = &self.lock.run;
        assert!(manifest.groups.iter().all(Group::covers_all_keys), "the segments of a backup have no gap");
        manifest.summary.finished = Timestamp::now().max(manifest.summary.started);
        manifest.summary.stored_bytes = manifest.parts().into_iter().map(Part::stored_bytes).sum();
        let copy = manifest.clone();
        let encoded = compute(move || copy.encode()).await;
        repository.put(&names::commit(run), encoded.clone()).await?;

        let has_parts = self.check_parts(&manifest).await;
        // A lost lock explains lost parts, so its error comes first.
        if let Err(error) = self.lock.confirm().await.and(has_parts) {
            optional(repository.delete(&names::commit(run))).await;
            return Err(error);
        }

        repository.put(&names::manifest(&manifest.summary.id, run), encoded).await?;
        // After a long pause the commit record may have expired, or the backup may be pruned already.
        if let Err(lost @ Error::Busy(_)) = self.lock.confirm().await {
            self.check_parts(&manifest).await.map_err(|_| lost)?;
        }
        optional(self.clean_up(&manifest.summary)).await;
        Ok(manifest.summary)
    }

    async fn check_parts(&self, manifest: &Manifest) -> Result<()> {
        let Some(problem) = self.repository.inventory().await?.first_problem(manifest) else { return Ok(()) };
        Err(Error::Failed(format!(
            "a part was lost while the backup ran ({problem}): the backup can't be used; check that no lifecycle rule \
             deletes objects in {}, and run it again",
            self.repository.location
        )))
    }

    /// Writes the receipt, and closes this run and those that it has resumed. `prune` does what this leaves undone.
    async fn clean_up(&self, backup: &Summary) -> Result<()> {
        let repository = self.repository;
        let own_run = &self.lock.run;
        let receipt = names::receipt(&backup.id, own_run, backup.sequence);
        repository.put(&receipt, Bytes::new()).await?;
        // If this run stood still, `prune` may have removed the backup already.
        if repository.get_range(&names::manifest(&backup.id, own_run), 0..1).await?.is_none() {
            repository.delete(&receipt).await?;
        }
        let mut closed = repository.runs().await?;
        closed.retain(|run| run.is_superseded_by(backup));
        let runs = closed.iter().map(|run| run.name.clone()).filter(|run| run != own_run).collect();
        repository.write_release(&Release { runs, ..Release::default() }).await?;
        let checkpoints = closed.into_iter().flat_map(|run| run.checkpoints);
        repository.delete_all(&Vec::from_iter([names::commit(own_run)].into_iter().chain(checkpoints))).await
    }

    /// The keys in the new parts.
    pub fn keys(&self) -> u64 {
        self.state.lock().keys
    }

    /// The warning about damage in earlier backups, if this run has found any.
    pub fn warning(&self) -> Option<String> {
        let state = self.state.lock();
        Some(format!(
            "an earlier backup is damaged ({}): this one has stored the affected keys again; `dynamo backup verify` \
             shows all damage",
            state.problems.first()?
        ))
    }
}

/// Packs records into a part and its two objects. `None` if a record has no value, or does not match the digest that
/// its node has computed.
fn pack_verified(
    name: String,
    datasets: &[String],
    records: Vec<Record>,
    hashing: Hashing,
) -> Option<(Part, [Bytes; 2])> {
    if records.iter().any(|record| record.values.is_empty()) {
        return None;
    }
    let sent_digests = Vec::from_iter(records.iter().map(|record| record.digest));
    let values = Values::new(datasets, records);
    let index = values.index(hashing);
    (index.digests.digests == sent_digests).then(|| Part::pack(name, &values, &index))
}
