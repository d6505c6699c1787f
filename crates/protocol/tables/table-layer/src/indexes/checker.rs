//! Compares tables with their global indexes, slowly and in both directions.
//!
//! A node reads the partitions that it leads. It looks up the entries of each item, and the item of each entry. The
//! checker changes no index: it asks the item's leader for a copy entry, which goes through the log like a write.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_item::{Action, Item, Key, PageSize, TableId, log::LogAction, partition_of};
use futures_util::future::try_join_all;
use parking_lot::Mutex;

use crate::delivery::{
    access::LogAccess,
    shipping::{load_missing, send},
};
use crate::{
    Backend, DatabaseError, TableSchema,
    backend::{ResponseExt, eventual, get_request},
    catalog::Catalog,
    definition::{Consumer, Table},
    error::Result,
    tasks::{Progress, TaskBackend, TaskKind, TaskReport},
    transactions::request_past_locks,
};

/// The lookups for one page, which are all in flight at once.
const LOOKUPS_MAX: u32 = 32;
const PAGE_BYTES: u32 = 128 << 10;
/// The pause for each lookup, and for each KiB that is read.
const LOOKUP_MS: u64 = 2;
/// The time before the first pass.
const FIRST_PASS_MS: u64 = 10_000;
/// After a pass the checker rests this many times as long as it has worked, within the next two bounds.
const REST_FACTOR: u64 = 10;
const REST_MIN_MS: u64 = 60_000;
const REST_MAX_MS: u64 = 6 * 60 * 60 * 1000;
/// The pause after a partition that could not be checked.
const FAILURE_PAUSE_MS: u64 = 2000;

#[derive(Default)]
pub(crate) struct Checker(Mutex<Findings>);

#[derive(Default)]
struct Findings {
    report: Option<TaskReport>,
    repairs: BTreeMap<Arc<str>, u64>,
}

impl Checker {
    pub fn report(&self) -> Option<TaskReport> {
        self.0.lock().report.clone()
    }

    pub fn take_repairs(&self) -> BTreeMap<Arc<str>, u64> {
        std::mem::take(&mut self.0.lock().repairs)
    }

    pub async fn run<S: TableSchema>(&self, catalog: &Catalog<S>, backend: &dyn TaskBackend) {
        backend.sleep(FIRST_PASS_MS).await;
        loop {
            let began_ms = backend.now_ms();
            let tables = catalog.pick(|table| !settled_indexes(table).is_empty());
            let has_tables = !tables.is_empty();
            for table in rotated(tables, backend) {
                self.check_table(&table.name, catalog, backend).await;
            }
            self.0.lock().report = has_tables.then(|| TaskReport::new(TaskKind::Check, Arc::default()));
            let worked_ms = backend.now_ms() - began_ms;
            backend.sleep((REST_FACTOR * worked_ms).clamp(REST_MIN_MS, REST_MAX_MS)).await;
        }
    }

    async fn check_table<S: TableSchema>(&self, name: &Arc<str>, catalog: &Catalog<S>, backend: &dyn TaskBackend) {
        let mut led = rotated(backend.leaderships(), backend);
        let mut problem = None;
        while let Some(table) = catalog.cached(name, backend.now_ms()) {
            let mut report = TaskReport::new(TaskKind::Check, name.clone());
            report.add(Some(Progress { left: led.len() as u64, backlog: 0 }), problem.as_ref());
            self.0.lock().report = Some(report);
            let Some(leadership) = led.pop() else { break };
            let check = PartitionCheck { checker: self, backend, table: &table, partition: leadership.partition };
            problem = check.run().await.err();
            if problem.is_some() {
                backend.sleep(FAILURE_PAUSE_MS).await;
            }
        }
    }
}

/// Lets a pass begin at a random element. Otherwise a node that restarts often would never check the end.
fn rotated<T>(mut all: Vec<T>, backend: &dyn Backend) -> Vec<T> {
    if all.len() > 1 {
        let first = backend.random() as usize % all.len();
        all.rotate_left(first);
    }
    all
}

/// The indexes that are filled, and are not being built again.
fn settled_indexes<S>(table: &Table<S>) -> Vec<Consumer> {
    let definition = &table.definition;
    definition.index_tables().filter(|consumer| definition.global_indexes[consumer.index].filling.is_none()).collect()
}

/// An item, and a key in an index under which it stands or should stand.
struct Suspect {
    consumer: Consumer,
    item_key: Key,
    entry_key: Key,
}

/// The check of one partition, for a table and its indexes.
struct PartitionCheck<'a, S> {
    checker: &'a Checker,
    backend: &'a dyn Backend,
    table: &'a Table<S>,
    partition: u16,
}

impl<S: TableSchema> PartitionCheck<'_, S> {
    async fn run(&self) -> Result<()> {
        let consumers = settled_indexes(self.table);
        if consumers.is_empty() {
            return Ok(());
        }

        // Finds missing and outdated entries.
        let mut after = None;
        while let Some(items) = self.page(self.table.id, &mut after, consumers.len()).await? {
            let pairs = items.iter().flat_map(|item| consumers.iter().map(move |consumer| (*consumer, item)));
            let checks: Vec<_> = pairs.map(|(consumer, (key, item))| self.check_item(consumer, key, item)).collect();
            try_join_all(checks).await?;
        }

        // Finds entries that no item has.
        for consumer in consumers {
            let mut after = None;
            while let Some(entries) = self.page(consumer.id, &mut after, 1).await? {
                let checks: Vec<_> =
                    entries.iter().map(|(key, entry)| self.check_entry(consumer, key, entry)).collect();
                try_join_all(checks).await?;
            }
        }
        Ok(())
    }

    /// The next items of a table or an index, after the pause that pays for their lookups.
    async fn page(&self, id: TableId, after: &mut Option<Key>, lookups: usize) -> Result<Option<Vec<(Key, Item)>>> {
        let size = PageSize { items: LOOKUPS_MAX / lookups as u32, bytes: PAGE_BYTES };
        let scan = eventual(self.partition, id, Action::Scan { after: after.clone(), size });
        let (items, _) = self.backend.request(scan).await.page()?;
        let units: usize = items.iter().map(|(_, item)| lookups * item.value.len().div_ceil(1024)).sum();
        self.backend.sleep(LOOKUP_MS * units.max(1) as u64).await;
        *after = items.last().map(|(key, _)| key.clone());
        Ok(after.is_some().then_some(items))
    }

    async fn get(&self, table: TableId, key: &Key, consistent: bool) -> Result<Option<Item>> {
        request_past_locks(self.backend, get_request(self.backend, table, key.clone(), consistent)).await.item()
    }

    async fn check_item(&self, consumer: Consumer, key: &Key, item: &Item) -> Result<()> {
        let Some((entry_key, value)) = self.table.schema.index_entry(consumer.index, &item.value) else {
            return Ok(());
        };
        let entry = self.get(consumer.id, &entry_key, false).await?;
        if entry.as_ref().is_some_and(|entry| entry.value == value) {
            return Ok(());
        }
        self.confirm_and_repair(Suspect { consumer, item_key: key.clone(), entry_key }, Some(item.clone()), entry).await
    }

    async fn check_entry(&self, consumer: Consumer, key: &Key, entry: &Item) -> Result<()> {
        let item_key = self.table.schema.item_key(&entry.value).ok_or(DatabaseError::StrangeResponse)?;
        let item = self.get(self.table.id, &item_key, false).await?;
        let expected = item.as_ref().and_then(|item| self.table.schema.index_entry(consumer.index, &item.value));
        if expected.is_some_and(|(expected, _)| expected == *key) {
            return Ok(());
        }
        self.confirm_and_repair(Suspect { consumer, item_key, entry_key: key.clone() }, item, Some(entry.clone())).await
    }

    /// An item and an entry do not fit. Mostly a write is on its way. So this delivers the item's log, and has the
    /// pair repaired only if both are still the same.
    async fn confirm_and_repair(&self, suspect: Suspect, item: Option<Item>, entry: Option<Item>) -> Result<()> {
        let backend = self.backend;
        let table = self.table;
        let from = partition_of(backend.partitions(), &suspect.item_key.partition_key);
        let target = partition_of(backend.partitions(), &suspect.entry_key.partition_key);
        if self.get(table.id, &suspect.item_key, true).await? != item {
            return Ok(());
        }

        let (shipments, is_whole_backlog) = load_missing(backend, table, suspect.consumer, from).await?;
        // The rest of a long backlog may explain the difference.
        if !is_whole_backlog {
            return Ok(());
        }
        let shipments = shipments.into_iter().filter(|(to, _)| to.partition == target).map(|(_, shipment)| shipment);
        send(backend, target, shipments.collect(), false).await?;
        if self.get(suspect.consumer.id, &suspect.entry_key, true).await? != entry
            || self.get(table.id, &suspect.item_key, true).await? != item
        {
            return Ok(());
        }

        let repair =
            LogAction::Repair { consumer: suspect.consumer.id, key: suspect.item_key, suspect: suspect.entry_key };
        LogAccess::via_leader(backend, from, table.id).change(repair).await?;
        *self.checker.0.lock().repairs.entry(table.name.clone()).or_default() += 1;
        Ok(())
    }
}
