//! Plans the operations on tables. An item, its index entries, its leaf, its table's count and the replica's log
//! position all change in one batch.

mod draft;
mod undo;

use bytes::Bytes;
use dynamo_engine::{ReadEffort, Scan, Space};
use dynamo_item::{Ballot, IndexKey, LogPosition, Response, TableId};

use self::draft::StoreDraft;
use super::{Planner, ranges::SweepStep};
use crate::{
    OpOutcome, StoreError,
    counters::RecordSize,
    key::{ENCODED_BYTES_MAX, tree_hash},
    record::digest_of,
    tables::{self, Change, Detail, Failure, ItemRecord, ReplicaState, TableOp, Transition, layout, quarantine, state},
    trees::plan::PlannedLeaf,
};

/// Items that one operation deletes. Other writes wait meanwhile.
const DELETIONS_MAX: usize = 256;

/// Refuses an operation that does not fit the replica's state.
fn require(fits: bool) -> Result<(), Failure> {
    if fits { Ok(()) } else { Err(Failure::OutOfOrder) }
}

fn promise(state: &mut ReplicaState, ballot: Ballot) -> Result<(), Failure> {
    require(ballot >= state.promised)?;
    state.leading &= ballot == state.promised;
    state.promised = ballot;
    Ok(())
}

/// Counts the next write. A replica that was complete stays so.
fn advance(state: &mut ReplicaState) {
    if state.complete == state.applied {
        state.complete = state.applied.next();
    }
    state.applied = state.applied.next();
}

/// Whether a change from the leader has the key of an item in this partition, and the right digest.
fn is_valid(partition: u16, Change { storage_key, record }: &Change) -> bool {
    storage_key.starts_with(&layout::partition_prefix(partition))
        && storage_key.len() <= ENCODED_BYTES_MAX
        && layout::sort_key_at(storage_key).is_some()
        && record.as_ref().is_none_or(|(body, digest)| digest_of(body) == *digest)
}

/// Whether a change brings the record that is stored. A follower fetches each item that may differ.
fn is_same(change: &Change, stored: &Bytes) -> bool {
    let stored = ItemRecord::decode(&change.storage_key, stored.clone()).ok();
    stored.is_some_and(|stored| change.record == Some(stored.into_parts()))
}

impl Planner<'_> {
    pub(super) fn table_op(&mut self, partition: u16, op: TableOp) -> Result<OpOutcome, StoreError> {
        let before = self.live.tables.state(partition);
        let mut state = before;
        let result = self.plan_table_op(partition, op, &mut state);
        if result.is_ok() && state != before {
            assert!(state.promised >= before.promised, "a replica never takes a promise back");
            self.live.tables.lock(partition).state = state;
            let (key, value) = state::state_entry(partition, &state);
            self.overlay.insert((Space::Meta, key), value);
        }
        tables::outcome(self.live, partition, result).map(|outcome| OpOutcome::Table(Box::new(outcome)))
    }

    /// Changes `state`, which counts only if this succeeds.
    fn plan_table_op(&mut self, partition: u16, op: TableOp, state: &mut ReplicaState) -> Result<Detail, Failure> {
        match op {
            TableOp::Promise(ballot) => promise(state, ballot)?,
            TableOp::Revert { ballot, quarantine } => {
                require(state.promised == ballot && state.applied.ballot < ballot)?;
                return self.revert_step(partition, state.complete, quarantine.then_some(ballot));
            }
            TableOp::DiscardUndo => {
                require(!state.keeps_undo())?;
                state.has_undo = self.discard_undo_step(partition)?;
            }
            TableOp::Lead { ballot, incarnation } => {
                require(state.promised == ballot && state.applied.ballot < ballot)?;
                state.complete = ballot.at(0);
                state.applied = ballot.at(0);
                state.incarnation = Some(incarnation);
                state.leading = true;
            }
            TableOp::Write { ballot, table, action, evaluate, clock, .. } => {
                require(state.leading && state.promised == ballot)?;
                self.live.tables.check_not_dropped(partition, table)?;
                let live = self.live;
                let mut draft = StoreDraft::new(self, partition, state.applied.next(), clock);
                let result = Ok(dynamo_item::write(&mut draft, table, &action, evaluate)?);
                if draft.has_changes() {
                    advance(state);
                    // Before the counts change: a reader of these must learn a log position that covers them.
                    live.tables.lock(partition).state = *state;
                }
                return Ok(Detail::Served { result, changes: draft.commit() });
            }
            TableOp::Purge { ballot, table } => {
                require(state.leading && state.promised == ballot)?;
                let (changes, left) = self.delete_step(partition, &layout::table_prefix(partition, table))?;
                if !changes.is_empty() {
                    advance(state);
                }
                return Ok(Detail::Served { result: Ok(Response::Purged { left }), changes });
            }
            TableOp::Follow(from) => {
                promise(state, from.ballot)?;
                require(from >= state.applied)?;
                state.applied = from;
            }
            TableOp::Append { position, changes, quarantine, undo } => {
                require(state.promised == position.ballot && position == state.applied.next())?;
                let quarantine_below = quarantine.then_some(position.ballot);
                self.apply_changes(partition, state, &changes, quarantine_below, undo)?;
                advance(state);
            }
            TableOp::Copy { ballot, changes, quarantine, undo, .. } => {
                require(state.promised == ballot && state.applied.ballot == ballot)?;
                self.apply_changes(partition, state, &changes, quarantine.then_some(ballot), undo)?;
            }
            TableOp::Complete { received, incarnation } => {
                require(state.promised == received.ballot && state.applied == received)?;
                state.complete = received;
                state.incarnation = Some(incarnation);
            }
            TableOp::Forget => {
                let (_, left) = self.delete_step(partition, &layout::partition_prefix(partition))?;
                // Until the last item is gone, `applied` shows after a restart that there is something to delete.
                if !left {
                    state.applied = LogPosition::default();
                }
                state.complete = LogPosition::default();
                state.incarnation = None;
                state.leading = false;
                return Ok(Detail::Forgot { left });
            }
        }
        Ok(Detail::Done)
    }

    /// Applies changes from the leader, all or none.
    fn apply_changes(
        &mut self,
        partition: u16,
        state: &mut ReplicaState,
        changes: &[Change],
        quarantine_below: Option<Ballot>,
        wants_undo: bool,
    ) -> Result<(), Failure> {
        let are_valid = changes.iter().all(|change| is_valid(partition, change));
        if !are_valid || !changes.is_sorted_by(|one, next| one.storage_key < next.storage_key) {
            return Err(StoreError::BadState("an item has a wrong key or digest".into()).into());
        }
        let stored = self.stored_for(changes)?;
        if wants_undo && state.keeps_undo() {
            self.save_undo(partition, state.complete, changes, &stored)?;
            state.has_undo = true;
        }
        self.replace_all(partition, changes, stored, quarantine_below);
        Ok(())
    }

    /// What is stored now for the item of each change.
    fn stored_for(&self, changes: &[Change]) -> Result<Vec<Option<Bytes>>, StoreError> {
        let scanned = self.scan_for_purge(changes).unwrap_or_default();
        let mut stored = Vec::with_capacity(changes.len());
        for Change { storage_key, .. } in changes {
            stored.push(match scanned.binary_search_by(|(scanned_key, _)| scanned_key.cmp(storage_key)) {
                // The scan does not see the changes of this batch.
                Ok(at) if !self.is_changed(Space::Data, storage_key) => Some(scanned[at].1.clone()),
                _ => self.get(Space::Data, storage_key)?,
            });
        }
        Ok(stored)
    }

    /// The items of a purge lie side by side, so one scan is cheaper than a lookup for each. It may miss any of them.
    fn scan_for_purge(&self, changes: &[Change]) -> Option<Vec<(Bytes, Bytes)>> {
        if changes.len() != DELETIONS_MAX || changes.iter().any(|change| change.record.is_some()) {
            return None;
        }
        let after = changes.first().map(|change| &change.storage_key[..]);
        let until = changes.last().map(|change| &change.storage_key[..]);
        let prefix = &changes[0].storage_key[..layout::partition_prefix(0).len()];
        let scan = Scan { space: Space::Data, prefix, after, until, limit: DELETIONS_MAX, bytes_max: 1 << 20 };
        ReadEffort::Short.attempt(|| self.live.engine.scan(scan))?.ok().map(|page| page.entries)
    }

    /// `stored` has what is stored for each change. With a ballot, replaced items of lower ballots are quarantined.
    fn replace_all(
        &mut self,
        partition: u16,
        changes: &[Change],
        stored: Vec<Option<Bytes>>,
        quarantine_below: Option<Ballot>,
    ) {
        assert_eq!(stored.len(), changes.len(), "each change was looked up");
        for (stored, change) in stored.into_iter().zip(changes) {
            if let (Some(stored), Some(ballot)) = (&stored, quarantine_below) {
                self.quarantine_if_older(change, stored, ballot);
            }
            self.replace(partition, stored, change);
        }
    }

    /// Keeps the item that a change replaces, if a leader before this ballot has written it.
    fn quarantine_if_older(&mut self, change: &Change, stored: &Bytes, ballot: Ballot) {
        let version_of = |record: Bytes| quarantine::item_in(&change.storage_key, record).map(|item| item.version);
        let Some(replaced) = version_of(stored.clone()) else { return };
        if replaced.ballot >= ballot || is_same(change, stored) {
            return;
        }
        // The newest version stays in quarantine: a leader's outdated item may be replaced later, too.
        let key = quarantine::key_for(&change.storage_key);
        let quarantined = self.get(Space::Meta, &key).ok().flatten().and_then(version_of);
        if quarantined < Some(replaced) {
            self.overlay.insert((Space::Meta, key), Some(stored.clone()));
        }
    }

    /// Deletes some items with this prefix. Returns the deletions, and whether items are left.
    fn delete_step(&mut self, partition: u16, prefix: &[u8]) -> Result<(Vec<Change>, bool), Failure> {
        let SweepStep { records, resume_after } = self.next_sweep_step(Space::Data, prefix, DELETIONS_MAX)?;
        let left = resume_after.is_some();
        self.sweeps.advance(prefix, resume_after);

        let mut deletions = Vec::with_capacity(records.len());
        for (storage_key, stored) in records {
            let deletion = Change { storage_key, record: None };
            self.replace(partition, Some(stored), &deletion);
            deletions.push(deletion);
        }
        Ok((deletions, left))
    }

    /// Replaces what is stored for an item, even if that is damaged.
    fn replace(&mut self, partition: u16, stored: Option<Bytes>, Change { storage_key, record }: &Change) {
        let bytes_before = stored.as_ref().map(|stored| storage_key.len() + stored.len());
        let old = stored.and_then(|stored| ItemRecord::decode_unverified(storage_key, stored).ok());
        let new = record.clone().map(|(body, digest)| ItemRecord { body, digest });
        self.reindex(storage_key, old.as_ref(), new.as_ref());

        // Both copy the storage key, which may be a part of a large network buffer.
        let (own_storage_key, value) = match new.as_ref().map(|record| record.encode_with_key(storage_key)) {
            Some((key_copy, value)) => (key_copy, Some(value)),
            None => (Bytes::copy_from_slice(storage_key), None),
        };
        let bytes = value.as_ref().map(|value| storage_key.len() + value.len());
        self.replace_record(own_storage_key, value);
        if bytes != bytes_before
            && let Some(table) = layout::table_of(storage_key)
        {
            self.recount(partition, table, bytes_before, bytes);
        }

        let tree = layout::stored_as(partition);
        let digest = |record: Option<ItemRecord>| record.map(|record| record.digest);
        let head_was_damaged = bytes_before.is_some() && old.is_none();
        let PlannedLeaf { leaf, before, after, .. } =
            self.leaves.entry_changed(&self.live.trees, tree, tree_hash(storage_key), digest(old), digest(new));
        // A disk that is being filled or emptied passes through no state of another replica, so it keeps no history.
        let complete = self.live.tables.state(partition).complete;
        if before != after && complete != LogPosition::default() {
            let transition = Transition { storage_key: storage_key.clone(), leaf, before, after };
            self.live.history.lock().push(partition, complete, &transition);
        }
        // The digest of a damaged head could not be subtracted from the leaf. A wrong sum only causes needless
        // comparisons, so the write does not fail because of it.
        if head_was_damaged && let Err(error) = self.rebuild(tree) {
            tracing::warn!(partition, %error, "the hash tree of the partition's items could not be rebuilt");
        }
    }

    /// Updates the entries of local indexes for an item that changes from `old` to `new`.
    fn reindex(&mut self, storage_key: &[u8], old: Option<&ItemRecord>, new: Option<&ItemRecord>) {
        let keys = |record: &ItemRecord| IndexKey::in_record(record.body.clone()).collect::<Vec<_>>();
        let mut old_keys = old.map(keys).unwrap_or_default();
        let new_keys = new.map(keys).unwrap_or_default();
        // The keys in a damaged record might be those of other items.
        if !old_keys.is_empty() && old.is_some_and(|old| !old.is_intact()) {
            old_keys.clear();
        }
        let entry_of = |key: &IndexKey| layout::index_entry(storage_key, key);
        for (entry, _) in old_keys.iter().filter(|key| !new_keys.contains(key)).filter_map(entry_of) {
            self.overlay.insert((Space::Indexes, entry), None);
        }
        for (entry, sort_key) in new_keys.iter().filter(|key| !old_keys.contains(key)).filter_map(entry_of) {
            self.overlay.insert((Space::Indexes, entry), Some(sort_key));
        }
    }

    /// Updates the counts of the store and of the table. `before` and `after` are the item's bytes, if it exists.
    fn recount(&mut self, partition: u16, table: TableId, before: Option<usize>, after: Option<usize>) {
        let size = |bytes| RecordSize { bytes, deleted: false };
        self.totals.record_changed(before.map(size), after.map(size));
        let mut tables = self.live.tables.lock(partition);
        let count = tables.counts.entry(table).or_default();
        count.items = (count.items + u64::from(after.is_some())).saturating_sub(before.is_some().into());
        count.bytes = (count.bytes + after.unwrap_or(0) as u64).saturating_sub(before.unwrap_or(0) as u64);
        let (key, value) = state::count_entry(partition, table, *count);
        if value.is_none() {
            tables.counts.remove(&table);
            if table.is_locks() {
                // Until this batch is committed, readers still have to look for the lock.
                tables.unlocked_in = Some(self.live.tables.batch());
            }
        }
        self.overlay.insert((Space::Meta, key), value);
    }
}
