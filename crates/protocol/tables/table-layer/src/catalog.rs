//! The definitions of all tables, and this node's cache of them.
//!
//! The definitions are the items of one partition key of [`TableId::CATALOG`], with the table's name as sort key. Each
//! change has the entry's version as its condition.
//!
//! A table's id and keys never change, and its leaders log writes for new indexes by themselves. So an old definition
//! can do harm in one way only: its table or index has been deleted. A deletion puts a marker into every partition
//! before it frees the name, and the markers stay much longer than a definition stays in the cache. The
//! [survey](crate::tasks) renews the cache all the time, so calls do not wait for the catalog, and go on for an hour
//! without it.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_item::{Action, Condition, Item, Key, Mutation, PageSize, Query, Request, Response, TableId, partition_of};
use futures_util::{StreamExt, future::BoxFuture};
use parking_lot::RwLock;

use crate::{
    Backend, TableSchema,
    backend::{CONCURRENCY, Feature, ResponseExt, eventual, get_request, send_all, write_request},
    definition::{Definition, Table},
    error::{DatabaseError, Result},
    streams::{self, Phase, Stream, View},
};

/// Each node keeps all definitions in memory.
pub const TABLES_MAX: u64 = 2500;
/// How often a change begins again because another one came between.
const ATTEMPTS_MAX: usize = 16;
const CACHE_MS: u64 = 60 * 60 * 1000;
pub(crate) const MARKER_MS: u64 = 24 * CACHE_MS;
/// That of all entries.
pub const PARTITION_KEY: &[u8] = b"tables";

/// One node's way to the definitions.
pub struct Catalog<S> {
    cache: RwLock<BTreeMap<Arc<str>, Cached<S>>>,
}

impl<S> Default for Catalog<S> {
    fn default() -> Self {
        Catalog { cache: RwLock::default() }
    }
}

struct Cached<S> {
    table: Arc<Table<S>>,
    /// When the request began that has found the table.
    asked_ms: u64,
}

/// The partition of the catalog, and of the [mailbox](crate::mailbox).
pub fn partition(backend: &dyn Backend) -> u16 {
    partition_of(backend.partitions(), PARTITION_KEY)
}

fn entry_key(name: &str) -> Key {
    Key { partition_key: PARTITION_KEY.into(), sort_key: name.to_owned().into() }
}

/// The key of a drop marker. Its value is the time of the deletion: milliseconds since 1970, as a big-endian `u64`.
pub(crate) fn marker_key() -> Key {
    Key { partition_key: "dropped".into(), sort_key: Bytes::new() }
}

async fn count(backend: &dyn Backend) -> Result<u64> {
    Ok(backend.request(eventual(partition(backend), TableId::CATALOG, Action::Count)).await.count()?.items)
}

/// Some entries behind a name, and whether they are the last.
pub async fn entries(backend: &dyn Backend, after: &str) -> Result<(Vec<(String, Item)>, bool)> {
    let partition_key = PARTITION_KEY.into();
    let from = format!("{after}\0").into();
    let size = PageSize { items: 256, bytes: 256 << 10 };
    let action = Action::Query(Query { partition_key, index: None, from, until: None, backward: false, size });
    let request = Request { partition: partition(backend), table: TableId::CATALOG, consistent: true, action };
    let (items, end) = backend.request(request).await.page()?;
    Ok((
        items.into_iter().map(|(key, entry)| (String::from_utf8_lossy(&key.sort_key).into_owned(), entry)).collect(),
        end,
    ))
}

impl<S: TableSchema> Catalog<S> {
    /// A definition that is fit for calls about items.
    pub fn cached(&self, name: &str, now_ms: u64) -> Option<Arc<Table<S>>> {
        let is_usable = |cached: &&Cached<S>| now_ms < cached.asked_ms + CACHE_MS && !cached.table.definition.deleting;
        self.cache.read().get(name).filter(is_usable).map(|cached| cached.table.clone())
    }

    /// Picks from all cached tables that are not being deleted, however old their definitions are.
    pub fn pick(&self, is_wanted: impl Fn(&Table<S>) -> bool) -> Vec<Arc<Table<S>>> {
        let cache = self.cache.read();
        let tables = cache.values().map(|cached| &cached.table);
        tables.filter(|table| !table.definition.deleting && is_wanted(table)).cloned().collect()
    }

    /// Drops a definition from the cache.
    pub fn forget(&self, name: &str) {
        self.cache.write().remove(name);
    }

    fn remember(&self, name: &str, entry: &Item, asked_ms: u64) -> Result<Arc<Table<S>>> {
        let known = self.cache.read().get(name).map(|cached| cached.table.clone());
        let table = match known.filter(|known| known.version == entry.version) {
            Some(known) => known,
            None => Table::open(name, entry).inspect_err(|_| self.forget(name))?,
        };
        self.cache.write().insert(table.name.clone(), Cached { table: table.clone(), asked_ms });
        Ok(table)
    }

    /// Reads the newest definition.
    pub fn read<'a>(&'a self, backend: &'a dyn Backend, name: &'a str) -> BoxFuture<'a, Result<Option<Arc<Table<S>>>>> {
        Box::pin(async move {
            if !backend.are_tables_active().await? {
                return Ok(None);
            }
            let asked_ms = backend.now_ms();
            let entry = backend.request(get_request(backend, TableId::CATALOG, entry_key(name), true)).await.item()?;
            if entry.is_none() {
                self.forget(name);
            }
            entry.map(|entry| self.remember(name, &entry, asked_ms)).transpose()
        })
    }

    /// Renews the whole cache. Returns all tables whose definitions this release understands.
    pub async fn read_all(&self, backend: &dyn Backend) -> Result<Vec<Arc<Table<S>>>> {
        let asked_ms = backend.now_ms();
        let mut tables = Vec::new();
        let mut after = String::new();
        loop {
            let (entries, end) = entries(backend, &after).await?;
            for (name, entry) in entries {
                tables.extend(self.remember(&name, &entry, asked_ms).ok());
                after = name;
            }
            if end {
                self.cache.write().retain(|_, cached| cached.asked_ms >= asked_ms);
                return Ok(tables);
            }
        }
    }

    /// The table of this name, and whether it is new. With a `view`, a new table has a stream.
    pub async fn find_or_create(
        &self,
        backend: &dyn Backend,
        name: &str,
        mut definition: Definition,
        view: Option<View>,
    ) -> Result<(Arc<Table<S>>, bool)> {
        let feature = identify(backend, &mut definition, view);
        backend.activate(Feature::Tables).await?;
        for _ in 0..ATTEMPTS_MAX {
            if let Some(old) = self.read(backend, name).await? {
                if !old.definition.deleting {
                    return Ok((old, false));
                }
                self.finish_deletion(backend, old).await.map_err(|_| DatabaseError::BeingDeleted(name.to_owned()))?;
            }
            if count(backend).await? >= TABLES_MAX {
                return Err(DatabaseError::TooManyTables);
            }
            // As late as possible, because it needs all nodes, and changes the ring configuration for ever.
            backend.activate(feature).await?;
            add_first_stream(backend, &mut definition, view).await?;
            if let Some(table) = self.write(backend, name, &definition, Condition::Absent).await? {
                return Ok((table, true));
            }
        }
        Err(DatabaseError::Contended)
    }

    /// Gives a table's name to a new, empty table in one write, unless the old definition has changed. The caller has
    /// closed the old table's partitions, and names its ids in the new definition.
    pub async fn replace(
        &self,
        backend: &dyn Backend,
        old: &Table<S>,
        mut definition: Definition,
        view: Option<View>,
    ) -> Result<()> {
        assert!(old.definition.streams.is_empty(), "a stream can't end without its table");
        backend.activate(identify(backend, &mut definition, view)).await?;
        assert!(old.definition.ids().all(|id| definition.ids().any(|kept| kept == id)), "no item is left behind");
        add_first_stream(backend, &mut definition, view).await?;
        let written = self.write(backend, &old.name, &definition, Condition::Version(old.version)).await?;
        written.map(drop).ok_or(DatabaseError::Contended)
    }

    /// Edits the newest definition, and returns the result. `None` if there is no such table.
    pub async fn change<E: From<DatabaseError>>(
        &self,
        backend: &dyn Backend,
        name: &str,
        edit: &(dyn Fn(&mut Definition) -> Result<(), E> + Sync),
    ) -> Result<Option<Arc<Table<S>>>, E> {
        match self.edit_unless_deleting(backend, name, edit).await? {
            Some(table) if table.definition.deleting => Err(DatabaseError::BeingDeleted(name.to_owned()).into()),
            changed => Ok(changed),
        }
    }

    /// Deletes a table if `allow` returns true, and otherwise only stores its edit. Returns the last definition, or
    /// `None` if there is no such table.
    pub async fn delete<E: From<DatabaseError>>(
        &self,
        backend: &dyn Backend,
        name: &str,
        allow: fn(&mut Definition) -> Result<bool, E>,
    ) -> Result<Option<Arc<Table<S>>>, E> {
        let decide = |definition: &mut Definition| {
            definition.deleting = allow(definition)?;
            definition.streams.iter_mut().filter(|_| definition.deleting).for_each(Stream::disable);
            Ok::<_, E>(())
        };
        let Some(table) = self.edit_unless_deleting(backend, name, &decide).await? else { return Ok(None) };
        // The deletion is decided. If a partition is down, a background task finishes the work.
        if table.definition.deleting {
            self.finish_deletion(backend, table.clone()).await.ok();
        }
        Ok(Some(table))
    }

    /// Ends the streams of a table whose entry says `deleting`, marks it in all partitions, and then removes the
    /// entry. Any node may do this, also again or while another one does.
    pub(crate) fn finish_deletion<'a>(
        &'a self,
        backend: &'a dyn Backend,
        table: Arc<Table<S>>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let Some(table) = streams::settle(self, backend, table).await? else { return Ok(()) };
            mark(backend, table.definition.ids().collect()).await?;
            let remove = Mutation::Delete(Condition::Version(table.version));
            backend.request(write_request(backend, TableId::CATALOG, entry_key(&table.name), remove)).await?;
            Ok(())
        })
    }

    /// Edits the newest streams of a table, also while it is being deleted. `None` if the table is gone.
    pub(crate) async fn change_streams(
        &self,
        backend: &dyn Backend,
        table: &Table<S>,
        edit: &(dyn Fn(&mut Vec<Stream>) + Sync),
    ) -> Result<Option<Arc<Table<S>>>> {
        for _ in 0..ATTEMPTS_MAX {
            let newest = self.read(backend, &table.name).await?;
            let Some(newest) = newest.filter(|other| other.id == table.id) else { return Ok(None) };
            let mut definition = newest.definition.clone();
            let condition = Condition::Version(newest.version);
            edit(&mut definition.streams);
            if definition.streams == newest.definition.streams {
                return Ok(Some(newest));
            }
            if definition.streams.len() < newest.definition.streams.len() {
                let kept = |old: &&Stream| definition.streams.iter().any(|stream| stream.id == old.id);
                let gone = newest.definition.streams.iter().filter(|old| !kept(old)).map(|old| old.created_ms).max();
                definition.former_stream_ms = definition.former_stream_ms.max(gone);
            }
            if let Some(changed) = self.write(backend, &table.name, &definition, condition).await? {
                return Ok(Some(changed));
            }
        }
        Err(DatabaseError::Contended)
    }

    /// Marks the former indexes of a table in all partitions, and then forgets their ids.
    pub async fn finish_retirement(&self, backend: &dyn Backend, table: &Table<S>) -> Result<()> {
        let retired = &table.definition.retired;
        mark(backend, retired.iter().copied().map(TableId).collect()).await?;
        let forget = |definition: &mut Definition| {
            definition.retired.retain(|id| !retired.contains(id));
            Ok(())
        };
        self.change(backend, &table.name, &forget).await.map(drop)
    }

    async fn edit_unless_deleting<E: From<DatabaseError>>(
        &self,
        backend: &dyn Backend,
        name: &str,
        edit: &(dyn Fn(&mut Definition) -> Result<(), E> + Sync),
    ) -> Result<Option<Arc<Table<S>>>, E> {
        for _ in 0..ATTEMPTS_MAX {
            let table = match self.read(backend, name).await? {
                Some(table) if !table.definition.deleting => table,
                gone => return Ok(gone),
            };
            let mut definition = table.definition.clone();
            edit(&mut definition)?;
            if let Some(changed) = self.write(backend, name, &definition, Condition::Version(table.version)).await? {
                return Ok(Some(changed));
            }
        }
        Err(DatabaseError::Contended.into())
    }

    /// Stores a definition. `None` if the condition does not hold.
    async fn write(
        &self,
        backend: &dyn Backend,
        name: &str,
        definition: &Definition,
        condition: Condition,
    ) -> Result<Option<Arc<Table<S>>>> {
        let value = Bytes::from(serde_json::to_vec(definition).expect("a definition has only strings as keys"));
        let asked_ms = backend.now_ms();
        let mutation = Mutation::Put { condition, value: value.clone() };
        match backend.request(write_request(backend, TableId::CATALOG, entry_key(name), mutation)).await? {
            Response::Written { applied: false, .. } => Ok(None),
            Response::Written { version: Some(version), .. } => {
                self.remember(name, &Item::new(version, value), asked_ms).map(Some)
            }
            _ => Err(DatabaseError::StrangeResponse),
        }
    }
}

/// Gives a new table and its indexes their ids. Returns what all nodes have to know for it.
fn identify(backend: &dyn Backend, definition: &mut Definition, view: Option<View>) -> Feature {
    let (id, feature) = match (&definition.global_indexes[..], view) {
        ([], None) => (TableId::from_random(backend.random()), Feature::Tables),
        _ => (TableId::born_with_log(backend.random()), Feature::Logs),
    };
    definition.id = id.0;
    definition.created_ms = streams::about_now_ms(backend);
    for index in &mut definition.global_indexes {
        index.serving = Some(TableId::of_index(backend.random()).0);
        index.filling = None;
        index.is_original = true;
        index.losses = backend.losses();
    }
    feature
}

async fn add_first_stream(backend: &dyn Backend, definition: &mut Definition, view: Option<View>) -> Result<()> {
    if let Some(view) = view.filter(|_| definition.streams.is_empty()) {
        let stream = streams::prepare(backend, view).await?;
        definition.streams.push(Stream { phase: Phase::Enabled, is_original: true, ..stream });
    }
    Ok(())
}

/// Puts the drop markers of these tables into all partitions.
pub(crate) async fn mark(backend: &dyn Backend, tables: Vec<TableId>) -> Result<()> {
    let value = streams::late_now_ms(backend).to_be_bytes().to_vec().into();
    let mark = Action::Write { key: marker_key(), mutation: Mutation::Put { condition: Condition::Absent, value } };
    for table in tables {
        let marks = backend.partitions().iter().map(|each| eventual(each.0, table.drop_marker(), mark.clone()));
        let mut responses = send_all(backend, marks.collect(), 2 * CONCURRENCY);
        while let Some((_, response)) = responses.next().await {
            response?;
        }
    }
    Ok(())
}
