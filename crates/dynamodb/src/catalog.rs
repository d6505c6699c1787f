//! The definitions of all tables, and this node's cache of them.
//!
//! The definitions are the items of one partition key of [`TableId::CATALOG`], with the table's name as sort key. Each
//! change has the entry's version as its condition.
//!
//! Calls about items need only a table's id and schema, which never change. So a cached definition can be wrong in one
//! way only: its table has been deleted. A deletion puts a marker into every partition before it frees the name, and
//! the markers stay much longer than a definition stays in the cache. The janitor renews the cache all the time, so
//! calls do not wait for the catalog, and go on for an hour without it.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_item::{Action, Condition, Item, Key, Mutation, PageSize, Query, Request, Response, TableId, partition_of};
use futures_util::{FutureExt, StreamExt, future::BoxFuture};
use parking_lot::RwLock;

use crate::{
    Backend,
    backend::{CONCURRENCY, ResponseExt, eventual, get_request, send_all, write_request},
    definition::{Definition, Table},
    error::{ApiError, Result},
    value::text,
};

const CACHE_MS: u64 = 60 * 60 * 1000;
pub(crate) const MARKER_MS: u64 = 24 * CACHE_MS;
const PARTITION_KEY: &[u8] = b"tables";

#[derive(Default)]
pub(crate) struct Catalog {
    cache: RwLock<BTreeMap<Arc<str>, Cached>>,
}

struct Cached {
    table: Arc<Table>,
    /// When the request began that has found the table.
    asked_ms: u64,
}

pub(crate) fn partition(backend: &dyn Backend) -> u16 {
    partition_of(backend.partitions(), PARTITION_KEY)
}

fn entry_key(name: &str) -> Key {
    Key { partition_key: PARTITION_KEY.into(), sort_key: name.to_owned().into() }
}

/// The key of a drop marker. Its value is the time of the deletion: milliseconds since 1970, as a big-endian `u64`.
pub(crate) fn marker_key() -> Key {
    Key { partition_key: "dropped".into(), sort_key: Bytes::new() }
}

pub(crate) async fn count(backend: &dyn Backend) -> Result<u64> {
    Ok(backend.request(eventual(partition(backend), TableId::CATALOG, Action::Count)).await.count()?.items)
}

/// Some entries behind a name, and whether they are the last.
pub(crate) async fn entries(backend: &dyn Backend, after: &str) -> Result<(Vec<(String, Item)>, bool)> {
    let (partition_key, from) = (PARTITION_KEY.into(), format!("{after}\0").into());
    let size = PageSize { items: 256, bytes: 256 << 10 };
    let action = Action::Query(Query { partition_key, index: None, from, until: None, backward: false, size });
    let request = Request { partition: partition(backend), table: TableId::CATALOG, consistent: true, action };
    let (items, end) = backend.request(request).await.page()?;
    Ok((items.into_iter().map(|(key, entry)| (text(&key.sort_key).into_owned(), entry)).collect(), end))
}

impl Catalog {
    pub fn cached(&self, name: &str, now_ms: u64) -> Option<Arc<Table>> {
        let is_usable = |cached: &&Cached| now_ms < cached.asked_ms + CACHE_MS && !cached.table.definition.deleting;
        self.cache.read().get(name).filter(is_usable).map(|cached| cached.table.clone())
    }

    pub fn forget(&self, name: &str) {
        self.cache.write().remove(name);
    }

    fn remember(&self, name: &str, entry: &Item, asked_ms: u64) -> Result<Arc<Table>> {
        let known = self.cache.read().get(name).map(|cached| cached.table.clone());
        let table = match known.filter(|known| known.version == entry.version) {
            Some(known) => known,
            None => Table::open(name, entry).inspect_err(|_| self.forget(name))?,
        };
        self.cache.write().insert(table.name.clone(), Cached { table: table.clone(), asked_ms });
        Ok(table)
    }

    /// Reads the newest definition.
    pub fn read<'a>(&'a self, backend: &'a dyn Backend, name: &'a str) -> BoxFuture<'a, Result<Option<Arc<Table>>>> {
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
    pub async fn read_all(&self, backend: &dyn Backend) -> Result<Vec<Arc<Table>>> {
        let (asked_ms, mut tables, mut after) = (backend.now_ms(), Vec::new(), String::new());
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

    /// Stores a definition. `None` if the condition does not hold.
    pub async fn write(
        &self,
        backend: &dyn Backend,
        name: &str,
        definition: &Definition,
        condition: Condition,
    ) -> Result<Option<Arc<Table>>> {
        let value = Bytes::from(serde_json::to_vec(definition).expect("a definition has only strings as keys"));
        let (asked_ms, mutation) = (backend.now_ms(), Mutation::Put { condition, value: value.clone() });
        match backend.request(write_request(backend, TableId::CATALOG, entry_key(name), mutation)).await? {
            Response::Written { applied: false, .. } => Ok(None),
            Response::Written { version: Some(version), .. } => {
                self.remember(name, &Item { version, value, index_keys: Vec::new() }, asked_ms).map(Some)
            }
            _ => Err(ApiError::strange_response()),
        }
    }
}

/// Marks a table whose entry says `deleting` in all partitions, and then removes the entry. Any node may do this, also
/// again or while another one does.
pub(crate) fn finish_deletion<'a>(backend: &'a dyn Backend, table: &'a Table) -> BoxFuture<'a, Result<()>> {
    let value = backend.wall_ms().to_be_bytes().to_vec().into();
    let mark = Action::Write { key: marker_key(), mutation: Mutation::Put { condition: Condition::Absent, value } };
    let marks = backend.partitions().iter().map(|each| eventual(each.0, table.id.drop_marker(), mark.clone()));
    let mut responses = send_all(backend, marks.collect(), 2 * CONCURRENCY);
    async move {
        while let Some((_, response)) = responses.next().await {
            response?;
        }
        let remove = Mutation::Delete(Condition::Version(table.version));
        backend.request(write_request(backend, TableId::CATALOG, entry_key(&table.name), remove)).await?;
        Ok(())
    }
    .boxed()
}
