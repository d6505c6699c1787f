//! A leader's write while it is made. Its changes reach the batch only when nothing can fail any more.

use std::collections::{BTreeMap, btree_map::Entry};

use bytes::Bytes;
use dynamo_engine::Space;
use dynamo_item::{Count, Draft, IfDamaged, Item, Key, LogPosition, TableId, WallClock, transaction::WriteTurns};

use crate::{
    plan::Planner,
    tables::{self, Change, Failure, ItemRecord, Replaced, layout},
};

pub(super) struct StoreDraft<'a, 'b> {
    planner: &'a mut Planner<'b>,
    partition: u16,
    position: LogPosition,
    clock: WallClock,
    items: BTreeMap<Bytes, DraftItem>,
}

/// An item that the write has read or changed.
struct DraftItem {
    /// What was stored before the write.
    stored: Option<Bytes>,
    /// What the write has set. `Some(None)` is a deletion.
    changed_to: Option<Option<Item>>,
}

impl DraftItem {
    /// Deleting a missing item is no change.
    fn is_changed(&self) -> bool {
        self.changed_to.as_ref().is_some_and(|item| item.is_some() || self.stored.is_some())
    }
}

impl<'a, 'b> StoreDraft<'a, 'b> {
    pub fn new(planner: &'a mut Planner<'b>, partition: u16, position: LogPosition, clock: WallClock) -> Self {
        StoreDraft { planner, partition, position, clock, items: BTreeMap::new() }
    }

    /// Reads what is stored for an item, the first time that the write touches it.
    fn open(&mut self, storage_key: Bytes) -> Result<&mut DraftItem, Failure> {
        Ok(match self.items.entry(storage_key) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(new) => {
                let stored = self.planner.get(Space::Data, new.key())?;
                new.insert(DraftItem { stored, changed_to: None })
            }
        })
    }

    pub fn has_changes(&self) -> bool {
        self.items.values().any(DraftItem::is_changed)
    }

    /// Adds the changes to the batch. Returns them in key order, and what they have replaced.
    pub fn commit(self) -> (Vec<Change>, Replaced) {
        let mut changes = Vec::with_capacity(self.items.len());
        let mut stored = Vec::with_capacity(self.items.len());
        for (storage_key, item) in self.items.into_iter().filter(|(_, item)| item.is_changed()) {
            let record = item.changed_to.flatten().map(|item| ItemRecord::of(&item).into_parts());
            changes.push(Change { storage_key, record });
            stored.push(item.stored);
        }
        let replaced = self.planner.replace_as_leader(self.partition, &changes, stored);
        (changes, replaced)
    }
}

impl Draft for StoreDraft<'_, '_> {
    type Failure = Failure;

    fn position(&self) -> LogPosition {
        self.position
    }

    fn clock(&self) -> WallClock {
        self.clock
    }

    fn count(&self, table: TableId) -> Count {
        self.planner.live.tables.lock(self.partition).counts.get(&table).copied().unwrap_or_default()
    }

    fn get(&mut self, table: TableId, key: &Key, if_damaged: IfDamaged) -> Result<Option<Item>, Failure> {
        let storage_key = layout::storage_key(self.partition, table, key);
        let item = self.open(storage_key.clone())?;
        if let Some(changed) = &item.changed_to {
            return Ok(changed.clone());
        }
        let Some(stored) = item.stored.clone() else { return Ok(None) };
        match tables::decode_item(&storage_key, stored) {
            Ok(record) => Ok(Some(Item::from_record(record.body)?)),
            Err(_) if if_damaged == IfDamaged::Ignore => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    fn set(&mut self, table: TableId, key: &Key, item: Option<Item>) -> Result<(), Failure> {
        self.open(layout::storage_key(self.partition, table, key))?.changed_to = Some(item);
        Ok(())
    }

    fn with_turns<T>(&mut self, change: impl FnOnce(&mut WriteTurns) -> T) -> T {
        change(&mut self.planner.live.tables.lock(self.partition).turns)
    }
}
