//! The copy of one table: its state, and the reading of its stream.

use std::{
    cell::{Cell, Ref, RefCell},
    future::pending,
};

use dynamo_dynamodb_client::{
    Error, Result, Rule,
    host::race,
    stream::{CaughtUp, Search, Shard, Start, StreamEnd, StreamReader, label, time_ms},
};
use tokio::sync::Mutex;

use super::{
    Goal, Plan, QUIET_MS, Run,
    definition::{self, Definitions},
    expiry::Expiries,
    items::Items,
    late::LateWrites,
    state::{KeySpace, Segment, SpaceKind, TableState},
    transfer::{self, Queue},
    writer::Writer,
};
use crate::host::Entry;

/// How often it checks that both tables are still the same, and the target still its own.
const CHECK_PAUSE_MS: u64 = 15_000;
/// The pause before it asks for the stream that follows an ended one.
pub(super) const STREAM_PAUSE_MS: u64 = 500;
/// AWS keeps records for 24 hours, and does not always say that some are gone.
pub(super) const RETENTION_MS: u64 = 23 * 3_600_000;

/// What the copy of a table is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// It copies the items.
    Scanning,
    /// It compares both sides, and has read so many items of the source.
    Comparing(u64),
    /// It reads the stream, and is not known to be near its end.
    CatchingUp,
    /// Both sides were equal, and the changes follow.
    Following,
}

/// The copy of one table.
pub struct TableCopy<'a> {
    /// The table's name at the source.
    pub name: String,
    /// The source's own estimate.
    pub expected_items: u64,
    /// How many items this run has found different without a cause.
    pub unexplained: Cell<u64>,
    pub(super) expected_bytes: u64,
    pub(super) run: &'a Run,
    pub(super) target: String,
    target_arn: String,
    pub(super) writer: Writer<'a>,
    pub(super) items: Items,
    /// Those of the source.
    pub(super) expiries: Expiries,
    /// Whether the stream's last write may have been an expiry in another region.
    pub(super) may_be_expiring: Cell<bool>,
    /// Whether the source's stream can't be switched off.
    pub(super) needs_its_stream: bool,
    pub(super) state: RefCell<TableState>,
    /// `None` for a single copy of a table without a stream, and after the cut.
    pub(super) reader: Option<StreamReader<'a>>,
    pub(super) queue: Queue<'a>,
    pub(super) sightings: KeySpace<'a>,
    /// Set in a way back.
    pub(super) late_writes: Option<LateWrites<'a>>,
    /// Counts the writes and the gaps that this run has seen. Each of them voids a proof that is under way.
    pub(super) changes: Cell<u64>,
    /// When the stream has last shown a write.
    pub(super) last_write_ms: Cell<u64>,
    /// Whether the cut waits for a final comparison.
    pub(super) needs_final_comparison: Cell<bool>,
    /// Until then, descriptions may not show the copy's last change of an index.
    pub(super) indexes_settle_ms: Cell<u64>,
    pub(super) index_deletion: Mutex<()>,
}

impl<'a> TableCopy<'a> {
    pub(super) fn new(run: &'a Run, plan: Plan) -> Result<Self> {
        let Plan {
            name, mut state, source, target_arn, target_ttl, source_expiries, target_expiries, is_resumed, ..
        } = plan;
        let mut reader = None;
        if state.finished_ms.is_none() {
            // A comparison that a cut has made in passing is not resumed.
            state.comparison.take_if(|comparison| !state.is_in_doubt && !comparison.is_final);
            state.is_in_doubt |= run.settings.compares || run.settings.goal == Goal::Once;
            let resumed = StreamReader::new(&run.source.client, state.position.clone(), None);
            match source.stream() {
                // The cut has switched the stream off, and still has to read it to its end.
                _ if state.closed_ms.is_some() => reader = Some(resumed),
                Some(stream) => {
                    // The earlier run had no stream, so nothing has recorded the changes since.
                    if is_resumed && resumed.stream().is_empty() {
                        state.on_gap();
                    }
                    resumed.switch_to(stream);
                    reader = Some(resumed);
                }
                // Nothing says what has changed since the last run.
                None => state.has_gap |= is_resumed,
            }
            assert!(reader.is_some() || run.settings.goal == Goal::Once, "the plan has waited for a stream");
        }
        let old_table = if state.finished_ms.is_none() { state.old_table.clone() } else { None };
        Ok(Self {
            expected_items: source.item_count,
            expected_bytes: source.table_size_bytes,
            unexplained: Cell::new(0),
            run,
            target: state.target.clone(),
            target_arn,
            writer: Writer::new(run, &name, &state, is_resumed),
            items: Items::new(&source, target_ttl)?,
            expiries: source_expiries,
            may_be_expiring: Cell::new(false),
            needs_its_stream: source.needs_its_stream(),
            reader,
            queue: Queue::open(run, &name, is_resumed)?,
            sightings: KeySpace::new(&*run.folder, SpaceKind::Sightings, &name),
            late_writes: old_table.map(|old| LateWrites::in_way_back(run, &name, &state.target, target_expiries, old)),
            changes: Cell::new(0),
            last_write_ms: Cell::new(run.began_ms),
            needs_final_comparison: Cell::new(run.settings.goal == Goal::Finish && run.settings.compares),
            indexes_settle_ms: Cell::new(0),
            index_deletion: Mutex::new(()),
            state: RefCell::new(state),
            name,
        })
    }

    /// How far it is. Hold this across no `await`.
    pub fn state(&self) -> Ref<'_, TableState> {
        if let Some(why) = self.reader.as_ref().and_then(StreamReader::take_gap) {
            self.on_gap(why);
        }
        self.state.borrow()
    }

    fn on_gap(&self, why: &str) {
        if self.run.host.keeps(Rule::GapIsCompared) {
            self.run.host.note(&format!("warning: {}: {why}. Both sides will be compared", self.name));
            self.state.borrow_mut().on_gap();
            self.changes.update(|changes| changes + 1);
        }
    }

    /// The state to store, with the readers' positions.
    pub(super) fn checkpoint(&self) -> Entry {
        let mut state = self.state().clone();
        // After the cut, the position is that of the cut.
        if let Some(reader) = &self.reader
            && state.finished_ms.is_none()
        {
            state.position = reader.position();
            state.old_table = self.late_writes.as_ref().map(LateWrites::checkpoint);
        }
        state.entry(&self.name)
    }

    pub(super) fn save(&self) -> Result<()> {
        self.run.folder.commit(vec![self.checkpoint()])
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        self.state().is_in_doubt
    }

    pub(super) fn is_scanned(&self) -> bool {
        self.state().segments.iter().all(|segment| *segment == Segment::Done)
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state().closed_ms.is_some()
    }

    /// What it is doing.
    pub fn phase(&self) -> Phase {
        match &self.state().comparison {
            _ if !self.is_scanned() => Phase::Scanning,
            Some(comparison) => Phase::Comparing(comparison.items),
            None if self.is_in_doubt() || self.lag_ms().is_none() => Phase::CatchingUp,
            None => Phase::Following,
        }
    }

    /// How far the target seems to be behind. `None`: that is not known yet.
    pub fn lag_ms(&self) -> Option<u64> {
        let complete_ms = self.queue.complete_ms();
        (complete_ms > self.state().since_ms).then(|| self.run.host.wall_ms().saturating_sub(complete_ms))
    }

    /// Waits until the target has all earlier changes, as far as the stream can tell.
    pub(super) async fn catch_up(&self, search: Search) -> Result<CaughtUp> {
        let host = &self.run.host;
        let caught_up = loop {
            let Some(reader) = &self.reader else { break CaughtUp::Silent };
            if self.is_closed() && host.keeps(Rule::ClosedStreamIsRead) {
                reader.search_to_end();
                host.until(|| reader.end() == Some(StreamEnd::Closed)).await;
                break CaughtUp::Proven;
            }
            match reader.catch_up(search).await.map_err(|error| self.run.source.explain("a watermark", error))? {
                _ if self.is_closed() && !host.keeps(Rule::ClosedStreamIsRead) => break CaughtUp::Proven,
                CaughtUp::Interrupted => host.sleep(STREAM_PAUSE_MS).await,
                caught_up => break caught_up,
            }
        };
        self.queue.until_refreshed().await;
        Ok(caught_up)
    }

    /// Follows the stream, and refreshes its keys once the scan has ended.
    pub(super) async fn keep_up(&self) -> Result<!> {
        let watch = async {
            match &self.late_writes {
                Some(late_writes) => late_writes.watch(self).await,
                None => pending().await,
            }
        };
        race(race(self.follow(), watch), transfer::refresh(self)).await
    }

    pub(super) async fn check_tag(&self) -> Result<()> {
        match self.run.target.mark(&self.target_arn).await? {
            Some(mark) if mark == self.state().mark => Ok(()),
            _ => Err(Error::Usage(format!("the target's table {} has lost this copy's tag", self.target))),
        }
    }

    /// Reads both definitions. Fails if a table was replaced, or the target is no longer this copy's.
    pub(super) async fn check_ends(&self) -> Result<Definitions> {
        let run = self.run;
        let state = self.state().clone();
        let check = async || {
            let source = run.source.describe(&self.name, &state.source_id).await?;
            let target = run.target.describe(&self.target, &state.target_id).await?;
            self.check_tag().await?;
            let found = Definitions::of(run, source, target).await?;
            found.refuse_conflicts(run, &state)?;
            Ok(found)
        };
        let found = run.target.despite_staleness(check).await?;
        if found.source.possible_losses() > self.state().source_losses {
            self.on_gap("the source may have lost writes");
            self.state.borrow_mut().source_losses = found.source.possible_losses();
        }
        if found.target.possible_losses() > self.state().target_losses {
            self.on_gap("the target may have lost writes");
            self.state.borrow_mut().target_losses = found.target.possible_losses();
        }
        Ok(found)
    }

    /// Checks both ends now and then. Returns the source's stream when that is newer than the one that it reads.
    async fn until_stream_is_replaced(&self) -> Result<String> {
        let host = &self.run.host;
        loop {
            if let Some(reader) = &self.reader
                && reader.complete_ms() + RETENTION_MS < host.wall_ms()
                && !self.state().has_gap
            {
                self.on_gap("the stream does not reach back as far as the copy needs");
            }
            let found = self.check_ends().await?;
            definition::add_next_index(self, &found).await?;
            if let Some((stream, reader)) = found.source.stream().zip(self.reader.as_ref())
                && label(stream) > label(&reader.stream())
                && !self.is_closed()
            {
                return Ok(stream.to_owned());
            }
            host.sleep(CHECK_PAUSE_MS).await;
        }
    }

    async fn follow(&self) -> Result<!> {
        loop {
            let stream = race(self.until_stream_is_replaced(), self.until_stream_ends()).await?;
            self.reader.as_ref().expect("only a stream that is read can end").switch_to(&stream);
        }
    }

    /// Reads the stream to its end, and returns the source's next one.
    async fn until_stream_ends(&self) -> Result<String> {
        let Run { host, source, .. } = self.run;
        let Some(reader) = &self.reader else { return pending().await };
        let end = reader.run(Start::Oldest, |shard| self.queue_keys(shard)).await;
        let end = end.map_err(|error| source.explain("reading the stream", error))?;
        let next = async || {
            host.sleep(STREAM_PAUSE_MS).await;
            if self.is_closed() && end == StreamEnd::Closed {
                return pending().await;
            }
            match source.until_active(&self.name, false).await?.stream() {
                Some(stream) if !self.is_closed() => Ok(stream.to_owned()),
                _ => Err(Error::Usage(format!("the stream of {} was switched off at the source", self.name))),
            }
        };
        source.despite_staleness(next).await
    }

    /// Lets the key of each record wait for its refresh.
    async fn queue_keys(&self, shard: Shard<'_>) -> Result<()> {
        while let Some(records) = shard.next().await? {
            for record in &records {
                let created_ms = time_ms(record).unwrap_or(u64::MAX);
                if self.is_before_copy(created_ms) {
                    continue;
                }
                self.queue.add(&self.items.key(&record["dynamodb"]["Keys"])?)?;
                if !self.expiries.include(record, self.run.host.wall_ms()) {
                    self.may_be_expiring.set(self.expiries.may_include(record));
                    self.on_write(created_ms)?;
                }
            }
            shard.pass_all();
        }
        Ok(())
    }

    /// A record's time may be wrong. So it counts only while the first comparison is still to come.
    fn is_before_copy(&self, created_ms: u64) -> bool {
        let state = self.state();
        created_ms < state.since_ms && state.compared.is_none() && state.comparison.is_none()
    }

    /// A write of a client voids each proof that is under way.
    fn on_write(&self, created_ms: u64) -> Result<()> {
        let mut state = self.state.borrow_mut();
        state.on_write();
        self.changes.update(|changes| changes + 1);
        match state.closed_ms {
            None => self.last_write_ms.set(self.run.host.now_ms()),
            // The record is from well before the stream was switched off, and was only read late.
            Some(closed_ms) if created_ms < closed_ms.saturating_sub(QUIET_MS / 2) => {}
            Some(_) => {
                state.closed_ms = None;
                let why = format!("{} still got writes when its stream was switched off. Stop its writers", self.name);
                return Err(Error::Unavailable(why));
            }
        }
        Ok(())
    }
}
