//! The work that no client waits for. A *task* is one job of a leader for one table in one partition.
//!
//! Each node has one [`Tasks`]. Every few seconds it makes a *survey*: it reads the catalog, which renews the node's
//! cache, and begins and ends tasks. In between, the tasks that are due alternate, one bounded step each. So a large
//! table does not delay a small one, and all tasks share one rate.
//!
//! A task knows its partition, its ballot and the last chosen write. Its requests fail as soon as the ballot has ended.

mod archive;
mod deletion;
mod expiry;
mod indexing;
mod stream_debt;
mod streams;
mod survey;
mod task;
mod tombstones;
mod transactions;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dynamo_item::TableId;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

pub(crate) use self::expiry::EXPIRY_AGE_MAX_SECONDS;
pub use self::task::{Progress, TaskBackend, TaskKind};
use self::{
    survey::{Census, DesiredTask, TaskId},
    task::{Next, Step, StepContext, Task},
};
use crate::{
    DatabaseError, TableSchema, catalog::Catalog, definition::Table, delivery::Delivery, error::Result, streams::Stream,
};

/// The time between two surveys, and what each table adds to it.
const SURVEY_MS: u64 = 2000;
const SURVEY_PER_TABLE_MS: u64 = 10;
/// The pause of a task after a failed step.
const RETRY_MS: u64 = 2000;
/// Tasks never go faster for each processor, however high the background rate is. Their writes hold up clients.
const BYTES_PER_MS_MAX: usize = 4 << 10;
/// While a node is strained, the bulk tasks together make at most one step in this time, and keep to this rate.
const STRAINED_STEP_MS: u64 = 500;
const STRAINED_BYTES_PER_MS: u64 = 256;
/// A purge with more items than this is large.
const LARGE_PURGE_ITEMS: u64 = 512;

/// The background tasks of one node. One caller repeats [`Tasks::step`], and any may ask for [`Tasks::reports`].
pub struct Tasks<S>(Mutex<Schedule<S>>);

/// The node's tasks, and the order of their steps.
struct Schedule<S> {
    survey_at_ms: u64,
    /// The tables of the last successful read of the catalog.
    tables: BTreeMap<TableId, Arc<Table<S>>>,
    /// See [`StepContext::knows_catalog`].
    knows_catalog: bool,
    census: Census,
    /// See [`StepContext::units_on_node`].
    units: BTreeMap<TableId, u64>,
    tasks: BTreeMap<TaskId, ScheduledTask<S>>,
    /// The next step of each task.
    due: BTreeSet<DueStep>,
    /// How many steps were ever queued.
    queued_count: u64,
    /// When the next bulk task may work if a node is strained.
    next_bulk_ms: u64,
}

/// A task's next step. Steps sort by their time, and then by the order in which they were queued.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct DueStep {
    at_ms: u64,
    sequence: u64,
    id: TaskId,
}

/// A task, with what the reports say about it.
struct ScheduledTask<S> {
    /// `None` during its step.
    task: Option<Box<dyn Task<S>>>,
    /// Its table's name.
    name: Arc<str>,
    /// See [`DesiredTask::setting`].
    setting: Option<String>,
    /// See [`StepContext::items`].
    items: u64,
    /// `None` while the task rests.
    progress: Option<Progress>,
    /// Why its last step has failed.
    problem: Option<DatabaseError>,
    lag_ms: u64,
    lead_ms: u64,
}

/// A task that is about to make a step.
struct BegunStep<'a, S> {
    id: TaskId,
    task: Box<dyn Task<S>>,
    context: StepContext<'a, S>,
}

/// What [`Tasks::step`] has done.
#[derive(Debug, Default)]
pub struct StepOutcome {
    /// How long to wait before the next step.
    pub pause_ms: u64,
    /// What the step counts for in the rate of background work. The caller also waits until that rate has covered it.
    pub bytes: usize,
    /// A table, and how many of its expired items the step has deleted.
    pub expired: Option<(Arc<str>, u64)>,
    /// A table, and how many records of its stream the step has deleted before their time, for a full disk.
    pub dropped: Option<(Arc<str>, u64)>,
    /// Whether the step was a survey.
    pub surveyed: bool,
}

/// The tasks of one kind for one table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskReport {
    /// Their kind.
    pub kind: TaskKind,
    /// The table's name, or its id if the node never knew the name. Empty if the tasks are of no single table.
    pub table: Arc<str>,
    /// How many tasks there are.
    pub tasks: u64,
    /// The sum of those that do not rest. `None` if all do.
    pub progress: Option<Progress>,
    /// Why the last step of one of them has failed.
    pub problem: Option<DatabaseError>,
    /// For a delivery: how long the oldest entry has waited. For the archive: its age.
    pub lag_ms: u64,
    /// For the archive: how far its time is ahead of the cluster's.
    pub lead_ms: u64,
}

impl TaskReport {
    /// A report without tasks.
    pub fn new(kind: TaskKind, table: Arc<str>) -> Self {
        TaskReport { kind, table, tasks: 0, progress: None, problem: None, lag_ms: 0, lead_ms: 0 }
    }

    /// Counts one more task.
    pub fn add(&mut self, progress: Option<Progress>, problem: Option<&DatabaseError>) {
        self.tasks += 1;
        self.problem = self.problem.take().or_else(|| problem.cloned());
        if let Some(other) = progress {
            let sum = self.progress.get_or_insert_default();
            sum.left += other.left;
            sum.backlog += other.backlog;
        }
    }
}

impl<S> Default for Tasks<S> {
    fn default() -> Self {
        Tasks(Mutex::new(Schedule {
            survey_at_ms: 0,
            tables: BTreeMap::new(),
            knows_catalog: false,
            census: Census::new(),
            units: BTreeMap::new(),
            tasks: BTreeMap::new(),
            due: BTreeSet::new(),
            queued_count: 0,
            next_bulk_ms: 0,
        }))
    }
}

impl<S: TableSchema> Tasks<S> {
    /// Makes a survey, or one step of one task, if either is due.
    pub fn step<'a>(
        &'a self,
        catalog: &'a Catalog<S>,
        delivery: &'a Delivery<S>,
        backend: &'a dyn TaskBackend,
    ) -> BoxFuture<'a, StepOutcome> {
        Box::pin(async move {
            let surveyed = backend.now_ms() >= self.0.lock().survey_at_ms;
            let mut worked = StepOutcome { surveyed, ..StepOutcome::default() };
            if surveyed {
                self.survey(catalog, delivery, backend).await;
            } else {
                let next = self.0.lock().begin_step(catalog, delivery, backend);
                if let Some(BegunStep { id, mut task, context }) = next {
                    let result = task.step(&context).await;
                    worked = self.0.lock().end_step(id, task, result, backend.now_ms());
                }
            }

            // The pause lasts until something is due, and until the highest rate has covered this step.
            let schedule = self.0.lock();
            let next_ms = schedule.due.first().map_or(u64::MAX, |step| step.at_ms).min(schedule.survey_at_ms);
            let rate_limit_ms = (worked.bytes / (BYTES_PER_MS_MAX * backend.processors().max(2))) as u64;
            StepOutcome { pause_ms: next_ms.saturating_sub(backend.now_ms()).max(rate_limit_ms), ..worked }
        })
    }

    async fn survey(&self, catalog: &Catalog<S>, delivery: &Delivery<S>, backend: &dyn TaskBackend) {
        let tables = catalog.read_all(backend).await;
        let last = std::mem::take(&mut self.0.lock().census);
        let census = survey::census(backend, last).await;
        for (leadership, log) in survey::logs_with_entries(&census) {
            delivery.on_found(leadership.partition, leadership.chosen.ballot, log);
        }

        let mut schedule = self.0.lock();
        // A table that has just left the catalog still gives its name to its purge.
        let mut names: BTreeMap<_, _> = schedule.tables.values().flat_map(|table| names_of(table)).collect();
        schedule.knows_catalog = tables.is_ok();
        if let Ok(tables) = tables {
            names.extend(tables.iter().flat_map(|table| names_of(table)));
            schedule.tables = tables.into_iter().map(|table| (table.id, table)).collect();
        }
        let wanted = survey::wanted(backend, &schedule.tables, &census);
        schedule.adopt(wanted, names, backend.now_ms());
        schedule.census = census;
        schedule.survey_at_ms = backend.now_ms() + SURVEY_MS + SURVEY_PER_TABLE_MS * schedule.tables.len() as u64;
    }

    /// The tasks by kind and table.
    pub fn reports(&self) -> Vec<TaskReport> {
        let mut reports = BTreeMap::new();
        for (id, scheduled) in &self.0.lock().tasks {
            let has_no_table =
                matches!(id.kind, TaskKind::Marker | TaskKind::Forget | TaskKind::EndedStreams | TaskKind::Archive);
            let kind = id.kind;
            let table = if has_no_table { Arc::default() } else { scheduled.name.clone() };
            let report = reports.entry((kind, table.clone())).or_insert_with(|| TaskReport::new(kind, table));
            report.add(scheduled.progress, scheduled.problem.as_ref());
            report.lag_ms = report.lag_ms.max(scheduled.lag_ms);
            report.lead_ms = report.lead_ms.max(scheduled.lead_ms);
        }
        reports.into_values().collect()
    }
}

/// All ids under which a table has items, each with the table's name.
fn names_of<S>(table: &Table<S>) -> impl Iterator<Item = (TableId, Arc<str>)> {
    let own = table.definition.ids().flat_map(|id| [id, id.locks()].into_iter().chain(id.companions()));
    own.chain(table.definition.streams.iter().map(Stream::table)).map(|id| (id, table.name.clone()))
}

impl<S: TableSchema> Schedule<S> {
    /// Ends the tasks that are not wanted, and begins the missing ones.
    fn adopt(&mut self, wanted: Vec<DesiredTask<S>>, mut names: BTreeMap<TableId, Arc<str>>, now_ms: u64) {
        let mut previous = std::mem::take(&mut self.tasks);
        // The tasks of a deleted table keep its name.
        for (id, scheduled) in &previous {
            names.entry(id.table).or_insert_with(|| scheduled.name.clone());
        }

        let mut begun = BTreeSet::new();
        self.units.clear();
        for DesiredTask { id, count, setting, task } in wanted {
            let mut scheduled = match previous.remove(&id) {
                Some(scheduled) if scheduled.setting == setting && scheduled.task.is_some() => scheduled,
                _ => {
                    begun.insert(id);
                    let name = names.entry(id.table).or_insert_with(|| format!("({:016x})", id.table.0).into()).clone();
                    let progress = Some(Progress { left: count.items, backlog: 0 });
                    ScheduledTask {
                        task: Some(task),
                        name,
                        setting,
                        items: 0,
                        progress,
                        problem: None,
                        lag_ms: 0,
                        lead_ms: 0,
                    }
                }
            };
            scheduled.items = count.items;
            *self.units.entry(id.table).or_default() += scheduled.task.as_ref().map_or(0, |task| task.units_kept());
            self.tasks.insert(id, scheduled);
        }

        self.due.retain(|step| self.tasks.contains_key(&step.id) && !begun.contains(&step.id));
        for id in begun {
            self.queue(id, now_ms);
        }
        assert_eq!(self.due.len(), self.tasks.len(), "each task has one next step");
    }

    fn queue(&mut self, id: TaskId, at_ms: u64) {
        self.queued_count += 1;
        self.due.insert(DueStep { at_ms, sequence: self.queued_count, id });
    }

    /// Takes the first step that is due, and returns the task that makes it.
    fn pop_due(&mut self, now_ms: u64) -> Option<TaskId> {
        let mut due = self.due.iter().copied().take_while(|step| step.at_ms <= now_ms).peekable();
        let first = due.peek()?.id;
        let mut chosen = first;
        // A large purge swaps its step with that of its table's lowest partition. So the stores get their deletion
        // markers in key order, and can merge them early.
        if first.kind == TaskKind::Purge && self.tasks.get(&first)?.items > LARGE_PURGE_ITEMS {
            let same_purge = due.filter(|step| step.id.kind == first.kind && step.id.table == first.table);
            let lowest = same_purge.min_by_key(|step| step.id.partition)?;
            self.due.remove(&lowest);
            self.due.insert(DueStep { id: first, ..lowest });
            chosen = lowest.id;
        }
        self.due.pop_first();
        Some(chosen)
    }

    /// The next task that may make a step. It drops the tasks whose ballot has ended.
    fn begin_step<'a>(
        &mut self,
        catalog: &'a Catalog<S>,
        delivery: &'a Delivery<S>,
        backend: &'a dyn TaskBackend,
    ) -> Option<BegunStep<'a, S>> {
        loop {
            let id = self.pop_due(backend.now_ms())?;
            let leadership = backend.leadership(id.partition);
            let Some(leadership) = leadership.filter(|leadership| leadership.chosen.ballot == id.ballot) else {
                self.tasks.remove(&id);
                continue;
            };
            if id.kind.is_bulk() && backend.now_ms() < self.next_bulk_ms && backend.is_any_node_strained() {
                // The task looks again soon, because the strain may end earlier.
                self.queue(id, self.next_bulk_ms.min(backend.now_ms() + STRAINED_STEP_MS));
                continue;
            }

            let scheduled = self.tasks.get_mut(&id)?;
            let context = StepContext {
                catalog,
                delivery,
                backend,
                leadership,
                table: id.table,
                items: scheduled.items,
                units_on_node: self.units.get(&id.table).copied().unwrap_or(0),
                knows_catalog: self.knows_catalog,
            };
            return Some(BegunStep { id, task: scheduled.task.take()?, context });
        }
    }

    /// Notes a step's result, and queues the task's next step.
    fn end_step(&mut self, id: TaskId, task: Box<dyn Task<S>>, result: Result<Step>, now_ms: u64) -> StepOutcome {
        let scheduled = self.tasks.get_mut(&id).expect("no survey runs during a step");
        let undeleted = task.undeleted();
        scheduled.lag_ms = task.lag_ms();
        scheduled.lead_ms = task.lead_ms();
        scheduled.task = Some(task);
        scheduled.problem = result.as_ref().err().cloned();
        let Ok(Step { bytes, expired, dropped, next }) = result else {
            let progress = scheduled.progress.get_or_insert_default();
            progress.backlog = progress.backlog.max(undeleted);
            self.queue(id, now_ms + RETRY_MS);
            return StepOutcome::default();
        };

        if id.kind.is_bulk() && (bytes > 0 || expired > 0) {
            self.next_bulk_ms = now_ms + STRAINED_STEP_MS.max(bytes as u64 / STRAINED_BYTES_PER_MS);
        }
        let named = |count: u64| (count > 0).then(|| (scheduled.name.clone(), count));
        let expired = named(expired);
        let dropped = named(dropped);
        scheduled.progress = match next {
            Next::Work(progress) | Next::Wait(progress, _) => Some(progress),
            Next::Rest(_) | Next::End => None,
        };
        match next {
            Next::Work(_) => self.queue(id, now_ms),
            Next::Wait(_, rest_ms) | Next::Rest(rest_ms) => self.queue(id, now_ms + rest_ms),
            Next::End => {
                self.tasks.remove(&id);
            }
        }
        StepOutcome { bytes, expired, dropped, ..StepOutcome::default() }
    }
}
