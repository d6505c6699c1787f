//! Lists this node's background work: the tasks of the partitions that it leads, and the upkeep of its own disk.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use dynamo_store::{CompactionPhase, CompactionStatus};
use dynamo_table_layer::tasks::{TaskKind, TaskReport};
use dynamo_table_replication::{Summary, Tables};
use dynamo_wire::v1::{ListTasksRequest, ListTasksResponse, Task, tasks_server::Tasks};
use parking_lot::Mutex;
use tokio::{sync::watch, time::timeout};
use tonic::{Request, Response, Status};

use super::time_left::Trend;
use crate::{
    dynamodb::NodeApi,
    local_node::LocalNode,
    maintenance::{self, MaintenanceStatus},
    records::NodeRecords,
};

/// How often the node notes how far its tasks are.
const SAMPLE: Duration = Duration::from_secs(5);

/// The progress of each task, by its kind and table.
#[derive(Clone, Default)]
pub struct Trends(Arc<Mutex<BTreeMap<(String, String), Trend>>>);

/// Serves `dynamo.v1.Tasks`.
#[derive(Clone)]
pub struct TasksService {
    /// The node.
    pub node: Arc<LocalNode>,
    /// Runs the tasks of leaders.
    pub api: Arc<NodeApi>,
    /// Finishes the deletions of buckets.
    pub records: Arc<NodeRecords>,
    /// The last status of maintenance.
    pub maintenance: Arc<ArcSwap<MaintenanceStatus>>,
    /// Filled by [`TasksService::watch`].
    pub trends: Trends,
}

#[tonic::async_trait]
impl Tasks for TasksService {
    async fn list(&self, _: Request<ListTasksRequest>) -> Result<Response<ListTasksResponse>, Status> {
        let node = maintenance::name(&self.maintenance.load().ring_config, self.node.cluster.me);
        Ok(Response::new(ListTasksResponse { node, tasks: self.estimated_tasks() }))
    }
}

impl TasksService {
    /// Notes the tasks' progress until `stop` turns true, so that the first request gets the time left.
    pub async fn watch(self, mut stop: watch::Receiver<bool>) {
        while timeout(SAMPLE, stop.wait_for(|stop| *stop)).await.is_err() {
            self.estimated_tasks();
        }
    }

    fn estimated_tasks(&self) -> Vec<Task> {
        let tables = self.node.tables.summary();
        let mut tasks = self.tasks(&tables);
        let now_ms = self.node.clock.now_us() / 1000;
        let mut trends = self.trends.0.lock();
        let mut before = std::mem::take(&mut *trends);
        for task in tasks.iter_mut().filter(|task| task.left > 0) {
            // One partition may take hours.
            let left = match task.kind.as_str() {
                "catch-up" => task.left + tables.bytes_to_compare,
                "scrub-tables" => tables.bytes_to_scrub,
                _ => task.left,
            };
            let name = (task.kind.clone(), task.table.clone());
            let mut trend = before.remove(&name).unwrap_or_default();
            trend.note(left, now_ms);
            task.seconds_left = trend.seconds_left(now_ms).unwrap_or(0);
            trends.insert(name, trend);
        }
        tasks
    }

    fn tasks(&self, tables: &Summary) -> Vec<Task> {
        let status = self.maintenance.load_full();
        let strained = self.api.strained_node();
        let mut tasks =
            Vec::from_iter(self.api.tasks().into_iter().map(|report| of_leader(report, strained.as_deref())));
        tasks.extend(self.records.deletion_task());
        let left = [
            ("catch-up", (tables.behind + tables.arriving) as u64, "partitions"),
            ("refill", status.refilling as u64, "partitions"),
            ("clean-up", status.handed_off.max(tables.untidy) as u64, "partitions"),
            ("handoff", self.node.store.counters().hints(), "hints"),
        ];
        let open = left.into_iter().filter(|(_, left, _)| *left > 0);
        tasks.extend(open.map(|(kind, left, unit)| task(kind, Some((0, left)), unit)));
        if !status.collecting.stage.is_empty() {
            tasks.push(Task { note: status.collecting.stage.to_owned(), ..task("tombstones", Some((0, 0)), "") });
        }
        tasks.extend(compaction(&self.node.store.compaction()));
        let partitions = u64::from(status.ring_config.ring().partitions().get());
        tasks.push(task("scrub-buckets", status.scrubbing.map(|at| (at.into(), partitions)), "partitions"));
        if status.ring_config.has_tables() {
            let scrubbed = self.node.tables.look(Tables::scrubbed);
            tasks.push(task("scrub-tables", scrubbed.map(|(done, all)| (done as u64, all as u64)), "partitions"));
        }
        tasks
    }
}

/// `progress` is what is done, and what there is in all. Without it the task rests.
fn task(kind: &str, progress: Option<(u64, u64)>, unit: &str) -> Task {
    let state = if progress.is_some() { "working" } else { "resting" };
    let (done, all) = progress.unwrap_or_default();
    let left = all.saturating_sub(done);
    Task { kind: kind.into(), state: state.into(), done, left, unit: unit.into(), ..Task::default() }
}

fn compaction(status: &CompactionStatus) -> Option<Task> {
    let waits = |note: &str| Task { note: note.to_owned(), ..task("compaction", Some((0, 0)), "") };
    match status.phase {
        CompactionPhase::Idle => None,
        CompactionPhase::NoRoom => Some(waits("waits for free disk space")),
        CompactionPhase::Waiting => Some(waits("waits for its turn")),
        CompactionPhase::Running => Some(task("compaction", Some((status.percent.into(), 100)), "percent")),
    }
}

fn of_leader(report: TaskReport, strained: Option<&str>) -> Task {
    let (kind, unit) = match report.kind {
        TaskKind::Deletion => ("delete-table", "items"),
        TaskKind::Purge => ("purge", "items"),
        TaskKind::Expiry => ("expiry", "items"),
        TaskKind::Marker => ("drop-markers", "items"),
        TaskKind::Delivery => ("index-delivery", "entries"),
        TaskKind::Fill => ("index-fill", "items"),
        TaskKind::Upkeep => ("index-upkeep", "partitions"),
        TaskKind::Resolve => ("resolve-locks", "items"),
        TaskKind::Forget => ("forget-transactions", "items"),
        TaskKind::StreamSwitch => ("stream-switch", "items"),
        TaskKind::Shards => ("stream-shards", "records"),
        TaskKind::EndedStreams => ("ended-streams", "items"),
        TaskKind::Archive => ("archive", "items"),
        TaskKind::LogLimit => ("log-limit", "entries"),
        TaskKind::Tombstones => ("table-tombstones", "items"),
        TaskKind::Check => ("index-check", "partitions"),
    };
    let progress = report.progress.map(|progress| (0, progress.left));
    let task = Task { table: report.table.to_string(), ..task(kind, progress, unit) };
    match report.problem {
        Some(problem) => Task { state: "failing".into(), note: problem.to_string(), ..task },
        None if report.lead_ms >= 1000 => {
            Task { state: "working".into(), note: format!("{} s ahead of the clocks", report.lead_ms / 1000), ..task }
        }
        None if report.kind == TaskKind::Archive && report.lag_ms > 0 => {
            Task { state: "working".into(), note: format!("{} s behind", report.lag_ms / 1000), ..task }
        }
        None => match strained.filter(|_| report.kind.is_bulk() && progress.is_some()) {
            Some(node) => Task { note: format!("slowed down for the disk of {node}"), ..task },
            None => task,
        },
    }
}
