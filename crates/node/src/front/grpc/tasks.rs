//! Lists this node's background work: the tasks of the partitions that it leads, and the upkeep of its own disk.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use dynamo_store::{CompactionPhase, CompactionStatus};
use dynamo_table_layer::tasks::{TaskKind, TaskReport};
use dynamo_table_replication::Summary;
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
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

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
        while timeout(SAMPLE_INTERVAL, stop.wait_for(|stop| *stop)).await.is_err() {
            self.estimated_tasks();
        }
    }

    fn estimated_tasks(&self) -> Vec<Task> {
        let tables = self.node.tables.summary();
        let mut tasks = self.tasks(&tables);
        let now_ms = self.node.clock.now_us() / 1000;
        let mut trends = self.trends.0.lock();
        // The trend of a task that has ended stays in `before`, and is dropped with it.
        let mut before = std::mem::take(&mut *trends);
        for task in tasks.iter_mut().filter(|task| task.left > 0) {
            // One partition may take hours, so these two tasks go by their bytes.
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
            Vec::from_iter(self.api.tasks().into_iter().map(|report| leader_task(report, strained.as_deref())));
        tasks.extend(self.records.deletion_task());

        let backlogs = [
            ("catch-up", (tables.behind + tables.arriving) as u64, "partitions"),
            ("refill", status.refilling as u64, "partitions"),
            ("clean-up", status.handed_off.max(tables.needs_cleanup) as u64, "partitions"),
            ("handoff", self.node.store.counters().hints(), "hints"),
        ];
        for (kind, left, unit) in backlogs {
            if left > 0 {
                tasks.push(working(kind, 0, left, unit));
            }
        }
        if !status.collecting.stage.is_empty() {
            tasks.push(working_with_note("tombstones", status.collecting.stage));
        }
        tasks.extend(compaction(&self.node.store.compaction()));

        let partitions = u64::from(status.ring_config.ring().partitions().get());
        tasks.push(match status.scrubbing {
            Some(done) => working("scrub-buckets", done.into(), partitions, "partitions"),
            None => resting("scrub-buckets", "partitions"),
        });
        if status.ring_config.has_tables() {
            tasks.push(match self.node.tables.driver.scrubbed() {
                Some((done, total)) => working("scrub-tables", done as u64, total as u64, "partitions"),
                None => resting("scrub-tables", "partitions"),
            });
        }
        tasks
    }
}

fn resting(kind: &str, unit: &str) -> Task {
    Task { kind: kind.into(), state: "resting".into(), unit: unit.into(), ..Task::default() }
}

fn working(kind: &str, done: u64, total: u64, unit: &str) -> Task {
    Task { state: "working".into(), done, left: total.saturating_sub(done), ..resting(kind, unit) }
}

/// For a task whose progress has no number.
fn working_with_note(kind: &str, note: &str) -> Task {
    Task { note: note.to_owned(), ..working(kind, 0, 0, "") }
}

fn compaction(status: &CompactionStatus) -> Option<Task> {
    match status.phase {
        CompactionPhase::Idle => None,
        CompactionPhase::NoRoom => Some(working_with_note("compaction", "waits for free disk space")),
        CompactionPhase::Waiting => Some(working_with_note("compaction", "waits for its turn")),
        CompactionPhase::Running => Some(working("compaction", status.percent.into(), 100, "percent")),
    }
}

/// A task of the partitions that this node leads. `strained` names a node for which bulk tasks slow down.
fn leader_task(report: TaskReport, strained: Option<&str>) -> Task {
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
    let mut task = match report.progress {
        Some(progress) => working(kind, 0, progress.left, unit),
        None => resting(kind, unit),
    };
    task.table = report.table.to_string();

    if let Some(problem) = &report.problem {
        task.state = "failing".into();
        task.note = problem.to_string();
    } else if report.lead_ms >= 1000 {
        task.state = "working".into();
        task.note = format!("{} s ahead of the clocks", report.lead_ms / 1000);
    } else if report.kind == TaskKind::Archive && report.lag_ms > 0 {
        task.state = "working".into();
        task.note = format!("{} s behind", report.lag_ms / 1000);
    } else if let Some(node) = strained
        && report.kind.is_bulk()
        && report.progress.is_some()
    {
        task.note = format!("slowed down for the disk of {node}");
    }
    task
}
