//! Plans the operations on tables. An item, its index entries, its leaf, its table's count and the replica's log
//! position all change in one batch.

mod book_keeping;
mod draft;
mod undo;

use bytes::Bytes;
use dynamo_engine::Space;
use dynamo_item::{Ballot, IndexKey, LogPosition, Response, TableId};

pub(super) use self::book_keeping::TableChanges;
use self::draft::StoreDraft;
use super::{Planner, ranges::SweepStep};
use crate::{
    OpOutcome, StoreError,
    counters::RecordSize,
    key::{ENCODED_BYTES_MAX, tree_hash},
    record::digest_of,
    tables::{
        self, Change, Detail, Failure, ItemRecord, OldRecord, Replaced, ReplicaState, TableOp, Transition, layout,
        quarantine,
    },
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

fn check_changes(partition: u16, changes: &[Change]) -> Result<(), StoreError> {
    let are_valid = changes.iter().all(|change| is_valid(partition, change));
    if !are_valid || !changes.is_sorted_by(|one, next| one.storage_key < next.storage_key) {
        return Err(StoreError::BadState("an item has a wrong key or digest".into()));
    }
    Ok(())
}

/// What one step of a deletion has done.
struct Deleted {
    changes: Vec<Change>,
    replaced: Replaced,
    /// Whether items are left.
    left: bool,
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
            self.tables.on_state(partition);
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
                let (changes, replaced) = draft.commit();
                return Ok(Detail::Served { result, changes, replaced });
            }
            TableOp::Purge { ballot, table } => {
                require(state.leading && state.promised == ballot)?;
                let Deleted { changes, replaced, left } =
                    self.delete_step(partition, &layout::table_prefix(partition, table))?;
                if !changes.is_empty() {
                    advance(state);
                }
                return Ok(Detail::Served { result: Ok(Response::Purged { left }), changes, replaced });
            }
            TableOp::Follow(from) => {
                promise(state, from.ballot)?;
                require(from >= state.applied)?;
                state.applied = from;
            }
            TableOp::Append { position, changes, replaced, quarantine, undo } => {
                require(state.promised == position.ballot && position == state.applied.next())?;
                check_changes(partition, &changes)?;
                // A replica that may have to keep its old records reads them.
                let is_healthy = !quarantine && state.complete == state.applied;
                if !(is_healthy && self.replace_unread(partition, &changes, replaced)) {
                    self.apply_changes(partition, state, &changes, quarantine.then_some(position.ballot), undo)?;
                }
                advance(state);
            }
            TableOp::Copy { ballot, changes, quarantine, undo, .. } => {
                require(state.promised == ballot && state.applied.ballot == ballot)?;
                check_changes(partition, &changes)?;
                self.apply_changes(partition, state, &changes, quarantine.then_some(ballot), undo)?;
            }
            TableOp::Complete { received, incarnation } => {
                require(state.promised == received.ballot && state.applied == received)?;
                state.complete = received;
                state.incarnation = Some(incarnation);
            }
            TableOp::Forget => {
                let Deleted { left, .. } = self.delete_step(partition, &layout::partition_prefix(partition))?;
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
        changes.iter().map(|change| self.get(Space::Data, &change.storage_key)).collect()
    }

    /// The sum of the leaves of these changes, with the batch so far.
    fn leaves_sum(&mut self, partition: u16, changes: &[Change]) -> u64 {
        let tree = layout::stored_as(partition);
        let sums = changes.iter().map(|change| self.leaves.sum(&self.live.trees, tree, tree_hash(&change.storage_key)));
        sums.fold(0, u64::wrapping_add)
    }

    /// Applies a write of this node. `stored` has what is stored for each change.
    fn replace_as_leader(&mut self, partition: u16, changes: &[Change], stored: Vec<Option<Bytes>>) -> Replaced {
        let mut has_damage = false;
        let mut old_records = Vec::with_capacity(changes.len());
        for (change, stored) in changes.iter().zip(stored) {
            let (old, is_damaged) = stored.map(|stored| OldRecord::of(&change.storage_key, stored)).unzip();
            has_damage |= is_damaged == Some(true);
            old_records.push(old);
        }
        let replaced = if has_damage || changes.is_empty() {
            Replaced::default()
        } else {
            Replaced::new(self.leaves_sum(partition, changes), &old_records)
        };
        for (change, old) in changes.iter().zip(old_records) {
            self.replace(partition, old, change);
        }
        replaced
    }

    /// Applies a write of the leader without a read. Returns false if it is not proven that this replica has the
    /// records that the leader has replaced.
    fn replace_unread(&mut self, partition: u16, changes: &[Change], replaced: Replaced) -> bool {
        let Some(old_records) = replaced.records(changes.len(), || self.leaves_sum(partition, changes)) else {
            return false;
        };
        for (change, old) in changes.iter().zip(old_records) {
            self.replace(partition, old, change);
        }
        true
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
            self.replace(partition, stored.map(|stored| OldRecord::of(&change.storage_key, stored).0), change);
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
            self.overlay.set(Space::Meta, key, Some(stored.clone()));
        }
    }

    /// Deletes some items with this prefix.
    fn delete_step(&mut self, partition: u16, prefix: &[u8]) -> Result<Deleted, Failure> {
        let SweepStep { records, resume_after } = self.next_sweep_step(Space::Data, prefix, DELETIONS_MAX)?;
        let left = resume_after.is_some();
        self.sweeps.advance(prefix, resume_after);

        let deletion = |(storage_key, stored)| (Change { storage_key, record: None }, Some(stored));
        let (changes, stored): (Vec<_>, Vec<_>) = records.into_iter().map(deletion).unzip();
        let replaced = self.replace_as_leader(partition, &changes, stored);
        Ok(Deleted { changes, replaced, left })
    }

    /// Replaces what is stored for an item, even if that is damaged.
    fn replace(&mut self, partition: u16, old: Option<OldRecord>, Change { storage_key, record }: &Change) {
        let old_keys = old.as_ref().map_or(&[][..], |old| &old.index_keys);
        self.reindex(storage_key, old_keys, record.as_ref().map(|(body, _)| body));

        // Both copy the storage key, which may be a part of a large network buffer.
        let (own_storage_key, value) = match record {
            Some((body, digest)) => {
                let (key_copy, value) = ItemRecord::encode_with_key(storage_key, body, *digest);
                (key_copy, Some(value))
            }
            None => (Bytes::copy_from_slice(storage_key), None),
        };
        let bytes_before = old.as_ref().map(|old| old.bytes as usize);
        let bytes = value.as_ref().map(|value| storage_key.len() + value.len());
        self.overlay.set(Space::Data, own_storage_key, value);
        if bytes != bytes_before
            && let Some(table) = layout::table_of(storage_key)
        {
            self.recount(partition, table, bytes_before, bytes);
        }

        let tree = layout::stored_as(partition);
        let old_digest = old.as_ref().and_then(|old| old.digest);
        let new_digest = record.as_ref().map(|(_, digest)| *digest);
        let PlannedLeaf { leaf, before, after, .. } =
            self.leaves.entry_changed(&self.live.trees, tree, tree_hash(storage_key), old_digest, new_digest);
        // A disk that is being filled or emptied passes through no state of another replica, so it keeps no history.
        let complete = self.live.tables.state(partition).complete;
        if before != after && complete != LogPosition::default() {
            let transition = Transition { storage_key: storage_key.clone(), leaf, before, after };
            self.tables.on_transition(partition, complete, transition);
        }
        // The digest of a damaged head could not be subtracted from the leaf. A wrong sum only causes needless
        // comparisons, so the write does not fail because of it.
        let head_was_damaged = old.is_some() && old_digest.is_none();
        if head_was_damaged && let Err(error) = self.rebuild(tree) {
            tracing::warn!(partition, %error, "the hash tree of the partition's items could not be rebuilt");
        }
    }

    /// Updates the entries of local indexes for an item that had these keys, and gets this record.
    fn reindex(&mut self, storage_key: &[u8], old_keys: &[IndexKey], new: Option<&Bytes>) {
        let new_keys: Vec<_> = new.map(|body| IndexKey::in_record(body.clone()).collect()).unwrap_or_default();
        let entry_of = |key: &IndexKey| layout::index_entry(storage_key, key);
        for (entry, _) in old_keys.iter().filter(|key| !new_keys.contains(key)).filter_map(entry_of) {
            self.overlay.set(Space::Indexes, entry, None);
        }
        for (entry, sort_key) in new_keys.iter().filter(|key| !old_keys.contains(key)).filter_map(entry_of) {
            self.overlay.set(Space::Indexes, entry, Some(sort_key));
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
        if count.items == 0 {
            tables.counts.remove(&table);
            tables.is_unlocking |= table.is_locks();
        }
        self.tables.on_count(partition, table);
    }
}
