//! Items that were quarantined: a replica has replaced them by its leader's, although they may have been acknowledged.
//!
//! The batch that replaces an item keeps its record among the node program's values. The node program reads them here,
//! and removes each with [`Op::PutMeta`](crate::Op::PutMeta).

use bytes::Bytes;
use dynamo_engine::{EngineReader, Scan, Space};
use dynamo_item::{Item, Key, TableId};

use super::{ItemRecord, layout};
use crate::{StoreError, plan::node_meta_key};

const PREFIX: &[u8] = b"aside/";

const PAGE_ITEMS: usize = 256;
const PAGE_BYTES: usize = 1 << 20;

/// An item that was quarantined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuarantinedItem {
    /// Its key among the node program's values.
    pub meta_key: Bytes,
    /// Its table, its key and the item. `None` if the record is damaged.
    pub found: Option<(TableId, Key, Item)>,
}

/// The key in the engine under which the item of this storage key is quarantined.
pub(crate) fn key_for(storage_key: &[u8]) -> Bytes {
    node_meta_key(&[PREFIX, storage_key].concat())
}

/// The item in a stored record. `None` if it is damaged.
pub(crate) fn item_in(storage_key: &[u8], stored: Bytes) -> Option<Item> {
    Item::from_record(ItemRecord::decode(storage_key, stored).ok()?.body).ok()
}

/// The quarantined items behind the one with this [`QuarantinedItem::meta_key`].
pub(crate) fn page(engine: &dyn EngineReader, after: Option<&[u8]>) -> Result<Vec<QuarantinedItem>, StoreError> {
    let prefix = node_meta_key(PREFIX);
    let after = after.map(node_meta_key);
    let scan =
        Scan { after: after.as_deref(), limit: PAGE_ITEMS, bytes_max: PAGE_BYTES, ..Scan::all(Space::Meta, &prefix) };
    let page = engine.scan(scan).map_err(|error| StoreError::running(&error))?;

    let mut items = Vec::with_capacity(page.entries.len());
    for (key, stored) in page.entries {
        let meta_key = key.slice(prefix.len() - PREFIX.len()..);
        let storage_key = key.slice(prefix.len()..);
        items.push(QuarantinedItem { meta_key, found: decode(&storage_key, stored) });
    }
    Ok(items)
}

fn decode(storage_key: &Bytes, stored: Bytes) -> Option<(TableId, Key, Item)> {
    Some((layout::table_of(storage_key)?, layout::key_of(storage_key)?, item_in(storage_key, stored)?))
}
