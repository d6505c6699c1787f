//! The simulator's [`Host`] of the archiver. Its writes are sometimes slow, and sometimes fail before or after they
//! have happened. Its backups scan one partition after another, and its pruning deletes nothing.
//!
//! The known-bad variants of the archiver falsify what this host returns or stores.

use std::{
    collections::BTreeMap,
    future::{poll_fn, ready},
    sync::{Arc, Weak},
    task::{Context, Poll, Waker},
    time::Duration,
};

use dynamo_archiver::{
    BasePlan, ClusterIdentity, Contents, Event, Finished, Host, Job, LogSegmentName, NewBase, RecoveryWindow, Reporter,
    Severity, StoredWindow, Transfers,
};
use dynamo_dynamodb_server::BoxFuture;
use dynamo_item::TableId;
use dynamo_table_layer::archive::{
    ClockReport, Collect, Collected, LogSegment,
    orders::{Orders, Report},
    transfer::TransferState,
};
use parking_lot::{Mutex, MutexGuard};

use super::{ArchiveRequest, ArchiveResponse, Backup, Record, Tick, calls::Calls, record::Round};
use crate::{
    coverage::cover,
    known_bad::{BadTable, KnownBad},
    rng::Rng,
};

/// A write has these chances twice, before and after it happens: to wait for the next tick, and to fail.
const SLOW_PERMILLE: u32 = 50;
const FAILURE_PERMILLE: u32 = 2;

/// A write has failed. It may have happened.
#[derive(Debug)]
pub(super) struct StorageError;

type Result<T> = std::result::Result<T, StorageError>;

/// What the archiver's futures share with their executor.
pub(super) struct State {
    pub record: Record,
    pub calls: Calls,
    pub rng: Rng,
    pub now_us: u64,
    pub is_stopping: bool,
    /// The futures that wait for any change of this state.
    pub wakers: Vec<Waker>,
    /// The jobs that the executor does not have yet.
    pub new_jobs: Vec<SpawnedJob>,
    ticks: u64,
    partitions: u16,
    may_fail: bool,
    known_bad: Option<KnownBad>,
    /// When the present round began.
    round_began_us: u64,
    /// Whether the archiver has a backup that the next round dates.
    has_undated_base: bool,
}

impl State {
    pub fn on_tick(&mut self, tick: Tick) {
        self.ticks += 1;
        self.now_us = tick.now_us;
        self.partitions = tick.partitions;
        self.may_fail = tick.may_fail;
        self.known_bad = tick.known_bad;
    }

    fn is_variant(&self, variant: BadTable) -> bool {
        self.known_bad == Some(KnownBad::Table(variant))
    }

    fn store_window(&mut self, mut window: RecoveryWindow) {
        if self.is_variant(BadTable::MinorityHasNoTime) {
            window.uncertainties.clear();
        }
        if self.is_variant(BadTable::ArchiveBackupCountsAtOnce) {
            for base in &mut window.bases {
                base.from_us = self.record.backups[&base.backup].began_clock_us;
            }
        }

        if window.losses > 0 {
            cover!("archive.span_after_loss");
        }
        if !window.uncertainties.is_empty() {
            cover!("archive.doubt");
        }
        if window.end.is_some() {
            cover!("archive.span_ended");
        }
        self.record.windows.insert(window.id, window);
    }

    /// The variant `archive-mark-after-backup`: moves the start of a base's replay behind all stored segments.
    fn move_marks_to_end(&self, plan: &mut BasePlan) {
        let old_first_segment = plan.first_segment;
        for (name, segment) in self.record.segments.iter().filter(|(name, _)| name.number >= old_first_segment) {
            plan.first_segment = name.last + 1;
            for (window, mark) in &mut plan.marks {
                let parts = segment.windows.iter().filter(|part| part.window.0 == *window);
                for run in parts.flat_map(|part| &part.runs) {
                    mark[usize::from(run.partition)] = run.last;
                }
            }
        }
    }

    fn count_branches(&self, collected: &Collected) {
        if collected.resolved_us.is_some_and(|resolved_us| resolved_us < collected.clock_us) {
            cover!("archive.held_by_lock");
            if self.has_undated_base && self.record.live_windows().any(|window| window.bases.is_empty()) {
                cover!("archive.first_base_locked");
            }
        }
        let runs = collected.logs.iter().flat_map(|log| &log.run);
        if runs.flat_map(|run| &run.changes).any(|change| change.time_us == 0) {
            cover!("archive.commit_without_time");
        }
    }
}

/// Where a job leaves its result.
type JobResult = Mutex<Option<Finished<StorageError>>>;

/// A job in the executor. The archiver has the other end.
pub(super) struct SpawnedJob {
    future: BoxFuture<'static, Finished<StorageError>>,
    result: Weak<JobResult>,
}

impl SpawnedJob {
    /// Ready when the job has ended, or the archiver has dropped its handle.
    pub fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(result) = self.result.upgrade() else { return Poll::Ready(()) };
        self.future.as_mut().poll(context).map(|finished| *result.lock() = Some(finished))
    }
}

/// Ends a call when its future is dropped.
struct OpenCall<'a> {
    host: &'a SimHost,
    id: u64,
}

impl Drop for OpenCall<'_> {
    fn drop(&mut self) {
        self.host.state().calls.end(self.id);
    }
}

#[derive(Clone)]
pub(super) struct SimHost(Arc<Mutex<State>>);

impl SimHost {
    pub fn new(rng: Rng) -> Self {
        Self(Arc::new(Mutex::new(State {
            record: Record::default(),
            calls: Calls::default(),
            rng,
            now_us: 0,
            is_stopping: false,
            wakers: Vec::new(),
            new_jobs: Vec::new(),
            ticks: 0,
            partitions: 0,
            may_fail: false,
            known_bad: None,
            round_began_us: 0,
            has_undated_base: false,
        })))
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    async fn wait_until(&self, mut is_reached: impl FnMut(&mut State) -> bool) {
        poll_fn(|context| {
            let mut state = self.state();
            if is_reached(&mut state) {
                return Poll::Ready(());
            }
            state.wakers.push(context.waker().clone());
            Poll::Pending
        })
        .await;
    }

    async fn next_tick(&self) {
        let ticks = self.state().ticks;
        self.wait_until(|state| state.ticks > ticks).await;
    }

    async fn call(&self, request: ArchiveRequest) -> ArchiveResponse {
        let id = self.state().calls.begin(request);
        let _call = OpenCall { host: self, id };
        let mut response = None;
        self.wait_until(|state| {
            response = state.calls.take_response(id);
            response.is_some()
        })
        .await;
        response.expect("the wait ends with a response")
    }

    async fn write(&self, apply: impl FnOnce(&mut State)) -> Result<()> {
        self.disturb_write().await?;
        apply(&mut self.state());
        self.disturb_write().await
    }

    /// Only a write that waits can meet a crash.
    async fn disturb_write(&self) -> Result<()> {
        let is_slow = self.state().rng.permille(SLOW_PERMILLE);
        if is_slow {
            self.next_tick().await;
        }
        let mut state = self.state();
        if state.may_fail && state.rng.permille(FAILURE_PERMILLE) { Err(StorageError) } else { Ok(()) }
    }

    async fn make_base(self, plan: BasePlan) -> Finished<StorageError> {
        let [(window, _)] = plan.marks[..] else { panic!("the bank is the only table, but the plan is {plan:?}") };
        let table_id = self.state().record.windows[&window].table_id;
        let began_clock_us = self.state().record.rounds.last().expect("a mark comes from a round").clock_us;
        let partitions = self.state().partitions;

        let mut items = BTreeMap::new();
        for partition in 0..partitions {
            let scan = ArchiveRequest::Scan { table: TableId(table_id), partition };
            let ArchiveResponse::Scanned(scanned) = self.call(scan).await else { unreachable!("it has scanned") };
            items.extend(scanned);
        }

        let backups = &mut self.state().record.backups;
        let backup = format!("base-{}", backups.len());
        backups.insert(backup.clone(), Backup { items, began_clock_us });
        Finished::Base(NewBase { backup, table_ids: vec![table_id], plan })
    }

    /// As in a real archive, the listing is old when the archiver gets it.
    async fn prune(self) -> Finished<StorageError> {
        let found = Box::new(self.state().record.contents());
        self.next_tick().await;
        Finished::Pruned { found, removed: Ok(Vec::new()) }
    }
}

impl Reporter for SimHost {
    type Error = StorageError;

    fn report<'a>(&'a self, report: &'a Report) -> BoxFuture<'a, Result<Orders>> {
        Box::pin(async move {
            let response = self.call(ArchiveRequest::Report(report.clone())).await;
            let ArchiveResponse::Orders(orders) = response else { unreachable!("it has reported") };
            Ok(orders)
        })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()> {
        let until_us = self.state().now_us + duration.as_micros() as u64;
        Box::pin(self.wait_until(move |state| state.now_us >= until_us))
    }
}

impl Host for SimHost {
    type RunningJob = Arc<JobResult>;
    type Transfers = NoTransfers;

    fn now(&self) -> Duration {
        Duration::from_micros(self.state().now_us)
    }

    fn random(&self) -> u64 {
        self.state().rng.next()
    }

    fn is_stopping(&self) -> bool {
        self.state().is_stopping
    }

    fn stopping(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.wait_until(|state| state.is_stopping))
    }

    fn identify_cluster(&self) -> BoxFuture<'_, Result<ClusterIdentity>> {
        Box::pin(ready(Ok(ClusterIdentity { name: "sim".to_owned(), id: None })))
    }

    fn collect(&self, request: Collect, archived_us: u64) -> BoxFuture<'_, Result<(Collected, ClockReport)>> {
        Box::pin(async move {
            let response = self.call(ArchiveRequest::Collect { request, archived_us }).await;
            let ArchiveResponse::Collected(collected, clock) = response else { unreachable!("it has collected") };
            self.state().count_branches(&collected);
            Ok((collected, clock))
        })
    }

    fn read_contents(&self) -> BoxFuture<'_, Result<Contents>> {
        let mut state = self.state();
        // A session begins, and knows no backup of an earlier one.
        state.has_undated_base = false;
        Box::pin(ready(Ok(state.record.contents())))
    }

    fn read_window<'a>(&'a self, window: &'a RecoveryWindow) -> BoxFuture<'a, Result<StoredWindow>> {
        let stored = match self.state().record.windows.get(&window.id) {
            Some(stored) => StoredWindow::Found(Box::new(stored.clone())),
            None => StoredWindow::Missing,
        };
        Box::pin(ready(Ok(stored)))
    }

    fn write_window<'a>(&'a self, window: &'a RecoveryWindow) -> BoxFuture<'a, Result<()>> {
        Box::pin(self.write(|state| state.store_window(window.clone())))
    }

    fn write_segment(&self, name: LogSegmentName, segment: LogSegment) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.write(move |state| {
            let replaced = state.record.segments.insert(name, segment);
            assert!(replaced.is_none(), "no segment is written twice");
        }))
    }

    /// Simulated backups take no locks.
    fn remove_backup_locks(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(ready(Ok(())))
    }

    fn start_job(&self, job: Job<'_>) -> Arc<JobResult> {
        let future: BoxFuture<'static, _> = match job {
            Job::Base(plan) => Box::pin(self.clone().make_base(plan)),
            Job::Prune { .. } => Box::pin(self.clone().prune()),
            Job::OrderedBackup { .. } | Job::Restore(..) => unreachable!("no simulated client orders these"),
        };
        let result = Arc::default();
        self.state().new_jobs.push(SpawnedJob { future, result: Arc::downgrade(&result) });
        result
    }

    fn reap_job(&self, job: &mut Arc<JobResult>) -> Option<Result<Finished<StorageError>>> {
        let mut finished = job.lock().take()?;
        if let Finished::Base(base) = &mut finished {
            let mut state = self.state();
            state.has_undated_base = true;
            if state.is_variant(BadTable::ArchiveMarkAfterBackup) {
                state.move_marks_to_end(&mut base.plan);
            }
        }
        Some(Ok(finished))
    }

    fn new_transfers(&self) -> NoTransfers {
        NoTransfers
    }

    fn severity(&self, _: &StorageError) -> Severity {
        Severity::Transient
    }

    fn observe(&self, event: Event<'_, StorageError>) {
        let mut state = self.state();
        match event {
            Event::RoundBegins => state.round_began_us = state.now_us,
            Event::RoundCollected { clock_us } => {
                let windows = state.record.live_windows().map(|window| window.id).collect();
                let began_us = state.round_began_us;
                state.record.rounds.push(Round { windows, began_us, clock_us });
                state.has_undated_base = false;
            }
            Event::ObjectsLost(window) => panic!("the archiver misses objects of {window:?}, and none was deleted"),
            _ => {}
        }
    }
}

/// No simulated client orders an export or an import.
pub(super) struct NoTransfers;

impl Transfers for NoTransfers {
    fn follow(&mut self, orders: &Orders, _: &Contents) {
        assert!(orders.transfers.as_ref().is_none_or(Vec::is_empty), "no simulated client orders a transfer");
    }

    fn states(&mut self) -> Vec<(String, TransferState)> {
        Vec::new()
    }

    fn are_idle(&self) -> bool {
        true
    }
}
