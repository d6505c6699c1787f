//! The definitions of all tables, and this node's cache of them.
//!
//! The definitions are the items of one partition key of [`TableId::CATALOG`], with the table's name as sort key. Each
//! change has the entry's version as its condition.
//!
//! A table's id and keys never change, and its leaders log writes for new indexes by themselves. So an old definition
//! can harm data in one way only: its table or index has been deleted. A deletion puts a marker into every partition
//! before it frees the name, and the markers stay much longer than a definition stays in the cache. The
//! [survey](crate::tasks) renews the cache all the time, so calls do not wait for the catalog. They go on for an hour
//! without it, under the table's last known policy.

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
/// How often a change is tried while concurrent changes make its condition fail.
const ATTEMPTS_MAX: usize = 16;
/// How long a cached definition serves calls without being renewed.
const CACHE_MS: u64 = 60 * 60 * 1000;
/// How long a drop marker stays. It must outlive each cached definition of its table.
pub(crate) const MARKER_MS: u64 = 24 * CACHE_MS;
/// The partition key of all entries of the catalog.
pub const PARTITION_KEY: &[u8] = b"tables";
const PAGE: PageSize = PageSize { items: 256, bytes: 256 << 10 };

/// One node's access to the definitions, with its cache.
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
    requested_ms: u64,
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

/// One page of the entries whose names sort after `after`, and whether it is the last page.
pub async fn entries(backend: &dyn Backend, after: &str) -> Result<(Vec<(String, Item)>, bool)> {
    let from = format!("{after}\0").into();
    let query =
        Query { partition_key: PARTITION_KEY.into(), index: None, from, until: None, backward: false, size: PAGE };
    let action = Action::Query(query);
    let request = Request { partition: partition(backend), table: TableId::CATALOG, consistent: true, action };
    let (items, is_last_page) = backend.request(request).await.page()?;
    let named = items.into_iter().map(|(key, entry)| (String::from_utf8_lossy(&key.sort_key).into_owned(), entry));
    Ok((named.collect(), is_last_page))
}

/// The names of the tables that begin with a prefix, also of those that are being deleted.
pub async fn names_with_prefix(backend: &dyn Backend, prefix: &str) -> Result<Vec<String>> {
    let mut names = Vec::new();
    // A table may have the prefix itself as its name.
    let mut after = prefix[..prefix.floor_char_boundary(prefix.len().saturating_sub(1))].to_owned();
    let mut has_more = backend.are_tables_active().await?;
    while has_more {
        let (page, is_last_page) = entries(backend, &after).await?;
        for (name, _) in page {
            if name.starts_with(prefix) {
                names.push(name.clone());
            }
            after = name;
        }
        has_more = !is_last_page && (after.as_str() < prefix || after.starts_with(prefix));
    }
    Ok(names)
}

impl<S: TableSchema> Catalog<S> {
    /// The cached definition, unless it is too old for calls about items, or its table is being deleted.
    pub fn cached(&self, name: &str, now_ms: u64) -> Option<Arc<Table<S>>> {
        let is_usable =
            |cached: &&Cached<S>| now_ms < cached.requested_ms + CACHE_MS && !cached.table.definition.deleting;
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

    /// Caches an entry. It is parsed only if its version has changed.
    fn remember(&self, name: &str, entry: &Item, requested_ms: u64) -> Result<Arc<Table<S>>> {
        let known = self.cache.read().get(name).map(|cached| cached.table.clone());
        let table = match known.filter(|known| known.version == entry.version) {
            Some(known) => known,
            None => Table::open(name, entry).inspect_err(|_| self.forget(name))?,
        };
        self.cache.write().insert(table.name.clone(), Cached { table: table.clone(), requested_ms });
        Ok(table)
    }

    /// Reads the newest definition.
    pub fn read<'a>(&'a self, backend: &'a dyn Backend, name: &'a str) -> BoxFuture<'a, Result<Option<Arc<Table<S>>>>> {
        Box::pin(async move {
            if !backend.are_tables_active().await? {
                return Ok(None);
            }
            let requested_ms = backend.now_ms();
            let entry = backend.request(get_request(backend, TableId::CATALOG, entry_key(name), true)).await.item()?;
            let Some(entry) = entry else {
                self.forget(name);
                return Ok(None);
            };
            self.remember(name, &entry, requested_ms).map(Some)
        })
    }

    /// Renews the whole cache. Returns all tables whose definitions this release understands.
    pub async fn read_all(&self, backend: &dyn Backend) -> Result<Vec<Arc<Table<S>>>> {
        let requested_ms = backend.now_ms();
        let mut tables = Vec::new();
        let mut after = String::new();
        loop {
            let (entries, end) = entries(backend, &after).await?;
            for (name, entry) in entries {
                if let Ok(table) = self.remember(&name, &entry, requested_ms) {
                    tables.push(table);
                }
                after = name;
            }
            if end {
                // An entry that this pass has not renewed belongs to a deleted table.
                self.cache.write().retain(|_, cached| cached.requested_ms >= requested_ms);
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
        let feature = assign_ids(backend, &mut definition, view);
        backend.activate(Feature::Tables).await?;
        for _ in 0..ATTEMPTS_MAX {
            if let Some(old) = self.read(backend, name).await? {
                if !old.definition.deleting {
                    return Ok((old, false));
                }
                // The name is free only when the old table has its drop markers.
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
        backend.activate(assign_ids(backend, &mut definition, view)).await?;
        assert!(old.definition.ids().all(|id| definition.ids().any(|kept| kept == id)), "no item is left behind");
        add_first_stream(backend, &mut definition, view).await?;
        match self.write(backend, &old.name, &definition, Condition::Version(old.version)).await? {
            Some(_) => Ok(()),
            None => Err(DatabaseError::Contended),
        }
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
            if definition.deleting {
                for stream in &mut definition.streams {
                    stream.disable();
                }
            }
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
            write_drop_markers(backend, table.definition.ids().collect()).await?;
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
                // The definition remembers when its newest stream began, also after that stream has left it.
                let is_kept = |old: &Stream| definition.streams.iter().any(|stream| stream.id == old.id);
                let removed = newest.definition.streams.iter().filter(|old| !is_kept(old));
                let removed_ms = removed.map(|old| old.created_ms).max();
                definition.former_stream_ms = definition.former_stream_ms.max(removed_ms);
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
        write_drop_markers(backend, retired.iter().copied().map(TableId).collect()).await?;
        let forget = |definition: &mut Definition| {
            definition.retired.retain(|id| !retired.contains(id));
            Ok::<_, DatabaseError>(())
        };
        self.change(backend, &table.name, &forget).await?;
        Ok(())
    }

    /// Like [`Catalog::change`], but returns a table that is being deleted without editing it.
    async fn edit_unless_deleting<E: From<DatabaseError>>(
        &self,
        backend: &dyn Backend,
        name: &str,
        edit: &(dyn Fn(&mut Definition) -> Result<(), E> + Sync),
    ) -> Result<Option<Arc<Table<S>>>, E> {
        for _ in 0..ATTEMPTS_MAX {
            let table = match self.read(backend, name).await? {
                Some(table) if !table.definition.deleting => table,
                missing_or_deleting => return Ok(missing_or_deleting),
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
        let requested_ms = backend.now_ms();
        let mutation = Mutation::Put { condition, value: value.clone() };
        match backend.request(write_request(backend, TableId::CATALOG, entry_key(name), mutation)).await? {
            Response::Written { applied: false, .. } => Ok(None),
            Response::Written { version: Some(version), .. } => {
                self.remember(name, &Item::new(version, value), requested_ms).map(Some)
            }
            _ => Err(DatabaseError::StrangeResponse),
        }
    }
}

/// Gives a new table and its indexes their ids. Returns the feature that the table needs.
fn assign_ids(backend: &dyn Backend, definition: &mut Definition, view: Option<View>) -> Feature {
    // The kind of id makes each leader log the table's writes from the first one on.
    let (id, feature) = match (&definition.global_indexes[..], view) {
        ([], None) => (TableId::from_random(backend.random()), Feature::Tables),
        _ => (TableId::born_with_log(backend.random()), Feature::Logs),
    };
    definition.id = id.0;
    definition.created_ms = streams::approximate_now_ms(backend);
    for index in &mut definition.global_indexes {
        index.serving = Some(TableId::of_index(backend.random()).0);
        index.filling = None;
        index.is_original = true;
        index.losses = backend.losses();
    }
    feature
}

async fn add_first_stream(backend: &dyn Backend, definition: &mut Definition, view: Option<View>) -> Result<()> {
    if let Some(view) = view
        && definition.streams.is_empty()
    {
        let stream = streams::prepare(backend, view).await?;
        definition.streams.push(Stream { phase: Phase::Enabled, is_original: true, ..stream });
    }
    Ok(())
}

/// Puts the drop markers of these tables into all partitions.
pub(crate) async fn write_drop_markers(backend: &dyn Backend, tables: Vec<TableId>) -> Result<()> {
    let value = streams::late_now_ms(backend).to_be_bytes().to_vec().into();
    let mutation = Mutation::Put { condition: Condition::Absent, value };
    let write = Action::Write { key: marker_key(), mutation };
    for table in tables {
        let requests =
            backend.partitions().iter().map(|partition| eventual(partition.0, table.drop_marker(), write.clone()));
        let mut responses = send_all(backend, requests.collect(), 2 * CONCURRENCY);
        while let Some((_, response)) = responses.next().await {
            response?;
        }
    }
    Ok(())
}
