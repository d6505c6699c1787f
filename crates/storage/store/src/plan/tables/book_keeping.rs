//! What a batch changes in the tables besides their records: states, counts and the key history.
//!
//! The planner changes states and counts in memory. Each is encoded once, at the batch's end.

use dynamo_engine::{Change, Space};
use dynamo_item::{LogPosition, TableId};

use crate::{
    live::Live,
    tables::{Transition, state},
};

pub(in crate::plan) struct TableChanges {
    /// Each changed count with its partition. `None` stands for the partition's state.
    changed: Vec<(u16, Option<TableId>)>,
    /// Each with its partition, and that replica's `complete`.
    transitions: Vec<(u16, LogPosition, Transition)>,
}

impl TableChanges {
    pub fn with_capacity(ops: usize) -> TableChanges {
        TableChanges { changed: Vec::with_capacity(ops), transitions: Vec::with_capacity(ops) }
    }

    pub(super) fn on_state(&mut self, partition: u16) {
        self.changed.push((partition, None));
    }

    pub(super) fn on_count(&mut self, partition: u16, table: TableId) {
        if self.changed.last() != Some(&(partition, Some(table))) {
            self.changed.push((partition, Some(table)));
        }
    }

    pub(super) fn on_transition(&mut self, partition: u16, complete: LogPosition, transition: Transition) {
        self.transitions.push((partition, complete, transition));
    }

    /// Adds the states and the counts to a batch's changes, and gives the history its part. Returns the partitions in
    /// which the batch ends the last lock of a table.
    pub fn finish(mut self, live: &Live, changes: &mut Vec<Change>) -> Vec<u16> {
        self.changed.sort_unstable();
        self.changed.dedup();
        let mut unlocked = Vec::new();
        for of_partition in self.changed.chunk_by(|one, next| one.0 == next.0) {
            let partition = of_partition[0].0;
            let tables = live.tables.lock(partition);
            for (_, table) in of_partition {
                let (key, value) = match table {
                    None => state::state_entry(partition, &tables.state),
                    Some(table) => state::count_entry(partition, *table, tables.counts.get(table)),
                };
                changes.push(Change { space: Space::Meta, key, value });
            }
            if tables.is_unlocking {
                unlocked.push(partition);
            }
        }

        if !self.transitions.is_empty() {
            let mut history = live.history.lock();
            for (partition, complete, transition) in &self.transitions {
                history.push(*partition, *complete, transition);
            }
            history.end_batch();
        }
        unlocked
    }
}
