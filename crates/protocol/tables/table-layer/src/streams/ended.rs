//! The streams that have ended. They outlive their tables, so they are items of [`TableId::ENDED_STREAMS`], in the
//! catalog's partition. The sort key is the table's name, a zero byte and the time at which the stream began.

use bytes::Bytes;
use dynamo_item::{Action, Condition, Error, Item, Key, Mutation, PageSize, Query, Request, Response, TableId};
use serde::{Deserialize, Serialize};

use super::Stream;
use crate::{
    Backend, TableSchema,
    backend::ResponseExt,
    catalog::{self, Catalog},
    definition::{Table, TypedAttribute},
    error::Result,
};

const PAGE: PageSize = PageSize { items: 256, bytes: 1 << 20 };

/// A stream, with what its readers need to know of its table.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReadableStream {
    /// The table's name.
    pub table: String,
    /// See [`Definition::keys`](crate::definition::Definition::keys).
    pub keys: Vec<TypedAttribute>,
    /// As it is, or last was, in the table's definition.
    pub stream: Stream,
}

impl ReadableStream {
    fn of<S>(table: &Table<S>, stream: Stream) -> ReadableStream {
        ReadableStream { table: table.name.to_string(), keys: table.definition.keys(), stream }
    }

    fn open(record: &Item) -> Result<ReadableStream, Error> {
        serde_json::from_slice(&record.value).map_err(|_| Error::NewerFormat)
    }

    /// Where it stands among the ended streams.
    pub fn sort_key(&self) -> Bytes {
        key(&self.table, self.stream.created_ms).sort_key
    }
}

fn key(table: &str, created_ms: u64) -> Key {
    Key {
        partition_key: "streams".into(),
        sort_key: [table.as_bytes(), &[0], &created_ms.to_be_bytes()].concat().into(),
    }
}

async fn request(backend: &dyn Backend, action: Action) -> Result<Response, Error> {
    let partition = catalog::partition(backend);
    let table = TableId::ENDED_STREAMS;
    backend.request(Request { partition, table, consistent: true, action }).await
}

pub(super) async fn add<S: TableSchema>(backend: &dyn Backend, table: &Table<S>, stream: Stream) -> Result<()> {
    let key = key(&table.name, stream.created_ms);
    let value =
        serde_json::to_vec(&ReadableStream::of(table, stream)).expect("a stream has only strings as keys").into();
    request(backend, Action::Write { key, mutation: Mutation::Put { condition: Condition::Always, value } }).await?;
    Ok(())
}

/// Has a stream's records purged in all partitions, and then forgets the stream.
pub(crate) async fn remove(backend: &dyn Backend, ended: &ReadableStream) -> Result<()> {
    catalog::write_drop_markers(backend, vec![ended.stream.table()]).await?;
    let key = key(&ended.table, ended.stream.created_ms);
    request(backend, Action::Write { key, mutation: Mutation::Delete(Condition::Always) }).await?;
    Ok(())
}

/// Some ended streams after a [sort key](ReadableStream::sort_key), of one table or of all. Empty at the end.
pub async fn page(backend: &dyn Backend, table: Option<&str>, after: &[u8]) -> Result<Vec<ReadableStream>> {
    let Key { partition_key, sort_key: first } = key(table.unwrap_or_default(), 0);
    let from = first.max([after, &[0]].concat().into());
    // All keys of a table have a zero byte after its name.
    let until = table.map(|table| [table.as_bytes(), &[1]].concat().into());
    let query = Query { partition_key, index: None, from, until, backward: false, size: PAGE };
    let (items, _) = request(backend, Action::Query(query)).await.page()?;
    Ok(items.iter().map(|(_, record)| ReadableStream::open(record)).collect::<Result<_, _>>()?)
}

/// The stream that a table of this name has begun at this time, whether or not it has ended. Unless it has to be the
/// newest, it may come from the node's cache, and lack the last shards and ends.
pub async fn find<S: TableSchema>(
    catalog: &Catalog<S>,
    backend: &dyn Backend,
    (name, created_ms): (&str, u64),
    is_newest: bool,
) -> Result<Option<ReadableStream>> {
    let in_definition = |table: &Table<S>| {
        let stream = table.definition.streams.iter().find(|stream| stream.created_ms == created_ms)?;
        Some(ReadableStream::of(table, stream.clone()))
    };
    let cached = if is_newest { None } else { catalog.cached(name, backend.now_ms()) };
    let cached = cached.and_then(|table| in_definition(&table));
    if cached.is_some() || !backend.are_tables_active().await? {
        return Ok(cached);
    }
    if let Some(found) = catalog.read(backend, name).await?.and_then(|table| in_definition(&table)) {
        return Ok(Some(found));
    }
    // The definition comes first, because a stream is stored as ended before it leaves the definition.
    let record = request(backend, Action::Get(key(name, created_ms))).await.item()?;
    Ok(record.as_ref().map(ReadableStream::open).transpose()?)
}
