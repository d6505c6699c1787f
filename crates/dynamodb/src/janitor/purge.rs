//! Removes what a deleted table leaves behind: its items, and a day later its markers.
//!
//! Only a marker condemns items. A table that is merely missing from the catalog keeps them.

use std::collections::BTreeMap;

use dynamo_item::{Action, Response, TableId, codec::Codec};

use super::{Census, DELETION_BYTES, Swept};
use crate::{
    Backend,
    backend::{ResponseExt, eventual},
    catalog::{MARKER_MS, marker_key},
};

/// The pause after a request that has deleted some hundred items.
const PAUSE_MS: u64 = 25;
/// About how many items such a request deletes.
const STEP_ITEMS: usize = 256;

#[derive(Default)]
pub(super) struct Purges {
    /// Each a partition and a deleted table that has items in it.
    items: Vec<(u16, TableId)>,
    /// Each a partition and a marker that may be old enough, and whose table is empty there.
    markers: Vec<(u16, TableId)>,
    /// Until when to leave a table's markers alone, by the wall clock.
    young: BTreeMap<TableId, u64>,
}

impl Purges {
    pub fn is_idle(&self) -> bool {
        self.items.is_empty() && self.markers.is_empty()
    }

    pub fn plan(&mut self, census: &Census, wall_ms: u64) {
        (self.items, self.markers) = (Vec::new(), Vec::new());
        self.young.retain(|_, until_ms| wall_ms < *until_ms);
        for (marker, marked) in census {
            let Some(table) = marker.marks() else { continue };
            let filled: BTreeMap<u16, u64> = census.get(&table).into_iter().flatten().copied().collect();
            for (partition, _) in marked {
                if filled.contains_key(partition) {
                    self.items.push((*partition, table));
                } else if !self.young.contains_key(marker) {
                    self.markers.push((*partition, *marker));
                }
            }
        }
    }

    /// Returns how long to pause. The next census finds what has failed.
    pub async fn step(&mut self, backend: &dyn Backend, led: &[u16], swept: &mut Swept) -> u64 {
        let is_led = |(partition, _): &(u16, TableId)| led.contains(partition);
        if let Some((partition, table)) = self.items.pop().filter(is_led) {
            if backend.request(eventual(partition, table, Action::Purge)).await == Ok(Response::Purged { left: true }) {
                self.items.push((partition, table));
                swept.bytes += STEP_ITEMS * DELETION_BYTES;
                return PAUSE_MS;
            }
        } else if let Some((partition, marker)) = self.markers.pop().filter(is_led) {
            self.remove_if_old(backend, partition, marker).await;
        }
        0
    }

    async fn remove_if_old(&mut self, backend: &dyn Backend, partition: u16, marker: TableId) {
        let item = backend.request(eventual(partition, marker, Action::Get(marker_key()))).await.item();
        let Some(marked_ms) = item.ok().flatten().and_then(|item| u64::decode(item.value)) else { return };
        let until_ms = marked_ms.saturating_add(MARKER_MS);
        if backend.wall_ms() < until_ms {
            self.young.insert(marker, until_ms);
            self.markers.retain(|(_, other)| *other != marker);
        } else {
            backend.request(eventual(partition, marker, Action::Purge)).await.ok();
        }
    }
}
