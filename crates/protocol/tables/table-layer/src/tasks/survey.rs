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
use crate::{TableSchema, backend::eventual, catalog, definition::Table, regions::Global};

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
pub(super) struct Wanted<S> {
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

pub(super) fn wanted<S: TableSchema>(
    backend: &dyn TaskBackend,
    tables: &BTreeMap<TableId, Arc<Table<S>>>,
    census: &Census,
) -> Vec<Wanted<S>> {
    let mut wanted = Vec::new();
    let mut marked = BTreeSet::new();
    let is_filling = |table: &&Arc<Table<S>>| !table.definition.deleting && table.definition.filling().next().is_some();
    let filling: Vec<_> = tables.values().filter(is_filling).collect();
    let version = |table: &Table<S>| Some(format!("{:?}", table.version));
    let alive = || tables.values().filter(|table| !table.definition.deleting);
    let streams = alive().filter_map(|table| Some((table.definition.stream()?, table)));
    let mut shards = BTreeMap::<u16, BTreeMap<TableId, &Arc<Table<S>>>>::new();
    for (stream, table) in streams {
        stream
            .shards
            .iter()
            .for_each(|shard| _ = shards.entry(shard.partition).or_default().insert(stream.table(), table));
    }
    let owners: BTreeMap<_, _> = alive().map(|table| (table.id.log(), table.id)).collect();
    let globals = Vec::from_iter(alive().filter_map(|table| Some((table, table.definition.global.as_ref()?))));
    let largest_log = largest_of_too_large_logs(backend, census, &owners);
    for (Leadership { partition, chosen }, counts) in census {
        let mut want = |kind, table, setting, task: Box<dyn Task<S>>| {
            let id = TaskId { kind, table, partition: *partition, ballot: chosen.ballot };
            wanted.push(Wanted { id, count: counts.get(&table).copied().unwrap_or_default(), setting, task });
        };
        for id in counts.keys() {
            let living = tables.get(id).map(|table| &table.definition).filter(|definition| !definition.deleting);
            let living = living.filter(|definition| definition.is_open());
            match (id.marks(), living.and_then(|definition| definition.ttl_attribute.as_ref())) {
                (Some(table), _) if counts.contains_key(&table) => {
                    want(TaskKind::Purge, table, None, Box::<Purge>::default());
                }
                (Some(table), _) if table.companions().any(|id| counts.contains_key(&id)) => {
                    for companion in table.companions().filter(|id| counts.contains_key(id)) {
                        want(TaskKind::Purge, companion, None, Box::new(Purge::of_companion(table, companion)));
                    }
                }
                // Tests delete thousands of tables a day, so the partitions of each take turns.
                (Some(table), _) if marked.insert(table) => want(TaskKind::Marker, table, None, Box::new(Marker)),
                (None, Some(attribute)) => {
                    want(TaskKind::Expiry, *id, Some(attribute.clone()), Box::new(Expiry::new(attribute.clone())));
                }
                _ if id.is_locks() => want(TaskKind::Resolve, *id, None, Box::<Resolve>::default()),
                _ if *id == TableId::DECISIONS => want(TaskKind::Forget, *id, None, Box::<Forget>::default()),
                _ if *id == TableId::RECOVERY => want(TaskKind::Archive, *id, None, Box::<ArchiveAge>::default()),
                _ if id.is_log() && counts[id].items > log::EMPTY_RECORDS => {
                    let is_read =
                        |table: &&TableId| [TableId::CLOCKS, table.fence()].iter().any(|id| counts.contains_key(id));
                    let Some(table) = owners.get(id).filter(is_read) else { continue };
                    let is_too_large = largest_log == Some(*id);
                    want(
                        TaskKind::LogLimit,
                        *table,
                        Some(is_too_large.to_string()),
                        Box::new(LogLimit::new(is_too_large)),
                    );
                }
                _ if *id == TableId::ENDED_STREAMS => {
                    want(TaskKind::EndedStreams, *id, None, Box::<EndedStreams>::default());
                }
                _ => {}
            }
        }
        for (stream, table) in shards.remove(partition).unwrap_or_default() {
            want(TaskKind::Shards, stream, version(table), Box::new(Shards::new(table.clone())));
        }
        for (table, global) in &globals {
            let tombstones = table.id.tombstones();
            // A restored table has no fence yet.
            let is_split = table.definition.split().is_some();
            if is_split
                || counts.contains_key(&table.id.fence()) && (global.is_alone() || counts.contains_key(&tombstones))
            {
                let task = Box::new(Tombstones::new(table.id, Global::clone(global), is_split));
                want(TaskKind::Tombstones, tombstones, Some(format!("{:?}", global.membership.generation())), task);
            }
        }
        for table in &filling {
            want(TaskKind::Fill, table.id, version(table), Box::new(Fill::new(Arc::clone(table))));
        }
        if *partition != catalog::partition(backend) {
            continue;
        }
        // One at a time: while a partition is down, each attempt holds up the other tasks for seconds.
        if let Some(table) = tables.values().find(|table| table.definition.deleting) {
            want(TaskKind::Deletion, table.id, None, Box::new(Deletion(table.clone())));
        }
        let losses = backend.losses();
        for table in tables.values().filter(|table| Upkeep::<S>::is_needed(&table.definition, losses)) {
            want(TaskKind::Upkeep, table.id, version(table), Box::new(Upkeep::new(table.clone())));
        }
        // One at a time, like the deletions.
        if let Some(table) =
            alive().find(|table| table.definition.streams.iter().any(|stream| !stream.is_settled(losses)))
        {
            want(TaskKind::StreamSwitch, table.id, version(table), Box::new(Switch(table.clone())));
        }
    }
    wanted
}

/// The table whose logs take the most, if those of all living tables together take too much.
fn largest_of_too_large_logs(
    backend: &dyn TaskBackend,
    census: &Census,
    owners: &BTreeMap<TableId, TableId>,
) -> Option<TableId> {
    let mut sizes = BTreeMap::<TableId, u64>::new();
    for (log, count) in census.iter().flat_map(|(_, counts)| counts).filter(|(id, _)| owners.contains_key(id)) {
        *sizes.entry(*log).or_default() += count.bytes;
    }
    let largest = sizes.iter().max_by_key(|(_, bytes)| **bytes).map(|(log, _)| *log);
    largest.filter(|_| sizes.values().sum::<u64>() > backend.log_bytes_max())
}

/// The logs that have entries, except those of deleted tables.
pub(super) fn logs_with_entries(census: &Census) -> impl Iterator<Item = (Leadership, TableId)> {
    census.iter().flat_map(|(leadership, counts)| {
        let deleted: BTreeSet<_> = counts.keys().filter_map(|id| id.marks().map(TableId::log)).collect();
        let logs = counts.iter().filter(|(id, count)| id.is_log() && count.items > log::EMPTY_RECORDS);
        logs.filter(move |(id, _)| !deleted.contains(id)).map(|(id, _)| (*leadership, *id))
    })
}
