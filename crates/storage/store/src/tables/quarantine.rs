//! Items that were quarantined: a replica has replaced them by its leader's, although they may have been acknowledged.
//!
//! The batch that replaces an item keeps its record among the node program's values. The node program reads them here,
//! and removes each with [`Op::PutMeta`](crate::Op::PutMeta).

use bytes::Bytes;
use dynamo_engine::{Reading, Scan, Space};
use dynamo_item::{Item, Key, TableId};

use super::{ItemRecord, layout};
use crate::{StoreError, plan::node_meta_key};

const PREFIX: &[u8] = b"aside/";

/// An item that was quarantined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuarantinedItem {
    /// Its key among the node program's values.
    pub meta_key: Bytes,
    /// Its table, its key and the item. `None` if the record is damaged.
    pub found: Option<(TableId, Key, Item)>,
}

/// The key in the engine under which the item of this storage key is quarantined.
pub(crate) fn place_of(storage_key: &[u8]) -> Bytes {
    node_meta_key(&[PREFIX, storage_key].concat())
}

pub(crate) fn item_in(storage_key: &[u8], stored: Bytes) -> Option<Item> {
    Item::from_record(ItemRecord::decode(storage_key, stored).ok()?.body).ok()
}

pub(crate) fn page(engine: &dyn Reading, after: Option<&[u8]>) -> Result<Vec<QuarantinedItem>, StoreError> {
    let prefix = node_meta_key(PREFIX);
    let after = after.map(node_meta_key);
    let space = Space::Meta;
    let after = after.as_deref();
    let scan = Scan { space, prefix: &prefix, after, until: None, limit: 256, bytes_max: 1 << 20 };
    let entries = engine.scan(scan).map_err(|error| StoreError::running(&error))?.entries;
    let read = |(place, stored): (Bytes, Bytes)| {
        let storage_key = place.slice(prefix.len()..);
        let found =
            || Some((layout::table_of(&storage_key)?, layout::key_of(&storage_key)?, item_in(&storage_key, stored)?));
        QuarantinedItem { meta_key: place.slice(prefix.len() - PREFIX.len()..), found: found() }
    };
    Ok(entries.into_iter().map(read).collect())
}
