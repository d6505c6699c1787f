//! The work that no client waits for. A *task* is one job of a leader for one table in one partition.
//!
//! Each node has one [`Tasks`]. Every few seconds it makes a *survey*: it reads the catalog, which renews the node's
//! cache, and begins and ends tasks. In between, the tasks that are due take turns, one bounded step each. So a large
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
    survey::{Census, TaskId, Wanted},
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

struct Schedule<S> {
    survey_at_ms: u64,
    tables: BTreeMap<TableId, Arc<Table<S>>>,
    knows_catalog: bool,
    census: Census,
    /// See [`StepContext::units_on_node`].
    units: BTreeMap<TableId, u64>,
    slots: BTreeMap<TaskId, Slot<S>>,
    /// When which task has its next turn. The number keeps those of one millisecond in their order.
    due: BTreeSet<(u64, u64, TaskId)>,
    turns: u64,
    /// When the next bulk task may work if a node is strained.
    bulk_ms: u64,
}

struct Slot<S> {
    /// `None` during its step.
    task: Option<Box<dyn Task<S>>>,
    name: Arc<str>,
    setting: Option<String>,
    items: u64,
    /// `None` while the task rests.
    progress: Option<Progress>,
    /// Why its last step has failed.
    problem: Option<DatabaseError>,
    lag_ms: u64,
    lead_ms: u64,
}

/// A task that is about to make a step.
type Begun<'a, S> = (TaskId, Box<dyn Task<S>>, StepContext<'a, S>);

/// What [`Tasks::step`] has done.
#[derive(Debug, Default)]
pub struct Worked {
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
        let (survey_at_ms, tables, knows_catalog, census, units, slots, due, turns) = Default::default();
        Tasks(Mutex::new(Schedule {
            survey_at_ms,
            tables,
            knows_catalog,
            census,
            units,
            slots,
            due,
            turns,
            bulk_ms: 0,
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
    ) -> BoxFuture<'a, Worked> {
        Box::pin(async move {
            let surveyed = backend.now_ms() >= self.0.lock().survey_at_ms;
            let mut worked = Worked { surveyed, ..Worked::default() };
            if surveyed {
                self.survey(catalog, delivery, backend).await;
            } else {
                let next = self.0.lock().next_turn(catalog, delivery, backend);
                if let Some((id, mut task, context)) = next {
                    let result = task.step(&context).await;
                    worked = self.0.lock().end_turn(id, task, result, backend.now_ms());
                }
            }
            let schedule = self.0.lock();
            let next_ms = schedule.due.first().map_or(u64::MAX, |(at_ms, ..)| *at_ms).min(schedule.survey_at_ms);
            let paid_ms = (worked.bytes / (BYTES_PER_MS_MAX * backend.processors().max(2))) as u64;
            Worked { pause_ms: next_ms.saturating_sub(backend.now_ms()).max(paid_ms), ..worked }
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
        for (id, slot) in &self.0.lock().slots {
            let is_nameless =
                matches!(id.kind, TaskKind::Marker | TaskKind::Forget | TaskKind::EndedStreams | TaskKind::Archive);
            let kind = id.kind;
            let table = if is_nameless { Arc::default() } else { slot.name.clone() };
            let report = reports.entry((kind, table.clone())).or_insert_with(|| TaskReport::new(kind, table));
            report.add(slot.progress, slot.problem.as_ref());
            report.lag_ms = report.lag_ms.max(slot.lag_ms);
            report.lead_ms = report.lead_ms.max(slot.lead_ms);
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
    fn adopt(&mut self, wanted: Vec<Wanted<S>>, mut names: BTreeMap<TableId, Arc<str>>, now_ms: u64) {
        let mut before = std::mem::take(&mut self.slots);
        before.iter().for_each(|(id, slot)| _ = names.entry(id.table).or_insert_with(|| slot.name.clone()));
        let mut begun = BTreeSet::new();
        self.units.clear();
        for Wanted { id, count, setting, task } in wanted {
            let same = before.remove(&id).filter(|slot| slot.setting == setting && slot.task.is_some());
            let slot = same.unwrap_or_else(|| {
                begun.insert(id);
                let name = names.entry(id.table).or_insert_with(|| format!("({:016x})", id.table.0).into()).clone();
                let progress = Some(Progress { left: count.items, backlog: 0 });
                Slot { task: Some(task), name, setting, items: 0, progress, problem: None, lag_ms: 0, lead_ms: 0 }
            });
            *self.units.entry(id.table).or_default() += slot.task.as_ref().map_or(0, |task| task.units_kept());
            self.slots.insert(id, Slot { items: count.items, ..slot });
        }
        self.due.retain(|(.., id)| self.slots.contains_key(id) && !begun.contains(id));
        begun.into_iter().for_each(|id| self.queue(id, now_ms));
        assert_eq!(self.due.len(), self.slots.len(), "each task has one next turn");
    }

    fn queue(&mut self, id: TaskId, at_ms: u64) {
        self.turns += 1;
        self.due.insert((at_ms, self.turns, id));
    }

    /// A large purge gives its turn to that of its table's lowest partition. So the stores get their markers in key
    /// order, and can merge them early.
    fn pop_due(&mut self, now_ms: u64) -> Option<TaskId> {
        let mut due = self.due.iter().copied().take_while(|(at_ms, ..)| *at_ms <= now_ms).peekable();
        let (.., first) = *due.peek()?;
        let is_large_purge = first.kind == TaskKind::Purge && self.slots.get(&first)?.items > LARGE_PURGE_ITEMS;
        if is_large_purge {
            let same = due.filter(|(.., id)| (id.kind, id.table) == (first.kind, first.table));
            let (at_ms, turn, lowest) = same.min_by_key(|(.., id)| id.partition)?;
            self.due.remove(&(at_ms, turn, lowest));
            self.due.insert((at_ms, turn, first));
            return self.due.pop_first().map(|_| lowest);
        }
        self.due.pop_first().map(|_| first)
    }

    /// The task whose turn it is. Tasks whose ballot has ended go.
    fn next_turn<'a>(
        &mut self,
        catalog: &'a Catalog<S>,
        delivery: &'a Delivery<S>,
        backend: &'a dyn TaskBackend,
    ) -> Option<Begun<'a, S>> {
        loop {
            let id = self.pop_due(backend.now_ms())?;
            let Some(leadership) =
                backend.leadership(id.partition).filter(|leadership| leadership.chosen.ballot == id.ballot)
            else {
                self.slots.remove(&id);
                continue;
            };
            if id.kind.is_bulk() && backend.now_ms() < self.bulk_ms && backend.is_any_node_strained() {
                self.queue(id, self.bulk_ms.min(backend.now_ms() + STRAINED_STEP_MS));
                continue;
            }
            let slot = self.slots.get_mut(&id)?;
            let table = id.table;
            let items = slot.items;
            let knows_catalog = self.knows_catalog;
            let units_on_node = self.units.get(&table).copied().unwrap_or(0);
            let context =
                StepContext { catalog, delivery, backend, leadership, table, items, units_on_node, knows_catalog };
            return Some((id, slot.task.take()?, context));
        }
    }

    fn end_turn(&mut self, id: TaskId, task: Box<dyn Task<S>>, result: Result<Step>, now_ms: u64) -> Worked {
        let slot = self.slots.get_mut(&id).expect("no survey runs during a step");
        let undeleted = task.undeleted();
        slot.lag_ms = task.lag_ms();
        slot.lead_ms = task.lead_ms();
        slot.task = Some(task);
        slot.problem = result.as_ref().err().cloned();
        let Ok(Step { bytes, expired, dropped, next }) = result else {
            let progress = slot.progress.get_or_insert_default();
            progress.backlog = progress.backlog.max(undeleted);
            self.queue(id, now_ms + RETRY_MS);
            return Worked::default();
        };
        if id.kind.is_bulk() && (bytes > 0 || expired > 0) {
            self.bulk_ms = now_ms + STRAINED_STEP_MS.max(bytes as u64 / STRAINED_BYTES_PER_MS);
        }
        let [expired, dropped] = [expired, dropped].map(|count| (count > 0).then(|| (slot.name.clone(), count)));
        slot.progress = if let Next::Work(progress) | Next::Wait(progress, _) = next { Some(progress) } else { None };
        match next {
            Next::Work(_) => self.queue(id, now_ms),
            Next::Wait(_, rest_ms) | Next::Rest(rest_ms) => self.queue(id, now_ms + rest_ms),
            Next::End => drop(self.slots.remove(&id)),
        }
        Worked { bytes, expired, dropped, ..Worked::default() }
    }
}
