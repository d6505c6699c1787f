//! Small records through which nodes talk with the programs beside them: the archiver, and the replicator.
//!
//! The records are JSON, in items of the catalog's partition. All reads are consistent.

use bytes::Bytes;
use dynamo_item::{Action, Condition, Error, Key, LogPosition, Mutation, PageSize, Query, Request, Response, TableId};
use serde::{Serialize, de::DeserializeOwned};

use crate::{Backend, DatabaseError, backend::ResponseExt, catalog, error::Result};

const PAGE: PageSize = PageSize { items: 256, bytes: 1 << 20 };

/// A kind of record.
pub trait MailboxRecord: Serialize + DeserializeOwned + Send + Sync {
    /// The table of all such records.
    const TABLE: TableId = TableId::RECOVERY;
    /// The partition key of all such records.
    const KIND: &'static str;

    /// Its sort key.
    fn name(&self) -> String {
        String::new()
    }
}

async fn request<T: MailboxRecord>(backend: &dyn Backend, action: Action) -> Result<Response, Error> {
    let request = Request { partition: catalog::partition(backend), table: T::TABLE, consistent: true, action };
    backend.request(request).await
}

/// The records of a kind whose names begin with a prefix, in order, each with its version.
pub async fn list<T: MailboxRecord>(backend: &dyn Backend, prefix: &str) -> Result<Vec<(T, LogPosition)>> {
    let mut records = Vec::new();
    let mut from = Bytes::from(prefix.to_owned());
    // Names are UTF-8, which has no byte 0xff.
    let until = Some(Bytes::from([prefix.as_bytes(), &[0xff]].concat()));
    loop {
        let partition_key = T::KIND.into();
        let until = until.clone();
        let query = Query { partition_key, index: None, from: from.clone(), until, backward: false, size: PAGE };
        let (items, is_last_page) = request::<T>(backend, Action::Query(query)).await.page()?;
        for (key, item) in items {
            let record = serde_json::from_slice(&item.value).map_err(|_| Error::NewerFormat)?;
            records.push((record, item.version));
            // The lowest key after this one.
            from = [&key.sort_key[..], &[0]].concat().into();
        }
        if is_last_page {
            return Ok(records);
        }
    }
}

/// The record with this name, and its version.
pub async fn get<T: MailboxRecord>(backend: &dyn Backend, name: &str) -> Result<Option<(T, LogPosition)>> {
    Ok(list::<T>(backend, name).await?.into_iter().find(|(record, _)| record.name() == name))
}

async fn write<T: MailboxRecord>(backend: &dyn Backend, record: &T, mutation: Mutation) -> Result<bool> {
    let key = Key { partition_key: T::KIND.into(), sort_key: record.name().into() };
    match request::<T>(backend, Action::Write { key, mutation }).await? {
        Response::Written { applied, .. } => Ok(applied),
        _ => Err(DatabaseError::StrangeResponse),
    }
}

/// Stores a record. Returns whether the condition has held.
pub async fn put<T: MailboxRecord>(backend: &dyn Backend, record: &T, condition: Condition) -> Result<bool> {
    let value = serde_json::to_vec(record).expect("a record has only strings as keys").into();
    write(backend, record, Mutation::Put { condition, value }).await
}

/// Deletes a record.
pub async fn delete<T: MailboxRecord>(backend: &dyn Backend, record: &T) -> Result<()> {
    write(backend, record, Mutation::Delete(Condition::Always)).await?;
    Ok(())
}
