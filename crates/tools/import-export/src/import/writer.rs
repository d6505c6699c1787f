//! Stores several batches at once, with the result of storing their lines one by one: two records of one key are never
//! in flight together.

use std::{
    collections::{HashMap, VecDeque},
    mem,
    sync::Arc,
};

use bytes::Bytes;
use dynamo_client::Stored;
use dynamo_terminal::{failure::Failure, progress::Progress};
use dynamo_wire::v1::{Dataset, Record};
use tokio::task::JoinHandle;

use super::{
    Counts, Import, Winner,
    decode::{Decoded, Entry},
    resume::Resume,
    source::RecordPosition,
    target::Target,
};
use crate::store::{Store, StoreResults};

/// This many keys with other values are named. The rest is counted.
const CONFLICTS_LISTED: u64 = 10;
/// The import stops when the cluster has refused this many records in a row.
const REFUSED_MAX: u64 = 50;

#[derive(Default)]
struct Batch {
    /// The first round has the first record of each key, the second round the second, and so on.
    rounds: Vec<Vec<(RecordPosition, Entry)>>,
    /// The number of records of each key.
    keys: HashMap<(Bytes, Bytes), usize>,
    bad_lines: u64,
    /// The number of lines from the start of the input to the end of this batch.
    lines: u64,
}

pub struct Writer<'a> {
    import: &'a Import,
    store: Arc<dyn Store>,
    target: &'a Target,
    resume: Option<Resume>,
    progress: &'a Progress,
    /// The lines that were added since the last send.
    next: Batch,
    /// In the order of the input. When it is full, the import waits for the oldest.
    in_flight: VecDeque<(Batch, JoinHandle<StoreResults>)>,
    refused_in_a_row: u64,
    pub counts: Counts,
}

impl<'a> Writer<'a> {
    pub fn new(
        import: &'a Import,
        store: Arc<dyn Store>,
        target: &'a Target,
        resume: Option<Resume>,
        progress: &'a Progress,
    ) -> Self {
        let counts = resume.as_ref().map(|resume| resume.state.counts).unwrap_or_default();

        Self {
            import,
            store,
            target,
            resume,
            progress,
            next: Batch::default(),
            in_flight: VecDeque::new(),
            refused_in_a_row: 0,
            counts,
        }
    }

    /// Takes the next line. Fails at a bad one, unless the user wants those skipped.
    pub fn add(&mut self, position: RecordPosition, line: Decoded) -> Result<(), String> {
        let batch = &mut self.next;
        match line {
            Err(problem) if !self.import.skip_bad_lines => return Err(format!("{position}: {problem}")),
            // An earlier run has stored this line.
            _ if self.resume.as_ref().is_some_and(|resume| batch.lines < resume.state.lines) => {}
            Ok(None) => {}
            Ok(Some(entry)) => {
                let round = batch.keys.entry((entry.record.key.clone(), entry.record.sort_key.clone())).or_default();
                batch.rounds.resize_with(batch.rounds.len().max(*round + 1), Vec::new);
                batch.rounds[*round].push((position, entry));
                *round += 1;
            }
            Err(problem) => {
                self.progress.note(format_args!("{position}: {problem}"));
                batch.bad_lines += 1;
            }
        }
        batch.lines += 1;
        Ok(())
    }

    /// Begins to store the lines that were added.
    pub async fn send(&mut self) -> Result<(), Failure> {
        if self.next.keys.is_empty() && self.next.bad_lines == 0 {
            return Ok(());
        }
        let batch = mem::take(&mut self.next);
        self.next.lines = batch.lines;

        let overlaps = |earlier: &Batch| batch.keys.keys().any(|key| earlier.keys.contains_key(key));
        while self.in_flight.len() >= self.import.concurrency
            || self.in_flight.iter().any(|(earlier, _)| overlaps(earlier))
        {
            self.await_oldest().await?;
        }

        let rounds = batch.rounds.iter().map(|round| round.iter().map(|(_, entry)| entry.record.clone()).collect());
        let keep_existing = self.import.winner != Some(Winner::File);
        let stored = store_rounds(self.store.clone(), self.target.dataset.clone(), rounds.collect(), keep_existing);
        self.in_flight.push_back((batch, tokio::spawn(stored)));
        Ok(())
    }

    /// Waits for all batches.
    pub async fn drain(&mut self) -> Result<(), Failure> {
        while !self.in_flight.is_empty() {
            self.await_oldest().await?;
        }
        self.store
            .confirm(&self.target.dataset)
            .await
            .map_err(|error| error.and("Run the import again, without --resume"))
    }

    /// Removes the checkpoint. Fails if the file is not the one that was checked.
    pub fn finish(&mut self, digest: u64) -> Result<(), String> {
        self.resume.take().map_or(Ok(()), |resume| resume.finish(digest))
    }

    async fn await_oldest(&mut self) -> Result<(), Failure> {
        let Some((batch, task)) = self.in_flight.pop_front() else { return Ok(()) };
        let results = task.await.expect("storing does not panic").map_err(|error| self.interrupted(error))?;
        let before = self.counts;
        self.counts.failures += batch.bad_lines;
        for ((position, entry), result) in batch.rounds.iter().flatten().zip(results) {
            self.count(position, entry, result).map_err(|error| self.interrupted(error))?;
        }
        self.progress.add(batch.keys.len() as u64, self.counts.bytes - before.bytes);
        if let Some(resume) = &mut self.resume {
            resume.advance(batch.lines, self.counts, self.progress);
        }
        Ok(())
    }

    fn count(
        &mut self,
        position: &RecordPosition,
        entry: &Entry,
        result: Result<Stored, Failure>,
    ) -> Result<(), Failure> {
        self.refused_in_a_row = if result.is_err() { self.refused_in_a_row + 1 } else { 0 };
        match result {
            Ok(Stored::Written) => self.counts.add(entry),
            Ok(Stored::Kept) => {
                self.counts.kept += 1;
                self.counts.repeated += u64::from(entry.is_repeat);
                if self.import.winner.is_none() && self.counts.kept <= CONFLICTS_LISTED {
                    let key = self.target.show_key(&entry.record);
                    self.progress.note(format_args!("{position}: the key {key} already has another value"));
                }
            }
            Err(error) if self.refused_in_a_row == REFUSED_MAX => return Err(error),
            Err(error) => {
                self.counts.failures += 1;
                self.progress.note(format_args!("{position}: {}", error.message()));
            }
        }
        Ok(())
    }

    fn interrupted(&self, error: Failure) -> Failure {
        let flag = if self.resume.is_some() { " with --resume" } else { "" };
        error.and(&format!("The import is incomplete. Fix the cause, and run the command again{flag}"))
    }
}

async fn store_rounds(
    store: Arc<dyn Store>,
    dataset: Dataset,
    rounds: Vec<Vec<Record>>,
    keep_existing: bool,
) -> StoreResults {
    let mut results = Vec::new();
    for round in rounds {
        results.extend(store.store(&dataset, round, keep_existing).await?);
    }
    Ok(results)
}
