//! Finds out which tasks a node should have, from the catalog and from a census of the partitions that it leads.
//!
//! A census asks each partition which tables it has items of. That needs no disk.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dynamo_item::{Action, Ballot, Count, Leadership, Response, TableId, log};

use super::{
    archive::{ArchiveAge, LogLimit},
    deletion::{Deletion, Marker, Purge},
    expiry::Expiry,
    indexing::{Fill, Upkeep},
    streams::{EndedStreams, Shards, Switch},
    task::{Task, TaskBackend, TaskKind},
    tombstones::Tombstones,
    transactions::{Forget, Resolve},
};
use crate::{TableSchema, backend::eventual, catalog, definition::Table};

type Tables<S> = BTreeMap<TableId, Arc<Table<S>>>;

/// The size of each table in each partition that the node leads.
pub(super) type Census = Vec<(Leadership, BTreeMap<TableId, Count>)>;

/// Names a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TaskId {
    pub kind: TaskKind,
    pub table: TableId,
    pub partition: u16,
    pub ballot: Ballot,
}

/// A task that the node should have.
pub(super) struct DesiredTask<S> {
    pub id: TaskId,
    /// The table's items in the partition.
    pub count: Count,
    /// An existing task goes on only while this stays the same.
    pub setting: Option<String>,
    pub task: Box<dyn Task<S>>,
}

/// Counts again where a write was chosen since the last census. It leaves out the partitions that do not answer.
pub(super) async fn census(backend: &dyn TaskBackend, last: Census) -> Census {
    let mut last = last.into_iter().peekable();
    let mut census = Census::new();
    for leadership in backend.leaderships() {
        // Both lists are in the order of the partitions. A leadership includes the last chosen write.
        while last.next_if(|(other, _)| other.partition < leadership.partition).is_some() {}
        if let Some(same) = last.next_if(|(other, _)| *other == leadership) {
            census.push(same);
            continue;
        }
        let request = eventual(leadership.partition, TableId::CATALOG, Action::CountAll);
        if let Ok(Response::Counts(counts)) = backend.request_as_leader(leadership.chosen.ballot, request).await {
            census.push((leadership, counts.into_iter().collect()));
        }
    }
    census
}

/// All tasks that the node should have now.
pub(super) fn wanted<S: TableSchema>(
    backend: &dyn TaskBackend,
    tables: &Tables<S>,
    census: &Census,
) -> Vec<DesiredTask<S>> {
    let mut planner = Planner::new(backend, tables, census);
    let mut wanted = Vec::new();
    for (leadership, counts) in census {
        let mut partition = PartitionTasks { leadership, counts, wanted: &mut wanted };
        for id in counts.keys() {
            planner.add_for_stored_table(&mut partition, *id);
        }
        planner.add_for_definitions(&mut partition);
        if leadership.partition == catalog::partition(backend) {
            planner.add_for_catalog(&mut partition);
        }
    }
    wanted
}

/// Collects the tasks of one partition.
struct PartitionTasks<'a, S> {
    leadership: &'a Leadership,
    counts: &'a BTreeMap<TableId, Count>,
    wanted: &'a mut Vec<DesiredTask<S>>,
}

impl<S> PartitionTasks<'_, S> {
    fn has_items_of(&self, table: TableId) -> bool {
        self.counts.contains_key(&table)
    }

    fn add(&mut self, kind: TaskKind, table: TableId, setting: Option<String>, task: impl Task<S> + 'static) {
        let id = TaskId { kind, table, partition: self.leadership.partition, ballot: self.leadership.chosen.ballot };
        let count = self.counts.get(&table).copied().unwrap_or_default();
        self.wanted.push(DesiredTask { id, count, setting, task: Box::new(task) });
    }
}

/// Decides the tasks of each partition, with what it has prepared once for all.
struct Planner<'a, S> {
    backend: &'a dyn TaskBackend,
    tables: &'a Tables<S>,
    /// The living tables with an index that is being filled.
    filling: Vec<&'a Arc<Table<S>>>,
    /// The living tables that have had other regions.
    global: Vec<&'a Arc<Table<S>>>,
    /// By partition: the streams that have a shard there, each with its table.
    streams: BTreeMap<u16, BTreeMap<TableId, &'a Arc<Table<S>>>>,
    /// The living table of each log.
    log_owners: BTreeMap<TableId, TableId>,
    largest_log: Option<TableId>,
    /// The deleted tables that have a marker task already.
    has_marker_task: BTreeSet<TableId>,
}

impl<'a, S: TableSchema> Planner<'a, S> {
    fn new(backend: &'a dyn TaskBackend, tables: &'a Tables<S>, census: &Census) -> Self {
        let mut streams = BTreeMap::<_, BTreeMap<_, _>>::new();
        for table in living(tables) {
            let Some(stream) = table.definition.stream() else { continue };
            for shard in &stream.shards {
                streams.entry(shard.partition).or_default().insert(stream.table(), table);
            }
        }
        let log_owners = living(tables).map(|table| (table.id.log(), table.id)).collect();
        Planner {
            backend,
            tables,
            filling: living(tables).filter(|table| table.definition.is_filling()).collect(),
            global: living(tables).filter(|table| table.definition.global.is_some()).collect(),
            streams,
            largest_log: largest_of_too_large_logs(backend, census, &log_owners),
            log_owners,
            has_marker_task: BTreeSet::new(),
        }
    }

    /// The task that the items of a table in the partition call for, if any.
    fn add_for_stored_table(&mut self, partition: &mut PartitionTasks<'_, S>, id: TableId) {
        if let Some(deleted) = id.marks() {
            self.add_for_deleted_table(partition, deleted);
        } else if let Some(attribute) = self.ttl_attribute(id) {
            partition.add(TaskKind::Expiry, id, Some(attribute.clone()), Expiry::new(attribute.clone()));
        } else if id.is_locks() {
            partition.add(TaskKind::Resolve, id, None, Resolve::default());
        } else if id == TableId::DECISIONS {
            partition.add(TaskKind::Forget, id, None, Forget::default());
        } else if id == TableId::RECOVERY {
            partition.add(TaskKind::Archive, id, None, ArchiveAge::default());
        } else if id == TableId::ENDED_STREAMS {
            partition.add(TaskKind::EndedStreams, id, None, EndedStreams::default());
        } else if id.is_log() && partition.counts[&id].items > log::EMPTY_RECORDS {
            self.add_for_log(partition, id);
        }
    }

    /// The TTL attribute of a table that clients can use.
    fn ttl_attribute(&self, id: TableId) -> Option<&String> {
        let definition = &self.tables.get(&id)?.definition;
        if definition.deleting || !definition.is_open() {
            return None;
        }
        definition.ttl_attribute.as_ref()
    }

    /// First the table's items go, then those of its companions, and last its marker.
    fn add_for_deleted_table(&mut self, partition: &mut PartitionTasks<'_, S>, table: TableId) {
        if partition.has_items_of(table) {
            partition.add(TaskKind::Purge, table, None, Purge::default());
            return;
        }
        let companions: Vec<_> = table.companions().filter(|id| partition.has_items_of(*id)).collect();
        for &companion in &companions {
            partition.add(TaskKind::Purge, companion, None, Purge::of_companion(table, companion));
        }
        // Users' tests delete thousands of tables a day, so a table has a marker task in only one partition at a time.
        if companions.is_empty() && self.has_marker_task.insert(table) {
            partition.add(TaskKind::Marker, table, None, Marker);
        }
    }

    fn add_for_log(&self, partition: &mut PartitionTasks<'_, S>, log: TableId) {
        let Some(&table) = self.log_owners.get(&log) else { return };
        // An archiver's rounds leave a clock in the partition, and a replicator's leave a fence.
        if partition.has_items_of(TableId::CLOCKS) || partition.has_items_of(table.fence()) {
            let is_too_large = self.largest_log == Some(log);
            partition.add(TaskKind::LogLimit, table, Some(is_too_large.to_string()), LogLimit::new(is_too_large));
        }
    }

    /// The tasks that definitions call for: those of streams, regions and new indexes.
    fn add_for_definitions(&mut self, partition: &mut PartitionTasks<'_, S>) {
        for (stream, table) in self.streams.remove(&partition.leadership.partition).unwrap_or_default() {
            partition.add(TaskKind::Shards, stream, version_setting(table), Shards::new(table.clone()));
        }
        for table in &self.global {
            let Some(global) = &table.definition.global else { continue };
            let tombstones = table.id.tombstones();
            let is_split = table.definition.split().is_some();
            let has_work =
                partition.has_items_of(table.id.fence()) && (global.is_alone() || partition.has_items_of(tombstones));
            // A split table gets the task even without a fence, because a restored one has none yet.
            if is_split || has_work {
                let setting = Some(format!("{:?}", global.membership.generation()));
                partition.add(
                    TaskKind::Tombstones,
                    tombstones,
                    setting,
                    Tombstones::new(table.id, global.clone(), is_split),
                );
            }
        }
        for table in &self.filling {
            partition.add(TaskKind::Fill, table.id, version_setting(table), Fill::new(Arc::clone(table)));
        }
    }

    /// The tasks that run once in the cluster, at the leader of the catalog's partition.
    fn add_for_catalog(&self, partition: &mut PartitionTasks<'_, S>) {
        // One deletion at a time: while a partition is down, each attempt holds up the other tasks for seconds.
        if let Some(table) = self.tables.values().find(|table| table.definition.deleting) {
            partition.add(TaskKind::Deletion, table.id, None, Deletion(table.clone()));
        }
        let losses = self.backend.losses();
        for table in self.tables.values().filter(|table| Upkeep::<S>::is_needed(&table.definition, losses)) {
            partition.add(TaskKind::Upkeep, table.id, version_setting(table), Upkeep::new(table.clone()));
        }
        // One stream at a time, for the same reason.
        let is_switching = |table: &Table<S>| table.definition.streams.iter().any(|stream| !stream.is_settled(losses));
        if let Some(table) = living(self.tables).find(|table| is_switching(table)) {
            partition.add(TaskKind::StreamSwitch, table.id, version_setting(table), Switch(table.clone()));
        }
    }
}

/// The tables that are not being deleted.
fn living<S>(tables: &Tables<S>) -> impl Iterator<Item = &Arc<Table<S>>> {
    tables.values().filter(|table| !table.definition.deleting)
}

/// The [setting](Wanted::setting) of a task that starts again whenever its table's definition changes.
fn version_setting<S>(table: &Table<S>) -> Option<String> {
    Some(format!("{:?}", table.version))
}

/// The log that takes the most space, if the logs of all living tables together take too much.
fn largest_of_too_large_logs(
    backend: &dyn TaskBackend,
    census: &Census,
    owners: &BTreeMap<TableId, TableId>,
) -> Option<TableId> {
    let mut sizes = BTreeMap::<TableId, u64>::new();
    for (log, count) in census.iter().flat_map(|(_, counts)| counts).filter(|(id, _)| owners.contains_key(id)) {
        *sizes.entry(*log).or_default() += count.bytes;
    }
    if sizes.values().sum::<u64>() <= backend.log_bytes_max() {
        return None;
    }
    sizes.into_iter().max_by_key(|(_, bytes)| *bytes).map(|(log, _)| log)
}

/// The logs that have entries, except those of deleted tables.
pub(super) fn logs_with_entries(census: &Census) -> impl Iterator<Item = (Leadership, TableId)> {
    census.iter().flat_map(|(leadership, counts)| {
        let deleted: BTreeSet<_> = counts.keys().filter_map(|id| id.marks().map(TableId::log)).collect();
        let logs = counts.iter().filter(|(id, count)| id.is_log() && count.items > log::EMPTY_RECORDS);
        logs.filter(move |(id, _)| !deleted.contains(id)).map(|(id, _)| (*leadership, *id))
    })
}
